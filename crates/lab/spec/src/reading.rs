//! Compares the result of a read with the fates of the writes.

use std::collections::{BTreeMap, BTreeSet};

use crate::fate::Part;
use crate::{Action, Change, Fate, History, Id, Name, Path, Seen, Times};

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
        Self {
            values: values.into_iter().collect(),
            parts: BTreeMap::new(),
        }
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

/// The fate of each value or element, and the writes that added it.
type Elements = BTreeMap<String, (Fate, Vec<Id>)>;

/// The changes to one part of a data type.
struct Field<'a> {
    history: &'a History,
    path: &'a Path,
    changes: Vec<(Id, &'a Change)>,
    fates: &'a dyn Fn(Id, Part<'_>) -> Fate,
}

impl History {
    /// Returns all differences between `reading`, taken at time `now`, and what the key must hold.
    pub fn check(&self, reading: &Reading, now: &Times) -> Vec<Mismatch> {
        let fates = &self.fates(now);
        let withdrawable = self.withdrawable();

        let puts = self.requests(self.ids().filter(|&id| self.writes[id].action == Action::Put));
        let values = puts.into_iter().map(|(name, attempts)| {
            let fate = self.fate_of_request(&attempts, |id| fates(id, None));
            (name.to_string(), (fate, attempts))
        });
        let shown_values = reading.values.iter().map(Name::to_string).collect();
        let mut mismatches = check_elements(&Path::new(), &shown_values, values.collect());

        // Also check the parts that were read but never written.
        let mut by_path = self.changes_by_path();
        for path in reading.parts.keys() {
            by_path.entry(path).or_default();
        }
        for (path, changes) in by_path {
            let field = Field {
                history: self,
                path,
                changes,
                fates,
            };
            let shown = reading.parts.get(path).cloned().unwrap_or_default();
            let assignments = field.assignments(&withdrawable);
            let elements = field.elements(&assignments);
            mismatches.extend(check_elements(path, &shown.elements, elements));
            mismatches.extend(field.check_sum(shown.sum));
            mismatches.extend(check_register_has_value(path, &shown.elements, &assignments));
        }
        mismatches
    }

    /// Returns the fate of each element of a set or HyperLogLog at time `now`.
    pub fn fates_of_elements(&self, now: &Times) -> BTreeMap<String, Fate> {
        let path = &Path::new();
        let changes = self.changes_by_path().remove(path).unwrap_or_default();
        let field = Field {
            history: self,
            path,
            changes,
            fates: &self.fates(now),
        };
        field
            .elements(&[])
            .into_iter()
            .map(|(element, (fate, _))| (element, fate))
            .collect()
    }

    fn changes_by_path(&self) -> BTreeMap<&Path, Vec<(Id, &Change)>> {
        let mut by_path: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, write) in self.writes.iter().enumerate() {
            for (path, change) in write.changes() {
                by_path.entry(path).or_default().push((id, change));
            }
        }
        by_path
    }

    fn requests(&self, writes: impl Iterator<Item = Id>) -> Requests {
        let mut requests = Requests::new();
        for id in writes {
            requests.entry(self.writes[id].name).or_default().push(id);
        }
        requests
    }
}

