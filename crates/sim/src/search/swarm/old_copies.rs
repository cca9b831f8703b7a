//! Histories with a stale disk that the nemesis must not generate, because it cannot prove that they lose no
//! write.

use cartwheel_core::Quorum;

use super::faults::ensure_nemesis;
use super::service::draw_plain_cluster;
use super::shapes::{keep_harmless_faults, resize, speed_up};
use super::small_limits::is_light;
use super::{pick, tenths};
use crate::scenario::faults::{Fault, FaultKind, Trait, Trigger};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ClusterSpec, KindSpec, QuorumSpec, RequestMix, Span};
use crate::streams::Stream;

/// A node restarts on a stale disk while it is cut off, and only then accepts writes with W = 1. It may
/// restart again before it learns that its disk is stale.
pub(super) fn draw_unreplicated_writes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let (node, at_ms) = draw_stale_disk(stream, scenario);
    let at = Span::from_ms(at_ms);
    let alone_ms = stream.between(1_500, 3_500);
    scenario.fault.push(Fault::lasting(
        at,
        Span::from_ms(alone_ms),
        FaultKind::Partition { side: vec![node] },
    ));
    // Only the copy keeps that W, so that few writes before the rollback depend on this node.
    let copied_ms = scenario.fault[0].at.ns() / 1_000_000;
    set_w(scenario, Span::from_ms(copied_ms - 300), node, 1);
    set_w(
        scenario,
        Span::from_ms(copied_ms + 1),
        node % scenario.cluster.nodes + 1,
        2,
    );

    for _ in 0..pick(stream, &[0, 0, 1, 2]) {
        let at = Span::from_ms(at_ms + stream.between(600, alone_ms + 300));
        scenario
            .fault
            .push(draw_stop(stream, at, Span::from_ms(50), node));
    }

    scenario.fault.sort_by_key(|fault| fault.at);
    keep_harmless_faults(scenario);
}

/// A node restarts on a stale disk while another node also loses its data. The nodes assume W = 2, but the
/// buckets have W = 3.
pub(super) fn draw_second_loss(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let (old, at_ms) = draw_stale_disk(stream, scenario);
    set_w(scenario, Span::from_ms(1), 1, 3);

    let node = old % scenario.cluster.nodes + 1;
    let nodes = scenario.cluster.nodes;
    let at = Span::from_ms(at_ms - 200 + stream.between(0, 400));
    let lasts = Span::from_ms(200);
    scenario.fault.push(match stream.below(4) {
        0 => Fault::on(at, node, FaultKind::Remove),
        1 => Fault::on(at, node, FaultKind::Replace { with: nodes + 1 }),
        2 => Fault::new(at, lasts, node, FaultKind::WipeDisk),
        _ => Fault::new(
            at,
            lasts,
            node,
            FaultKind::RestoreDisk {
                back: Span::from_ms(1_000),
            },
        ),
    });

    scenario.fault.sort_by_key(|fault| fault.at);
    scenario.cluster.spares = 1;
    scenario.nemesis = None;
}

/// Two nodes restart on stale disks, can reach only each other, and only then accept writes with W = 2.
pub(super) fn draw_two_stale_disks(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let (first, at_ms) = draw_stale_disk(stream, scenario);
    let at = Span::from_ms(at_ms);
    let side = vec![first, first % scenario.cluster.nodes + 1];
    let lasts = Span::from_ms(100);
    let back = Span::from_ms(stream.between(500, 2_400));
    scenario
        .fault
        .push(Fault::new(at, lasts, side[1], FaultKind::RestoreDisk { back }));

    scenario.fault.push(Fault::lasting(
        at,
        Span::from_ms(stream.between(1_500, 3_500)),
        FaultKind::Partition { side },
    ));
    set_w(scenario, Span::from_ms(1), 1, 3);
    set_w(scenario, Span::from_ms(at_ms + 500), first, 2);

    scenario.fault.sort_by_key(|fault| fault.at);
    scenario.nemesis = None;
}

