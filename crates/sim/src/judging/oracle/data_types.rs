//! Checks the promise `Merged`: at the end of a run, the value of a data type matches the changes that clients made.
//!
//! All homes of a key must then hold the same value. In a scenario without repair the homes may differ, so the oracle
//! merges their values before it checks the result:
//!
//! - Counter: each acknowledged increment counts once. Any other increment counts at most once, however often and at
//!   whichever nodes the client tried. Only a repetition after [`REQUESTS_MAX`] other changes may count again.
//! - Set: an element is present if no remove had seen an acknowledged add of it. It is absent if acknowledged removes
//!   had seen all dots under which it was added.
//! - Register: the value is one that a client has assigned.
//!
//! A change that may have expired counts like one of unknown outcome.

mod forgetting;
pub(super) mod lineage;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_check::{Exemption, Violation, ViolationKind};
use cartwheel_core::Key;
use cartwheel_core::datatype::{DataType, MergedValue, Op, REQUESTS_MAX};
use cartwheel_core::id::RequestId;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Dot, Policy, Siblings};

use self::lineage::Lineage;
use super::durable::has_seen as contains;
use super::{ClusterSnapshot, Findings, Promise};
use crate::internal::Scenario;
use crate::simulator::workload::changes::{
    Change, Effect, Path, counter_value, effect, elements, register_value,
};
use crate::simulator::workload::log::text;

/// With up to this many increments of unknown outcome, the oracle tries all sums. With more, it checks the bounds.
const UNKNOWN_MAX: usize = 14;

#[derive(Debug, Default)]
pub struct DataTypeOracle {
    dots: BTreeMap<RequestId, BTreeSet<Dot>>,
    /// All homes of a key must hold the same value at the end.
    converges: bool,
    /// The oracle knows only the changes that the built-in workload makes.
    pub is_of_application: bool,
    /// The changes whose last copy a fault has destroyed.
    pub destroyed: BTreeSet<RequestId>,
    /// `None`: nothing expires in this scenario.
    pub lineage: Option<Lineage>,
    /// The changes that may have expired. They are known at the end of the run.
    pub expired: BTreeSet<RequestId>,
    dots_issued: usize,
    /// The value of `dots_issued` at the first and at the last dot of each change.
    spans: BTreeMap<RequestId, (usize, usize)>,
}

impl DataTypeOracle {
    pub fn new(scenario: &Scenario) -> Self {
        let lineage = scenario.expiry.as_ref().map(|_| Lineage::default());
        Self { converges: scenario.cluster.converges(), lineage, ..Self::default() }
    }

    pub fn on_dot_issued(&mut self, request: RequestId, dot: Dot) {
        if self.dots.entry(request).or_default().insert(dot) {
            self.dots_issued += 1;
            self.spans.entry(request).or_insert((self.dots_issued, 0)).1 = self.dots_issued;
        }
    }

    /// A fault has destroyed copies of the keys for which `is_hit` is true.
    pub fn on_copies_lost(&mut self, snapshot: &ClusterSnapshot<'_>, is_hit: impl Fn(&Key) -> bool) {
        for (change, key) in
            snapshot.truth.changes().iter().filter(|(change, key)| change.is_acked && is_hit(key))
        {
            if !self.dots(change).any(|dot| snapshot.readable_copies(key).any(|held| contains(held, dot))) {
                self.destroyed.insert(change.request);
            }
        }
    }

