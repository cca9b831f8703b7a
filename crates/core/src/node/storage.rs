//! Routes each storage completion to the operation that waits for it.
//!
//! An update completes in two steps. Once it is *applied*, reads see it, and a put can send its state to the
//! replicas. Only once it is *durable* may it be acknowledged.

use alloc::vec::Vec;

use super::Machines;
use crate::env::cx::Cx;
use crate::env::missed_writes::MissedWrites;
use crate::env::pending_storage::{CopyStatus, UnsyncedUpdate, Waiter};
use crate::io::boundary::event::Event;
use crate::io::message::ReplicaError;
use crate::io::storage::completion::StorageCompletion;
use crate::io::storage::{RecordSummary, StorageError, Ticket};
use crate::machines::anti_entropy::ExchangeServer;
use crate::machines::coordinator::copy_checks::CopyChecks;
use crate::machines::reap::Reaper;
use crate::machines::replica::ReplicaServer;
use crate::machines::rescue::Age;
use crate::model::flaw::Flaw;
use crate::model::key::Key;
use crate::model::record::{Change, Update, UpdateError};
use crate::model::version::{Digest, Siblings};

impl Machines {
    pub(super) fn on_storage(&mut self, cx: &mut Cx, completion: StorageCompletion) {
        if let StorageCompletion::Applied { result: Ok(_), .. } | StorageCompletion::Synced { .. } =
            completion
        {
            cx.env.pending_storage.record_progress(cx.now.monotonic);
        }

        match completion {
            StorageCompletion::Applied { ticket, result } => {
                cx.env
                    .pending_storage
                    .updates
                    .on_completion(cx.now.monotonic, &result);
                self.on_applied(cx, ticket, result);
            }
            StorageCompletion::Synced { through } => {
                while let Some(update) = cx.env.pending_storage.next_synced(through) {
                    self.on_durable(cx, update);
                }
            }
            // Peers remember this count, so that a disk that has lost commits is noticed after a restart.
            StorageCompletion::Holds { commits } => cx.startup.on_commits(&cx.env.boot, commits),
            StorageCompletion::Damaged {
                partitions,
                may_hold_reaped,
            } => {
                if let Some(inventory) = &mut self.inventory {
                    inventory.on_damage(cx.env, &partitions);
                }
                if !cx.has(Flaw::GapsIgnored) {
                    self.exchanges.recover_partitions(cx, partitions);
                }
                self.gossip.on_store_damaged(cx, may_hold_reaped);
            }
            StorageCompletion::SyncFailed => self.on_sync_failed(cx),
            other => {
                if let StorageCompletion::Read { result, .. } = &other {
                    cx.env
                        .pending_storage
                        .reads
                        .on_completion(cx.now.monotonic, result);
                }
                let waiter = other
                    .ticket()
                    .and_then(|ticket| cx.env.pending_storage.complete(ticket));
                self.on_completed(cx, waiter, other);
            }
        }
    }

