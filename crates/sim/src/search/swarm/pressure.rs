//! Settings under which an ordinary run has more conflicts, retries and refusals.

use cartwheel_core::Quorum;

use super::small_limits::is_light;
use super::{add_within_budget, has_only_random_faults, pick};
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ArrivalSpec, KindSpec, Latency, QuorumSpec, Span};
use crate::streams::Stream;

/// For two seeds in five, chooses the default quorums. With W = 1 no node may lose data, and with W = N no
/// replica misses an acknowledged write.
pub(super) fn draw_default_quorums(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(5) < 2 {
        let cluster = &mut scenario.cluster;
        cluster.n = 3;
        cluster.r = QuorumSpec(Quorum::Majority);
        cluster.w = QuorumSpec(Quorum::Majority);
    }
}

/// For half of the runs with data types, has impatient clients update one or two keys while nodes are cut off.
/// Their retries then meet other clients' updates of the same elements.
pub(super) fn draw_contention(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let has_data_types = matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    let is_suitable = has_data_types
        && is_light(scenario)
        && scenario.fault.is_empty()
        && !scenario.has_real_defaults()
        && scenario.workload.value_bytes.is_none();
    if stream.below(2) != 0 || !is_suitable {
        return;
    }
    let Some(nemesis) = &mut scenario.nemesis else {
        return;
    };

    let all: u32 = nemesis.weights().iter().map(|(.., weight)| weight).sum();
    nemesis.flapping += all / 2 + 1;
    nemesis.one_way += all / 4;
    nemesis.drop_acks += all / 4;

    let workload = &mut scenario.workload;
    workload.keys = pick(stream, &[1, 2]);
    workload.buckets = 1;
    workload.clients = 8;
    workload.retries = 4;
    workload.arrivals = ArrivalSpec::Closed {
        think: Latency::Exponential {
            min: Span::default(),
            mean: Span::from_ms(100),
        },
    };
    workload.requests.timeout = Some(Latency::Uniform {
        min: Span::from_ms(20),
        max: Span::from_ms(400),
    });
    scenario.workload.rate_changes = None;
}

/// For one seed in eight, makes nodes reject work as soon as a few requests wait for their disks.
pub(super) fn draw_short_queues(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(8) != 0
        || !is_light(scenario)
        || scenario.has_real_defaults()
        || scenario.nemesis.is_none()
    {
        return;
    }

    let access_us = pick(stream, &[300, 1_000]);
    let access = Latency::LogNormal {
        median: Span::from_us(access_us),
        sigma: 0.3,
    };
    scenario.disk.read = access.clone();
    scenario.disk.write = access;
    scenario.cluster.storage_wait_max = Some(Span::from_us(access_us * pick(stream, &[2, 3, 8])));
}

/// Sometimes fills the disks of two nodes at once, as happens when data grows evenly. A quorum of homes can then
/// lack a write although all nodes are up.
pub(super) fn draw_full_disks(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let nodes = scenario.cluster.nodes;
    if stream.below(4) != 0 || nodes < 4 || !has_only_random_faults(scenario) || !is_light(scenario) {
        return;
    }

    let lasts = Span::from_ns(scenario.duration.ns() / 4);
    let at = Span::from_ns(stream.between(0, 2 * lasts.ns()));
    let first = stream.between(1, nodes.into()) as u32;
    for node in [first, first % nodes + 1] {
        add_within_budget(scenario, Fault::new(at, lasts, node, FaultKind::DiskFull));
    }
    scenario.fault.sort_by_key(|fault| fault.at);
}
