//! Group commit. Updates for the next batch accumulate in the queue while a sync runs, so no timer is needed.
//!
//! Each batch is synced before the next is read. The stored records that a batch builds on are therefore
//! durable, and a batch that changes nothing needs no sync. The one exception is a start on a full disk,
//! where the last write may come from a process that was killed before it synced.

mod batch;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Instant;

use cartwheel_core::datatype::SMALL_BYTES_MAX;
use cartwheel_core::storage::{StorageCompletion, Ticket};
use cartwheel_core::{Key, Update};

pub use self::batch::Batch;
use crate::database::disk_space::AllowedUpdates;
use crate::engine::Engine;
use crate::engine::completions::{Completions, failed_update};
use crate::engine::read_ahead::ReadAhead;
use crate::error::EngineError;
use crate::worker::cancellations::Cancellations;

pub(crate) const BATCH_UPDATES_MAX: usize = 512;

/// A batch is closed once the values of its updates reach this size. An update may also have to rewrite its
/// entire record, even if it starts out as a delta, so once a batch's records reach this size, it only
/// accepts more updates to those same records.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

pub struct QueuedUpdate {
    pub ticket: Ticket,
    pub key: Key,
    pub update: Update,
}

impl QueuedUpdate {
    fn apply(&self, batch: &mut Batch<'_>) -> StorageCompletion {
        StorageCompletion::Applied {
            ticket: self.ticket,
            result: batch.apply(&self.key, &self.update),
        }
    }
}

pub struct Committer {
    engine: Arc<Engine>,
    completions: Completions,
    pub cancellations: Arc<Cancellations>,
    /// The last commit, if it has not been synced yet.
    unsynced: Option<UnsyncedCommit>,
    /// Updates taken from the queue that are not in a batch yet.
    pending: VecDeque<QueuedUpdate>,
    read_ahead: ReadAhead,
}

struct UnsyncedCommit {
    /// Whether the commit changed anything. If not, every record it read is already durable and no sync is
    /// needed.
    changed: bool,
    /// The last ticket waiting for the sync.
    through: Option<Ticket>,
}

impl Committer {
    pub fn new(engine: Arc<Engine>, completions: Completions) -> Self {
        Self {
            engine,
            completions,
            cancellations: Arc::default(),
            unsynced: None,
            pending: VecDeque::new(),
            read_ahead: ReadAhead::default(),
        }
    }

    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Commits one batch, taking leftover updates first, then `received`, then those in the queue. The next
    /// call must be to [`sync_if_due`](Self::sync_if_due).
    pub fn commit(&mut self, received: Vec<QueuedUpdate>, queue: &Receiver<Vec<QueuedUpdate>>) {
        assert!(
            self.unsynced.is_none(),
            "a batch must be synced before the next is read"
        );

        self.pending.extend(received);
        if self.engine.is_fenced() {
            let mut updates = Vec::from(std::mem::take(&mut self.pending));
            updates.retain(|queued| self.cancellations.take(queued.ticket));
            self.refuse(&updates);
            return;
        }

        let engine = Arc::clone(&self.engine);
        let mut batch = Batch::new(&engine);
        let (updates, mut applied) = self.fill(&mut batch, queue);

        if batch.has_changes() {
            match self.engine.db.allowed_updates() {
                AllowedUpdates::Everything => {}
                AllowedUpdates::Nothing => {
                    engine.db.disk_space().note_shortage();
                    self.refuse(&updates);
                    return;
                }
                allowed => {
                    engine.db.disk_space().note_shortage();
                    // Space is short, so the batch is rebuilt from the updates that may use the reserve.
                    batch = Batch::new(&engine);
                    applied = apply_allowed(&mut batch, &updates, allowed);
                }
            }
        }

        let changed = batch.has_changes();
        let committed = if changed {
            batch.commit()
        } else {
            // An update that changes nothing is durable only if the stored record is.
            engine.db.secure_last_batch()
        };
        match committed {
            Ok(()) => {}
            // The disk is full, and the failed commit has changed nothing.
            Err(EngineError::NoRoom) => {
                engine.db.disk_space().note_shortage();
                self.refuse(&updates);
                return;
            }
            Err(error) => {
                self.commit_failed(applied, &error);
                return;
            }
        }

        let through = last_successful(&applied);
        self.unsynced = Some(UnsyncedCommit { changed, through });
        (self.completions)(applied);
    }

