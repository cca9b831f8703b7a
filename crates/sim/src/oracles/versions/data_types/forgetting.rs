//! Chooses the data type updates that a long run can forget, because the remaining ones constrain the final
//! value just as much.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::datatype::MergedValue;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Siblings;

use super::{DataTypeOracle, had_read};
use crate::util::index::KeyIndex;
use crate::workload::changes::{Change, Effect, Path, effect, has_seen, register_values};
use crate::workload::{Obsolete, Truth};

/// The updates of one set, in their original order.
#[derive(Default)]
struct SetUpdates<'a> {
    adds: BTreeMap<Bytes, Vec<&'a Change>>,
    /// A remove without an element applies to all of them.
    removes: Vec<(Option<Bytes>, &'a Change)>,
}

impl<'a> SetUpdates<'a> {
    fn removes_of(&self, element: &Bytes) -> Vec<&'a Change> {
        self.removes
            .iter()
            .filter(|(removed, _)| removed.as_ref().is_none_or(|removed| removed == element))
            .map(|(_, remove)| *remove)
            .collect()
    }
}

impl DataTypeOracle {
    /// Returns the acknowledged updates that all `states` of their key contain, except assignments that one
    /// of them still holds.
    pub fn settled(&self, truth: &Truth, states: &BTreeMap<&Key, Vec<&Siblings>>) -> BTreeSet<RequestId> {
        // An update that may still expire cannot stand in for others.
        let mut settled = BTreeSet::new();
        if self.lineage.is_some() {
            return settled;
        }

        let mut merged_values: BTreeMap<&Key, Vec<_>> = BTreeMap::new();
        for (change, key) in truth.changes().iter().filter(|(change, _)| change.is_acked) {
            let Some(states) = states.get(key) else { continue };
            let is_everywhere = self
                .dots(change)
                .all(|dot| states.iter().all(|state| has_seen(state, dot)));
            if !is_everywhere {
                continue;
            }

            if let Some(Effect::Assign(path, assigned)) = effect(&change.op) {
                let values = merged_values.entry(key).or_insert_with(|| {
                    states
                        .iter()
                        .filter_map(|state| MergedValue::of_any(state))
                        .collect()
                });
                let mut held = values.iter().flat_map(|value| register_values(value, &path));
                if held.any(|held| *held == assigned) {
                    continue;
                }
            }
            settled.insert(change.request);
        }
        settled
    }

    /// Returns the updates to forget. One increment of each counter absorbs the sum of the others. Each
    /// element keeps its last two adds, one add that no acknowledged remove has seen, and a remove for each
    /// remaining add.
    pub fn obsolete(&self, truth: &Truth, settled: &BTreeSet<RequestId>) -> Obsolete {
        let mut obsolete = Obsolete::default();
        let mut sums: BTreeMap<(KeyIndex, Path), (RequestId, i64)> = BTreeMap::new();
        let mut sets: BTreeMap<(KeyIndex, Path), SetUpdates<'_>> = BTreeMap::new();

        for (change, _) in truth.changes() {
            let is_settled = change.is_acked
                && settled.contains(&change.request)
                && !self.destroyed.contains(&change.request)
                && !self.is_repeated_increment(change);
            if is_settled {
                obsolete.changes.insert(change.request);
            }

            match effect(&change.op) {
                Some(Effect::Count(path, amount)) if is_settled => {
                    let (last, sum) = sums.entry((change.key, path)).or_insert((change.request, 0));
                    *last = change.request;
                    *sum += amount;
                }
                Some(Effect::Add(path, element)) => {
                    let set = sets.entry((change.key, path)).or_default();
                    set.adds.entry(element).or_default().push(change);
                }
                Some(Effect::Remove(path, element)) => {
                    let set = sets.entry((change.key, path)).or_default();
                    set.removes.push((element, change));
                }
                _ => {}
            }
        }

        obsolete.sums = sums.into_values().collect();
        obsolete
            .changes
            .retain(|request| !obsolete.sums.contains_key(request));

        for set in sets.values() {
            for (element, adds) in &set.adds {
                self.keep_element(adds, &set.removes_of(element), &mut obsolete.changes);
            }
        }
        obsolete
    }

    /// Removes from `obsolete` the updates that one element still needs.
    fn keep_element(&self, adds: &[&Change], removes: &[&Change], obsolete: &mut BTreeSet<RequestId>) {
        let old: Vec<&Change> = adds
            .iter()
            .copied()
            .filter(|add| obsolete.contains(&add.request))
            .collect();
        let unseen = old.iter().rfind(|add| !self.is_removed(add, removes));
        for add in old.iter().rev().take(2).chain(unseen) {
            obsolete.remove(&add.request);
        }

        let kept: Vec<&Change> = adds
            .iter()
            .copied()
            .filter(|add| !obsolete.contains(&add.request))
            .collect();
        for dot in kept.into_iter().flat_map(|add| self.dots(add)) {
            let first = removes
                .iter()
                .find(|remove| remove.is_acked && had_read(remove, dot));
            if let Some(remove) = first {
                obsolete.remove(&remove.request);
            }
        }
    }

    fn is_removed(&self, add: &Change, removes: &[&Change]) -> bool {
        self.dots(add).all(|dot| {
            removes
                .iter()
                .any(|remove| remove.is_acked && had_read(remove, dot))
        })
    }

    /// Records which retries may count again, since that depends on updates that the run is about to forget.
    pub fn note_recounts(&mut self, truth: &Truth) {
        let changes = || truth.changes().iter().map(|(change, _)| change);
        let keys: BTreeSet<KeyIndex> = changes()
            .filter(|change| self.is_repeated_increment(change))
            .map(|change| change.key)
            .collect();

        for key in keys {
            let of_key = changes().filter(|change| change.key == key);
            let (history, executions) = self.history(of_key, |_, _| true, |_, _| true);
            let recounts: Vec<_> = self
                .recounts(&history, &executions)
                .map(|id| executions[id])
                .map(|(change, execution)| (change.request, execution.dot))
                .collect();

            for (request, dot) in recounts {
                for execution in self.executions.get_mut(&request).into_iter().flatten() {
                    execution.may_count_again |= execution.dot == dot;
                }
            }
        }
    }
}
