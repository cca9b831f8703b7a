//! The fault-free behaviour of the links between nodes.

use super::pick;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{Latency, NetworkSpec, Probability, Span};
use crate::streams::Stream;

pub(super) fn draw(stream: &mut Stream) -> NetworkSpec {
    let median = Span::from_us(pick(stream, &[100, 1_000, 10_000]));
    let loss = pick(stream, &[0, 0, 1, 20]) as f64 / 1_000.0;
    let duplication = pick(stream, &[0, 0, 1, 20]) as f64 / 1_000.0;
    let reordering = pick(stream, &[0, 0, 10, 100]) as f64 / 1_000.0;
    let late_by = Span::from_ms(pick(stream, &[5, 50, 500]));

    NetworkSpec {
        reordering: Probability::new(reordering).unwrap_or_default(),
        reordering_delay: Latency::Exponential {
            min: Span::default(),
            mean: late_by,
        },
        latency: Latency::LogNormal {
            median,
            sigma: pick(stream, &[1, 5, 12]) as f64 / 10.0,
        },
        loss: Probability::new(loss).unwrap_or_default(),
        duplication: Probability::new(duplication).unwrap_or_default(),
        ..NetworkSpec::default()
    }
}

pub(super) fn draw_bandwidth(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.network.bandwidth_kib = pick(stream, &[0, 0, 100, 10_000]);
}

/// Sometimes puts the clients much nearer to the nodes than those are to each other, so that a request
/// overtakes the replication of the one before it. Sometimes puts them much farther.
pub(super) fn draw_client_distance(stream: &mut Stream, network: &mut NetworkSpec) {
    if stream.below(4) == 0 && network.client.is_none() {
        let median = Span::from_us(pick(stream, &[20, 20, 20_000]));
        network.client = Some(Latency::LogNormal { median, sigma: 0.5 });
    }
}
