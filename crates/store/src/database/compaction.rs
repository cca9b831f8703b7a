//! Compaction, which reclaims the space of deleted values. Regular merges are driven by new writes, so they
//! may never reach those values.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::lsm::Merge;
use super::opening::removals_in_tables;
use super::removals::Removal;
use super::{DatabaseState, EngineError, KEYSPACES, Keyspace};
use crate::sync::lock;

/// The fewest deleted bytes that are worth a compaction.
const FREED_BYTES_MIN: u64 = 4 << 20;
/// Once a quarter of the store has been deleted, compaction starts after this long without more deletes.
const QUIET: Duration = Duration::from_secs(10);
/// Pairs of `n` and the longest delay before compaction once `1/n` of the store has been deleted.
const DELAYS: [(u64, Duration); 2] = [(4, Duration::from_mins(1)), (50, Duration::from_hours(24))];
/// Larger keyspaces are merged piecewise, because new tables cannot be merged while a merge runs.
const FULL_MERGE_BYTES_MAX: u64 = 3 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    Enough,
    /// The store has recently rejected updates.
    Lacking,
}

/// Decides when a compaction is due.
#[derive(Default)]
pub struct Schedule {
    /// The number of deleted bytes, and when it last changed.
    last_change: Option<(u64, Instant)>,
    /// When each fraction in [`DELAYS`] was reached.
    reached: [Option<Instant>; DELAYS.len()],
}

impl Schedule {
    pub fn is_due(&mut self, now: Instant, freed_bytes: u64, store_bytes: u64, room: Room) -> bool {
        let unchanged = self.last_change.filter(|(bytes, _)| *bytes == freed_bytes);
        let (_, changed_at) = *self.last_change.insert(unchanged.unwrap_or((freed_bytes, now)));
        let mut is_due = false;
        for (reached, (share, delay)) in self.reached.iter_mut().zip(DELAYS) {
            *reached =
                (freed_bytes >= FREED_BYTES_MIN.max(store_bytes / share)).then(|| reached.unwrap_or(now));
            is_due |= reached.is_some_and(|since| now - since >= delay);
        }
        let [large_share, small_share] = self.reached;
        // A full disk cannot wait for a quiet moment or for a larger fraction.
        let needs_space = room == Room::Lacking && small_share.is_some_and(|since| now - since >= QUIET);
        is_due || needs_space || (large_share.is_some() && now - changed_at >= QUIET)
    }
}

impl DatabaseState {
    /// Returns the size of the tables plus the writes in memory.
    pub fn store_bytes(&self) -> u64 {
        let view = self.view();
        let in_memory: usize = view.generations.iter().map(|generation| generation.read().bytes).sum();
        view.tables.iter().map(|tables| tables.bytes).sum::<u64>() + in_memory as u64
    }

    /// Drops all values that were deleted or overwritten before the call. Only the merge thread may call
    /// this.
    pub fn compact(&self) -> Result<(), EngineError> {
        let freed = self.removals.freed_bytes.load(Ordering::Relaxed);
        let before = self.store_bytes();
        self.empty_journal()?;
        for (keyspace, tree) in KEYSPACES.into_iter().zip(&self.trees) {
            let bytes = tree.bytes();
            if self.is_closing() {
                return Ok(());
            } else if bytes > FULL_MERGE_BYTES_MAX || !self.disk_space.has_free(2 * bytes) {
                self.merge_in_pieces(tree)?;
                if keyspace == Keyspace::Records {
                    self.drain_upper_levels(tree)?;
                }
            } else if bytes > 0 {
                self.run_merge(tree, Merge::Full { table_bytes: self.limits().table_bytes })?;
            }
        }
        self.removals.freed_bytes.fetch_sub(freed, Ordering::Relaxed);
        tracing::info!(before, now = self.store_bytes(), "compacted the store");
        self.prune_removals()
    }

    /// Drops the removals that no longer shadow an older value. If the log is damaged, its lost entries are
    /// recovered from the tables.
    pub fn prune_removals(&self) -> Result<(), EngineError> {
        let _pruning = lock(&self.pruning);
        let lost = if self.removals.is_intact() {
            None
        } else {
            Some(self.empty_journal().map(|()| removals_in_tables(&self.trees))?)
        };
        // Batches up to this one have left the journal. The tables are read afterwards, so they contain all
        // of them.
        let retired = self.retired.load(Ordering::SeqCst);
        let has_earlier_value = self.trees[Keyspace::Records as usize].earlier_values();
        let is_needed =
            |Removal { sequence, key }: &Removal| *sequence > retired || has_earlier_value(key, *sequence);
        let kept_bytes = || self.removals.entries().filter(is_needed).map(|removal| removal.bytes()).sum();
        if !self.disk_space.has_free(self.removals.header().file_bytes)
            && !self.disk_space.has_free(kept_bytes())
        {
            return Err(EngineError::NoRoom);
        }
        self.removals.rewrite(u64::MAX, |old| old.filter(is_needed).map(Ok).chain(lost.into_iter().flatten()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second at which a 1 GB store is due for compaction. `freed` gives the total deleted bytes
    /// at each second.
    fn due_at(freed: impl Fn(u64) -> u64) -> Option<u64> {
        due_if(Room::Enough, freed)
    }

    fn due_if(room: Room, freed: impl Fn(u64) -> u64) -> Option<u64> {
        let mut schedule = Schedule::default();
        let start = Instant::now();
        (0..100_000).find(|second| {
            schedule.is_due(start + Duration::from_secs(*second), freed(*second), 1 << 30, room)
        })
    }

    #[test]
    fn the_more_was_deleted_the_sooner_the_store_is_compacted() {
        assert_eq!(due_at(|_| 1 << 28), Some(10));
        assert_eq!(due_at(|second| (1 << 28) + second), Some(60), "deletes continue");
        assert_eq!(due_at(|_| 1 << 25), Some(24 * 3_600));
        assert_eq!(due_at(|_| 1 << 20), None);
    }

    #[test]
    fn a_full_disk_is_compacted_for_a_small_share_too() {
        assert_eq!(due_if(Room::Lacking, |second| (1 << 25) + second), Some(10));
        assert_eq!(due_if(Room::Lacking, |_| 1 << 20), None);
    }
}
