//! Compaction, which reclaims the space of deleted and replaced values. Regular merges are driven by new
//! writes, so they may never reach those values.

#[cfg(test)]
mod trials;

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::inspection::size_of_files;
use super::lsm::{Merge, STEP_TABLES_MAX, Tree};
use super::{DatabaseState, EngineError};

/// The fewest deleted bytes that are worth a compaction.
const FREED_BYTES_MIN: u64 = 4 << 20;
/// Once a quarter of the store has been deleted, compaction starts after this long without more deletes.
const QUIET: Duration = Duration::from_secs(10);
/// Pairs of `n` and the longest delay before compaction once `1/n` of the store has been deleted.
const DELAYS: [(u64, Duration); 2] = [(4, Duration::from_mins(1)), (50, Duration::from_hours(24))];
/// While space is scarce, compaction starts once it may free `1/n` of the store. It then writes at most `n`
/// times as much as clients do.
const SCARCE_SHARE: u64 = 8;
/// The shortest time between the starts of two compactions that nobody has asked for.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// A store is at rest if it has written less than this for [`QUIET`].
const TRICKLE_BYTES: u64 = 1 << 20;

/// A store at rest is compacted if that may free `1/n` of it.
const RESTING_SHARE: u64 = 12;

/// Detects when writes have almost stopped.
pub struct Activity {
    /// When the writes last added up to [`TRICKLE_BYTES`].
    busy_at: Instant,
    /// The total number of bytes written as of `busy_at`.
    written_bytes: u64,
    is_at_rest: bool,
}

impl Activity {
    pub fn new(now: Instant) -> Self {
        Self {
            busy_at: now,
            written_bytes: 0,
            is_at_rest: false,
        }
    }

    /// Returns `true` if the store has just come to rest, and then not again until it has been busy.
    pub fn has_come_to_rest(&mut self, now: Instant, written_bytes: u64) -> bool {
        if written_bytes >= self.written_bytes + TRICKLE_BYTES {
            *self = Self {
                busy_at: now,
                written_bytes,
                is_at_rest: false,
            };
            return false;
        }
        if self.is_at_rest || now - self.busy_at < QUIET {
            return false;
        }

        self.is_at_rest = true;
        true
    }
}

/// Decides when a compaction is due.
#[derive(Default)]
pub struct Schedule {
    /// The number of deleted bytes, and when it last changed.
    last_change: Option<(u64, Instant)>,
    /// When each fraction in [`DELAYS`] was reached.
    reached: [Option<Instant>; DELAYS.len()],
    last_start: Option<Instant>,
}

impl Schedule {
    pub fn after_compaction(started: Instant) -> Self {
        Self {
            last_start: Some(started),
            ..Self::default()
        }
    }

    pub fn is_first(&self) -> bool {
        self.last_start.is_none()
    }

    pub fn may_check(&self, now: Instant) -> bool {
        self.last_start
            .is_none_or(|started| now - started >= INTERVAL_MIN)
    }

    /// Records how much has been deleted, and returns whether a delay in [`DELAYS`] or [`QUIET`] has passed.
    pub fn is_due(&mut self, now: Instant, freed_bytes: u64, store_bytes: u64) -> bool {
        let changed_at = match self.last_change {
            Some((bytes, at)) if bytes == freed_bytes => at,
            _ => now,
        };
        self.last_change = Some((freed_bytes, changed_at));

        let mut is_due = false;
        for (reached, (share, delay)) in self.reached.iter_mut().zip(DELAYS) {
            if freed_bytes >= FREED_BYTES_MIN.max(store_bytes / share) {
                let since = *reached.get_or_insert(now);
                is_due |= now - since >= delay;
            } else {
                *reached = None;
            }
        }

        let [large_share, _] = self.reached;
        is_due || (large_share.is_some() && now - changed_at >= QUIET)
    }
}

impl DatabaseState {
    /// Returns the size of the tables plus the writes in memory.
    pub fn store_bytes(&self) -> u64 {
        let view = self.view();
        let in_memory: usize = view
            .generations
            .iter()
            .map(|generation| generation.read().bytes)
            .sum();
        view.tables.iter().map(|tables| tables.bytes).sum::<u64>() + in_memory as u64
    }

    /// Estimates the most that merges could free. Any entry above the bottom level may hide an older one.
    fn garbage_bytes_max(&self) -> u64 {
        self.removals.freed_bytes.load(Ordering::Relaxed)
            + self.trees.iter().map(Tree::upper_bytes).sum::<u64>()
    }

    fn journal_bytes(&self) -> u64 {
        size_of_files(&self.path).saturating_sub(self.removals.header().file_bytes)
    }

