//! "What if" changes to a scenario.

use cartwheel_sim::internal::{Fault, Scenario, fault_name};
use cartwheel_sim::scenario::{Probability, Span};
use serde::Deserialize;

/// One change. `fault` is an index into the original run's faults. Nodes are numbered from 1.
#[derive(Clone, Copy, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Change {
    Remove { fault: usize },
    Move { fault: usize, at_us: u64 },
    Crash(Strike),
    Pause(Strike),
    Cut(Strike),
}

#[derive(Clone, Copy, Deserialize)]
pub struct Strike {
    node: u32,
    at_us: u64,
    lasts_ms: u32,
}

/// Returns the modified scenario and a description of each change.
pub fn apply(original: &Scenario, changes: &[Change]) -> Result<(Scenario, Vec<String>), String> {
    let mut faults: Vec<Option<Fault>> = original.fault.iter().cloned().map(Some).collect();
    let time = |us: u64| match Span::from_ns(us.saturating_mul(1_000)) {
        at if at < original.duration => Ok(at),
        at => Err(format!(
            "Faults end at {}, so none can start at {}. Choose an earlier time.",
            original.duration,
            seconds(at)
        )),
    };
    let mut lines = Vec::new();
    for change in changes {
        let mut take =
            |index: usize| faults.get_mut(index).and_then(Option::take).ok_or("The run has no such fault.");
        let (new, line) = match *change {
            Change::Remove { fault } => {
                let fault = take(fault)?;
                (None, format!("without “{}” at {}", fault_name(&fault), seconds(fault.at())))
            }
            Change::Move { fault, at_us } => {
                let fault = take(fault)?;
                let at = time(at_us)?;
                let line =
                    format!("“{}” at {} instead of {}", fault_name(&fault), seconds(at), seconds(fault.at()));
                (Some(fault.struck_at(at)), line)
            }
            Change::Crash(strike) | Change::Pause(strike) | Change::Cut(strike) => {
                let at = time(strike.at_us)?;
                let lasts = Span::from_ns(u64::from(strike.lasts_ms) * 1_000_000);
                let node = strike.node;
                let fault = match change {
                    Change::Crash(_) => Fault::Crash { at, lasts, node },
                    Change::Pause(_) => Fault::Pause { at, lasts, node },
                    _ => Fault::Partition { at, lasts, side: vec![node] },
                };
                let line = format!("{} at {} for {lasts}", fault_name(&fault), seconds(at));
                (Some(fault), line)
            }
        };
        faults.push(new);
        lines.push(line);
    }
    let mut changed = original.clone();
    changed.fault = faults.into_iter().flatten().collect();
    changed.museum = None;
    // These minimums only apply to the original faults.
    changed.expect.happened.clear();
    changed.expect.availability_min = Probability::default();
    Scenario::parse("what-if.toml", &changed.to_file())
        .map_err(|error| format!("The changed scenario is not valid: {error}"))?;
    Ok((changed, lines))
}

fn seconds(time: Span) -> String {
    format!("{:.3} s", (time.ns() / 1_000_000) as f64 / 1e3)
}
