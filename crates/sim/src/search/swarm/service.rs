//! Runs in which no data is lost but requests may still fail: disk queues under open-loop load, and slow
//! links.

use cartwheel_core::Quorum;

use super::faults::ensure_nemesis;
use super::shapes::keep_harmless_faults;
use super::{add_within_budget, pick, tenths};
use crate::scenario::faults::{Fault, FaultKind, Stall};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{
    ArrivalSpec, ClusterSpec, DeviceSpec, DiskSpec, KindSpec, Latency, NetworkSpec, PopularitySpec,
    Probability, QuorumSpec, RequestMix, SlowDisk, Span,
};
use crate::streams::Stream;

pub(super) fn draw_read_rule(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.cluster.fallbacks_fill_reads = (stream.below(8) == 0).then_some(false);
}

/// Turns a few scenarios into runs with disk queues, one slow disk, or slow links.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    match stream.below(240) {
        0..3 => draw_queues(stream, scenario),
        3..7 => draw_slow_links(stream, scenario),
        7..9 => draw_slow_disk(stream, scenario),
        _ => {}
    }
}

/// Gives the scenario a small cluster with the default quorums, and background work that suits slow disks and
/// links.
pub(super) fn draw_plain_cluster(stream: &mut Stream, scenario: &mut ScenarioFile, request_timeout: Span) {
    let ClusterSpec {
        read_policy,
        hedge_after,
        suspect_after,
        last_write_wins,
        digest_reply_bytes_min,
        fallbacks_fill_reads,
        tombstone_retention,
        careful_operators,
        reuses_names,
        ..
    } = scenario.cluster;
    scenario.cluster = ClusterSpec {
        partitions: 16,
        request_timeout,
        replica_timeout: Span::from_ns(request_timeout.ns() / 20),
        anti_entropy_interval: Span::from_ms(1_000),
        read_policy,
        hedge_after,
        suspect_after,
        last_write_wins,
        digest_reply_bytes_min,
        fallbacks_fill_reads,
        tombstone_retention,
        careful_operators,
        reuses_names,
        ..ClusterSpec::of(stream.between(3, 5) as u32)
    };

    scenario.network = NetworkSpec::default();
    let nodes = scenario.cluster.nodes;
    let slow = scenario.disk.slow.take();
    scenario.disk = DiskSpec {
        slow: slow.filter(|disks| disks.iter().all(|disk| disk.node <= nodes)),
        ..DiskSpec::default()
    };
    scenario.zone = Vec::new();
    scenario.fault = Vec::new();
    scenario.listing = None;
    scenario.expiry = None;
}

/// Some or all disks stall under a steady load, which then continues. The disks are slow, so that few
/// requests are needed to saturate them.
fn draw_queues(stream: &mut Stream, scenario: &mut ScenarioFile) {
    draw_plain_cluster(stream, scenario, Span::from_ms(2_000));

    let nodes = scenario.cluster.nodes;
    let access_ms = stream.between(5, 8);
    let fixed = |ms| Latency::Fixed {
        value: Span::from_ms(ms),
    };
    let disk = &mut scenario.disk;
    disk.read = fixed(access_ms);
    disk.write = fixed(access_ms);
    disk.sync = fixed(2);
    disk.device = Some(DeviceSpec {
        scanned: Span::from_us(20),
        kib: Span::from_us(1),
    });

    let workload = &mut scenario.workload;
    let mut requests_per_visit = 2;
    if !matches!(workload.kind, KindSpec::DataTypes { .. }) {
        workload.kind = KindSpec::Registers {
            read: tenths(stream.between(3, 7)),
        };
        requests_per_visit = 1;
    }

    // The load is a percentage of the disks' capacity, counting three accesses for each request. A disk
    // manages `1000 / access_ms` accesses a second, so one percent of that is `10 / access_ms`.
    let percent = pick(stream, &[35, 45, 55, 55, 120]);
    let rate = 10 * percent * u64::from(nodes) / (3 * access_ms * requests_per_visit);
    workload.arrivals = ArrivalSpec::Open { rate: rate as f64 };
    workload.popularity = Some(PopularitySpec::Uniform);
    workload.clients = 400;
    workload.keys = 100;
    workload.requests = RequestMix::default();
    workload.crash = Probability::default();
    workload.delete = Probability::default();

    let at = Span::from_ms(2_000);
    let lasts = Span::from_ms(stream.between(200, 1_500));
    let what = pick(stream, &[Stall::Everything, Stall::Syncs]);
    scenario.fault = (1..=pick(stream, &[1, 2, nodes, nodes]))
        .map(|node| Fault::new(at, lasts, node, FaultKind::DiskStall { what }))
        .collect();
    // A recovery adds its own load.
    if stream.below(3) == 0 {
        let at = Span::from_ms(stream.between(1_000, 3_000));
        add_within_budget(
            scenario,
            Fault::new(at, Span::from_ms(100), nodes, FaultKind::WipeDisk),
        );
        scenario.fault.sort_by_key(|fault| fault.at);
    }
    scenario.nemesis = None;
    scenario.duration = Span::from_ms(if percent > 100 { 5_000 } else { 11_500 });
}

/// One disk cannot keep up with a steady load. Where the quorums are as large as N, fallbacks must replace it.
fn draw_slow_disk(stream: &mut Stream, scenario: &mut ScenarioFile) {
    draw_queues(stream, scenario);
    scenario.fault = Vec::new();
    scenario.duration = Span::from_ms(4_000);
    scenario.disk.slow = Some(vec![SlowDisk {
        node: stream.between(1, scenario.cluster.nodes.into()) as u32,
        factor: pick(stream, &[3, 5, 20]),
        at: Span::from_ms(1_000),
        lasts: None,
    }]);

    let cluster = &mut scenario.cluster;
    cluster.n = pick(stream, &[2, 3, 3]);
    cluster.r = QuorumSpec(pick(stream, &[Quorum::Majority, Quorum::All]));
    cluster.w = QuorumSpec(pick(stream, &[Quorum::Majority, Quorum::All]));
}

/// A round trip takes up to five times `replica_timeout`, with the timeouts of real nodes.
fn draw_slow_links(stream: &mut Stream, scenario: &mut ScenarioFile) {
    draw_plain_cluster(stream, scenario, Span::from_ms(5_000));
    let min = Span::from_ms(pick(stream, &[100, 150, 300, 600]));
    scenario.network.client = Some(scenario.network.latency.clone());
    scenario.network.latency = Latency::Exponential {
        min,
        mean: Span::from_ms(5),
    };

    scenario.cluster.partitions = 8;
    scenario.cluster.swim_interval = Span::from_ns(10 * min.ns());
    scenario.workload.keys = scenario.workload.keys.min(40);
    keep_harmless_faults(scenario);
    ensure_nemesis(scenario).every = Span::from_ms(5_000);
}
