//! Listings, and buckets whose replica count rises while they run.

use super::pick;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ListingSpec, Span};
use crate::streams::Stream;

/// For one seed in three, has clients list keys and buckets during the run. Some buckets with fewer than N
/// homes are later raised to N. Their existing keys are then only on the first homes until anti-entropy has
/// copied them.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let every = Span::from_ms(stream.between(150, 800));
    let at = Span::from_ms(stream.between(500, 4_000));
    if stream.below(3) != 0 {
        return;
    }
    let pr = (every.ns() / 1_000_000).is_multiple_of(3).then_some(1);
    scenario.listing = Some(ListingSpec { every, pr });

    let n = scenario.cluster.n;
    let mut increases = Vec::new();
    for mut fault in scenario.fault.iter().cloned() {
        let Fault {
            at: when,
            kind: FaultKind::SetProps {
                n_val: Some(homes), ..
            },
            ..
        } = &mut fault
        else {
            continue;
        };
        if *homes < n && pick(stream, &[true, true, false]) {
            *when = at;
            *homes = n;
            increases.push(fault);
        }
    }
    scenario.fault.extend(increases);
}
