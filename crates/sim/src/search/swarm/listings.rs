//! Listings, and buckets whose replica count rises while they run.

use super::pick;
use crate::scenario::faults::Fault;
use crate::scenario::file::Scenario;
use crate::scenario::{ListingSpec, Span};
use crate::streams::Stream;

/// For one seed in four, has clients list keys and buckets during the run. Some buckets with fewer than N
/// homes are later raised to N. Their existing keys are then only on the first homes until anti-entropy has
/// copied them.
pub(super) fn draw(stream: &mut Stream, scenario: &mut Scenario) {
    let every = Span::from_ms(stream.between(150, 800));
    let at = Span::from_ms(stream.between(500, 4_000));
    if stream.below(4) != 0 {
        return;
    }
    scenario.listing = Some(ListingSpec { every });
    let n = scenario.cluster.n;
    let mut increases = scenario.fault.clone();
    increases.retain_mut(|fault| {
        let Fault::SetBucketProps {
            at: when,
            n_val: Some(homes),
            ..
        } = fault
        else {
            return false;
        };
        let is_increased = *homes < n && pick(stream, &[true, true, false]);
        *when = at;
        *homes = n;
        is_increased
    });
    scenario.fault.extend(increases);
}
