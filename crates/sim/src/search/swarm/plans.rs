//! Clusters that raise N, and operators who cancel a change or add a node to it.

use cartwheel_core::Quorum;

use super::service::draw_plain_cluster;
use super::shapes::{has_rollback, resize, speed_up};
use super::small_limits::is_light;
use super::{adopt_if_valid, pick};
use crate::scenario::faults::{Fault, FaultKind, Trigger};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{QuorumSpec, Span};
use crate::streams::Stream;
use crate::world::nemesis::Budget;

/// For about one seed in eight, has one or two nodes join. An operator then raises N, cancels the change, or
/// does both.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let cluster = &scenario.cluster;
    if stream.below(8) != 0 || cluster.nodes > 12 || cluster.old_ring || has_rollback(scenario) {
        return;
    }

    let kind = stream.below(4);
    let starts_with_n_nodes = kind == 0;
    let raises_n = kind < 3;
    let cancels = kind > 1;

    let mut drawn = scenario.clone();
    let founders = u32::from(cluster.n);
    if starts_with_n_nodes && cluster.homes.is_empty() && scenario.zone.is_empty() {
        resize(&mut drawn, founders, cluster.partitions);
    }
    let ScenarioFile {
        cluster,
        fault,
        duration,
        ..
    } = &mut drawn;
    speed_up(cluster);

    let mut at = Span::from_ms(draw_ms_in_first_half(stream, *duration));
    let joins = stream.between(1, 2) as u32;
    let first = cluster.nodes + cluster.spares + 1;
    cluster.spares += joins;
    fault.extend((first..first + joins).map(|node| Fault::on(at, node, FaultKind::Join)));

    if raises_n {
        // The faults generated so far rely on W, so it must not decrease.
        let w = cluster.w.0.resolve(Quorum::Majority, cluster.n);
        let is_at_most_majority = w.is_ok_and(|w| w <= cluster.n / 2 + 1);
        if stream.below(2) == 0 && is_at_most_majority {
            cluster.r = QuorumSpec(Quorum::Majority);
            cluster.w = QuorumSpec(Quorum::Majority);
        }
        at = Span::from_ns(at.ns() + pick(stream, &[0, 0, 1_500]) * 1_000_000);
        fault.push(Fault::once(
            at,
            FaultKind::RaiseN {
                n: cluster.n + stream.between(1, joins.into()) as u8,
            },
        ));
    }

    if cancels {
        let at = Span::from_ns(at.ns() + stream.between(0, 600) * 1_000_000);
        fault.push(Fault::once(at, FaultKind::Cancel { dead: Vec::new() }));
    }

    adopt_if_valid(scenario, drawn);
}

/// Returns a random time in the first half of a run, in milliseconds.
fn draw_ms_in_first_half(stream: &mut Stream, duration: Span) -> u64 {
    let duration_ms = duration.ns() / 1_000_000;
    stream.between(500, duration_ms / 2)
}

/// A node joins. While data is moving, that node or a member is destroyed, and an operator removes it.
pub(super) fn draw_death_during_change(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_suitable = scenario.fault.is_empty() && is_light(scenario) && !scenario.cluster.old_ring;
    if stream.below(12) != 0 || !is_suitable {
        return;
    }

    let mut drawn = scenario.clone();
    let cluster = &mut drawn.cluster;
    cluster.spares += 1;
    let newcomer = cluster.nodes + cluster.spares;
    let member = stream.between(1, cluster.nodes.into()) as u32;

    // Each step of a ring change takes about one round of gossip.
    let joins_at = Span::from_ms(draw_ms_in_first_half(stream, drawn.duration));
    let dies_after_ns = stream.below(3 * cluster.gossip_interval.ns());
    drawn.fault = vec![
        Fault::on(joins_at, newcomer, FaultKind::Join),
        Fault::on(
            Span::from_ns(joins_at.ns() + dies_after_ns),
            pick(stream, &[newcomer, newcomer, member]),
            FaultKind::Remove,
        ),
    ];

    if Budget::of(&drawn).covers(&drawn) {
        adopt_if_valid(scenario, drawn);
    }
}

/// A member leaves. While its data is moving, an operator cancels the leave or adds a node. After a
/// cancellation, the member may leave again.
pub(super) fn draw_interrupted_leave(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let cluster = &scenario.cluster;
    let has_spare_member = cluster.nodes > u32::from(cluster.n) && cluster.nodes <= 12;
    let has_other_plan = scenario.all_faults().any(|fault| {
        matches!(
            fault.kind,
            FaultKind::Leave | FaultKind::Remove | FaultKind::Replace { .. } | FaultKind::RaiseN { .. }
        )
    });
    let is_suitable = has_spare_member && !has_other_plan && !cluster.old_ring && !has_rollback(scenario);
    if stream.below(6) != 0 || !is_suitable {
        return;
    }

    let mut drawn = scenario.clone();
    let ScenarioFile {
        cluster,
        fault,
        duration,
        ..
    } = &mut drawn;
    speed_up(cluster);

    let leaves_at_ms = draw_ms_in_first_half(stream, *duration);
    let node = stream.between(1, cluster.nodes.into()) as u32;
    fault.push(Fault::on(Span::from_ms(leaves_at_ms), node, FaultKind::Leave));

    let at = Span::from_ms(leaves_at_ms + stream.between(0, 600));
    if stream.below(2) == 0 {
        fault.push(Fault::once(at, FaultKind::Cancel { dead: Vec::new() }));
        // More than half of this range lies after the end of the run, in which case the member stays.
        let at = Span::from_ns(stream.between(at.ns(), 2 * duration.ns()));
        if at < *duration {
            fault.push(Fault::on(at, node, FaultKind::Leave));
        }
    } else {
        cluster.spares += 1;
        fault.push(Fault::on(at, cluster.nodes + cluster.spares, FaultKind::Join));
    }

    adopt_if_valid(scenario, drawn);
}

pub(super) fn draw_operator_habits(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.cluster.careful_operators = (stream.below(5) == 0).then_some(true);
    scenario.cluster.reuses_names = (stream.below(3) > 0).then_some(true);
}

/// A single node grows into a cluster of three and then loses its disk. Its configuration still lists only
/// itself.
pub(super) fn draw_sole_founder(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(150) != 0 || scenario.workload.keys > 40 {
        return;
    }

    draw_plain_cluster(stream, scenario, Span::from_ms(1_000));
    let cluster = &mut scenario.cluster;
    speed_up(cluster);
    cluster.nodes = 1;
    cluster.n = 1;
    cluster.spares = 2;
    scenario.cluster.founding_wait = Some(Span::from_ms(2_500));

    let grows_at = Span::from_ms(2_600);
    let loss = vec![
        Fault::new(
            Span::default(),
            Span::from_ms(stream.between(10, 1_000)),
            1,
            FaultKind::WipeDisk,
        ),
        Fault::lasting(
            Span::default(),
            Span::from_ms(stream.between(10, 1_500)),
            FaultKind::Partition { side: vec![1] },
        ),
    ];
    scenario.fault = vec![
        Fault::on(grows_at, 2, FaultKind::Join),
        Fault::on(grows_at, 3, FaultKind::Join),
        Fault::once(grows_at, FaultKind::RaiseN { n: 3 }),
        // Until the others have received the data, which slow disks can delay, the node has the only copy.
        Fault::once(
            Span::from_ms(8_000),
            FaultKind::After {
                event: Trigger::Healed,
                node: None,
                then: loss,
            },
        ),
    ];
    scenario.nemesis = None;
    scenario.duration = Span::from_ms(11_000);
}