/// Any nodes but one go back to copies of their disks from before the retention, or lose them, in a cluster of any size
/// and N. The remaining one may have missed the last writes before the copy, and may be cut off when the others return.
pub(super) fn draw_old_snapshots(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let has_deletes = matches!(scenario.workload.kind, KindSpec::Cart { .. });
    if stream.below(10) != 0 || !has_deletes || !is_light(scenario) {
        return;
    }

    draw_plain_cluster(stream, scenario, Span::from_ms(1_000));
    let nodes = pick(stream, &[2, 3, 3, 3, 4, 5, 5, 7, 10]);
    let n = pick(stream, &[1, 2, 3, 3, 3, 5]).min(nodes as u8);
    scenario.disk.slow = None;
    scenario.workload.delete = tenths(3);
    scenario.workload.keys = 60;

    let cluster = &mut scenario.cluster;
    speed_up(cluster);
    cluster.nodes = nodes;
    cluster.n = n;
    cluster.r = QuorumSpec(Quorum::Count(n / 2 + 1));
    cluster.w = cluster.r;
    cluster.gossip_interval = Span::from_ms(100);
    cluster.reap_after = Span::from_ms(100);
    cluster.tombstone_retention = Some(Span::from_ms(pick(stream, &[300, 300, 1_500])));
    cluster.hints = stream.below(2) == 0;
    cluster.keeps_inventory = Some(true);

    let at_ms = stream.between(4_000, 7_000);
    draw_returns(stream, scenario, at_ms);
    scenario.fault.sort_by_key(|fault| fault.at);
    scenario.nemesis = None;
    scenario.duration = Span::from_ms(at_ms + 3_000);
}

fn draw_returns(stream: &mut Stream, scenario: &mut ScenarioFile, at_ms: u64) {
    let ClusterSpec { nodes, n, .. } = scenario.cluster;
    let hit = if n > 1 && stream.below(4) != 0 {
        stream.between(1, u64::from(n) - 1) as u32
    } else {
        stream.between(1, u64::from(nodes) - 1) as u32
    };
    let cut_off_others = |from_ms, for_ms| {
        let side = (hit + 1..=nodes).collect();
        Fault::lasting(
            Span::from_ms(from_ms),
            Span::from_ms(for_ms),
            FaultKind::Partition { side },
        )
    };

    let lasts = Span::from_ms(100);
    let mut copied = Vec::from_iter(1..=hit);
    let copy = FaultKind::CopyStopped {
        nodes: copied.clone(),
    };
    scenario
        .fault
        .push(Fault::lasting(Span::from_ms(2_000), lasts, copy));
    if stream.below(2) == 0 {
        scenario.fault.push(cut_off_others(1_200, 1_000));
    }

    // The disks are lost at once, so a write survives only if all its homes have it, and one of them is spared.
    set_w(scenario, Span::from_ms(2_300), nodes, n);

    let at = Span::from_ms(at_ms);
    if hit > 1 && stream.below(3) == 0 {
        copied.pop();
        scenario
            .fault
            .push(Fault::new(at, lasts, hit, FaultKind::WipeDisk));
    }
    if stream.below(2) == 0 {
        scenario
            .fault
            .push(cut_off_others(at_ms, stream.between(1_500, 3_000)));
        for _ in 0..stream.below(2) {
            let at = Span::from_ms(at_ms + stream.between(600, 2_000));
            scenario.fault.push(draw_stop(stream, at, lasts, 1));
        }
    }
    scenario
        .fault
        .push(Fault::lasting(at, lasts, FaultKind::RollBack { nodes: copied }));
}