    /// Applies updates to `batch` until it is full, and returns them with their completions.
    fn fill(
        &mut self,
        batch: &mut Batch<'_>,
        queue: &Receiver<Vec<QueuedUpdate>>,
    ) -> (Vec<QueuedUpdate>, Vec<StorageCompletion>) {
        self.pending.extend(queue.try_iter().flatten());
        let expected = self.pending.len().min(BATCH_UPDATES_MAX);
        batch.reserve(expected);
        let mut updates = Vec::with_capacity(expected);
        let mut applied = Vec::with_capacity(expected);
        let mut bytes = 0;

        while updates.len() < BATCH_UPDATES_MAX && bytes < BATCH_BYTES_MAX as u64 {
            // Updates that arrive in the meantime join this batch, unless the disk is slow enough to need
            // read-ahead. There, reading the record of each one would delay the whole batch.
            if self.pending.is_empty() && !self.read_ahead.is_on() {
                self.pending.extend(queue.try_iter().flatten());
            }
            let has_room = batch.record_bytes() < BATCH_BYTES_MAX as u64;
            let Some(queued) = self
                .pending
                .pop_front_if(|next| has_room || batch.contains(&next.key))
            else {
                break;
            };

            self.read_ahead
                .before_record(&self.engine, |index| Some(self.pending.get(index)?.key.clone()));
            if !self.cancellations.take(queued.ticket) {
                // The update was cancelled, and has already been reported as failed.
                continue;
            }

            applied.push(queued.apply(batch));
            // If only a delta of a large value is written, the size of the whole value does not count.
            bytes += match queued.update.value_bytes() {
                SMALL_BYTES_MAX.. if batch.has_delta(&queued.key) => 0,
                value_bytes => value_bytes,
            };
            updates.push(queued);
        }

        self.read_ahead.end_record(Instant::now());
        (updates, applied)
    }

    /// Makes the last commit durable and reports it. Returns `false` if no sync was due.
    pub fn sync_if_due(&mut self) -> bool {
        let Some(UnsyncedCommit { changed, through }) = self.unsynced.take() else {
            return false;
        };

        let synced = if changed {
            self.engine.sync()
        } else {
            self.engine.check_in_place()
        };
        if let Err(error) = synced {
            // The OS may drop the unwritten pages and report success for the next sync, so retrying is
            // unsafe.
            tracing::error!(%error, "a sync failed; the store refuses everything from now on");
            self.engine.fence();
            (self.completions)(vec![StorageCompletion::SyncFailed]);
        } else if let Some(through) = through {
            let commits = self.engine.commits();
            (self.completions)(vec![
                StorageCompletion::Holds { commits },
                StorageCompletion::Synced { through },
            ]);
        }
        true
    }

    fn refuse(&self, updates: &[QueuedUpdate]) {
        let failures = updates.iter().map(|update| failed_update(update.ticket));
        (self.completions)(failures.collect());
    }

    /// Fences the store after a failed commit. The next start may or may not find the commit, so it is
    /// reported like a failed sync: a rejection would promise that nothing was stored.
    fn commit_failed(&self, mut applied: Vec<StorageCompletion>, error: &EngineError) {
        tracing::error!(%error, updates = applied.len(), "a commit failed; the store refuses everything from now on");
        if error.is_damage() {
            // Otherwise, the next start would not look for the damage, and the same update would fail again.
            self.engine.db.mark_suspect(&[]);
        }

        self.engine.fence();
        applied.push(StorageCompletion::SyncFailed);
        (self.completions)(applied);
    }
}

/// Applies those `updates` that are `allowed` to `batch`, and fails the others. Returns all completions.
fn apply_allowed(
    batch: &mut Batch<'_>,
    updates: &[QueuedUpdate],
    allowed: AllowedUpdates,
) -> Vec<StorageCompletion> {
    let mut completions = Vec::with_capacity(updates.len());
    for queued in updates {
        if AllowedUpdates::needed_by(&queued.update) <= allowed {
            completions.push(queued.apply(batch));
        } else {
            completions.push(failed_update(queued.ticket));
        }
    }
    completions
}

fn last_successful(completions: &[StorageCompletion]) -> Option<Ticket> {
    completions.iter().rev().find_map(|completion| match completion {
        StorageCompletion::Applied {
            ticket,
            result: Ok(Ok(_)),
        } => Some(*ticket),
        _ => None,
    })
}

#[cfg(test)]
mod tests;
