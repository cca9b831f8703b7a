//! Compares the result of a read with the fates of the writes.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Action, Change, Fate, History, Id, Name, Path, Times};

/// With more optional increments than this, only the bounds of the sum are checked.
const OPTIONAL_AMOUNTS_MAX: usize = 14;

/// The result of reading a key from all replicas.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Reading {
    /// The plain values, each identified by the request that wrote it.
    pub values: Vec<Name>,
    /// The parts of the data type. A missing part counts as empty.
    pub parts: BTreeMap<Path, Content>,
}

/// The value of one part of a data type.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Content {
    /// The elements of a set, or the value of a register.
    pub elements: BTreeSet<String>,
    /// The value of a counter.
    pub sum: i128,
}

impl Reading {
    /// Creates a reading with only plain values.
    pub fn of_values(values: impl IntoIterator<Item = Name>) -> Self {
        Self { values: values.into_iter().collect(), parts: BTreeMap::new() }
    }
}

/// A difference between a read and the specification.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mismatch {
    /// Whether something is missing or unexpected.
    pub wrong: Wrong,
    /// The writes that are missing from the read, or should not be in it.
    pub writes: Vec<Id>,
    /// The affected part of the data type, if any.
    pub path: Path,
    /// A description, as a clause such as `lacks "milk"`.
    pub text: String,
}

/// The direction of a [`Mismatch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wrong {
    /// The read is missing something.
    Lost,
    /// The read contains something that was removed, was never written, or is counted twice.
    Extra,
}

/// The writes that added one value, element or increment, grouped by request.
type Requests = BTreeMap<Name, Vec<Id>>;

impl History {
    /// Returns all differences between `reading`, taken at time `now`, and what the key must hold.
    pub fn check(&self, reading: &Reading, now: &Times) -> Vec<Mismatch> {
        let fates = self.fates_with_registers(now);
        let mut values: BTreeMap<String, Requests> = BTreeMap::new();
        let mut elements: BTreeMap<&Path, BTreeMap<String, Requests>> = BTreeMap::new();
        let mut counts: BTreeMap<&Path, Requests> = BTreeMap::new();
        for (id, write) in self.writes.iter().enumerate() {
            let requests = match &write.action {
                Action::Put => values.entry(write.name.to_string()).or_default(),
                Action::Change(path, Change::Add(text) | Change::Grow(text) | Change::Assign(text)) => {
                    elements.entry(path).or_default().entry(text.clone()).or_default()
                }
                Action::Change(path, Change::Count(_)) => counts.entry(path).or_default(),
                Action::Change(_, Change::Remove(_) | Change::RemoveField) | Action::Delete => continue,
            };
            requests.entry(write.name).or_default().push(id);
        }

        let shown_values = reading.values.iter().map(Name::to_string).collect();
        let mut mismatches = self.check_elements(&Path::new(), &shown_values, values, &fates);
        let written = elements.keys().chain(counts.keys()).copied();
        let paths: BTreeSet<&Path> = reading.parts.keys().chain(written).collect();
        for path in paths {
            let shown = reading.parts.get(path).cloned().unwrap_or_default();
            let added = elements.remove(path).unwrap_or_default();
            mismatches.extend(self.check_elements(path, &shown.elements, added, &fates));
            mismatches.extend(self.check_sum(
                path,
                shown.sum,
                &counts.remove(path).unwrap_or_default(),
                &fates,
            ));
            mismatches.extend(self.check_register_has_value(path, &shown.elements, now));
        }
        mismatches
    }

    /// **A register returns the latest of its remaining assignments.**
    fn fates_with_registers(&self, now: &Times) -> Vec<Fate> {
        let fates = self.fates(now);
        let left: Vec<Id> = self.assignments().filter(|&id| fates[id] != Fate::Gone).collect();
        let mut result = fates.clone();
        let withdrawable = self.withdrawable();
        let as_rival = |id: Id| (id, fates[id].min(Fate::of(!withdrawable.contains(id), true)));
        for &id in &left {
            let rivals = left.iter().filter(|&&rival| self.path_of(rival) == self.path_of(id));
            result[id] = fates[id].min(self.fate_among(id, rivals.copied().map(as_rival)));
        }
        result
    }