/// A node leaves the cluster after its disk was copied, and later accepts unreplicated writes on that copy.
pub(super) fn draw_former_member(stream: &mut Stream, scenario: &mut ScenarioFile) {
    draw_unreplicated_writes(stream, scenario);
    if let Some((copied_ns, node)) = scenario.fault.iter().find_map(disk_copy) {
        let at = Span::from_ns(copied_ns + Span::from_ms(150).ns());
        scenario.fault.push(Fault::on(at, node, FaultKind::Leave));
        scenario.fault.sort_by_key(|fault| fault.at);
    }
}

/// A cluster of one or two nodes grows and raises N. The first node then restarts on a disk copy from before
/// that, and accepts writes while it is cut off. With two founding members, one may have left in the
/// meantime; if it was the second, it comes back too.
pub(super) fn draw_outgrown_copy(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(100) != 0 || scenario.workload.keys > 40 {
        return;
    }

    draw_plain_cluster(stream, scenario, Span::from_ms(1_000));
    let founders = pick(stream, &[1, 1, 2]);
    let cluster = &mut scenario.cluster;
    speed_up(cluster);
    cluster.nodes = founders;
    cluster.spares = 4 - founders;
    cluster.n = stream.between(1, founders.into()) as u8;
    // An isolated node cannot know that others lack its tombstones, so it must be reconnected before it reaps
    // them.
    cluster.reap_after = Span::from_ms(2_500);
    scenario.cluster.founding_wait = Some(Span::from_ms(1_000));

    let lasts = Span::from_ms(100);
    let copied: Vec<u32> = (1..=founders).collect();
    let mut faults = vec![Fault::lasting(
        Span::from_ms(2_000),
        lasts,
        FaultKind::CopyStopped {
            nodes: copied.clone(),
        },
    )];

    let at = Span::from_ms(2_500);
    faults.extend((founders + 1..=4).map(|node| Fault::on(at, node, FaultKind::Join)));
    faults.push(Fault::once(at, FaultKind::RaiseN { n: 3 }));

    let leaving = draw_leaving_founder(stream, founders);
    if let Some(node) = leaving {
        faults.push(Fault::on(Span::from_ms(5_000), node, FaultKind::Leave));
    }

    let side = if leaving == Some(2) { copied } else { vec![1] };
    let at_ms = stream.between(11_000, 12_000);
    let alone_ms = stream.between(300, 1_500);
    faults.push(Fault::lasting(
        Span::from_ms(at_ms),
        lasts,
        FaultKind::RollBack { nodes: side.clone() },
    ));
    faults.push(Fault::lasting(
        Span::from_ms(at_ms),
        Span::from_ms(alone_ms),
        FaultKind::Partition { side },
    ));

    for _ in 0..pick(stream, &[0, 1, 2]) {
        let at = Span::from_ms(at_ms + stream.between(100, alone_ms + 200));
        faults.push(draw_stop(stream, at, lasts, 1));
    }

    faults.sort_by_key(|fault| fault.at);
    scenario.fault = faults;
    scenario.nemesis = None;
    scenario.duration = Span::from_ms(at_ms + 3_000);
}

/// Makes the rollback of [`draw_outgrown_copy`], and the faults that follow it, wait until the cluster has grown.
/// Slow links and failing disks can delay that, and until then the founder has the only copy of some keys.
///
/// This must come last, because other generators do not look for a rollback inside [`FaultKind::After`].
pub(super) fn wait_for_growth(scenario: &mut ScenarioFile) {
    let faults = &mut scenario.fault;
    let Some(at) = faults
        .iter()
        .find(|fault| matches!(fault.kind, FaultKind::RollBack { .. }))
        .map(|fault| fault.at)
    else {
        return;
    };
    if !faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::RaiseN { .. }))
    {
        return;
    }

    let mut then = Vec::new();
    for fault in faults.extract_if(.., |fault| fault.at >= at) {
        let delay = Span::from_ns(fault.at.ns() - at.ns());
        then.push(fault.struck_at(delay));
    }
    faults.push(Fault::once(
        at,
        FaultKind::After {
            event: Trigger::Healed,
            node: None,
            then,
        },
    ));
}

