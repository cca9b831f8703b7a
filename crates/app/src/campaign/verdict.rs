//! Says how a run has failed, and whose fault that is.

use cartwheel_sim::report::{Guarantee, Report};
use cartwheel_sim::shrink::Symptom;

use crate::run::Outcome;

/// Shrinking keeps the kind of a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Store(Symptom),
    /// The place of the mistake.
    Application(String),
}

impl Kind {
    /// A failure of the store comes first, because it can cause one of the application.
    pub fn of(outcome: &Outcome) -> Option<Self> {
        let of_application = || Some(Self::Application(outcome.mistake.as_ref()?.1.place.clone()));
        symptom(&outcome.report).map(Self::Store).or_else(of_application)
    }
}

/// The store is judged by its guarantees and its convergence. The other oracles assume the requests of the built-in workloads.
fn symptom(report: &Report) -> Option<Symptom> {
    let guarantees = Guarantee::ALL.map(Symptom::Guarantee);
    let ends = [Symptom::Diverged, Symptom::HintsLeft, Symptom::Unfinished];
    [Symptom::LostWrite].into_iter().chain(guarantees).chain(ends).find(|symptom| symptom.is_in(report))
}

pub fn cause(outcome: &Outcome) -> String {
    let of_store = symptom(&outcome.report).map(|it| format!("{}.", it.cause(&outcome.report)));
    let of_application =
        outcome.mistake.as_ref().map(|(who, it)| format!("{who} fails at {}: {}", it.place, it.message));
    Vec::from_iter(of_store.into_iter().chain(of_application)).join("\n")
}

pub fn whose_fault(outcome: &Outcome) -> String {
    let judgement = &outcome.report.judgement;
    let exemptions = Vec::from_iter(judgement.exemptions.keys().map(|exemption| exemption.name())).join(", ");
    let checked = judgement.guarantees.iter().filter(|(_, ruling)| ruling.cases() > 0);
    let checked = Vec::from_iter(checked.map(|(guarantee, _)| guarantee.to_string())).join(", ");
    match symptom(&outcome.report) {
        Some(Symptom::LostWrite) if judgement.is_green() && !exemptions.is_empty() => format!(
            "The fault is in the settings or the scenario: the store has lost the write within a known limit ({exemptions}). \
             Its README lists these limits."
        ),
        Some(_) => "The fault is in the store. Please report it, with this test and its file.".into(),
        None if checked.is_empty() => {
            "The fault is in the application. No guarantee of the store had a case in this run.".into()
        }
        None if exemptions.is_empty() => {
            format!("The fault is in the application: the store has kept its guarantees ({checked}).")
        }
        None => format!(
            "The fault is in the application: the store has kept its guarantees ({checked}), within known limits that the \
             application must expect ({exemptions})."
        ),
    }
}

pub fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
