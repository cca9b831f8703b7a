//! The linearizability check, which treats each key of a transcript as a register.

use std::collections::BTreeMap;

use cartwheel_check::linearizability::{self, Access, Anomaly};
use cartwheel_check::{CheckResult, Outcome, Violation, ViolationKind};

use super::{Entry, Operation, Transcript};
use crate::report::{Report, Violations};
use crate::scenario::file::ScenarioFile;
use crate::util::index::KeyIndex;
use crate::util::words::{and, seconds};
use crate::workload::PutCondition;
use crate::workload::client::Edit;

impl Transcript {
    /// Returns the verdict, in which each key is one case, and the details of its example violations.
    pub fn judge_linearizability(&self, scenario: &ScenarioFile) -> (CheckResult, Vec<Violation>) {
        let mut keys = BTreeMap::<KeyIndex, Vec<&Entry>>::new();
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

            let name = &self.names[key.position()];
            let sentence = format!("The history of {name} is not linearizable: {}", violation.detail);
            violations.add(format!("{sentence}."));
            if facts.len() < Violations::EXAMPLES_MAX {
                facts.push(violation.key(name).found_by(Report::LINEARIZABLE, sentence));
            }
        }

        let result = violations.result(keys.len() as u64, "no request succeeded");
        (result, facts)
    }
}

/// Drops the gets that found no value because of a delete or an expiry. Their clients cannot tell which write
/// they observed.
fn drop_ambiguous_reads(entries: &mut Vec<&Entry>, may_expire: bool) {
    let first_delete = entries
        .iter()
        .find(|entry| entry.is_delete())
        .map(|entry| entry.began);
    entries.retain(|entry| {
        let may_follow_delete = first_delete
            .zip(entry.end)
            .is_some_and(|(began, (ended, _))| began < ended);
        let finds_nothing = entry
            .found
            .as_ref()
            .is_some_and(|found| found.versions.iter().all(|version| version.is_delete));
        let is_ambiguous = finds_nothing && (may_expire || may_follow_delete);
        !is_ambiguous
    });
}

/// Checks the entries of one key, each of which must have an [access](Entry::access).
fn first_violation(entries: &[&Entry]) -> Option<Violation> {
    for entry in entries {
        if let Some(found) = &entry.found
            && found.versions.len() > 1
        {
            let who = entry.who();
            let writes = and(found.versions.iter().map(|version| version.write));
            let ended = entry.ended();
            let detail = format!("{who} got {writes} as siblings at {ended}, but a register has one value");
            return Some(entry.violation(detail));
        }
    }

    let history: Vec<_> = entries
        .iter()
        .filter_map(|entry| entry.register_operation())
        .collect();
    Some(match linearizability::check(&history).err()? {
        Anomaly::Stale { stale, newer, proof } => stale_violation(entries, &history, stale, newer, proof),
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

/// Describes an [`Anomaly::Stale`], whose indexes apply to both `entries` and `history`.
fn stale_violation(
    entries: &[&Entry],
    history: &[linearizability::Operation],
    mut stale: usize,
    mut newer: usize,
    mut proof: Option<(usize, usize)>,
) -> Violation {
    let value = |index: usize| history[index].access.value();

    // The anomaly is a cycle: the history shows that A is newer than B, and also that B is newer than A, so
    // it can be told either way round. Present the value whose write started first as the older one, which is
    // what a reader expects.
    if let Some((old, new)) = proof
        && matches!(history[new].access, Access::Read(_))
        && value(new) < value(old)
    {
        proof = Some((newer, stale));
        stale = new;
        newer = old;
    }

    let mut detail = format!(
        "{} in a request that began at {}, although {} in one that had ended at {}",
        entries[stale].describe(),
        seconds(entries[stale].began.ns),
        entries[newer].describe(),
        entries[newer].ended(),
    );
    if let Some((old, new)) = proof {
        detail += &proof_of_order(entries[old], entries[new]);
        if value(old) != value(stale) || value(new) != value(newer) {
            detail += ", and unbroken chains of compare-and-sets link these two values with the first two";
        }
    }
    entries[stale].violation(detail).write(value(newer))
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
    fn is_delete(&self) -> bool {
        matches!(self.operation, Operation::Write { edit, .. } if edit == Edit::Delete)
    }

    /// Converts the entry for the checker. A request with an unknown outcome has no end, because it can still
    /// take effect at any time.
    fn register_operation(&self) -> Option<linearizability::Operation> {
        let ended = match self.end {
            None | Some((_, Outcome::Unknown)) => None,
            Some((moment, _)) => Some(moment.number),
        };
        Some(linearizability::Operation::new(
            self.access()?,
            self.began.number,
            ended,
        ))
    }

    /// Returns `None` for a request that says nothing about the register.
    fn access(&self) -> Option<Access> {
        match (&self.found, &self.operation) {
            (Some(found), _) if found.is_incomplete => None,
            (Some(found), _) => Some(Access::Read(found.versions.first().map(|version| version.write))),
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
        self.client.map_or("the final read".into(), |client| {
            format!("client {}", client.number())
        })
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
        if let Some(client) = self.client
            && let Some((ended, _)) = self.end
        {
            violation = violation
                .client(client.number())
                .request(self.request.0)
                .at_ns(ended.ns);
        }
        violation
    }
}