fn draw_leaving_founder(stream: &mut Stream, founders: u32) -> Option<u32> {
    // A sole founding member that left would never meet the others again: it lists only itself, and they do
    // not contact it.
    if founders == 1 {
        return None;
    }
    match stream.below(3) {
        0 => None,
        node => Some(node as u32),
    }
}

/// Each key has one home, and one home restarts on a stale disk. Only the writes made since that copy may be
/// lost.
pub(super) fn draw_only_home(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) {
        return;
    }

    draw_stale_disk(stream, scenario);
    let cluster = &mut scenario.cluster;
    let one = QuorumSpec(Quorum::Count(1));
    cluster.n = 1;
    cluster.r = one;
    cluster.w = one;

    scenario.nemesis = None;
}

/// Adds disk failures, and crashes at chosen protocol steps, to the histories with a stale disk.
pub(super) fn draw_extra_faults(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if rolls_back_one_node(scenario) && stream.below(2) == 0 {
        let nemesis = ensure_nemesis(scenario);
        nemesis.read_errors = 1;
        nemesis.write_errors = 1;
        nemesis.disk_full = 1;
        nemesis.after = 3;
        nemesis.every = Span::from_ms(700);
        nemesis.lasts = Span::from_ms(400);
    }
}

/// Gives a disk a past before it is copied: earlier boots, unclean stops, and hints for a peer.
pub(super) fn draw_past(stream: &mut Stream, scenario: &mut ScenarioFile) {
    // The nemesis makes its own copies at any time, and mostly of disks that no fault has hit yet.
    let has_random_copies = scenario
        .nemesis
        .is_some_and(|nemesis| nemesis.restore_disk + nemesis.start_copy + nemesis.copy_beside > 0);
    if has_random_copies && stream.below(3) == 0 {
        ensure_nemesis(scenario).rolling_restart += 3;
    }

    let Some((copied_ns, node)) = scenario.fault.iter().find_map(disk_copy) else {
        return;
    };
    let nodes = scenario.cluster.nodes;
    if copied_ns < Span::from_ms(1_000).ns() || nodes <= 2 {
        return;
    }

    let lasts = Span::from_ms(20);
    for _ in 0..stream.below(4) {
        let at = Span::from_ns(stream.between(copied_ns / 4, copied_ns - 2 * lasts.ns()));
        scenario.fault.push(match stream.below(3) {
            0 => Fault::new(at, lasts, node, FaultKind::Restart),
            1 => Fault::new(at, lasts, node, FaultKind::Crash),
            _ => Fault::lasting(
                at,
                Span::from_ns(copied_ns - at.ns()),
                FaultKind::Partition {
                    side: vec![node % nodes + 1],
                },
            ),
        });
    }
    scenario.fault.sort_by_key(|fault| fault.at);
}

/// Between the copy of a disk and its return, lets the cluster forget what the copy has: it reaps tombstones, and
/// the other nodes may restart. Only then is a stale disk dangerous, and hard to recognize.
pub(super) fn draw_forgetting(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let Some((copied_ns, node)) = scenario.fault.iter().find_map(disk_copy) else {
        return;
    };
    let Some(rollback) = scenario.fault.iter().find(|fault| fault.has(Trait::RollsBack)) else {
        return;
    };
    let back_ns = rollback.at.ns();
    let has_data_types = matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    let is_suitable = rolls_back_one_node(scenario) && scenario.cluster.n > 1 && scenario.cluster.nodes > 2;
    if stream.below(3) == 0 || !is_suitable || has_data_types {
        return;
    }

    scenario.cluster.reap_after = Span::from_ms(100);
    scenario.cluster.gossip_interval = Span::from_ms(100);
    scenario.cluster.tombstone_retention = None;
    scenario.workload.delete = tenths(3);
    scenario.workload.keys = scenario.workload.keys.max(30);

    if stream.below(2) == 0 {
        let lasts = Span::from_ms(10);
        let peers = (1..=scenario.cluster.nodes).filter(|peer| *peer != node);
        for (peer, turn) in peers.zip(1..) {
            let at = Span::from_ns(back_ns.saturating_sub(2 * turn * lasts.ns()).max(copied_ns));
            scenario
                .fault
                .push(Fault::new(at, lasts, peer, FaultKind::Restart));
        }
        scenario.fault.sort_by_key(|fault| fault.at);
    }
}

