//! A log of which faults took effect. A run proves nothing about a fault that never did, so the report lists
//! those.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::report::timeline::FaultPeriod;
use crate::report::{MissedFault, UnusedKind};
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::scenario::nemesis::RandomFault;
use crate::trace::describe;
use crate::world::event_queue::Origin;

/// Whether a fault took effect, with the reason if it did not.
pub(crate) type Strike = Result<(), &'static str>;

/// The outcome of each fault, indexed by its [`Origin`].
#[derive(Debug)]
pub(crate) struct FaultLog {
    entries: Vec<Entry>,
    injected: Vec<(Origin, u64, Fault)>,
}

#[derive(Debug)]
struct Entry {
    source: Source,
    strike: Strike,
}

#[derive(Debug)]
enum Source {
    Listed(Fault),
    /// A fault in the `then` of a listed `after` fault whose trigger has fired.
    Aimed(Fault),
    /// All of the nemesis's faults of one kind, with the kind's name.
    Drawn(RandomFault, &'static str),
}

const TOO_LATE: Strike = Err("it was due after all faults had ended");

impl FaultLog {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let listed = scenario.fault.iter().map(|fault| Entry {
            source: Source::Listed(fault.clone()),
            strike: TOO_LATE,
        });
        let weights = scenario.nemesis.iter().flat_map(|nemesis| nemesis.weights());
        let drawn = weights
            .filter(|(.., weight)| *weight > 0)
            .map(|(kind, name, _)| Entry {
                source: Source::Drawn(kind, name),
                strike: Err("it was never picked"),
            });
        Self {
            entries: listed.chain(drawn).collect(),
            injected: Vec::new(),
        }
    }

    pub fn on_injected(&mut self, origin: Origin, now_ns: u64, fault: &Fault) {
        self.injected.push((origin, now_ns, fault.clone()));
    }

    /// Returns the periods of the standing faults, and of the injected faults that the report does not call missed.
    pub fn periods(&self, scenario: &ScenarioFile) -> Vec<FaultPeriod> {
        let period = |from_ns: u64, lasts_ns: u64, name| FaultPeriod {
            from_ns,
            until_ns: from_ns.saturating_add(lasts_ns).min(scenario.duration.ns()),
            name,
        };

        let mut periods = Vec::new();
        for (origin, at_ns, fault) in &self.injected {
            if self
                .entries
                .get(origin.0)
                .is_none_or(|entry| entry.strike.is_ok())
            {
                periods.push(period(*at_ns, fault.lasts_ns().unwrap_or(0), fault.clause()));
            }
        }
        for fault in scenario.standing_faults() {
            let Range { start, end } = fault.period_ns;
            periods.push(period(start, end - start, fault.name));
        }
        periods.sort();
        periods
    }

    pub fn listed(index: usize) -> Origin {
        Origin(index)
    }

    /// Returns the origin for a nemesis fault. A kind without a weight can still be generated as a follow-up
    /// fault, but has no entry in the log.
    pub fn drawn(&self, kind: RandomFault) -> Origin {
        let is_of_kind = |entry: &Entry| matches!(entry.source, Source::Drawn(other, _) if other == kind);
        Origin(self.entries.iter().position(is_of_kind).unwrap_or(usize::MAX))
    }

    /// Returns the origin for `part`, one of the faults triggered by the `after` fault `whole`.
    pub fn part(&mut self, whole: Origin, part: &Fault) -> Origin {
        let Some(Entry {
            source: Source::Listed(_),
            strike,
        }) = self.entries.get_mut(whole.0)
        else {
            return whole;
        };
        *strike = Ok(());

        self.entries.push(Entry {
            source: Source::Aimed(part.clone()),
            strike: TOO_LATE,
        });
        Origin(self.entries.len() - 1)
    }

    /// Records an outcome. One hit is enough. If there are only misses, the last reason is kept.
    pub fn note(&mut self, origin: Origin, strike: Strike) {
        if let Some(entry) = self.entries.get_mut(origin.0) {
            entry.strike = entry.strike.or(strike);
        }
    }

    /// Returns each listed fault, and each weighted kind of nemesis fault, that never took effect.
    pub fn missed_faults(&self) -> Vec<MissedFault> {
        self.entries.iter().filter_map(Entry::miss).collect()
    }

    /// Returns the name of each weighted kind of nemesis fault that never took effect, with the reason.
    pub fn unused_kinds(&self) -> BTreeMap<String, String> {
        let mut kinds = BTreeMap::new();
        for entry in &self.entries {
            if let Source::Drawn(_, name) = entry.source
                && let Err(reason) = entry.strike
            {
                kinds.insert(name.into(), reason.into());
            }
        }
        kinds
    }
}

impl Entry {
    fn miss(&self) -> Option<MissedFault> {
        let reason = self.strike.err()?;
        let (subject, of_nemesis) = match &self.source {
            Source::Listed(fault) => (
                format!("the fault at {} ({})", fault.at, describe::fault(fault)),
                None,
            ),
            Source::Aimed(fault) => (
                format!("the fault after an event ({})", describe::fault(fault)),
                None,
            ),
            Source::Drawn(_, name) => (format!("the nemesis's {name}"), Some(UnusedKind { name, reason })),
        };
        Some(MissedFault {
            sentence: format!("{subject} never struck: {reason}"),
            of_nemesis,
        })
    }
}
