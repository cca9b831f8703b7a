//! Short runs that are each built around one situation, which independent draws would hardly ever produce.

use cartwheel_core::Quorum;

use super::old_copies::draw_unreplicated_writes;
use super::service::draw_plain_cluster;
use super::shapes::speed_up;
use super::{pick, tenths};
use crate::scenario::ExpirySpec;
use crate::scenario::TypeSpec;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{
    ArrivalSpec, ExpectSpec, KindSpec, Latency, ListingSpec, PopularitySpec, QuorumSpec, Span, WorkloadSpec,
};
use crate::streams::Stream;

/// Replaces the scenario by each of the situations for one seed in eighty.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let situations = [
        draw_listings_across_a_cut,
        draw_slow_transfers,
        draw_failing_receivers,
        draw_incomplete_copies,
        draw_rival_operators,
        draw_missed_renewals,
        draw_early_removes,
        draw_unreachable_homes,
        draw_clock_leaps,
        draw_lingering_puts,
        draw_short_cut,
    ];
    let Some(situation) = situations.get(stream.index(80)) else {
        return;
    };

    draw_plain_cluster(stream, scenario, Span::from_ms(1_000));
    speed_up(&mut scenario.cluster);
    scenario.cluster.partitions = 8;
    scenario.cluster.anti_entropy_interval = Span::from_ms(200);
    scenario.cluster.last_write_wins = false;
    scenario.disk.slow = None;
    scenario.nemesis = None;
    scenario.expect = ExpectSpec::default();

    situation(stream, scenario);
    scenario.fault.sort_by_key(|fault| fault.at);
}

/// Returns a workload of `rate` visits a second, of which `read_tenths` only read.
fn registers(keys: u32, rate: f64, read_tenths: u64) -> WorkloadSpec {
    WorkloadSpec {
        kind: KindSpec::Registers {
            read: tenths(read_tenths),
        },
        keys,
        clients: 24,
        arrivals: ArrivalSpec::Open { rate },
        popularity: Some(PopularitySpec::Uniform),
        ..WorkloadSpec::default()
    }
}

fn cut(side: Vec<u32>, from_ms: u64, until_ms: u64) -> Fault {
    Fault::lasting(
        Span::from_ms(from_ms),
        Span::from_ms(until_ms - from_ms),
        FaultKind::Partition { side },
    )
}

fn slow_reads(median_ms: u64, sigma: f64) -> Latency {
    Latency::LogNormal {
        median: Span::from_ms(median_ms),
        sigma,
    }
}

/// A node misses writes in a cut, which ends while listings crawl through pages of one entry. Some pages are late,
/// so that the listings choose their homes again.
fn draw_listings_across_a_cut(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        delete: tenths(1),
        preload: Some(20),
        ..registers(40, 25.0, 0)
    };
    scenario.disk.scanned_entries_max = 1;
    scenario.disk.read = slow_reads(15, 0.9);
    scenario.listing = Some(ListingSpec {
        every: Span::from_ms(40),
        pr: pick(stream, &[None, Some(1), Some(1)]),
    });

    let lasts_ms = stream.between(800, 2_400);
    let node = stream.between(1, scenario.cluster.nodes.into()) as u32;
    scenario.fault.push(cut(vec![node], 200, 200 + lasts_ms));
    scenario.duration = Span::from_ms(lasts_ms + 500);
}

/// Without any fault, a link needs longer than `request_timeout` for each value. Every request must succeed at its
/// first attempt.
fn draw_slow_transfers(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let bandwidth_kib = 64;
    let transfer_ms = stream.between(1_100, 1_500);
    scenario.network.connections = Some(true);
    scenario.network.bandwidth_kib = bandwidth_kib;
    // As on real nodes, a link reports its progress several times within this timeout.
    scenario.cluster.replica_timeout = Span::from_ms(250);

    // The pauses leave the links time for background work.
    let think = Latency::Fixed {
        value: Span::from_ms(transfer_ms),
    };
    scenario.workload = WorkloadSpec {
        clients: 1,
        arrivals: ArrivalSpec::Closed { think },
        retries: 0,
        preload: Some(10),
        value_bytes: Some((bandwidth_kib * transfer_ms * 1_024 / 1_000) as u32),
        ..registers(20, 0.0, 5)
    };
    scenario.expect.availability_min = tenths(10);
    scenario.duration = Span::from_ms(12 * transfer_ms);
}