    /// Handles the result of any request other than an update.
    fn on_completed(&mut self, cx: &mut Cx, waiter: Option<Waiter>, completion: StorageCompletion) {
        use StorageCompletion::{
            Found, Hints, LeafKeys, Names, Occupied, Page, Read, Saved, Terms, TreeHashes,
        };
        match (completion, waiter) {
            (Read { result, .. }, Some(Waiter::Get { op, began })) => {
                let Some(key) = self.gets.key_of(op) else { return };
                self.rebuild_if_damaged(cx, &key, &result);
                let result = ReplicaServer::unless_recovering(cx, &key, began, result);
                if began == CopyStatus::Behind {
                    self.gets.note_behind(cx.me(), op);
                }
                let checked = self.gets.on_read_reply(cx, cx.me(), op, result);
                self.on_get_result(cx, checked);
            }
            (
                Read { result, .. },
                Some(Waiter::Read {
                    from,
                    op,
                    key,
                    digest_reply_bytes_min,
                    began,
                }),
            ) => {
                self.rebuild_if_damaged(cx, &key, &result);
                let result = ReplicaServer::unless_recovering(cx, &key, began, result);
                ReplicaServer::on_read_done(cx, from, op, digest_reply_bytes_min, began, result);
            }
            (Read { result, .. }, Some(Waiter::CopyCheck(op))) => self.on_own_copy(cx, op, result.ok()),
            (Read { result, .. }, Some(Waiter::Dots { from, op })) => {
                CopyChecks::answer(cx, from, op, result.as_ref().ok().map(Siblings::dots));
            }
            (Read { result, .. }, Some(Waiter::ExchangeRead { op, key })) => {
                self.rebuild_if_damaged(cx, &key, &result);
                self.exchanges.on_local_read(cx, op, key, result);
            }
            (Hints { result, .. }, Some(Waiter::HintScan { home })) => {
                self.hints.on_scanned(cx, home, result);
            }
            (TreeHashes { result, .. }, Some(Waiter::ExchangeHashes { op })) => {
                self.exchanges.on_hashes(cx, op, result);
            }
            (TreeHashes { result, .. }, Some(Waiter::AnswerHashes { from, op, theirs })) => {
                ExchangeServer::on_hashes(cx, from, op, &theirs, result);
            }
            (LeafKeys { result, .. }, Some(Waiter::ExchangeKeys { op, leaves })) => {
                self.exchanges.on_keys(cx, op, leaves, result);
            }
            (LeafKeys { result, .. }, Some(Waiter::AnswerKeys { from, op, theirs })) => {
                ExchangeServer::on_leaf_keys(cx, from, op, theirs, result);
            }
            (Page { result, .. }, Some(Waiter::HandoffScan { partition })) => {
                self.handoff.on_page(cx, partition, result);
            }
            (Page { result, .. }, Some(Waiter::RescueScan)) => self.on_rescue_page(cx, result),
            (Hints { result, .. }, Some(Waiter::RescueScan)) => self.on_rescue_hints(cx, result),
            (Page { result, .. }, Some(Waiter::ReapScan)) => self.reaper.on_page(cx, result),
            (Page { result, .. }, Some(Waiter::ExpiryScan)) => self.sweeper.on_page(cx, result),
            (Occupied { result, .. }, Some(Waiter::HandoffSurvey)) => self.handoff.on_occupied(cx, result),
            (Names { result, .. }, Some(Waiter::ReapAnswer { from, op, keys })) => {
                let agreed = self.reapable_keys(cx, &keys, result);
                self.reaper.answer(cx, from, op, agreed);
            }
            (Saved { result, .. }, Some(Waiter::ClusterSaved)) => self.on_cluster_saved(cx, result.is_ok()),
            (Found { result, .. }, Some(Waiter::Listing(scan))) => {
                self.listings.on_scanned(cx, &scan, result);
            }
            (Terms { terms, .. }, Some(Waiter::IndexMatch(op))) => {
                self.listings.on_terms(cx, op, &terms);
            }
            (_, waiter) => unexpected("request", waiter.as_ref()),
        }
    }

    /// A write that only this node has is not acknowledged until the node has saved that it has such writes, or it
    /// could not rescue them if its disk proves to be out of date.
    fn on_cluster_saved(&mut self, cx: &mut Cx, is_saved: bool) {
        let was_awaited = cx.startup.holds_back_unreplicated_writes();
        self.gossip.on_saved(cx, is_saved);
        if was_awaited {
            self.puts.on_unreplicated_writes_saved(cx);
        }

        for (to, op) in cx.startup.take_held_acks() {
            if is_saved {
                ReplicaServer::on_write_durable(cx, to, op);
            } else {
                ReplicaServer::write_reply(cx, to, op, Err(ReplicaError::Storage(StorageError::Failed)));
            }
        }
    }