impl Field<'_> {
    fn fate(&self, id: Id, change: &Change) -> Fate {
        (self.fates)(id, Some((self.path, change)))
    }

    /// Returns the assignments that may remain, each with its fate as a rival of the others.
    fn assignments(&self, withdrawable: &Seen) -> Vec<(Id, Fate)> {
        let mut assignments = Vec::new();
        for &(id, change) in &self.changes {
            if !matches!(change, Change::Assign(_)) {
                continue;
            }
            let mut fate = self.fate(id, change);
            let mut removers = self.history.removers_of_request(id, Some((self.path, change)));
            if fate == Fate::Live
                && (withdrawable.contains(id)
                    || self.history.has_later_attempt(id)
                    || removers.next().is_some())
            {
                fate = Fate::Either;
            }
            if fate != Fate::Gone {
                assignments.push((id, fate));
            }
        }
        assignments
    }

    /// **An element is visible as long as any request that added it is. A register returns the latest of its
    /// remaining `assignments`.**
    fn elements(&self, assignments: &[(Id, Fate)]) -> Elements {
        let mut added = BTreeMap::new();
        for &(id, change) in &self.changes {
            if let Change::Add(text) | Change::Grow(text) | Change::Assign(text) = change {
                let (_, writes) = added.entry(text).or_insert((change, Vec::new()));
                writes.push(id);
            }
        }

        let mut elements = Elements::new();
        for (text, (change, writes)) in added {
            let fate_of = |id| {
                self.fate(id, change)
                    .min(self.history.fate_among(id, assignments.iter().copied()))
            };
            let mut fate = Fate::Gone;
            for attempts in self.history.requests(writes.iter().copied()).values().rev() {
                fate = fate.max(self.history.fate_of_request(attempts, fate_of));
                if fate == Fate::Live {
                    break;
                }
            }
            elements.insert(text.clone(), (fate, writes));
        }
        elements
    }

    /// **A counter returns the sum of its increments.**
    fn check_sum(&self, shown: i128) -> Option<Mismatch> {
        let mut increments = BTreeMap::new();
        for &(id, change) in &self.changes {
            if let Change::Count(amount) = change {
                let (_, total) = increments.entry(id).or_insert((change, 0));
                *total += i128::from(*amount);
            }
        }

        // A request's amount is required if the request must be counted, and optional if it may be. Each
        // retry that the counter may have failed to recognise can add the amount once more.
        let requests = self.history.requests(increments.keys().copied());
        let mut required = 0;
        let mut optional = Vec::new();
        for attempts in requests.values() {
            let (change, amount) = increments[&attempts[0]];
            match self.history.fate_of_request(attempts, |id| self.fate(id, change)) {
                Fate::Live => required += amount,
                Fate::Either => optional.push(amount),
                Fate::Gone => continue,
            }
            for &retry in &attempts[1..] {
                if self.history.may_count_again(retry) {
                    optional.push(amount);
                }
            }
        }

        if is_subset_sum(shown - required, &optional) {
            return None;
        }
        Some(Mismatch {
            wrong: if shown < required {
                Wrong::Lost
            } else {
                Wrong::Extra
            },
            writes: requests.values().flatten().copied().collect(),
            path: self.path.clone(),
            text: format!(
                "shows {shown}, which is not {required} plus some of {} optional amounts",
                optional.len()
            ),
        })
    }
}

fn check_elements(path: &Path, shown: &BTreeSet<String>, mut added: Elements) -> Vec<Mismatch> {
    for element in shown {
        added.entry(element.clone()).or_insert((Fate::Gone, Vec::new()));
    }

    let mut mismatches = Vec::new();
    for (element, (fate, writes)) in added {
        let (wrong, text) = match (fate, shown.contains(&element)) {
            _ if writes.is_empty() => (
                Wrong::Extra,
                format!("shows {element:?}, which no known write has added"),
            ),
            (Fate::Live, false) => (Wrong::Lost, format!("lacks {element:?}")),
            (Fate::Gone, true) => (Wrong::Extra, format!("shows {element:?}, which must be gone")),
            _ => continue,
        };
        mismatches.push(Mismatch {
            wrong,
            writes,
            path: path.clone(),
            text,
        });
    }
    mismatches
}

/// Checks that an assigned register is not empty. Any one of several near-simultaneous assignments may lose,
/// but they cannot all lose.
fn check_register_has_value(
    path: &Path,
    shown: &BTreeSet<String>,
    assignments: &[(Id, Fate)],
) -> Option<Mismatch> {
    let live = assignments.iter().filter(|(_, fate)| *fate == Fate::Live);
    let writes: Vec<Id> = live.map(|(id, _)| *id).collect();
    if !shown.is_empty() || writes.is_empty() {
        return None;
    }

    Some(Mismatch {
        wrong: Wrong::Lost,
        writes,
        path: path.clone(),
        text: "shows none of the assigned values".into(),
    })
}

/// Returns whether some of `amounts` add up to `sum`. Beyond [`OPTIONAL_AMOUNTS_MAX`], checks only the
/// bounds.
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
