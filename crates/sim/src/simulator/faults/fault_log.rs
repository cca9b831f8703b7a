//! Remembers which faults have struck. A run says nothing about a fault that never did, so its report names those.

use crate::explanation::trace::describe;
use crate::internal::{Fault, FaultKind, Scenario};

/// An error says why a fault had no effect.
pub(crate) type Strike = Result<(), &'static str>;

/// Identifies a listed fault, or a kind of the nemesis, in the [`FaultLog`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin(usize);

#[derive(Debug)]
pub(crate) struct FaultLog(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    source: Source,
    strike: Strike,
}

#[derive(Debug)]
enum Source {
    Listed(Fault),
    /// A fault in the `then` of a listed `after` fault whose event has come.
    Aimed(Fault),
    Drawn(FaultKind, &'static str),
}

const TOO_LATE: Strike = Err("all faults had ended before its time");

impl FaultLog {
    pub fn new(scenario: &Scenario) -> Self {
        let listed = scenario
            .fault
            .iter()
            .map(|fault| Entry { source: Source::Listed(fault.clone()), strike: TOO_LATE });
        let weights = scenario.nemesis.iter().flat_map(|nemesis| nemesis.weights());
        let drawn = weights.filter(|(.., weight)| *weight > 0).map(|(kind, name, _)| Entry {
            source: Source::Drawn(kind, name),
            strike: Err("it was never drawn"),
        });
        Self(listed.chain(drawn).collect())
    }

    pub fn listed(index: usize) -> Origin {
        Origin(index)
    }

    /// A kind without a weight can still be drawn as a follow-up fault. The log has no entry for it.
    pub fn drawn(&self, kind: FaultKind) -> Origin {
        let is_of_kind = |entry: &Entry| matches!(entry.source, Source::Drawn(other, _) if other == kind);
        Origin(self.0.iter().position(is_of_kind).unwrap_or(usize::MAX))
    }

    /// Returns the origin of one of the faults for which the `after` fault of `whole` has waited.
    pub fn part(&mut self, whole: Origin, part: &Fault) -> Origin {
        let Some(Entry { source: Source::Listed(_), strike }) = self.0.get_mut(whole.0) else { return whole };
        *strike = Ok(());
        self.0.push(Entry { source: Source::Aimed(part.clone()), strike: TOO_LATE });
        Origin(self.0.len() - 1)
    }

    /// One strike is enough. Of several misses, the log keeps the reason of the last one.
    pub fn note(&mut self, origin: Origin, strike: Strike) {
        if let Some(entry) = self.0.get_mut(origin.0) {
            entry.strike = entry.strike.or(strike);
        }
    }

    /// Returns a sentence for each listed fault, and each kind of the nemesis with a weight, that has not struck.
    pub fn missed_faults(&self) -> Vec<String> {
        let sentence = |Entry { source, strike }: &Entry| {
            let reason = strike.err()?;
            Some(match source {
                Source::Listed(fault) => {
                    format!("the fault at {} ({}) never struck: {reason}", fault.at(), describe::fault(fault))
                }
                Source::Aimed(fault) => {
                    format!("the fault after an event ({}) never struck: {reason}", describe::fault(fault))
                }
                Source::Drawn(_, name) => format!("the nemesis's {name} never struck: {reason}"),
            })
        };
        self.0.iter().filter_map(sentence).collect()
    }
}
