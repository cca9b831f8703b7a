//! How a run failed, and whether the store or the application is at fault.

use cartwheel_sim::report::{Exemption, Guarantee, Report};
use cartwheel_sim::scenario::Invariant;
use cartwheel_sim::shrink::Symptom;

use crate::program::Definition;
use crate::run::{Blame, Outcome};
use crate::story::tokens;

/// The invariants whose oracles support arbitrary requests. The other oracles assume the built-in workloads.
pub const PROMISES: [(Invariant, &str); 3] = [
    (Invariant::Merged, "A data type reflects its updates and removals"),
    (
        Invariant::ListingTruth,
        "A listing or query returns the entries that exist",
    ),
    (Invariant::Expires, "A value expires when its time to live ends"),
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
    /// Classifies a run, or returns `None` if it passed. A store failure takes precedence, because it can
    /// cause the application to fail.
    pub fn of(outcome: &Outcome) -> Option<Self> {
        match symptom(outcome) {
            Some(symptom @ Symptom::LostWrite) if may_lose_writes(&outcome.report) => {
                Some(Self::KnownLimit(symptom))
            }
            Some(symptom) => Some(Self::Store(symptom)),
            None => {
                let Blame { mistake, .. } = outcome.mistake.as_ref()?;
                Some(Self::Application(mistake.place.clone()))
            }
        }
    }
}

/// Returns whether `other` fails in the same way as `failed`.
///
/// A command reports no source locations, so its assertions are told apart by their messages. Two messages of
/// one assertion differ only in numbers, and in words from the keys and values of their runs.
pub fn is_same_failure(failed: &Outcome, other: &Outcome, definition: &Definition) -> bool {
    let kind = Kind::of(failed);
    if kind != Kind::of(other) {
        return false;
    }
    if !definition.is_command || !matches!(kind, Some(Kind::Application(_))) {
        return true;
    }
    !has_own_words(failed, other) && !has_own_words(other, failed)
}

/// Returns whether the message of `one` has a word that is neither data nor in the message of `other`.
fn has_own_words(one: &Outcome, other: &Outcome) -> bool {
    let [own, others] = [one, other].map(|outcome| {
        tokens(
            outcome
                .mistake
                .as_ref()
                .map_or("", |blame| &blame.mistake.message),
        )
    });
    own.difference(&others)
        .any(|word| !word.contains(char::is_numeric) && !one.story.has_in_data(word))
}

/// Returns whether a lost write in this run is within the store's known limits.
fn may_lose_writes(report: &Report) -> bool {
    report.judgement.is_green() && (report.has_one_value_bucket || !report.judgement.exemptions.is_empty())
}

/// Returns the first sign that the store failed, if any. A write that a single-value bucket discarded does
/// not count if the test accepts such losses, unless a fault also destroyed data.
fn symptom(outcome: &Outcome) -> Option<Symptom> {
    let report = &outcome.report;
    let is_destroyed = [Exemption::LastCopyDestroyed, Exemption::RolledBack]
        .iter()
        .any(|exemption| report.judgement.exemptions.contains_key(exemption));
    let is_intended = outcome.may_discard_writes && report.has_one_value_bucket && !is_destroyed;

    let mut symptoms = Vec::new();
    if !may_lose_writes(report) {
        symptoms.push(Symptom::LostWrite);
    }
    symptoms.push(Symptom::Broken(Invariant::CodecTruth));
    symptoms.extend(Guarantee::ALL.map(Symptom::Guarantee));
    symptoms.extend(PROMISES.map(|(invariant, _)| Symptom::Broken(invariant)));
    symptoms.extend([Symptom::Diverged, Symptom::HintsLeft, Symptom::Unfinished]);
    // A loss within a known limit comes last, so that it cannot mask a bug in the store.
    if !is_intended {
        symptoms.push(Symptom::LostWrite);
    }

    symptoms.into_iter().find(|symptom| symptom.is_in(report))
}

/// Returns the first lines of a failure report, which say what failed.
pub fn cause(outcome: &Outcome) -> String {
    let mut lines = Vec::new();
    if let Some(symptom) = symptom(outcome) {
        lines.push(format!("{}.", symptom.cause(&outcome.report)));
    }
    if let Some(invalid) = &outcome.invalid {
        let name = &invalid.visit_name;
        lines.push(format!(
            "The test has not checked `{name}`, because it sends an invalid request. If that is \
             intended, use `allow_invalid_requests`."
        ));
    }
    if let Some(Blame { who, mistake, .. }) = &outcome.mistake {
        let place = outcome.place(mistake);
        lines.push(format!("{who} fails at {place}: {}", mistake.message));
    }
    lines.join("\n")
}

/// Says whether the store, the application or the settings are to blame for a failed run.
pub fn whose_fault(outcome: &Outcome, definition: &Definition) -> String {
    let judgement = &outcome.report.judgement;
    let exemptions = Vec::from_iter(judgement.exemptions.keys().map(|exemption| exemption.name())).join(", ");
    let checked = judgement
        .guarantees
        .iter()
        .filter(|(_, result)| result.cases() > 0);
    let checked = Vec::from_iter(checked.map(|(guarantee, _)| guarantee.to_string())).join(", ");

    match symptom(outcome) {
        Some(Symptom::LostWrite) if may_lose_writes(&outcome.report) => {
            let limits = if exemptions.is_empty() {
                Exemption::OneValueBucket.name()
            } else {
                &exemptions
            };
            format!(
                "The fault is in the settings or the scenario: the store lost the write within a known limit \
                 ({limits}). Its README lists these limits. In a bucket without siblings, a test with a \
                 `check` judges such losses itself. To tolerate any loss, raise `expect.lost_writes_max` in \
                 the scenario; one with `name = \"hostile\"` changes the default scenarios."
            )
        }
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
