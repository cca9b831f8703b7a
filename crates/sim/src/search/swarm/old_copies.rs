//! Draws histories with an old copy that the nemesis may not draw, because it cannot tell that they lose no write.

use cartwheel_core::Quorum;

use super::service::draw_plain_cluster;
use super::shapes::{hurry, keep_harmless_faults, resize};
use super::{pick, tenths};
use crate::internal::{Fault, Scenario};
use crate::scenario::{KindSpec, QuorumSpec, RequestMix, Span};
use crate::simulator::streams::Stream;

/// A node comes back on an old copy while it is cut off, and only then takes writes with W = 1. It may restart before it
/// learns that its disk is old.
pub(super) fn draw_lone_writes(stream: &mut Stream, scenario: &mut Scenario) {
    let (node, at_ms) = draw_old_copy(stream, scenario);
    let at = Span::from_ms(at_ms);
    let alone_ms = stream.between(1_500, 3_500);
    scenario.fault.push(Fault::Partition { at, lasts: Span::from_ms(alone_ms), side: vec![node] });
    set_w(scenario, Span::from_ms(at_ms + 500), node, 1);
    for _ in 0..pick(stream, &[0, 0, 1, 2]) {
        let at = Span::from_ms(at_ms + stream.between(600, alone_ms + 300));
        let lasts = Span::from_ms(50);
        let stops = [Fault::Crash { at, lasts, node }, Fault::Restart { at, lasts, node }];
        scenario.fault.push(stops[stream.index(2)].clone());
    }
    scenario.fault.sort_by_key(Fault::at);
    keep_harmless_faults(scenario);
}

/// A node comes back on an old copy while another one loses its data too. The nodes assume W = 2, but the buckets have W = 3.
pub(super) fn draw_second_loss(stream: &mut Stream, scenario: &mut Scenario) {
    let (old, at_ms) = draw_old_copy(stream, scenario);
    set_w(scenario, Span::from_ms(1), 1, 3);
    let node = old % scenario.cluster.nodes + 1;
    let nodes = scenario.cluster.nodes;
    let at = Span::from_ms(at_ms - 200 + stream.between(0, 400));
    let lasts = Span::from_ms(200);
    scenario.fault.push(match stream.below(4) {
        0 => Fault::Remove { at, node },
        1 => Fault::Replace { at, node, with: nodes + 1 },
        2 => Fault::WipeDisk { at, lasts, node },
        _ => Fault::RestoreDisk { at, lasts, node, back: Span::from_ms(1_000) },
    });
    scenario.fault.sort_by_key(Fault::at);
    scenario.cluster.spares = 1;
    scenario.nemesis = None;
}

/// Two nodes come back on old copies, reach only each other, and only then take writes with W = 2.
pub(super) fn draw_two_apart(stream: &mut Stream, scenario: &mut Scenario) {
    let (first, at_ms) = draw_old_copy(stream, scenario);
    let at = Span::from_ms(at_ms);
    let side = vec![first, first % scenario.cluster.nodes + 1];
    let lasts = Span::from_ms(100);
    let back = Span::from_ms(stream.between(500, 2_400));
    scenario.fault.push(Fault::RestoreDisk { at, lasts, node: side[1], back });
    scenario.fault.push(Fault::Partition { at, lasts: Span::from_ms(stream.between(1_500, 3_500)), side });
    set_w(scenario, Span::from_ms(1), 1, 3);
    set_w(scenario, Span::from_ms(at_ms + 500), first, 2);
    scenario.fault.sort_by_key(Fault::at);
    scenario.nemesis = None;
}

/// A node leaves the cluster after its disk was copied, and takes lone writes on that copy.
pub(super) fn draw_former_member(stream: &mut Stream, scenario: &mut Scenario) {
    draw_lone_writes(stream, scenario);
    if let [Fault::CopyStopped { at, nodes, .. }, ..] = &scenario.fault[..] {
        let at = Span::from_ns(at.ns() + Span::from_ms(150).ns());
        scenario.fault.insert(1, Fault::Leave { at, node: nodes[0] });
    }
}

