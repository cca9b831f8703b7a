//! Random cluster sizes and node settings.

use cartwheel_core::Quorum;

use super::pick;
use crate::scenario::faults::FaultKind;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ClusterSpec, KindSpec, QuorumSpec, Span, TargetSpec};
use crate::streams::Stream;

pub(super) fn draw(stream: &mut Stream) -> ClusterSpec {
    // Most bugs need few nodes and partitions, whereas background traffic grows with both.
    let nodes: u32 = pick(
        stream,
        &[3, 3, 3, 3, 3, 3, 4, 4, 4, 4, 4, 4, 4, 5, 5, 5, 5, 6, 7, 9],
    );
    let partitions = pick(stream, &[8, 8, 8, 8, 8, 8, 8, 8, 8, 8, 16, 16, 16, 16, 32, 128]);
    let n = stream.between(1, u64::from(nodes.min(5))) as u8;

    let mut quorum = || QuorumSpec(Quorum::Count(stream.between(1, u64::from(n)) as u8));
    ClusterSpec {
        r: quorum(),
        w: quorum(),
        n,
        partitions,
        replica_timeout: Span::from_ms(stream.between(20, 200)),
        suspect_after: stream.between(1, 4) as u32,
        spares: pick(stream, &[0, 0, 1, 2, 3]),
        swim_interval: Span::from_ms(stream.between(300, 2_000)),
        gossip_interval: Span::from_ms(stream.between(100, 1_000)),
        reap_after: Span::from_ms(stream.between(600, 1_800)),
        hint_bytes_max: pick(stream, &[1, 1_000, 1 << 30, 1 << 30]),
        past_entries_max: pick(stream, &[1, 3, 10, 50]),
        hint_interval: Span::from_ms(stream.between(50, 1_000)),
        anti_entropy_interval: Span::from_ms(stream.between(1_200, 5_000) / u64::from(partitions.min(32))),
        ..ClusterSpec::of(nodes)
    }
}

pub(super) fn draw_background_throttling(stream: &mut Stream, cluster: &mut ClusterSpec) {
    let target_ms = pick(stream, &[0, 5, 50, 50]);
    cluster.background_latency_target = TargetSpec((target_ms > 0).then(|| Span::from_ms(target_ms)));
    cluster.background_window = Span::from_ms(stream.between(1_000, 10_000));
    cluster.background_rate_min = pick(stream, &[20, 100, 1_000]);
}

/// Sometimes makes nodes reap tombstones so early that messages with older versions can still be in flight.
pub(super) fn draw_early_reaping(stream: &mut Stream, cluster: &mut ClusterSpec) {
    let soon = Span::from_ms(stream.between(20, 300));
    if stream.below(3) == 0 {
        cluster.reap_after = soon;
    }
}

/// Sometimes disables one or two repair mechanisms, because a working one can mask a broken one.
pub(super) fn draw_repair_mechanisms(stream: &mut Stream, cluster: &mut ClusterSpec) {
    match stream.below(24) {
        0 | 1 => {
            cluster.anti_entropy = false;
            cluster.read_repair = false;
        }
        2 => cluster.anti_entropy = false,
        3 => {
            cluster.anti_entropy = false;
            cluster.hints = false;
        }
        4 => cluster.hints = false,
        5 => cluster.read_repair = false,
        6 => cluster.reap_after = Span::default(),
        _ => {}
    }
}

/// For one seed in ten, makes nodes reject writes that would grow a key beyond a few hundred bytes. With data
/// types, the store then has little more room than the merged states of all coordinators need. With plain
/// values, the store gets no such limit.
pub(super) fn draw_size_limits(stream: &mut Stream, scenario: &mut ScenarioFile) {
    /// Causal histories, clocks and request IDs do not count towards the nodes' limits.
    const UNCOUNTED_BYTES: u32 = 16 << 10;

    let bytes_max = pick(stream, &[150_u32, 600, 1_500]);
    let cluster = &mut scenario.cluster;
    if stream.below(10) != 0 {
        return;
    }

    if let KindSpec::DataTypes { .. } = scenario.workload.kind {
        cluster.data_type_bytes_max = Some(bytes_max.into());
        scenario.disk.record_bytes_max = (cluster.nodes + cluster.spares + 1) * bytes_max + UNCOUNTED_BYTES;
    } else {
        cluster.siblings_bytes_max = Some(bytes_max.into());
    }
}

pub(super) fn draw_background_pauses(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.cluster.background_pause_factor = pick(stream, &[0, 0, 3]);
}

pub(super) fn draw_old_ring(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.cluster.old_ring = stream.below(4) == 0;
}

/// Sometimes lowers the threshold for digest replies, which the values are otherwise too small to reach.
pub(super) fn draw_digest_replies(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let usual = scenario.cluster.digest_reply_bytes_min;
    scenario.cluster.digest_reply_bytes_min = pick(stream, &[usual, usual, usual, usual, 0, 50]);
}

/// Sometimes makes nodes wait for each other longer than reaping or a ring change takes.
pub(super) fn draw_long_timeouts(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_hurried = super::load::must_raise_n_in_time(scenario);
    let cluster = &mut scenario.cluster;
    let is_usual = cluster.request_timeout == Span::from_ms(1_000) && scenario.nemesis.is_some();
    if stream.below(12) != 0 || !is_usual || is_hurried || cluster.reap_after.is_zero() {
        return;
    }

    cluster.replica_timeout = Span::from_ms(stream.between(800, 3_000));
    cluster.request_timeout = Span::from_ms(8_000);
    cluster.gossip_interval = Span::from_ms(100);

    // A sole founding member that is cut off on an old disk cannot know that others lack its tombstones.
    let rolls_back = scenario
        .fault
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::RollBack { .. }));
    if cluster.nodes > 1 || !rolls_back {
        cluster.reap_after = Span::from_ms(stream.between(20, 150));
    }
}