/// For a copy or a restore of disks, returns when the copy is made, in nanoseconds, and its first node.
fn disk_copy(fault: &Fault) -> Option<(u64, u32)> {
    match &fault.kind {
        FaultKind::CopyStopped { nodes } => Some((fault.at.ns(), nodes.first().copied().unwrap_or(1))),
        FaultKind::RestoreDisk { back } => Some((fault.at.ns().saturating_sub(back.ns()), fault.target())),
        FaultKind::RestoreCluster { back, .. } => Some((fault.at.ns().saturating_sub(back.ns()), 1)),
        _ => None,
    }
}

/// Makes all writes blind if a key's only home can be rolled back, so that losing a write cannot bring back
/// what it replaced.
pub(super) fn make_losable_writes_blind(scenario: &mut ScenarioFile) {
    if scenario.cluster.n == 1 && scenario.cluster.nodes > 1 && rolls_back_one_node(scenario) {
        scenario.workload.requests = RequestMix::default();
        scenario.workload.kind = KindSpec::Cart {
            remove: tenths(0),
            blind: tenths(10),
        };
        scenario.workload.keys = 150;
        scenario.workload.delete = tenths(0);
    }
}

fn rolls_back_one_node(scenario: &ScenarioFile) -> bool {
    scenario
        .fault
        .iter()
        .any(|fault| matches!(&fault.kind, FaultKind::RollBack { nodes } if nodes.len() == 1))
}

fn draw_stop(stream: &mut Stream, at: Span, lasts: Span, node: u32) -> Fault {
    match stream.index(2) {
        0 => Fault::new(at, lasts, node, FaultKind::Crash),
        _ => Fault::new(at, lasts, node, FaultKind::Restart),
    }
}

/// Replaces the listed faults with one rollback to a stale disk. Returns the node and the time of the
/// rollback in milliseconds.
fn draw_stale_disk(stream: &mut Stream, scenario: &mut ScenarioFile) -> (u32, u64) {
    resize(scenario, stream.between(4, 6) as u32, pick(stream, &[8, 16]));
    let cluster = &mut scenario.cluster;
    speed_up(cluster);
    let two = QuorumSpec(Quorum::Count(2));
    cluster.n = 3;
    cluster.r = two;
    cluster.w = two;
    cluster.anti_entropy = true;

    let node = stream.between(1, cluster.nodes.into()) as u32;
    let lasts = Span::from_ms(100);
    let copied_ms = stream.between(1_500, 2_500);
    let at_ms = stream.between(3_500, 5_000);
    scenario.fault = vec![
        Fault::lasting(
            Span::from_ms(copied_ms),
            lasts,
            FaultKind::CopyStopped { nodes: vec![node] },
        ),
        Fault::lasting(
            Span::from_ms(at_ms),
            lasts,
            FaultKind::RollBack { nodes: vec![node] },
        ),
    ];
    scenario.duration = Span::from_ms(at_ms + 4_000);
    (node, at_ms)
}

/// Has an operator set W for all buckets, through `node`.
fn set_w(scenario: &mut ScenarioFile, at: Span, node: u32, w: u8) {
    for bucket in 0..scenario.workload.buckets {
        scenario.fault.push(Fault::on(
            at,
            node,
            FaultKind::SetQuorums {
                bucket,
                of_type: false,
                r: None,
                w: Some(QuorumSpec(Quorum::Count(w))),
                pr: None,
                pw: None,
                dw: None,
                notfound_ok: None,
                basic_quorum: None,
            },
        ));
    }
}
