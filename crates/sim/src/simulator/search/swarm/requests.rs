//! Draws unusual requests: timeouts of their own, ids that collide, wrong or missing contexts, and listings at the end.

use super::{pick, tenths};
use crate::scenario::latency::Share;
use crate::scenario::{KindSpec, Latency, ListingSpec, RequestMix, Scenario, Span};
use crate::simulator::streams::Stream;

pub(super) fn draw(stream: &mut Stream, scenario: &mut Scenario) {
    let between = |weight, min, max| Share {
        weight,
        latency: Latency::Uniform { min: Span::from_ms(min), max: Span::from_ms(max) },
    };
    // The long timeouts outlast the faults, and all timers of the background work.
    let of =
        vec![between(1, 1, 300), between(6, 300, 3_000), between(pick(stream, &[1, 20]), 3_000, 900_000)];
    let has_plain_values = !matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    scenario.workload.requests = RequestMix {
        timeout: (stream.below(4) == 0).then_some(Latency::Mixture { of }),
        reuse_id: tenths(pick(stream, &[0, 0, 0, 1, 7])),
        stale_context: tenths(pick(stream, &[0, 0, 0, 1, 3])),
        foreign_context: tenths(pick(stream, &[0, 0, 0, 0, 1])),
        blind_delete: tenths(pick(stream, &[0, 0, 0, 1]) * u64::from(has_plain_values)),
        listed: Vec::new(),
    };
    // With this interval, clients list only at the end, where a judge compares the listings with gets.
    if stream.below(2) == 0 {
        scenario.listing.get_or_insert(ListingSpec { every: scenario.duration });
    }
}