    fn find_expired<'a>(
        &mut self,
        final_states: impl Iterator<Item = &'a Siblings>,
        changes: &[(Change, Key)],
    ) {
        let Some(lineage) = &self.lineage else { return };
        let [mortal, living] = lineage.mortal_and_living(final_states);
        let expired =
            self.dots.iter().filter(|(_, dots)| !dots.is_disjoint(&mortal) && dots.is_disjoint(&living));
        self.expired = expired.map(|(request, _)| *request).collect();
        // A client that reads an add as expired has seen it too, and removes it with its field.
        for (remove, _) in changes {
            let Some(Effect::Remove(field, None)) = effect(&remove.op) else { continue };
            for (add, _) in changes.iter().filter(|(add, _)| add.key == remove.key) {
                if matches!(effect(&add.op), Some(Effect::Add(path, _)) if path == field)
                    && self.dots(add).any(|dot| mortal.contains(&dot) && has_seen(remove, dot))
                {
                    self.expired.insert(add.request);
                }
            }
        }
    }

    pub fn finish(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring, findings: &mut Findings) {
        let changes = if self.is_of_application { &[] } else { snapshot.truth.changes() };
        let keys: BTreeMap<usize, &Key> = changes.iter().map(|change| (change.0.key, &change.1)).collect();
        findings.count(Promise::Merged, changes.len());
        let held_by_homes = |key: &Key| -> Vec<&Siblings> {
            let homes = ring.preference_list(key.token(), snapshot.n);
            homes.homes().iter().map(|home| snapshot.disk(*home).read(key)).collect()
        };
        let merge = |all: Siblings, one: &Siblings| all.merge(one, Policy::KeepSiblings);
        let states: Vec<Siblings> = keys
            .values()
            .map(|key| held_by_homes(key).into_iter().fold(Siblings::default(), merge))
            .collect();
        self.find_expired(states.iter(), changes);
        let lasting = |change: &Change| Change {
            is_acked: change.is_acked && !self.expired.contains(&change.request),
            ..change.clone()
        };
        for ((at, key), state) in keys.into_iter().zip(states) {
            let of_key: Vec<Change> =
                changes.iter().filter(|change| change.0.key == at).map(|change| lasting(&change.0)).collect();
            let values: Vec<_> = held_by_homes(key).into_iter().map(MergedValue::of_any).collect();
            if self.converges && values.windows(2).any(|pair| pair[0] != pair[1]) {
                let facts = Violation::of(ViolationKind::Diverged).key(key);
                findings.add(Promise::Merged, facts, || {
                    format!("at the end the homes of {key} hold different values")
                });
            }
            let mut broken = |what: String, suspects: &[&Change]| {
                findings.add(Promise::Merged, self.facts(&state, suspects).key(key), || {
                    format!("at the end {what}")
                });
            };

            let Some(value) = MergedValue::of_any(&state) else {
                if of_key.iter().any(|change| change.is_acked && adds_something(&change.op)) {
                    broken(
                        format!("no home of {key} has a value, although changes were acknowledged"),
                        &Vec::from_iter(&of_key),
                    );
                }
                continue;
            };
            self.check_key(key, &value, &of_key, &mut broken);
        }
    }

    /// Names the first acknowledged change among `suspects` that the final `state` lacks.
    fn facts(&self, state: &Siblings, suspects: &[&Change]) -> Violation {
        let is_lost =
            |change: &&&Change| change.is_acked && !self.dots(change).any(|dot| contains(state, dot));
        let Some(change) = suspects.iter().find(is_lost) else { return Violation::default() };
        let exemption = self.destroyed.contains(&change.request).then_some(Exemption::LastCopyDestroyed);
        let facts = Violation::of(ViolationKind::Lost).request(change.request.0).exemption(exemption);
        facts.detail(effect(&change.op).map(|effect| describe(&effect)).unwrap_or_default())
    }

    /// `broken` gets a sentence, and the changes whose loss would explain it.
    fn check_key(
        &self,
        key: &Key,
        value: &DataType,
        changes: &[Change],
        broken: &mut dyn FnMut(String, &[&Change]),
    ) {
        let mut counts: BTreeMap<Path, Vec<(&Change, i64)>> = BTreeMap::new();
        let mut adds: BTreeMap<(Path, Bytes), Vec<&Change>> = BTreeMap::new();
        let mut removes: Vec<(Path, Option<Bytes>, &Change)> = Vec::new();
        let mut registers: BTreeMap<Path, Vec<(&Change, Bytes)>> = BTreeMap::new();
        for change in changes {
            match effect(&change.op) {
                Some(Effect::Count(path, amount)) => counts.entry(path).or_default().push((change, amount)),
                Some(Effect::Add(path, element)) => adds.entry((path, element)).or_default().push(change),
                Some(Effect::Remove(path, element)) => removes.push((path, element, change)),
                Some(Effect::Assign(path, value)) => {
                    registers.entry(path).or_default().push((change, value));
                }
                None => {}
            }
        }
        for (path, increments) in &counts {
            let is_late = |change: &Change| {
                self.spans.get(&change.request).is_some_and(|(first, last)| last - first > REQUESTS_MAX)
            };
            let late = increments.iter().filter(|(change, _)| is_late(change)).map(|(_, amount)| *amount);
            if let Some(what) = find_wrong_sum(counter_value(value, path), increments, late) {
                broken(format!("{key}{path:?}: {what}"), &Vec::from_iter(increments.iter().map(|it| it.0)));
            }
        }
        for ((path, element), added) in &adds {
            let removed: Vec<&Change> = removes
                .iter()
                .filter(|(of, what, _)| of == path && what.as_ref().is_none_or(|what| what == element))
                .map(|(_, _, change)| *change)
                .collect();
            let is_present = elements(value, path).any(|shown| shown == element);
            if !is_present && self.must_be_present(added, &removed) {
                let why = "no remove had seen its acknowledged add";
                broken(format!("{key}{path:?} lacks {element:?}, although {why}"), added);
            }
            if is_present && self.must_be_absent(added, &removed) {
                let why = "an acknowledged remove had seen all its adds";
                broken(format!("{key}{path:?} has {element:?}, although {why}"), &removed);
            }
        }
        for (path, assignments) in &registers {
            let shown = register_value(value, path);
            let all = Vec::from_iter(assignments.iter().map(|it| it.0));
            let is_acked = all.iter().any(|change| change.is_acked);
            let is_known = |shown: &Bytes| assignments.iter().any(|(_, value)| value == shown);
            match shown {
                None if is_acked => broken(format!("{key}{path:?} shows nothing of what was assigned"), &all),
                Some(shown) if !is_known(&shown) => {
                    broken(format!("{key}{path:?} shows {shown:?}, which nobody assigned"), &[]);
                }
                _ => {}
            }
        }
    }

    fn dots(&self, change: &Change) -> impl Iterator<Item = Dot> {
        self.dots.get(&change.request).into_iter().flatten().copied()
    }

    fn must_be_present(&self, added: &[&Change], removed: &[&Change]) -> bool {
        let is_seen = |dot: Dot| removed.iter().any(|remove| has_seen(remove, dot));
        added.iter().any(|add| add.is_acked && !self.dots(add).any(is_seen))
    }

    fn must_be_absent(&self, added: &[&Change], removed: &[&Change]) -> bool {
        let is_seen = |dot: Dot| removed.iter().any(|remove| remove.is_acked && has_seen(remove, dot));
        added.iter().flat_map(|add| self.dots(add)).all(is_seen)
    }
}

