//! "What if" changes to a scenario.

use cartwheel_sim::internal::{Fault, Scenario, fault_name};
use cartwheel_sim::scenario::Span;
use serde::Deserialize;

use crate::Error;

/// One change. `fault` is an index into the original run's faults. Nodes are numbered from 1.
#[derive(Clone, Copy, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Change {
    Remove {
        fault: usize,
    },
    Move {
        fault: usize,
        at_us: u64,
    },
    Crash {
        node: u32,
        at_us: u64,
        lasts_ms: u32,
    },
    Pause {
        node: u32,
        at_us: u64,
        lasts_ms: u32,
    },
    /// Cuts a node off from all others.
    Cut {
        node: u32,
        at_us: u64,
        lasts_ms: u32,
    },
    CutLink {
        nodes: [u32; 2],
        at_us: u64,
        lasts_ms: u32,
    },
}

/// A scenario with changes.
pub struct Changed {
    pub scenario: Scenario,
    /// One line for each change.
    pub descriptions: Vec<String>,
}

pub fn apply(original: &Scenario, changes: &[Change]) -> Result<Changed, Error> {
    let mut faults: Vec<Option<Fault>> = original.fault.iter().cloned().map(Some).collect();
    let time = |us: u64| {
        let at = Span::from_ns(us.saturating_mul(1_000));
        if at < original.duration {
            Ok(at)
        } else {
            Err(Error::TooLate { at: seconds(at), end: original.duration })
        }
    };
    let span = |ms: u32| Span::from_ns(u64::from(ms) * 1_000_000);
    let added = |fault: Fault, lasts_ms| {
        let end = if span(lasts_ms).ns() > original.duration.ns() - fault.at().ns() {
            format!("until all faults end at {}", seconds(original.duration))
        } else {
            format!("for {}", span(lasts_ms))
        };
        let description = format!("{} at {} {end}", fault_name(&fault), seconds(fault.at()));
        (Some(fault), description)
    };
    let mut descriptions = Vec::new();
    for change in changes {
        let mut take = |index: usize| faults.get_mut(index).and_then(Option::take).ok_or(Error::NoSuchFault);
        let (new, description) = match *change {
            Change::Remove { fault } => {
                let fault = take(fault)?;
                (None, format!("without “{}” at {}", fault_name(&fault), seconds(fault.at())))
            }
            Change::Move { fault, at_us } => {
                let fault = take(fault)?;
                let at = time(at_us)?;
                let description =
                    format!("“{}” at {} instead of {}", fault_name(&fault), seconds(at), seconds(fault.at()));
                (Some(fault.struck_at(at)), description)
            }
            Change::Crash { node, at_us, lasts_ms } => {
                added(Fault::Crash { at: time(at_us)?, lasts: span(lasts_ms), node }, lasts_ms)
            }
            Change::Pause { node, at_us, lasts_ms } => {
                added(Fault::Pause { at: time(at_us)?, lasts: span(lasts_ms), node }, lasts_ms)
            }
            Change::Cut { node, at_us, lasts_ms } => added(
                Fault::Partition { at: time(at_us)?, lasts: span(lasts_ms), side: vec![node] },
                lasts_ms,
            ),
            Change::CutLink { nodes, at_us, lasts_ms } => added(
                Fault::PartialPartition { at: time(at_us)?, lasts: span(lasts_ms), pairs: vec![nodes] },
                lasts_ms,
            ),
        };
        faults.push(new);
        descriptions.push(description);
    }
    let mut scenario = original.clone();
    scenario.fault = faults.into_iter().flatten().collect();
    scenario.museum = None;
    Scenario::parse("what-if.toml", &scenario.to_file()).map_err(Error::InvalidChange)?;
    Ok(Changed { scenario, descriptions })
}

fn seconds(time: Span) -> String {
    format!("{:.3} s", (time.ns() / 1_000_000) as f64 / 1e3)
}
