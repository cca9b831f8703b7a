//! Drops the entries of the [removal log](super::removals) that no longer shadow an older value.
//!
//! Each entry can take a read, so this lasts minutes on a slow disk. It therefore gives way to merges,
//! compactions and a stop.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::opening::removals_in_tables;
use super::removals::Removal;
use super::{DatabaseState, EngineError, Keyspace};

/// How much of the log is sorted at a time, so that the keys of one block share its read.
const SORTED_BYTES_MAX: u64 = 4 << 20;

/// The longest that due merges wait for lookups.
const TURN: Duration = Duration::from_millis(20);

/// Looks up removals in the tables, taking turns with the other work of the merge thread.
struct Lookups<'a> {
    database: &'a DatabaseState,
    /// Batches up to this one had left the journal before the first lookup, so the tables contain them.
    retired: u64,
    turn_ends: Instant,
    /// Whether a compaction is waiting. The remaining entries then stay, and it prunes them afterwards.
    has_given_up: bool,
    /// Whether the disk has room for all entries.
    may_give_up: bool,
}

impl Lookups<'_> {
    fn is_needed(&mut self, removal: &Removal) -> Result<bool, EngineError> {
        let database = self.database;
        if Instant::now() >= self.turn_ends {
            database.run_due_merges()?;
            self.has_given_up = self.may_give_up && database.is_compaction_waiting();
            self.turn_ends = Instant::now() + TURN;
        }

        let records = &database.trees[Keyspace::Records as usize];
        Ok(self.has_given_up
            || removal.sequence > self.retired
            || records.earlier_values()(&removal.key, removal.sequence))
    }

    fn needed(
        &mut self,
        removals: impl Iterator<Item = Removal>,
    ) -> impl Iterator<Item = Result<Removal, EngineError>> {
        sorted_in_parts(removals).filter_map(|removal| {
            let is_needed = self.is_needed(&removal);
            is_needed
                .map(|is_needed| is_needed.then_some(removal))
                .transpose()
        })
    }
}

impl DatabaseState {
    /// Only the merge thread may call this.
    pub fn prune_removals(&self) -> Result<(), EngineError> {
        self.repair_removals()?;

        let _pruning = self.pruning.lock();
        let mut lookups = Lookups {
            database: self,
            retired: self.retired.load(Ordering::SeqCst),
            turn_ends: Instant::now(),
            has_given_up: false,
            may_give_up: self.disk_space.has_free(self.removals.header().file_bytes),
        };

        // The exact size takes a lookup for each key, so it is computed only if a full copy would not fit.
        if !lookups.may_give_up {
            let mut kept_bytes = 0;
            for removal in lookups.needed(self.removals.entries()) {
                kept_bytes += removal?.bytes();
            }
            if !self.disk_space.has_free(kept_bytes) {
                return Err(EngineError::NoRoom);
            }
        }
        self.removals.rewrite(u64::MAX, |old| lookups.needed(old))
    }

    /// Recovers the lost entries of a damaged log from the tables.
    pub fn repair_removals(&self) -> Result<(), EngineError> {
        let _pruning = self.pruning.lock();
        if self.removals.is_intact() {
            return Ok(());
        }
        if !self.disk_space.has_free(self.removals.header().file_bytes) {
            return Err(EngineError::NoRoom);
        }

        self.empty_journal()?;
        let lost = removals_in_tables(&self.trees);
        self.removals.rewrite(u64::MAX, |old| old.map(Ok).chain(lost))
    }
}

fn sorted_in_parts(removals: impl Iterator<Item = Removal>) -> impl Iterator<Item = Removal> {
    let mut removals = removals.fuse();
    let parts = std::iter::from_fn(move || {
        let mut part = Vec::new();
        let mut bytes = 0;
        while bytes < SORTED_BYTES_MAX
            && let Some(removal) = removals.next()
        {
            bytes += removal.bytes();
            part.push(removal);
        }
        part.sort_by(|one, other| one.key.cmp(&other.key));
        (!part.is_empty()).then_some(part)
    });
    parts.flatten()
}