/// Returns a clause such as `adds 5 to the counter`.
fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Count(_, amount) => format!("adds {amount} to the counter"),
        Effect::Add(_, element) => format!("adds {} to the set", text(element)),
        Effect::Remove(_, Some(element)) => format!("removes {} from the set", text(element)),
        Effect::Remove(_, None) => "removes the inner map".into(),
        Effect::Assign(..) => "assigns the register".into(),
    }
}

fn adds_something(op: &Op) -> bool {
    !matches!(effect(op), None | Some(Effect::Remove(..)))
}

fn has_seen(remove: &Change, dot: Dot) -> bool {
    remove.context.as_ref().is_none_or(|context| context.0.contains(dot))
}

fn find_wrong_sum(
    sum: i128,
    increments: &[(&Change, i64)],
    late_repetitions: impl Iterator<Item = i64>,
) -> Option<String> {
    let of = |is_acked: bool| {
        increments.iter().filter(move |(change, _)| change.is_acked == is_acked).map(|(_, amount)| *amount)
    };
    let acked: i128 = of(true).map(i128::from).sum();
    let unknown: Vec<i64> = of(false).chain(late_repetitions).collect();
    let rest = sum - acked;
    let unknown_sum: i128 = unknown.iter().copied().map(i128::from).sum();
    if rest < 0 {
        return Some(format!("{sum} of {acked} acknowledged: something was not counted"));
    }
    if rest > unknown_sum {
        return Some(format!("{sum}, although only {acked} was acknowledged and {unknown_sum} more tried"));
    }
    if unknown.len() <= UNKNOWN_MAX {
        let mut sums = BTreeSet::from([0_i128]);
        for amount in unknown {
            let with: Vec<i128> = sums.iter().map(|sum| sum + i128::from(amount)).collect();
            sums.extend(with);
        }
        if !sums.contains(&rest) {
            return Some(format!("{sum} is not a sum of distinct attempted increments"));
        }
    }
    None
}
