//! Removes that reach a replica before the elements that they remove.
//!
//! For example, a client reads an element with the dot `A:1` from replica A, and removes it at replica B,
//! which does not have it yet. B keeps the remove until `A:1` arrives, or that merge would add the element.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;

use super::DEFERRED_MAX;
use super::form::Form;
use super::map::Field;
use crate::model::version::{Actor, Dot, VersionVector};

/// Removes whose clients had seen dots that this replica lacks, grouped by the missing dots. An element that
/// arrives with one of those dots is removed on arrival. Once all missing dots have arrived, the remove is
/// complete and is dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DeferredRemovals(pub BTreeMap<Vec<Dot>, BTreeSet<Removal>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Removal {
    /// The path of fields from the outermost map to the target. Empty for a top-level set.
    pub path: Vec<Field>,
    pub removed: RemovalTarget,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RemovalTarget {
    /// The last field of the path.
    Field,
    /// An element of the set at the end of the path.
    Element(Bytes),
    /// The enabled state of the flag at the end of the path.
    Flag,
}

/// The versions that have reached a record, in addition to those in its value's clock.
pub(super) struct Arrivals<'a> {
    /// Versions that were deleted, or replaced by plain values.
    pub deleted: &'a VersionVector,
    /// Siblings of the value that have contributed nothing to it.
    pub staying: &'a [Dot],
    /// Versions that were merged into the value, or have expired.
    pub replaced: &'a VersionVector,
}

impl Arrivals<'_> {
    /// Returns the dots for which a remove with the context `seen` must wait, if there are any.
    pub fn awaited(&self, seen: &VersionVector, clock: &VersionVector) -> Option<Vec<Dot>> {
        let seen = seen.actor_entries();
        let open: Vec<Dot> = seen
            .iter()
            .copied()
            .filter(|&dot| !self.is_settled(dot, clock))
            .collect();
        if open.is_empty() {
            return None;
        }
        if !self.have_arrived(&open, clock) {
            return Some(open);
        }

        // A client that has not read this value may have read content that has expired here, and that another
        // home has renewed.
        let has_read_this_value = seen
            .iter()
            .any(|&dot| clock.counter(dot.actor) > 0 && !self.deleted.contains_version_of(dot));
        if has_read_this_value { None } else { Some(open) }
    }

    /// Returns whether no more content can arrive under `dot`.
    fn is_settled(&self, dot: Dot, clock: &VersionVector) -> bool {
        let is_sibling = |sibling: &Dot| sibling.actor == dot.actor && sibling.counter >= dot.counter;
        clock.contains(dot) || self.deleted.contains_version_of(dot) || self.staying.iter().any(is_sibling)
    }

    fn have_arrived(&self, dots: &[Dot], clock: &VersionVector) -> bool {
        dots.iter()
            .all(|&dot| self.is_settled(dot, clock) || self.replaced.contains_version_of(dot))
    }
}

impl DeferredRemovals {
    pub fn len(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        let removal = |removal: &Removal| match &removal.removed {
            RemovalTarget::Element(element) => Removal {
                removed: RemovalTarget::Element(convert(element)),
                ..removal.clone()
            },
            RemovalTarget::Field | RemovalTarget::Flag => removal.clone(),
        };
        let waiting = self
            .0
            .iter()
            .map(|(dots, all)| (dots.clone(), all.iter().map(removal).collect()));
        Self(waiting.collect())
    }

    /// Returns these removes under other names of their actors, which must keep their order.
    pub(crate) fn renamed(&self, rename: &impl Fn(Actor) -> Actor) -> Self {
        let renamed = |dot: &Dot| Dot {
            actor: rename(dot.actor),
            ..*dot
        };
        let groups = self.0.iter();
        Self(
            groups
                .map(|(dots, removals)| (dots.iter().map(renamed).collect(), removals.clone()))
                .collect(),
        )
    }

    pub(super) fn add(&mut self, missing: &[Dot], removal: Removal) {
        self.0.entry(missing.to_vec()).or_default().insert(removal);
    }

    /// Drops the removes whose dots have all arrived. Those that are waiting only for a renewal of expired
    /// content stay, because they were acknowledged.
    pub(super) fn remove_arrived(&mut self, clock: &VersionVector, arrivals: &Arrivals<'_>) {
        self.0.retain(|dots, _| {
            let may_go = dots.iter().any(|&dot| arrivals.is_settled(dot, clock));
            !(may_go && arrivals.have_arrived(dots, clock))
        });
    }

    /// Returns the removes that a delete with the context `seen` must keep: these, which are those of the value,
    /// and the ones `inherited` from earlier deletes if there is room for them.
    pub(crate) fn after_delete(mut self, inherited: Option<&Self>, seen: &VersionVector) -> Self {
        let is_open = |dots: &Vec<Dot>, _: &mut _| !dots.iter().all(|&dot| seen.contains_version_of(dot));
        self.0.retain(is_open);

        let mut all = inherited.cloned().unwrap_or_default();
        all.0.retain(is_open);
        all.join(&self);
        if all.len() <= DEFERRED_MAX { all } else { self }
    }

    pub(crate) fn join(&mut self, other: &Self) {
        for (dots, removals) in &other.0 {
            self.0
                .entry(dots.clone())
                .or_default()
                .extend(removals.iter().cloned());
        }
    }

    /// Returns the dots that removes are waiting for, each with those removes. The context of an expired value
    /// lists no generations, so they are taken from `clock`.
    pub(super) fn groups(
        &self,
        clock: &VersionVector,
    ) -> impl Iterator<Item = (VersionVector, &BTreeSet<Removal>)> {
        self.0.iter().map(|(dots, removals)| {
            let awaited: VersionVector = dots.iter().copied().collect();
            (awaited.with_generations_of(clock), removals)
        })
    }

    pub(super) fn remove_completed(&mut self, clock: &VersionVector) {
        self.0
            .retain(|dots, _| !dots.iter().all(|&dot| clock.contains(dot)));
    }
}

impl Form {
    /// Removes the content that the `deferred` removes were waiting for, as far as it has arrived.
    pub(super) fn apply_removals(&mut self, deferred: &DeferredRemovals, clock: &VersionVector) {
        self.change(
            |selection| {
                for removal in deferred.0.values().flatten() {
                    selection.add_removal(removal);
                }
            },
            |state| {
                for (seen, removals) in deferred.groups(clock) {
                    for removal in removals {
                        state.remove_known(removal, &seen);
                    }
                }
            },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::{NodeId, StoreId};

    fn waiting_for(counters: core::ops::RangeInclusive<u64>) -> (DeferredRemovals, VersionVector) {
        let actor = Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        let mut deferred = DeferredRemovals::default();
        let mut awaited = VersionVector::EMPTY;
        for dot in counters.map(|counter| Dot { actor, counter }) {
            let removal = Removal {
                path: Vec::new(),
                removed: RemovalTarget::Element("milk".into()),
            };
            deferred.add(&[dot], removal);
            awaited.insert(dot);
        }
        (deferred, awaited)
    }

    #[test]
    fn a_delete_inherits_the_open_removes_that_it_has_room_for() {
        let max = DEFERRED_MAX as u64;
        let (inherited, _) = waiting_for(1..=max);
        let (own, all) = waiting_for(max + 1..=max + 1);
        let (_, first) = waiting_for(1..=1);

        let kept = |seen: &VersionVector| own.clone().after_delete(Some(&inherited), seen);
        assert_eq!(kept(&first), waiting_for(2..=max + 1).0);
        assert_eq!(kept(&VersionVector::EMPTY), own);
        assert!(kept(&all).is_empty());
    }
}