/// A cluster of one or two nodes grows, and raises N. Then the first node comes back on a copy from before that, and takes writes
/// while it is cut off. One of two may have left meanwhile. If that is the second one, it comes back too.
pub(super) fn draw_outgrown_copy(stream: &mut Stream, scenario: &mut Scenario) {
    if stream.below(100) != 0 || scenario.workload.keys > 40 {
        return;
    }
    draw_plain_cluster(stream, scenario, Span::from_ms(1_000));
    let founders = pick(stream, &[1, 1, 2]);
    let cluster = &mut scenario.cluster;
    hurry(cluster);
    cluster.nodes = founders;
    cluster.spares = 4 - founders;
    cluster.n = stream.between(1, founders.into()) as u8;
    // A node that is alone cannot know that others lack its tombstones, so it must be found before it reaps them.
    cluster.reap_after = Span::from_ms(2_500);
    scenario.further.cluster.founding_wait = Some(Span::from_ms(1_000));
    let lasts = Span::from_ms(100);
    let copied: Vec<u32> = (1..=founders).collect();
    let mut faults = vec![Fault::CopyStopped { at: Span::from_ms(2_000), lasts, nodes: copied.clone() }];
    let at = Span::from_ms(2_500);
    faults.extend((founders + 1..=4).map(|node| Fault::Join { at, node }));
    faults.push(Fault::RaiseN { at, n: 3 });
    // A lone founder that has left would never meet the others again: it lists only itself, and they do not call it.
    let leaving = if founders == 1 { 0 } else { stream.below(3) as u32 };
    if copied.contains(&leaving) {
        faults.push(Fault::Leave { at: Span::from_ms(5_000), node: leaving });
    }
    let side = if leaving == 2 { copied } else { vec![1] };
    let at_ms = stream.between(11_000, 12_000);
    let alone_ms = stream.between(300, 1_500);
    faults.push(Fault::RollBack { at: Span::from_ms(at_ms), lasts, nodes: side.clone() });
    faults.push(Fault::Partition { at: Span::from_ms(at_ms), lasts: Span::from_ms(alone_ms), side });
    for _ in 0..pick(stream, &[0, 1, 2]) {
        let at = Span::from_ms(at_ms + stream.between(100, alone_ms + 200));
        let stops = [Fault::Crash { at, lasts, node: 1 }, Fault::Restart { at, lasts, node: 1 }];
        faults.push(stops[stream.index(2)].clone());
    }
    faults.sort_by_key(Fault::at);
    scenario.fault = faults;
    scenario.nemesis = None;
    scenario.duration = Span::from_ms(at_ms + 3_000);
}

/// Each key has one home, and one of them comes back on an old copy. Only the writes since that copy may be lost.
pub(super) fn draw_only_home(stream: &mut Stream, scenario: &mut Scenario) {
    if !matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) {
        draw_old_copy(stream, scenario);
        let cluster = &mut scenario.cluster;
        let one = QuorumSpec(Quorum::Count(1));
        cluster.n = 1;
        cluster.r = one;
        cluster.w = one;
        scenario.nemesis = None;
        scenario.expect.lost_writes_max = Some(u32::MAX.into());
    }
}

/// Lets disks fail and nodes crash at chosen steps while these old copies are about.
pub(super) fn draw_further_faults(stream: &mut Stream, scenario: &mut Scenario) {
    let is_of_one = |fault: &Fault| matches!(fault, Fault::RollBack { nodes, .. } if nodes.len() == 1);
    if scenario.fault.iter().any(is_of_one) && stream.below(2) == 0 {
        let nemesis = scenario.nemesis.get_or_insert_default();
        nemesis.read_errors = 1;
        nemesis.write_errors = 1;
        nemesis.disk_full = 1;
        nemesis.after = 3;
        nemesis.every = Span::from_ms(700);
        nemesis.lasts = Span::from_ms(400);
    }
}

/// A write that is lost with the only home of its key must not bring back what it had replaced.
pub(super) fn keep_lost_writes_blind(scenario: &mut Scenario) {
    let is_of_one = |fault: &Fault| matches!(fault, Fault::RollBack { nodes, .. } if nodes.len() == 1);
    if scenario.cluster.n == 1 && scenario.cluster.nodes > 1 && scenario.fault.iter().any(is_of_one) {
        scenario.workload.requests = RequestMix::default();
        scenario.workload.kind = KindSpec::Cart { remove: tenths(0), blind: tenths(10) };
        scenario.workload.keys = 150;
        scenario.workload.delete = tenths(0);
    }
}

/// Replaces the listed faults by one old copy, and returns its node and the time of its return in milliseconds.
fn draw_old_copy(stream: &mut Stream, scenario: &mut Scenario) -> (u32, u64) {
    resize(scenario, stream.between(4, 6) as u32, pick(stream, &[8, 16]));
    let cluster = &mut scenario.cluster;
    hurry(cluster);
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
        Fault::CopyStopped { at: Span::from_ms(copied_ms), lasts, nodes: vec![node] },
        Fault::RollBack { at: Span::from_ms(at_ms), lasts, nodes: vec![node] },
    ];
    scenario.duration = Span::from_ms(at_ms + 6_000);
    (node, at_ms)
}

fn set_w(scenario: &mut Scenario, at: Span, node: u32, w: u8) {
    let w = Some(QuorumSpec(Quorum::Count(w)));
    let r = None;
    let pr = None;
    let pw = None;
    let dw = None;
    let notfound_ok = None;
    let basic_quorum = None;
    let set = |bucket| Fault::SetQuorums { at, node, bucket, r, w, pr, pw, dw, notfound_ok, basic_quorum };
    scenario.fault.extend((0..scenario.workload.buckets).map(set));
}