    /// Empties the journal and requests a compaction, each only if it would free enough space. Flushes and
    /// merges are driven by writes, so a store at rest would otherwise keep that space.
    pub fn reclaim_at_rest(&self) {
        let worthwhile = FREED_BYTES_MIN.max(self.store_bytes() / RESTING_SHARE);
        if self.journal_bytes() >= FREED_BYTES_MIN.max(worthwhile / 4)
            && let Err(error) = self.empty_journal()
        {
            tracing::debug!(%error, "the journal stays");
        }

        // `replaced_bytes` is too high if merges have already dropped replaced records, so it is capped. Each
        // one that remains is hidden by a record in an upper level with at least an eighth of its size,
        // because a record that has shrunk by more than that is counted in `freed_bytes`.
        let hidden_max = 8 * self.trees.iter().map(Tree::upper_bytes).sum::<u64>();
        let replaced = self.replaced_bytes.load(Ordering::Relaxed).min(hidden_max);
        if replaced + self.removals.freed_bytes.load(Ordering::Relaxed) >= worthwhile {
            self.request_compaction();
        }
    }

    /// Returns whether a compaction is worthwhile on a full disk.
    pub fn may_free_some_space(&self) -> bool {
        self.garbage_bytes_max() + self.journal_bytes() >= self.limits().table_bytes
    }

    /// Returns whether a compaction is worthwhile on a disk that will soon be full.
    pub fn may_free_much_space(&self) -> bool {
        self.garbage_bytes_max() >= self.limits().memory_bytes.max(self.store_bytes() / SCARCE_SHARE)
    }

    /// Drops all values that were deleted or overwritten before the call. Only the merge thread may call
    /// this.
    pub fn compact(&self) -> Result<(), EngineError> {
        let freed = self.removals.freed_bytes.load(Ordering::Relaxed);
        let replaced = self.replaced_bytes.load(Ordering::Relaxed);
        let before = self.store_bytes();

        // If the journal or a tree lacks space, carry on with the other trees. The space that they free may
        // let the next attempt succeed.
        let mut result = self.empty_journal();
        for tree in &self.trees {
            match self.compact_tree(tree) {
                Err(EngineError::NoRoom) => result = result.and(Err(EngineError::NoRoom)),
                compacted => compacted?,
            }
        }
        self.slack.check_not_closing()?;
        result?;

        self.replaced_bytes.fetch_sub(replaced, Ordering::Relaxed);
        self.removals.freed_bytes.fetch_sub(freed, Ordering::Relaxed);
        tracing::info!(before, now = self.store_bytes(), "compacted the store");
        self.prune_removals()
    }

    /// Merges all tables into the bottom level. That can take hours, so regular merges run between the steps.
    fn compact_tree(&self, tree: &Tree) -> Result<(), EngineError> {
        let first_new_table = tree.next_table_number();
        let flushed = tree.last_sequence().unwrap_or(0);
        loop {
            let top_bytes = self.limits().top_level_bytes();
            let Some(merge) = tree.runs().merge_of_flushes(flushed, top_bytes) else {
                break;
            };
            self.merge_step(tree, merge)?;
        }

        for merge in Merge::of_all_levels() {
            self.merge_between_others(tree, merge)?;
        }

        // Tables that no merge has written are not compressed, and those of format 1 can hold several
        // versions of a key. That frees little, so a full disk only divides the tables that are too large for
        // it, such as those from a larger disk.
        let oversized_bytes = STEP_TABLES_MAX / 2 * self.limits().table_bytes;
        loop {
            let bytes_min = if self.is_room_scarce() { oversized_bytes } else { 0 };
            let Some(merge) = tree.runs().rewrite_before(first_new_table, bytes_min) else {
                break;
            };
            self.merge_between_others(tree, merge)?;
        }
        Ok(())
    }

    fn merge_between_others(&self, tree: &Tree, merge: Merge) -> Result<(), EngineError> {
        let mut rest = Some(merge);
        while let Some(merge) = rest {
            rest = self.merge_step(tree, merge)?;
            self.run_due_merges()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second at which a 1 GB store is due for compaction. `freed` gives the total deleted bytes
    /// at each second.
    fn due_at(freed: impl Fn(u64) -> u64) -> Option<u64> {
        let mut schedule = Schedule::default();
        let start = Instant::now();
        (0..100_000)
            .find(|second| schedule.is_due(start + Duration::from_secs(*second), freed(*second), 1 << 30))
    }

    #[test]
    fn the_more_was_deleted_the_sooner_the_store_is_compacted() {
        assert_eq!(due_at(|_| 1 << 28), Some(10));
        assert_eq!(due_at(|second| (1 << 28) + second), Some(60), "deletes continue");
        assert_eq!(due_at(|_| 1 << 25), Some(24 * 3_600));
        assert_eq!(due_at(|_| 1 << 20), None);
    }

    #[test]
    fn a_trickle_of_writes_counts_as_rest() {
        let rests = |written: fn(u64) -> u64| {
            let start = Instant::now();
            let mut activity = Activity::new(start);
            Vec::from_iter((0..100).filter(|second| {
                activity.has_come_to_rest(start + Duration::from_secs(*second), written(*second))
            }))
        };
        assert_eq!(rests(|second| second << 20), [0_u64; 0]);
        assert_eq!(rests(|second| (second.min(30) << 20) + (second << 10)), [40]);
    }
}