    fn rebuild_if_damaged(&mut self, cx: &mut Cx, key: &Key, result: &Result<Siblings, StorageError>) {
        if *result == Err(StorageError::Corrupt) {
            self.rebuilder.start(cx, key);
        }
    }

    fn on_sync_failed(&mut self, cx: &mut Cx) {
        cx.event(Event::StorageFailed);
        for update in cx.env.pending_storage.take_unsynced() {
            self.on_update_failed(cx, update.waiter, StorageError::Failed);
        }
    }

    /// Returns whether an operation in progress on this node could still send or store an older state of
    /// `key`.
    fn is_in_use(&self, cx: &Cx, key: &Key) -> bool {
        self.gets.is_running(key)
            || self.puts.is_running(key)
            || self.forwards.is_running(key)
            || self.exchanges.is_running(key)
            || self.handoff.state_of(key).is_some()
            || self.rebuilder.state_of(key).is_some()
            || cx.env.pending_storage.is_updating(key)
    }

    /// Returns those of `keys` whose tombstones this node agrees to reap (remove for good).
    fn reapable_keys(
        &self,
        cx: &mut Cx,
        keys: &[(Key, Digest)],
        names: Result<Vec<RecordSummary>, StorageError>,
    ) -> Vec<Key> {
        if names == Err(StorageError::Corrupt) && cx.storage_has_room() {
            // These updates change nothing, but find the damaged record. It would block reaping forever,
            // because nothing else reads it on a node that is not its home.
            for (key, _) in keys {
                cx.apply(key.clone(), Update::Confirm, Waiter::Ignored);
            }
        }

        let mut agreed = Reaper::agreed(cx, keys, &names.unwrap_or_default());
        agreed.retain(|key| !self.is_in_use(cx, key));
        agreed
    }

