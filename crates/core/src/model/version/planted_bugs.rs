//! The [planted bugs](crate::model::flaw) in pruning.

use super::prune::pruned_by_rank;
use super::{Actor, Siblings, Version, VersionVector};

/// Prunes by counter: all but the newest actor of a store count as equally old, and even the newest can be
/// removed.
pub(crate) fn pruned_by_counter(
    past: &VersionVector,
    parents: &[Actor],
    entries_max: usize,
) -> VersionVector {
    pruned_by_rank(past, entries_max, |age, dot| {
        (!parents.contains(&dot.actor)).then_some(age.min(1))
    })
}

impl Siblings {
    /// Returns the same versions, with causal histories of at most `entries_max` entries.
    pub(crate) fn pruned(&self, entries_max: usize) -> Self {
        self.map(|version| Version {
            past: pruned_by_counter(&version.past, &[], entries_max),
            ..version.clone()
        })
    }
}