/// A node has to rescue the writes on its stale disk, while the disks of all other nodes reject writes.
fn draw_failing_receivers(stream: &mut Stream, scenario: &mut ScenarioFile) {
    // Only a disk from before a reaping is quarantined.
    scenario.workload = WorkloadSpec {
        delete: tenths(2),
        ..registers(30, 15.0, 0)
    };
    scenario.cluster.reap_after = Span::from_ms(100);
    scenario.cluster.tombstone_retention = None;
    draw_unreplicated_writes(stream, scenario);
    scenario.nemesis = None;

    let cut = scenario.fault.iter().find_map(|fault| match &fault.kind {
        FaultKind::Partition { side } => Some((fault.at.ns() + fault.lasts.ns(), side[0])),
        _ => None,
    });
    let (ends_ns, stale) = cut.expect("the node is cut off");
    let at = Span::from_ns(ends_ns - Span::from_ms(50).ns());
    let lasts = Span::from_ms(stream.between(800, 2_000));
    for node in (1..=scenario.cluster.nodes).filter(|node| *node != stale) {
        scenario.fault.push(if stream.below(2) == 0 {
            Fault::new(at, lasts, node, FaultKind::DiskFull)
        } else {
            Fault::new(at, lasts, node, FaultKind::WriteErrors { one_in: 1 })
        });
    }
    scenario.duration = Span::from_ns(at.ns() + lasts.ns());
}

/// All homes of some partitions lose their disks, and so fetch incomplete copies from each other, as may a node that
/// joins. That loses writes, and the cluster must say so. Reads are slow, and often outlast a recovery.
fn draw_incomplete_copies(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        preload: Some(20),
        ..registers(60, 60.0, 9)
    };
    scenario.disk.read = slow_reads(20, 0.5);

    let cluster = &mut scenario.cluster;
    cluster.n = pick(stream, &[2, 2, 3]);
    cluster.nodes = u32::from(cluster.n) + 1;
    cluster.r = QuorumSpec(pick(stream, &[Quorum::One, Quorum::Majority]));
    cluster.keeps_inventory = Some(true);

    let at = Span::from_ms(stream.between(600, 1_000));
    for node in 2..=cluster.nodes {
        let lasts = Span::from_ms(stream.between(10, 600));
        scenario
            .fault
            .push(Fault::new(at, lasts, node, FaultKind::WipeDisk));
    }
    if stream.below(2) == 0 {
        cluster.spares = 1;
        scenario.fault.push(Fault::on(
            Span::from_ms(stream.between(1_000, 2_000)),
            cluster.nodes + 1,
            FaultKind::Join,
        ));
    }
    scenario.duration = Span::from_ms(3_000);
}

/// A partition holds up a join. Operators on both sides stage further changes, which have to wait for it, while
/// requests that need homes use both the old and the new ones.
fn draw_rival_operators(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        primary: tenths(3),
        strict: tenths(2),
        ..registers(20, 30.0, 5)
    };
    let cluster = &mut scenario.cluster;
    cluster.nodes = cluster.nodes.max(4);
    cluster.spares = 1;

    // An operator asks the first node, except about that node's own leave. It commits the join at its second
    // attempt, after 200 ms.
    let newcomer = cluster.nodes + 1;
    let cut_ms = stream.between(730, 770);
    let mut soon = || Span::from_ms(cut_ms + stream.between(50, 800));
    scenario.fault = vec![
        Fault::on(Span::from_ms(500), newcomer, FaultKind::Join),
        cut(vec![1, newcomer], cut_ms, cut_ms + 1_500),
        Fault::on(soon(), 1, FaultKind::Leave),
        Fault::on(soon(), 3, FaultKind::Leave),
    ];
    scenario.duration = Span::from_ms(3_000);
}

/// One node after the other is cut off for longer than values live, while clients renew them on the other nodes.
fn draw_missed_renewals(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        ledger_every: Some(Span::from_ms(300)),
        ..registers(4, 5.0, 5)
    };
    scenario.expiry = Some(ExpirySpec {
        bucket_ttl: 0,
        write_ttls: vec![1],
    });
    scenario.cluster.expiry_interval = Some(Span::from_ms(100));

    let mut at_ms = 0;
    for node in 1..=3 {
        let from_ms = at_ms + stream.between(500, 900);
        at_ms = from_ms + stream.between(1_000, 1_500);
        scenario.fault.push(cut(vec![node], from_ms, at_ms));
    }
    scenario.duration = Span::from_ms(at_ms + 200);
}