    /// Handles an update that the store has applied but not synced yet, or has rejected.
    fn on_applied(
        &mut self,
        cx: &mut Cx,
        ticket: Ticket,
        result: Result<Result<Change, UpdateError>, StorageError>,
    ) {
        let Some((waiter, key)) = cx.env.pending_storage.complete_update(ticket) else {
            unexpected("update", None);
        };

        match (result, waiter) {
            (Err(error), waiter) => self.on_apply_error(cx, waiter, &key, error),
            (Ok(result), Waiter::HintDelete { home, delivered }) => {
                let change = result.ok();
                self.hints
                    .on_delete_result(cx, home, key.clone(), delivered, ticket, change.as_ref());
                if cx.env.may_lack_hints && !cx.is_home(&key) {
                    self.schedule_handoff(cx, &key);
                }
                if change.is_some() {
                    let update = UnsyncedUpdate {
                        waiter: Waiter::Ignored,
                        homes_added: Vec::new(),
                        bytes: 0,
                        key,
                    };
                    cx.env.pending_storage.await_sync(ticket, update);
                }
            }
            (Ok(Ok(change)), Waiter::Confirm { from, op, digest }) if change.siblings.digest() != digest => {
                ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Differs));
            }
            (
                Ok(Ok(change)),
                Waiter::Write {
                    from,
                    op,
                    conditional: Some(sent),
                },
            ) if ReplicaServer::contests(cx, &key, &sent, &change.siblings) => {
                ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Differs));
                await_sync(cx, ticket, Waiter::Ignored, key, &change);
            }
            (Ok(Ok(change)), Waiter::CopyCheck(op)) => self.on_own_copy(cx, op, Some(change.siblings)),
            (Ok(Ok(change)), Waiter::DurableDots { from, op, .. }) => {
                let dots = Some(change.siblings.dots());
                await_sync(cx, ticket, Waiter::DurableDots { from, op, dots }, key, &change);
            }
            (Ok(Ok(change)), Waiter::RescueDelete(op)) => self.on_rescue_delete(cx, op, change.siblings),
            (Ok(Err(UpdateError::MovedOn)), Waiter::RescueCheck(op)) => {
                self.on_rescue_check(cx, op, Age::Old);
            }
            (Ok(_), Waiter::RescueCheck(op)) => self.on_rescue_check(cx, op, Age::PossiblyNew),
            (Ok(Err(_)), Waiter::HandoffDrop) => self.handoff.on_kept(cx, &key),
            (Ok(Ok(change)), Waiter::ReapStamp { ring }) => {
                self.reaper.on_stamped(cx, &key, ring, &change);
                self.reaper.on_update_ended(cx);
            }
            (Ok(result), Waiter::Expiry) => self.sweeper.on_applied(cx, result.is_ok()),
            (Ok(Ok(change)), Waiter::Put(op)) => {
                // A put from before an increase of N was cancelled can still take this node for a home. It
                // then stores its copy here without a hint, and only a handoff removes that.
                if self.puts.has_more_homes_than(op, cx.n()) && !cx.is_home(&key) {
                    self.schedule_handoff(cx, &key);
                }
                await_sync(cx, ticket, Waiter::Put(op), key, &change);
                self.puts.on_applied(cx, op, &change);
            }
            (Ok(Ok(change)), waiter) => await_sync(cx, ticket, waiter, key, &change),
            (Ok(Err(error)), waiter) => self.on_update_rejected(cx, waiter, error),
        }
    }

    fn on_update_rejected(&mut self, cx: &mut Cx, waiter: Waiter, error: UpdateError) {
        match (error, waiter) {
            (UpdateError::Mutation(refusal), Waiter::Put(op)) => {
                for (caller, put) in self.puts.on_refused(cx, op, refusal) {
                    self.read_for_refused_put(cx, caller, &put);
                }
            }
            (UpdateError::SiblingsTooLarge { bytes }, Waiter::Put(op)) => {
                self.puts.on_siblings_too_large(cx, op, bytes);
            }
            (UpdateError::MovedOn, Waiter::Put(op)) => self.puts.on_unmet_condition(cx, op),
            (UpdateError::LongHistory, Waiter::Put(op)) => {
                for (caller, put) in self.puts.on_long_history(cx, op) {
                    let checked = self.history_checks.start(cx, caller, put);
                    self.on_history_checked(cx, checked);
                }
            }
            (UpdateError::NotFound, Waiter::PutHint { op, home }) => {
                self.puts.on_record_missing(cx, op, home);
            }
            // This includes a put whose new actor has no dots left (`UpdateError::Spent`). Another node can
            // coordinate it, because that node has different actors (the counters behind dots, or write IDs).
            (_, waiter) => self.on_update_failed(cx, waiter, StorageError::Failed),
        }
    }

    fn on_apply_error(&mut self, cx: &mut Cx, waiter: Waiter, key: &Key, error: StorageError) {
        if matches!(waiter, Waiter::Write { .. } | Waiter::Put(_)) {
            MissedWrites::on_refusal(cx, key);
        }

        match waiter {
            Waiter::Rebuild => {
                cx.event(Event::StorageFailed);
                self.on_update_failed(cx, waiter, error);
                self.rebuilder.on_failed(key);
            }
            _ if error == StorageError::Corrupt => {
                self.rebuilder.start(cx, key);
                self.on_update_failed(cx, waiter, error);
            }
            // The driver cancels a stalled update by failing it, so this need not be a fault of the store.
            Waiter::Put(op) if self.puts.is_stalled(op) => {
                for (caller, put) in self.puts.on_local_failure(cx, op) {
                    self.coordinate_elsewhere_first(cx, caller, put);
                }
            }
            _ => {
                cx.event(Event::StorageFailed);
                self.on_update_failed(cx, waiter, error);
            }
        }
    }

    /// Schedules the handoff of a record that this node may store without being its home or having a hint.
    pub(super) fn schedule_handoff(&mut self, cx: &mut Cx, key: &Key) {
        let partition = cx.env.cluster.ring.partition(key.token());
        self.handoff.schedule_check(cx, partition);
    }

    /// Handles an update that has been synced to disk.
    fn on_durable(&mut self, cx: &mut Cx, update: UnsyncedUpdate) {
        let UnsyncedUpdate {
            waiter,
            homes_added,
            bytes,
            key,
        } = update;
        if let Waiter::HintRedirect { home } = waiter {
            self.hints.on_redirected(cx, home, homes_added, key, bytes);
            return;
        }

        for home in homes_added {
            self.hints.on_stored(cx, home, key.clone(), bytes);
        }

        match waiter {
            Waiter::Put(op) => self.puts.on_durable(cx, op),
            Waiter::HintRelease { home } => self.hints.on_unconditional_deletion(cx, home, key, bytes),
            Waiter::PutHint { op, home } => self.puts.on_hint_stored(cx, op, home),
            Waiter::Write { from, op, .. } | Waiter::Confirm { from, op, .. } => {
                ReplicaServer::on_write_durable(cx, from, op);
            }
            Waiter::DurableDots { from, op, dots } => {
                let dots = dots.map(|dots| self.with_dots_in_requests(&key, dots));
                self.on_durable_dots(cx, from, op, dots);
            }
            Waiter::ExchangeMerge { op } => self.exchanges.on_merged(cx, op, Ok(())),
            Waiter::HandoffDrop => self.handoff.on_dropped(cx, key),
            Waiter::ReapDrop => {
                self.reaper.on_dropped(cx, key);
                self.reaper.on_update_ended(cx);
            }
            Waiter::Rebuild => {
                self.rebuilder.on_rebuilt(cx, key);
                self.hints.schedule_all(cx);
            }
            Waiter::Ignored => {}
            other => unexpected("sync", Some(&other)),
        }
    }

    fn on_update_failed(&mut self, cx: &mut Cx, waiter: Waiter, error: StorageError) {
        match waiter {
            Waiter::Put(op) => {
                for (caller, put) in self.puts.on_local_failure(cx, op) {
                    self.forwards.start_elsewhere(cx, caller, put);
                }
            }
            Waiter::PutHint { op, home } => self.puts.on_hint_failed(cx, op, home),
            Waiter::Write { from, op, .. } | Waiter::Confirm { from, op, .. } => {
                ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Storage(error)));
            }
            Waiter::HintDelete { home, .. }
            | Waiter::HintRelease { home }
            | Waiter::HintRedirect { home, .. } => {
                self.hints.on_update_failed(cx, home);
            }
            Waiter::ExchangeMerge { op } => self.exchanges.on_merged(cx, op, Err(error)),
            Waiter::HandoffDrop => self.handoff.finish_deletion(cx, false),
            Waiter::Expiry => self.sweeper.on_applied(cx, false),
            Waiter::CopyCheck(op) => self.on_own_copy(cx, op, None),
            Waiter::DurableDots { from, op, .. } => self.on_durable_dots(cx, from, op, None),
            Waiter::ReapDrop | Waiter::ReapStamp { .. } => self.reaper.on_update_ended(cx),
            Waiter::RescueCheck(op) => self.on_rescue_check(cx, op, Age::PossiblyNew),
            Waiter::Ignored | Waiter::Rebuild | Waiter::RescueDelete(_) => {}
            other => unexpected("failed update", Some(&other)),
        }
    }
}

/// Makes `waiter` wait until the applied `change` is durable.
fn await_sync(cx: &mut Cx, ticket: Ticket, waiter: Waiter, key: Key, change: &Change) {
    let update = UnsyncedUpdate {
        waiter,
        homes_added: change.new_hints.clone(),
        bytes: change.siblings.value_bytes(),
        key,
    };
    cx.env.pending_storage.await_sync(ticket, update);
}

/// Panics, because the driver has violated the storage contract. If the node continued, it might acknowledge
/// a write that is not stored.
#[track_caller]
fn unexpected(what: &str, waiter: Option<&Waiter>) -> ! {
    panic!("storage completion of a {what} that belongs to {waiter:?}");
}
