//! Takes each operation that waits for an update through its stages.
//!
//! Once an update is *applied*, reads see it, and a put can send its state to the replicas. Only once it is *durable*
//! may it be acknowledged.

use alloc::vec::Vec;

use super::Machines;
use crate::env::cx::Cx;
use crate::env::missed_writes::MissedWrites;
use crate::env::pending_storage::UnsyncedUpdate;
use crate::env::waiters::UpdateWaiter;
use crate::io::boundary::event::Event;
use crate::io::message::ReplicaError;
use crate::io::storage::{StorageError, Ticket};
use crate::machines::replica::ReplicaServer;
use crate::machines::rescue::Age;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::{Change, UpdateError};
use crate::model::version::{Digest, Siblings};

enum Stage {
    /// The waiter hears no more, unless it calls [`await_sync`].
    Applied(Ticket, Change),
    /// The record does not allow the update.
    Rejected(Ticket, UpdateError),
    /// The store could not apply or sync it.
    Failed(StorageError),
    Durable {
        homes_added: Vec<NodeId>,
        bytes: u64,
    },
}

impl Stage {
    /// Returns what to tell a peer about an update that was rejected or has failed.
    fn error(&self) -> StorageError {
        match self {
            Self::Failed(error) => *error,
            _ => StorageError::Failed,
        }
    }
}

impl Machines {
    pub(super) fn on_applied(
        &mut self,
        cx: &mut Cx,
        ticket: Ticket,
        result: Result<Result<Change, UpdateError>, StorageError>,
    ) {
        let (waiter, key) = cx
            .env
            .pending_storage
            .complete_update(ticket)
            .expect("the store completes only the updates that it has got");
        match result {
            Ok(Ok(change)) => self.on_stage(cx, waiter, key, Stage::Applied(ticket, change)),
            Ok(Err(error)) => self.on_stage(cx, waiter, key, Stage::Rejected(ticket, error)),
            Err(error) => self.on_apply_error(cx, waiter, key, error),
        }
    }

    fn on_apply_error(&mut self, cx: &mut Cx, waiter: UpdateWaiter, key: Key, error: StorageError) {
        if matches!(waiter, UpdateWaiter::Write { .. } | UpdateWaiter::Put(_)) {
            MissedWrites::on_refusal(cx, &key);
        }

        match waiter {
            UpdateWaiter::Rebuild => {
                cx.event(Event::StorageFailed);
                self.rebuilder.on_failed(&key);
            }
            _ if error == StorageError::Corrupt => self.rebuilder.start(cx, &key),
            // The driver cancels a stalled update by failing it, so this need not be a fault of the store.
            UpdateWaiter::Put(op) if self.puts.is_stalled(op) => {
                for (caller, put) in self.puts.on_local_failure(cx, op) {
                    self.coordinate_elsewhere_first(cx, caller, put);
                }
                return;
            }
            _ => cx.event(Event::StorageFailed),
        }
        self.on_stage(cx, waiter, key, Stage::Failed(error));
    }

    pub(super) fn on_durable(&mut self, cx: &mut Cx, update: UnsyncedUpdate) {
        let UnsyncedUpdate {
            waiter,
            homes_added,
            bytes,
            key,
        } = update;
        if !matches!(waiter, UpdateWaiter::HintRedirect { .. }) {
            for home in &homes_added {
                self.hints.on_stored(cx, *home, key.clone(), bytes);
            }
        }
        self.on_stage(cx, waiter, key, Stage::Durable { homes_added, bytes });
    }

    pub(super) fn on_sync_failed(&mut self, cx: &mut Cx) {
        cx.event(Event::StorageFailed);
        for update in cx.env.pending_storage.take_unsynced() {
            self.on_stage(cx, update.waiter, update.key, Stage::Failed(StorageError::Failed));
        }
    }

