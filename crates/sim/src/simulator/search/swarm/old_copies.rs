//! Draws histories with an old copy that the nemesis may not draw, because it cannot tell that they lose no write.

use cartwheel_core::Quorum;

use super::pick;
use super::shapes::{hurry, keep_harmless_faults, resize};
use crate::scenario::{Fault, KindSpec, QuorumSpec, Scenario, Span};
use crate::simulator::streams::Stream;

/// A node comes back on an old copy while it is cut off, and only then takes writes with W = 1. It may restart before it
/// learns that its disk is old.
pub(super) fn draw_lone_writes(stream: &mut Stream, scenario: &mut Scenario) {
    let Some((node, at_ms)) = draw_old_copy(stream, scenario) else { return };
    let (at, alone_ms) = (Span::from_ms(at_ms), stream.between(1_500, 3_500));
    scenario.fault.push(Fault::Partition { at, lasts: Span::from_ms(alone_ms), side: vec![node] });
    set_w(scenario, Span::from_ms(at_ms + 500), node, 1);
    for _ in 0..pick(stream, &[0, 0, 1, 2]) {
        let (at, lasts) = (Span::from_ms(at_ms + stream.between(600, alone_ms + 300)), Span::from_ms(50));
        let stops = [Fault::Crash { at, lasts, node }, Fault::Restart { at, lasts, node }];
        scenario.fault.push(stops[stream.index(2)].clone());
    }
    scenario.fault.sort_by_key(Fault::at);
    keep_harmless_faults(scenario);
}

/// A node comes back on an old copy while another one loses its data too. The nodes assume W = 2, but the buckets have W = 3.
pub(super) fn draw_second_loss(stream: &mut Stream, scenario: &mut Scenario) {
    let Some((old, at_ms)) = draw_old_copy(stream, scenario) else { return };
    set_w(scenario, Span::from_ms(1), 1, 3);
    let (node, nodes) = (old % scenario.cluster.nodes + 1, scenario.cluster.nodes);
    let (at, lasts) = (Span::from_ms(at_ms - 200 + stream.between(0, 400)), Span::from_ms(200));
    scenario.fault.push(match stream.below(4) {
        0 => Fault::Remove { at, node },
        1 => Fault::Replace { at, node, with: nodes + 1 },
        2 => Fault::WipeDisk { at, lasts, node },
        _ => Fault::RestoreDisk { at, lasts, node, back: Span::from_ms(1_000) },
    });
    scenario.fault.sort_by_key(Fault::at);
    (scenario.cluster.spares, scenario.nemesis) = (1, None);
}

/// Replaces the listed faults by one old copy, and returns its node and the time of its return in milliseconds. Faults cannot
/// set the W of data types, so the function returns `None` for these.
fn draw_old_copy(stream: &mut Stream, scenario: &mut Scenario) -> Option<(u32, u64)> {
    if matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) {
        return None;
    }
    resize(scenario, stream.between(4, 6) as u32, pick(stream, &[8, 16]));
    let cluster = &mut scenario.cluster;
    hurry(cluster);
    let two = QuorumSpec(Quorum::Count(2));
    (cluster.n, cluster.r, cluster.w, cluster.anti_entropy) = (3, two, two, true);
    let (node, lasts) = (stream.between(1, cluster.nodes.into()) as u32, Span::from_ms(100));
    let (copied_ms, at_ms) = (stream.between(1_500, 2_500), stream.between(3_500, 5_000));
    scenario.fault = vec![
        Fault::CopyStopped { at: Span::from_ms(copied_ms), lasts, nodes: vec![node] },
        Fault::RollBack { at: Span::from_ms(at_ms), lasts, nodes: vec![node] },
    ];
    scenario.duration = Span::from_ms(at_ms + 6_000);
    Some((node, at_ms))
}

fn set_w(scenario: &mut Scenario, at: Span, node: u32, w: u8) {
    let w = Some(QuorumSpec(Quorum::Count(w)));
    let (r, pr, pw, dw, notfound_ok, basic_quorum) = (None, None, None, None, None, None);
    let set = |bucket| Fault::SetQuorums { at, node, bucket, r, w, pr, pw, dw, notfound_ok, basic_quorum };
    scenario.fault.extend((0..scenario.workload.buckets).map(set));
}
