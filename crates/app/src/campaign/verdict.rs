//! How a run failed, and whether the store or the application is at fault.

use cartwheel_sim::internal::Promise;
use cartwheel_sim::internal::shrink::Symptom;
use cartwheel_sim::report::{Exemption, Guarantee, Report};

use crate::program::Definition;
use crate::run::Outcome;

/// The invariants whose oracles support arbitrary requests. The other oracles assume the built-in workloads.
pub const PROMISES: [(Promise, &str); 3] = [
    (Promise::Merged, "A data type reflects its updates and removals"),
    (
        Promise::ListingTruth,
        "A listing or query returns the entries that exist",
    ),
    (Promise::Expires, "A value expires when its time to live ends"),
];

/// The kind of a failure, which shrinking preserves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Store(Symptom),
    /// The store lost a write, but its settings or the injected faults allow that.
    KnownLimit(Symptom),
    /// The application failed at this source location.
    Application(String),
}

impl Kind {
    /// A store failure takes precedence, because it can cause the application to fail.
    pub fn of(outcome: &Outcome) -> Option<Self> {
        let of_application = || Some(Self::Application(outcome.mistake.as_ref()?.1.place.clone()));
        match symptom(outcome) {
            Some(symptom @ Symptom::LostWrite) if may_lose_writes(&outcome.report) => {
                Some(Self::KnownLimit(symptom))
            }
            symptom => symptom.map(Self::Store).or_else(of_application),
        }
    }
}

/// The `NoUndo` invariant is only checked in runs with a single-value bucket.
fn keeps_one_value(report: &Report) -> bool {
    report.violations_of(Promise::NoUndo).is_some()
}

fn may_lose_writes(report: &Report) -> bool {
    report.judgement.is_green() && (keeps_one_value(report) || !report.judgement.exemptions.is_empty())
}

/// A loss within a known limit is considered last, so that it cannot mask a bug in the store.
fn symptom(outcome: &Outcome) -> Option<Symptom> {
    let report = &outcome.report;
    let is_destroyed = [Exemption::LastCopyDestroyed, Exemption::RolledBack]
        .iter()
        .any(|exemption| report.judgement.exemptions.contains_key(exemption));
    let is_intended = outcome.may_discard_writes && keeps_one_value(report) && !is_destroyed;
    let loss = (!may_lose_writes(report)).then_some(Symptom::LostWrite);
    let guarantees = Guarantee::ALL.map(Symptom::Guarantee);
    let promises = PROMISES.map(|(promise, _)| Symptom::Broken(promise));
    let ends = [Symptom::Diverged, Symptom::HintsLeft, Symptom::Unfinished];
    loss.into_iter()
        .chain([Symptom::Broken(Promise::CodecTruth)])
        .chain(guarantees)
        .chain(promises)
        .chain(ends)
        .chain((!is_intended).then_some(Symptom::LostWrite))
        .find(|symptom| symptom.is_in(report))
}

pub fn cause(outcome: &Outcome) -> String {
    let of_store = symptom(outcome).map(|symptom| format!("{}.", symptom.cause(&outcome.report)));
    let of_request = outcome.invalid.as_ref().map(|(name, _)| {
        format!(
            "The test has not checked `{name}`, because it sends an invalid request. If that is \
             intended, use `allow_invalid_requests`."
        )
    });
    let of_application = outcome.mistake.as_ref().map(|(who, mistake)| {
        format!(
            "{who} fails at {}: {}",
            outcome.story.place.as_ref().unwrap_or(&mistake.place),
            mistake.message
        )
    });
    Vec::from_iter(of_store.into_iter().chain(of_request).chain(of_application)).join("\n")
}

pub fn whose_fault(outcome: &Outcome, definition: &Definition) -> String {
    let judgement = &outcome.report.judgement;
    let exemptions = Vec::from_iter(judgement.exemptions.keys().map(|exemption| exemption.name())).join(", ");
    let checked = judgement
        .guarantees
        .iter()
        .filter(|(_, ruling)| ruling.cases() > 0);
    let checked = Vec::from_iter(checked.map(|(guarantee, _)| guarantee.to_string())).join(", ");
    match symptom(outcome) {
        Some(Symptom::LostWrite) if may_lose_writes(&outcome.report) => format!(
            "The fault is in the settings or the scenario: the store lost the write within a known limit \
             ({}). Its README lists these limits. In a bucket without siblings, a test with a `check` judges \
             such losses itself. To tolerate any loss, raise `expect.lost_writes_max` in the scenario; one \
             with `name = \"hostile\"` changes the default scenarios.",
            if exemptions.is_empty() {
                Exemption::OneValueBucket.name()
            } else {
                &exemptions
            }
        ),
        Some(_) => "The fault is in the store. Please report it, with this test and its file.".into(),
        None if let Some(caveat) = &definition.caveat => {
            format!("The store has kept its guarantees. {caveat}")
        }
        None if checked.is_empty() => {
            "The fault is in the application. None of the store's guarantees applied to this run.".into()
        }
        None if exemptions.is_empty() => {
            format!("The fault is in the application: the store has kept its guarantees ({checked}).")
        }
        None => format!(
            "The fault is in the application: the store has kept its guarantees ({checked}), \
            within known limits that the application must expect ({exemptions})."
        ),
    }
}