    /// A waiter's last arm takes all stages that it has not named.
    fn on_stage(&mut self, cx: &mut Cx, waiter: UpdateWaiter, key: Key, stage: Stage) {
        use Stage::{Applied, Durable, Rejected};
        use UpdateWaiter::{
            Confirm, CopyCheck, DurableDots, ExchangeMerge, Expiry, HandoffDrop, HintDelete, HintRedirect,
            HintRelease, Ignored, Put, PutHint, ReapDrop, ReapStamp, Rebuild, RescueCheck, Write,
        };

        match (waiter, stage) {
            (Put(op), stage) => self.on_put_stage(cx, op, key, stage),
            (
                Write {
                    from,
                    op,
                    conditional,
                },
                stage,
            ) => on_write_stage(cx, (from, op), conditional.as_ref(), key, stage),
            (Confirm { from, op, digest }, stage) => on_confirm_stage(cx, (from, op), digest, key, stage),
            (DurableDots { from, op, .. }, Applied(ticket, change)) => {
                let dots = Some(change.siblings.dots());
                await_sync(cx, ticket, DurableDots { from, op, dots }, key, &change);
            }
            (DurableDots { from, op, dots }, Durable { .. }) => {
                let dots = dots.map(|dots| self.with_dots_in_requests(&key, dots));
                self.on_durable_dots(cx, from, op, dots);
            }
            (DurableDots { from, op, .. }, _) => self.on_durable_dots(cx, from, op, None),

            (CopyCheck(op), Applied(_, change)) => self.on_own_copy(cx, op, Some(change.siblings)),
            (CopyCheck(op), _) => self.on_own_copy(cx, op, None),
            (HintDelete { home, delivered }, stage) => {
                self.on_hint_delete_stage(cx, home, delivered, key, stage);
            }
            (RescueCheck(op), Rejected(_, UpdateError::MovedOn)) => self.on_rescue_check(cx, op, Age::Old),
            (RescueCheck(op), _) => self.on_rescue_check(cx, op, Age::PossiblyNew),
            (Expiry, stage) => self.sweeper.on_applied(cx, matches!(stage, Applied(..))),
            (ReapStamp(premises), stage) => {
                if let Applied(_, change) = stage {
                    self.reaper.on_stamped(cx, &key, premises, &change);
                }
                self.reaper.on_update_ended(cx);
            }

            // The remaining waiters only need their update to be durable.
            (waiter, Applied(ticket, change)) => await_sync(cx, ticket, waiter, key, &change),

            (PutHint { op, home }, Durable { .. }) => self.puts.on_hint_stored(cx, op, home),
            (PutHint { op, home }, Rejected(_, UpdateError::NotFound)) => {
                self.puts.on_record_missing(cx, op, home);
            }
            (PutHint { op, home }, _) => self.puts.on_hint_failed(cx, op, home),

            (HintRelease { home }, Durable { bytes, .. }) => {
                self.hints.on_unconditional_deletion(cx, home, key, bytes);
            }
            (HintRedirect { home }, Durable { homes_added, bytes }) => {
                self.hints.on_redirected(cx, home, homes_added, key, bytes);
            }
            (HintRelease { home } | HintRedirect { home }, _) => self.hints.on_update_failed(cx, home),

            (ExchangeMerge { op }, Durable { .. }) => self.exchanges.on_merged(cx, op, Ok(())),
            (ExchangeMerge { op }, stage) => self.exchanges.on_merged(cx, op, Err(stage.error())),

            (HandoffDrop, Durable { .. }) => self.handoff.on_dropped(cx, key),
            (HandoffDrop, Rejected(..)) => self.handoff.on_kept(cx, &key),
            (HandoffDrop, _) => self.handoff.finish_deletion(cx, false),

            (ReapDrop, stage) => {
                if let Durable { .. } = stage {
                    self.reaper.on_dropped(cx, key);
                }
                self.reaper.on_update_ended(cx);
            }
            (Rebuild, Durable { .. }) => {
                self.rebuilder.on_rebuilt(cx, key);
                self.hints.schedule_all(cx);
            }
            (Rebuild | Ignored, _) => {}
        }
    }

