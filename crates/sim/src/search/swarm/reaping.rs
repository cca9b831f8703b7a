//! Small limits for the reapers, and runs with more tombstones than they can handle at a time.

use super::service::draw_plain_cluster;
use super::{pick, tenths};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ArrivalSpec, KindSpec, Latency, PopularitySpec, Span, WorkloadSpec};
use crate::streams::Stream;

/// For one seed in three, makes the reapers' batches and queues so small that a few tombstones fill them.
pub(super) fn draw_limits(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(3) != 0 {
        return;
    }

    let cluster = &mut scenario.cluster;
    cluster.reap_batch_max = Some(pick(stream, &[1, 2, 8]));
    cluster.reap_waiting_drops_max = pick(stream, &[None, Some(1), Some(8)]);

    // Each candidate waits several times for `reap_after`, and the run must end in time.
    if cluster.reap_after <= Span::from_ms(300) {
        let candidates = pick(stream, &[None, Some(4), Some(16)]);
        cluster.reap_candidates_max = candidates.map(|count| count.max(scenario.workload.keys / 40));
    }
}

/// For one seed in fifty, has clients delete keys steadily, without any faults. Links or disks are so slow
/// that reaping rounds run back to back. No write may fail, and all tombstones must be gone at the end.
pub(super) fn draw_many_deletes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(50) != 0 || matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) {
        return;
    }

    draw_plain_cluster(stream, scenario, Span::from_ms(1_000));
    scenario.nemesis = None;
    scenario.duration = Span::from_ms(5_000);

    scenario.cluster.reap_after = Span::from_ms(pick(stream, &[20, 100, 500]));
    scenario.cluster.fallbacks_fill_reads = None;
    scenario.cluster.careful_operators = None;
    scenario.cluster.reuses_names = None;
    scenario.disk.slow = None;
    scenario.cluster.reap_batch_max = Some(pick(stream, &[1, 2, 4]));
    scenario.cluster.tombstone_retention = pick(stream, &[None, Some(Span::from_ms(2_000))]);

    if stream.below(2) == 0 {
        draw_slow_links(stream, scenario);
    } else {
        draw_slow_disks(stream, scenario);
    }

    let drawn = &scenario.workload;
    scenario.workload = WorkloadSpec {
        clients: 40,
        keys: 150,
        arrivals: ArrivalSpec::Open { rate: 60.0 },
        popularity: Some(PopularitySpec::Uniform),
        delete: tenths(6),
        buckets: drawn.buckets,
        strict: drawn.strict,
        primary: drawn.primary,
        retries: drawn.retries,
        restart_after: drawn.restart_after.clone(),
        ..WorkloadSpec::default()
    };
}

/// Makes nodes scan for tombstones only rarely if there will be none, because such scans would be a large part of
/// the run.
pub(super) fn avoid_idle_scans(scenario: &mut ScenarioFile) {
    let workload = &scenario.workload;
    let has_tombstones = workload.delete.value() + workload.requests.blind_delete.value() > 0.0
        || scenario.workload.ledger_every.is_some()
        || scenario.expiry.is_some();
    let reap_after = &mut scenario.cluster.reap_after;
    if !has_tombstones && !reap_after.is_zero() {
        *reap_after = Span::from_ms(2_000).max(*reap_after);
    }
}

fn draw_slow_links(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let one_way_ms = pick(stream, &[20, 50, 100]);
    scenario.network.client = Some(scenario.network.latency.clone());
    scenario.network.latency = Latency::Fixed {
        value: Span::from_ms(one_way_ms),
    };
    scenario.cluster.replica_timeout = Span::from_ms(3 * one_way_ms);
}

/// Makes disks slow. The cluster may have a single node, so that no peer helps it with its fence.
fn draw_slow_disks(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let cluster = &mut scenario.cluster;
    cluster.nodes = pick(stream, &[1, 1, 3]);
    cluster.n = cluster.nodes as u8;
    cluster.replica_timeout = Span::from_ms(400);

    let read_ms = pick(stream, &[20, 60, 150]);
    // The run can end only when no scan for tombstones is in progress.
    cluster.reap_after = cluster.reap_after.max(Span::from_ms(4 * read_ms));
    scenario.disk.read = Latency::Fixed {
        value: Span::from_ms(read_ms),
    };
    scenario.disk.sync = Latency::Fixed {
        value: Span::from_ms(pick(stream, &[1, 50])),
    };
    scenario.cluster.reap_batch_max = Some(pick(stream, &[1, 4, 16]));
}
