//! The linearizability check, which treats each key of a transcript as a register.

use std::collections::BTreeMap;

use cartwheel_check::linearizability::{self, Access, Anomaly};
use cartwheel_check::{Outcome, Ruling, Violation, ViolationKind};

use super::{Entry, Found, Operation, Transcript};
use crate::report::{Report, Violations};
use crate::scenario::file::Scenario;
use crate::util::words::{and, seconds};
use crate::workload::PutCondition;
use crate::workload::client::Edit;

impl Transcript {
    /// Returns the verdict, in which each key is one case, and the details of its example violations.
    pub fn judge_linearizability(&self, scenario: &Scenario) -> (Ruling, Vec<Violation>) {
        let mut keys = BTreeMap::<usize, Vec<&Entry>>::new();
        for entry in self.entries.iter().filter(|entry| entry.access().is_some()) {
            keys.entry(entry.key).or_default().push(entry);
        }
        keys.retain(|_, entries| entries.iter().any(|entry| entry.outcome() == Outcome::Acked));
        let mut violations = Violations::default();
        let mut facts = Vec::new();
        for (key, entries) in &mut keys {
            if !scenario.has_leader() {
                drop_ambiguous_reads(entries, scenario.expiry.is_some());
            }
            let Some(violation) = first_violation(entries) else {
                continue;
            };
            let name = &self.names[*key];
            let sentence = format!("The history of {name} is not linearizable: {}", violation.detail);
            violations.add(format!("{sentence}."));
            if facts.len() < Violations::EXAMPLES_MAX {
                facts.push(violation.key(name).found_by(Report::LINEARIZABLE, sentence));
            }
        }
        (
            violations.ruling(keys.len() as u64, "no request succeeded"),
            facts,
        )
    }
}

/// Drops the gets that found no value because of a delete or an expiry. Their clients cannot tell which write
/// they observed.
fn drop_ambiguous_reads(entries: &mut Vec<&Entry>, may_expire: bool) {
    let is_delete = |entry: &&&Entry| {
        matches!(
            entry.operation,
            Operation::Write {
                edit: Edit::Delete,
                ..
            }
        )
    };
    let first_delete = entries.iter().find(is_delete).map(|entry| entry.began);
    entries.retain(|entry| {
        let may_follow_delete = first_delete
            .zip(entry.end)
            .is_some_and(|(began, (ended, _))| began < ended);
        let finds_nothing = entry
            .found
            .as_ref()
            .is_some_and(|found| found.versions.iter().all(|(_, is_delete)| *is_delete));
        !finds_nothing || !(may_expire || may_follow_delete)
    });
}

fn first_violation(entries: &[&Entry]) -> Option<Violation> {
    let has_siblings = |entry: &&&Entry| entry.found.as_ref().is_some_and(|found| found.versions.len() > 1);
    if let Some(entry) = entries.iter().find(has_siblings) {
        let writes = and(entry
            .found
            .iter()
            .flat_map(|found| &found.versions)
            .map(|(write, _)| write));
        let detail = format!(
            "{} got {writes} as siblings at {}, but a register has one value",
            entry.who(),
            entry.ended()
        );
        return Some(entry.violation(detail));
    }
    let operation = |entry: &&Entry| {
        let ended = entry
            .end
            .filter(|(_, outcome)| *outcome != Outcome::Unknown)
            .map(|(moment, _)| moment.number);
        Some(linearizability::Operation::new(
            entry.access()?,
            entry.began.number,
            ended,
        ))
    };
    let history: Vec<_> = entries.iter().filter_map(operation).collect();
    Some(match linearizability::check(&history).err()? {
        Anomaly::Stale { stale, newer, proof } => {
            // Each of the two values must follow the other. Report the one written first as the older, which
            // is what a reader expects.
            let is_reversed = |(old, new): &(usize, usize)| {
                matches!(history[*new].access, Access::Read(_))
                    && history[*new].access.value() < history[*old].access.value()
            };
            let (stale, newer, proof) = match proof.filter(is_reversed) {
                Some((old, new)) => (new, old, Some((newer, stale))),
                None => (stale, newer, proof),
            };
            let mut reason = proof
                .map(|(old, new)| proof_of_order(entries[old], entries[new]))
                .unwrap_or_default();
            let value = |index: usize| history[index].access.value();
            if proof.is_some_and(|(old, new)| value(old) != value(stale) || value(new) != value(newer)) {
                reason +=
                    ", and unbroken chains of compare-and-sets link these two values with the first two";
            }
            let detail = format!(
                "{} in a request that began at {}, although {} in one that had ended at {}{reason}",
                entries[stale].describe(),
                seconds(entries[stale].began.ns),
                entries[newer].describe(),
                entries[newer].ended(),
            );
            entries[stale]
                .violation(detail)
                .write(history[newer].access.value())
        }
        Anomaly::ReplacedTwice(first, second) => {
            let both = and([first, second].map(|index| entries[index].describe()));
            entries[second].violation(format!("{both}, each in place of the same value"))
        }
        Anomaly::Unwritten(index) => {
            let entry = entries[index];
            entry.violation(format!(
                "{} at {}, which needs a write that was not made by then",
                entry.describe(),
                entry.ended()
            ))
        }
        other => Violation::of(ViolationKind::NotLinearizable).detail(format!("{other:?}")),
    })
}

fn proof_of_order(old: &Entry, new: &Entry) -> String {
    format!(
        "; the latter value is newer, because {} by {}, and {} in a request that began only at {}",
        old.describe(),
        old.ended(),
        new.describe(),
        seconds(new.began.ns)
    )
}

impl Entry {
    /// Returns `None` for a request that says nothing about the register.
    fn access(&self) -> Option<Access> {
        match (&self.found, &self.operation) {
            (
                Some(Found {
                    is_incomplete: true, ..
                }),
                _,
            ) => None,
            (Some(found), _) => Some(Access::Read(found.versions.first().map(|(write, _)| *write))),
            (None, &Operation::Write { id, condition, .. }) if self.outcome() != Outcome::Refused => {
                Some(match condition {
                    PutCondition::Overwrites => Access::Write(id),
                    PutCondition::Replaces(expected) => Access::CompareAndSet { expected, write: id },
                })
            }
            _ => None,
        }
    }

    fn who(&self) -> String {
        self.client
            .map_or("the final read".into(), |client| format!("client {}", client + 1))
    }

    fn describe(&self) -> String {
        let who = self.who();
        match self.access() {
            Some(Access::Read(Some(write))) => format!("{who} got {write}"),
            Some(Access::Write(write) | Access::CompareAndSet { write, .. }) => {
                format!("{who} wrote {write}")
            }
            _ => format!("{who} found no value"),
        }
    }

    fn ended(&self) -> String {
        self.end
            .map_or("an unknown time".into(), |(moment, _)| seconds(moment.ns))
    }

    fn violation(&self, detail: String) -> Violation {
        let mut violation = Violation::of(ViolationKind::NotLinearizable).detail(detail);
        if let Some((client, (ended, _))) = self.client.zip(self.end) {
            violation = violation
                .client(client as u32 + 1)
                .request(self.request.0)
                .at_ns(ended.ns);
        }
        violation
    }
}