    fn on_put_stage(&mut self, cx: &mut Cx, op: OpId, key: Key, stage: Stage) {
        match stage {
            Stage::Applied(ticket, change) => {
                // A put from before an increase of N was cancelled can still take this node for a home. It
                // then stores its copy here without a hint, and only a handoff removes that.
                if self.puts.has_more_homes_than(op, cx.n()) && !cx.is_home(&key) {
                    self.schedule_handoff(cx, &key);
                }
                await_sync(cx, ticket, UpdateWaiter::Put(op), key, &change);
                self.puts.on_applied(cx, op, &change);
            }
            Stage::Durable { .. } => self.puts.on_durable(cx, op),
            Stage::Rejected(_, UpdateError::Mutation(refusal)) => {
                for (caller, put) in self.puts.on_refused(cx, op, refusal) {
                    self.read_for_refused_put(cx, caller, &put);
                }
            }
            Stage::Rejected(_, UpdateError::SiblingsTooLarge { bytes }) => {
                self.puts.on_siblings_too_large(cx, op, bytes);
            }
            Stage::Rejected(_, UpdateError::MovedOn) => self.puts.on_unmet_condition(cx, op),
            Stage::Rejected(_, UpdateError::LongHistory) => {
                for (caller, put) in self.puts.on_long_history(cx, op) {
                    let checked = self.history_checks.start(cx, caller, put);
                    self.on_history_checked(cx, checked);
                }
            }
            // If this node's actor has no dots left, another node can coordinate the put with its own.
            Stage::Rejected(_, UpdateError::Spent | UpdateError::NotFound) | Stage::Failed(_) => {
                for (caller, put) in self.puts.on_local_failure(cx, op) {
                    self.forwards.start_elsewhere(cx, caller, put);
                }
            }
        }
    }

    fn on_hint_delete_stage(&mut self, cx: &mut Cx, home: NodeId, delivered: Digest, key: Key, stage: Stage) {
        let (ticket, change) = match stage {
            Stage::Applied(ticket, change) => (ticket, Some(change)),
            Stage::Rejected(ticket, _) => (ticket, None),
            Stage::Failed(_) | Stage::Durable { .. } => return self.hints.on_update_failed(cx, home),
        };
        self.hints
            .on_delete_result(cx, home, key.clone(), delivered, ticket, change.as_ref());
        if cx.env.may_lack_hints && !cx.is_home(&key) {
            self.schedule_handoff(cx, &key);
        }
        if change.is_some() {
            let update = UnsyncedUpdate {
                waiter: UpdateWaiter::Ignored,
                homes_added: Vec::new(),
                bytes: 0,
                key,
            };
            cx.env.pending_storage.await_sync(ticket, update);
        }
    }

    /// Schedules the handoff of a record that this node may store without being its home or having a hint.
    pub(super) fn schedule_handoff(&mut self, cx: &mut Cx, key: &Key) {
        let partition = cx.env.cluster.ring.partition(key.token());
        self.handoff.schedule_check(cx, partition);
    }
}

/// `conditional` is the state that the peer has sent for a conditional write.
fn on_write_stage(
    cx: &mut Cx,
    (from, op): (NodeId, OpId),
    conditional: Option<&Siblings>,
    key: Key,
    stage: Stage,
) {
    match stage {
        Stage::Applied(ticket, change) => {
            let mut waiter = UpdateWaiter::Write {
                from,
                op,
                conditional: None,
            };
            if conditional.is_some_and(|sent| ReplicaServer::contests(cx, &key, sent, &change.siblings)) {
                ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Differs));
                waiter = UpdateWaiter::Ignored;
            }
            await_sync(cx, ticket, waiter, key, &change);
        }
        Stage::Durable { .. } => ReplicaServer::on_write_durable(cx, from, op),
        stage => ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Storage(stage.error()))),
    }
}

fn on_confirm_stage(cx: &mut Cx, (from, op): (NodeId, OpId), digest: Digest, key: Key, stage: Stage) {
    match stage {
        Stage::Applied(_, change) if change.siblings.digest() != digest => {
            ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Differs));
        }
        stage => on_write_stage(cx, (from, op), None, key, stage),
    }
}

/// Makes `waiter` wait until the applied `change` is durable.
fn await_sync(cx: &mut Cx, ticket: Ticket, waiter: UpdateWaiter, key: Key, change: &Change) {
    let update = UnsyncedUpdate {
        waiter,
        homes_added: change.new_hints.clone(),
        bytes: change.siblings.value_bytes(),
        key,
    };
    cx.env.pending_storage.await_sync(ticket, update);
}