    /// Any one of several near-simultaneous assignments may lose, but they cannot all lose.
    fn check_register_has_value(
        &self,
        path: &Path,
        shown: &BTreeSet<String>,
        now: &Times,
    ) -> Option<Mismatch> {
        let mut writes: Vec<Id> = self.assignments().filter(|&id| self.path_of(id) == Some(path)).collect();
        if writes.is_empty() || !shown.is_empty() {
            return None;
        }
        let fates = self.fates(now);
        let withdrawable = self.withdrawable();
        writes.retain(|&id| fates[id] == Fate::Live && !withdrawable.contains(id));
        let text = "shows none of the assigned values".into();
        (!writes.is_empty()).then(|| Mismatch { wrong: Wrong::Lost, writes, path: path.clone(), text })
    }

    fn assignments(&self) -> impl Iterator<Item = Id> {
        self.ids().filter(|&id| matches!(self.writes[id].change(), Some((_, Change::Assign(_)))))
    }

    fn path_of(&self, id: Id) -> Option<&Path> {
        self.writes[id].change().map(|(path, _)| path)
    }

    /// **An element is visible as long as any request that added it is.**
    fn check_elements(
        &self,
        path: &Path,
        shown: &BTreeSet<String>,
        mut added: BTreeMap<String, Requests>,
        fates: &[Fate],
    ) -> Vec<Mismatch> {
        for element in shown {
            added.entry(element.clone()).or_default();
        }
        let check = |(element, requests): (String, Requests)| {
            let fate = requests.values().map(|attempts| self.fate_of_request(attempts, fates)).max();
            let (wrong, text) = match (fate, shown.contains(&element)) {
                (Some(Fate::Live), false) => (Wrong::Lost, format!("lacks {element:?}")),
                (Some(Fate::Gone), true) => (Wrong::Extra, format!("shows {element:?}, which must be gone")),
                (None, true) => (Wrong::Extra, format!("shows {element:?}, which no known write has added")),
                _ => return None,
            };
            Some(Mismatch {
                wrong,
                writes: requests.into_values().flatten().collect(),
                path: path.clone(),
                text,
            })
        };
        added.into_iter().filter_map(check).collect()
    }

    /// **A counter returns the sum of its increments.**
    fn check_sum(&self, path: &Path, shown: i128, requests: &Requests, fates: &[Fate]) -> Option<Mismatch> {
        let mut required = 0;
        let mut optional = Vec::new();
        for attempts in requests.values() {
            let Some((_, &Change::Count(amount))) = self.writes[attempts[0]].change() else { continue };
            let amount = i128::from(amount);
            match self.fate_of_request(attempts, fates) {
                Fate::Live => required += amount,
                Fate::Either => optional.push(amount),
                Fate::Gone => continue,
            }
            optional
                .extend(attempts[1..].iter().filter(|&&retry| self.may_count_again(retry)).map(|_| amount));
        }
        if is_subset_sum(shown - required, &optional) {
            return None;
        }
        Some(Mismatch {
            wrong: if shown < required { Wrong::Lost } else { Wrong::Extra },
            writes: requests.values().flatten().copied().collect(),
            path: path.clone(),
            text: format!(
                "shows {shown}, which is not {required} plus some of {} optional amounts",
                optional.len()
            ),
        })
    }
}

fn is_subset_sum(sum: i128, amounts: &[i128]) -> bool {
    let least: i128 = amounts.iter().filter(|amount| **amount < 0).sum();
    let greatest: i128 = amounts.iter().filter(|amount| **amount > 0).sum();
    if !(least..=greatest).contains(&sum) {
        return false;
    }
    match amounts {
        [first, rest @ ..] if amounts.len() <= OPTIONAL_AMOUNTS_MAX => {
            is_subset_sum(sum, rest) || is_subset_sum(sum - first, rest)
        }
        _ => true,
    }
}
