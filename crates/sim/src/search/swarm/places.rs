//! Random zones with their clients, latencies per kind of message, explicit homes, and read policies.

use super::pick;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{Latency, PublishedLatencies, ReadPolicySpec, Span, ZoneSpec};
use crate::streams::Stream;

pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(3) == 0 {
        scenario.cluster.read_policy = ReadPolicySpec::Hedged;
        scenario.cluster.hedge_after = Span::from_ms(pick(stream, &[0, 0, 1, 30, 1_000]));
    }

    if stream.below(4) == 0 {
        draw_zones(stream, scenario);
    }

    let network = &mut scenario.network;
    let slow = Some(Latency::Exponential {
        min: Span::default(),
        mean: Span::from_ms(stream.between(1, 20)),
    });
    match stream.below(32) {
        0 => network.published = Some(PublishedLatencies::LnkdDisk),
        1 => network.published = Some(PublishedLatencies::Ymmr),
        2 => network.write = slow,
        3 => network.ack = slow,
        4 => network.read = slow,
        5 => network.response = slow,
        6 => network.client = slow,
        _ => {}
    }

    let cluster = &scenario.cluster;
    let can_list_homes = !cluster.old_ring && cluster.nodes <= cluster.partitions;
    if stream.below(16) == 0 && can_list_homes {
        draw_homes(stream, scenario);
    }
}

fn draw_zones(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let zone = |number| ZoneSpec {
        name: format!("z{number}"),
        ..ZoneSpec::default()
    };
    scenario.zone = (1..=stream.between(2, 4)).map(zone).collect();
    scenario.cluster.zones = 0;
    // The first zone often gets more than its share of the nodes.
    scenario.zone[0].nodes = (1..=stream.below(3) as u32)
        .take(scenario.cluster.nodes as usize)
        .collect();

    let min = Span::from_ms(pick(stream, &[0, 2, 10, 25]));
    // With the short timeout of a large cluster, no reply from a distant zone would ever arrive in time. Nor may a
    // single round trip make a node suspect another.
    let cluster = &scenario.cluster;
    let is_too_far = cluster.replica_timeout < Span::from_ms(20)
        || (cluster.replica_timeout.ns() <= 2 * min.ns() && cluster.suspect_after == 1);
    let min = if is_too_far {
        min.min(Span::from_ms(2))
    } else {
        min
    };
    scenario.network.between_zones = Some(Latency::Exponential {
        min,
        mean: Span::from_ms(1),
    });
}

/// Lists the homes explicitly. They are unbalanced, but each founding member is in at least one list.
fn draw_homes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let cluster = &mut scenario.cluster;
    for first in 0..cluster.nodes {
        let mut others: Vec<u32> = (1..=cluster.nodes).collect();
        let mut homes = vec![others.swap_remove(first as usize)];
        for _ in 1..cluster.n {
            let index = stream.index(others.len().min(2));
            homes.push(others.swap_remove(index));
        }
        cluster.homes.push(homes);
    }
}