/// Nodes are cut off one by one, and return in the same order. Clients read on one side and remove on another, so
/// the elements that a remove has seen reach it in instalments.
fn draw_early_removes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        kind: KindSpec::DataTypes {
            of: pick(stream, &[TypeSpec::Set, TypeSpec::Map]),
            read: tenths(0),
            remove: tenths(5),
        },
        ..registers(6, 120.0, 0)
    };
    let cluster = &mut scenario.cluster;
    cluster.nodes = 3;
    cluster.r = QuorumSpec(Quorum::One);
    cluster.w = QuorumSpec(Quorum::One);

    let step_ms = stream.between(500, 900);
    scenario.fault = vec![cut(vec![1], 100, 3 * step_ms), cut(vec![2], step_ms, 4 * step_ms)];
    scenario.duration = Span::from_ms(4 * step_ms + 100);
}

/// The small side of a partition has no home of many keys, but enough fallbacks for a quorum.
fn draw_unreachable_homes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        preload: Some(40),
        ..registers(40, 60.0, 9)
    };
    let cluster = &mut scenario.cluster;
    cluster.nodes = 7;
    cluster.n = pick(stream, &[2, 3]);
    cluster.r = QuorumSpec(pick(stream, &[Quorum::One, Quorum::Majority]));

    let first = stream.between(1, 6) as u32;
    scenario.fault.push(cut(vec![first, first + 1], 200, 2_000));
    scenario.duration = Span::from_ms(2_000);
}

/// A clock leaps past the lease, so its node asks the others whether it was resumed from a snapshot. Requests must
/// wait for the answer, and succeed at their first attempt.
fn draw_clock_leaps(stream: &mut Stream, scenario: &mut ScenarioFile) {
    const DAY_MS: i64 = 86_400_000;

    scenario.workload = WorkloadSpec {
        retries: 0,
        ..registers(20, 150.0, 5)
    };
    scenario.cluster.tombstone_retention = Some(Span::from_ms(DAY_MS as u64));
    let node = stream.between(1, scenario.cluster.nodes.into()) as u32;
    for leap in 1..=5 {
        let at = Span::from_ms(200 * leap);
        scenario
            .fault
            .push(Fault::on(at, node, FaultKind::ClockJump { by_ms: DAY_MS }));
    }
    scenario.expect.availability_min = tenths(10);
    scenario.duration = Span::from_ms(1_200);
}

/// The replies of one home are lost, so puts linger while later deletes of their keys are ready to be reaped.
fn draw_lingering_puts(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        delete: tenths(6),
        ..registers(20, 60.0, 0)
    };
    let cluster = &mut scenario.cluster;
    cluster.replica_timeout = Span::from_ms(250);
    cluster.reap_after = Span::from_ms(stream.between(10, 50));
    cluster.tombstone_retention = None;

    let from = stream.between(1, cluster.nodes.into()) as u32;
    let to = (1..=cluster.nodes).filter(|node| *node != from).collect();
    scenario.duration = Span::from_ms(2_000);
    let kind = FaultKind::DropAcks { from: vec![from], to };
    scenario
        .fault
        .push(Fault::lasting(Span::from_ms(200), Span::from_ms(1_800), kind));
}

/// A home that every get needs is cut off for less than the timeout. All gets must wait for it, and succeed.
fn draw_short_cut(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.workload = WorkloadSpec {
        retries: 0,
        preload: Some(20),
        ..registers(20, 40.0, 10)
    };
    let cluster = &mut scenario.cluster;
    cluster.nodes = 3;
    cluster.r = QuorumSpec(Quorum::All);
    cluster.hint_interval = Span::from_ms(100);
    cluster.request_timeout = Span::from_ms(3_000);

    scenario
        .fault
        .push(cut(vec![stream.between(1, 3) as u32], 200, 1_100));
    scenario.expect.availability_min = tenths(10);
    scenario.duration = Span::from_ms(2_000);
}
