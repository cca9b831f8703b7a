//! Routes the result of each storage request to the operation that waits for it.

use alloc::vec::Vec;

use super::Machines;
use crate::env::cx::Cx;
use crate::env::waiters::{CopyStatus, UpdateWaiter, Waiter};
use crate::io::storage::completion::StorageCompletion;
use crate::io::storage::{RecordSummary, StorageError};
use crate::machines::anti_entropy::ExchangeServer;
use crate::machines::coordinator::copy_checks::CopyChecks;
use crate::machines::reap::Reaper;
use crate::machines::replica::ReplicaServer;
use crate::model::flaw::Flaw;
use crate::model::key::Key;
use crate::model::record::Update;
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
            // If the node continued, it might acknowledge a write that is not stored.
            (_, waiter) => panic!("the store has broken its contract with a completion for {waiter:?}"),
        }
    }

    fn on_cluster_saved(&mut self, cx: &mut Cx, is_saved: bool) {
        let is_first = !cx.startup.has_saved_state();
        self.gossip.on_saved(cx, is_saved);
        if is_first {
            self.puts.on_first_save(cx);
        }
    }

    fn rebuild_if_damaged(&mut self, cx: &mut Cx, key: &Key, result: &Result<Siblings, StorageError>) {
        if *result == Err(StorageError::Corrupt) {
            self.rebuilder.start(cx, key);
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
                cx.apply(key.clone(), Update::Confirm, UpdateWaiter::Ignored);
            }
        }

        let mut agreed = Reaper::agreed(cx, keys, &names.unwrap_or_default());
        agreed.retain(|key| !self.is_in_use(cx, key));
        agreed
    }
}
