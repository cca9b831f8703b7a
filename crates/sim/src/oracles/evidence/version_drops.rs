//! Records which replica dropped which version and why, so that the report can explain lost writes.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::WriteId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Siblings, Version};

use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::workload::Truth;
use crate::world::clock::since_epoch;

/// The first drop of each write, across all disks.
///
/// A drop is *justified* if the writer of the replacement had seen the write. Any other drop may lose the
/// write.
#[derive(Debug, Default)]
pub struct VersionDrops {
    /// For each write, the replacement in its first justified drop.
    justified: Lookup<WriteId, WriteId>,
    /// For each write, its first unjustified drop.
    unjustified: BTreeMap<WriteId, VersionDrop>,
}

/// When a replacement was written, in real time, compared with the write that it has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Earlier,
    Concurrent,
    Later,
}

impl Order {
    fn of(truth: &Truth, replacement: WriteId, replaced: WriteId) -> Self {
        if truth.is_later(replacement, replaced) {
            Self::Later
        } else if truth.is_later(replaced, replacement) {
            Self::Earlier
        } else {
            Self::Concurrent
        }
    }
}

#[derive(Debug)]
struct VersionDrop {
    order: Order,
    at_ns: u64,
    node: NodeIndex,
    dot: Dot,
    written_at: WallTime,
    replacement: WriteId,
    replacement_written_at: WallTime,
    /// Whether the replacement's causal history contains the dropped version. Otherwise last-write-wins
    /// dropped it.
    is_causal: bool,
}

impl VersionDrops {
    /// Records the drops of one update: the disk of `node` held `before`, received `incoming`, and now holds
    /// `after`.
    pub fn record(
        &mut self,
        truth: &Truth,
        at_ns: u64,
        node: NodeIndex,
        before: &Siblings,
        incoming: &[Version],
        after: &Siblings,
    ) {
        // Fast path: the result of an update is usually one of the two input states.
        let states = [before.versions(), incoming]
            .into_iter()
            .filter(|state| !std::ptr::eq(*state, after.versions()));
        for version in states.flatten() {
            if after.versions().iter().any(|kept| kept.dot == version.dot) {
                continue;
            }

            let causal = after
                .versions()
                .iter()
                .find(|kept| kept.past.contains(version.dot) || kept.knows_later_attempt_of(version));
            let Some(kept) = causal.or(after.versions().first()) else {
                continue;
            };
            let Some(id) = truth.of_version(version) else {
                continue;
            };
            let Some(replacement) = truth.of_version(kept) else {
                continue;
            };

            if replacement == id || truth.has_seen(replacement, id) {
                self.justified.get_or_insert_with(id, || replacement);
            } else {
                self.unjustified.entry(id).or_insert_with(|| VersionDrop {
                    order: Order::of(truth, replacement, id),
                    at_ns,
                    node,
                    dot: version.dot,
                    written_at: version.written_at,
                    replacement,
                    replacement_written_at: kept.written_at,
                    is_causal: causal.is_some(),
                });
            }
        }
    }

    pub fn retain(&mut self, keep: impl Fn(&WriteId) -> bool) {
        self.justified.retain(|write, _| keep(write));
        self.unjustified.retain(|write, _| keep(write));
    }

    /// Explains how `lost` was lost, as the end of a sentence about the write. Returns `None` if no drop
    /// explains it.
    pub fn explain(&self, lost: WriteId) -> Option<String> {
        let (current, unjustified) = self.find_unjustified(lost)?;
        let cause = unjustified.describe(current);
        if current == lost {
            Some(cause)
        } else {
            Some(format!("lived on in {current}, which {cause}"))
        }
    }

    /// Returns the write that replaced `lost` in its first unjustified drop, and the time of the drop.
    pub fn replacement(&self, lost: WriteId) -> Option<(WriteId, u64)> {
        self.find_unjustified(lost)
            .map(|(_, unjustified)| (unjustified.replacement, unjustified.at_ns))
    }

    pub fn order_of_replacement(&self, lost: WriteId) -> Option<Order> {
        self.find_unjustified(lost)
            .map(|(_, unjustified)| unjustified.order)
    }

    /// Returns the first unjustified drop of `lost`, with the write that was dropped. After a justified drop
    /// the write lives on in its replacement, so the search follows that.
    fn find_unjustified(&self, lost: WriteId) -> Option<(WriteId, &VersionDrop)> {
        let mut visited = BTreeSet::new();
        let mut current = lost;
        while visited.insert(current) {
            if let Some(unjustified) = self.unjustified.get(&current) {
                return Some((current, unjustified));
            }
            current = *self.justified.get(&current)?;
        }
        None
    }
}

impl VersionDrop {
    fn describe(&self, lost: WriteId) -> String {
        let Self {
            node,
            dot,
            replacement,
            ..
        } = self;
        let written_at = since_epoch(self.written_at);
        let replacement_written_at = since_epoch(self.replacement_written_at);
        let at = seconds(self.at_ns);

        // The winner under last-write-wins takes the loser's dot into its history.
        let has_lost_on_clock =
            self.order == Order::Earlier && self.replacement_written_at >= self.written_at;
        if self.is_causal && !has_lost_on_clock {
            format!(
                "was dropped at {node} at {at}, as if {replacement} had replaced it: its dot {dot} \
                 is in the causal history of {replacement}, whose writer had never seen it"
            )
        } else {
            let clocks = if self.written_at == self.replacement_written_at {
                format!("both {written_at}, so the higher dot decided")
            } else {
                format!("{replacement_written_at} for {replacement}, {written_at} for {lost}")
            };
            let relation = if self.order == Order::Earlier {
                "which was acknowledged before it began"
            } else {
                "whose writer had never seen it"
            };
            format!(
                "was dropped at {node} at {at} in favour of {replacement}, {relation}: \
                 last-write-wins keeps the later clock ({clocks})"
            )
        }
    }
}
