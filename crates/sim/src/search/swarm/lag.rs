//! Runs in which one node falls far behind, and something else happens before it has caught up.
//!
//! A mistake in a repair, a move or a read shows only if the replicas differ. In other runs they hardly do, because
//! hints and read repair close a gap within moments.

use super::small_limits::is_light;
use super::{add_within_budget, has_only_random_faults, pick};
use crate::scenario::faults::{DiskDamage, Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{KindSpec, Probability, Span};
use crate::streams::Stream;

/// How long anti-entropy takes at least to compare all partitions with one peer.
const ROUND_MIN: Span = Span::from_ms(3_000);

/// For half of the scenarios with only random faults, cuts a node off for a long time.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_suitable = has_only_random_faults(scenario) && is_light(scenario) && scenario.cluster.n > 1;
    // Runs with many late messages need the repairs that this would slow down.
    let has_echoes = scenario.network.duplication.value() >= 0.2;
    if stream.below(2) != 0 || !is_suitable || has_echoes {
        return;
    }

    // A wrong clock matters most on a node that cannot compare it.
    let nodes = scenario.cluster.nodes;
    let mut wrong_clocks = scenario
        .fault
        .iter()
        .filter(|fault| matches!(fault.kind, FaultKind::ClockJump { .. }));
    let any_node = stream.between(1, nodes.into()) as u32;
    let node = wrong_clocks.next().map_or(any_node, |jump| jump.nodes()[0]);

    let tenth_ns = scenario.duration.ns() / 10;
    let from_ns = stream.between(tenth_ns / 2, 2 * tenth_ns);
    let until_ns = stream.between(4 * tenth_ns, 6 * tenth_ns);
    scenario.fault.push(Fault::lasting(
        Span::from_ns(from_ns),
        Span::from_ns(until_ns - from_ns),
        FaultKind::Partition { side: vec![node] },
    ));
    if stream.below(3) == 0 {
        let at = Span::from_ns(stream.between(from_ns, until_ns));
        let lasts = Span::from_ms(20);
        add_within_budget(scenario, Fault::new(at, lasts, node, FaultKind::Restart));
    }

    if !scenario.has_real_defaults() {
        slow_down_repairs(stream, scenario);
    }

    let at = Span::from_ns(stream.between(until_ns - tenth_ns / 2, until_ns + tenth_ns));
    let other = (node + stream.below((nodes - 1).into()) as u32) % nodes + 1;
    draw_event(stream, scenario, at, other);

    // The event does not wait until the cluster has healed from an earlier loss.
    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.losses_after_healing = false;
    }

    // With the rest out of reach, the node that is behind is the only one to ask.
    if stream.below(2) == 0 {
        let rest = Fault::lasting(
            at,
            Span::from_ns(2 * tenth_ns),
            FaultKind::Partition {
                side: vec![node, other],
            },
        );
        add_within_budget(scenario, rest);
    }
    scenario.fault.sort_by_key(|fault| fault.at);
}

fn slow_down_repairs(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let cluster = &mut scenario.cluster;
    if !cluster.anti_entropy {
        return;
    }

    cluster.hint_bytes_max = pick(stream, &[1, 1, cluster.hint_bytes_max]);
    let interval = Span::from_ns(ROUND_MIN.ns() / u64::from(cluster.partitions));
    cluster.anti_entropy_interval = cluster.anti_entropy_interval.max(interval);
    scenario.cluster.read_repair_chance = Probability::new(pick(stream, &[0.0, 0.2, 1.0]));
}

/// Makes `node` lose data or stop, or changes the members or the number of homes.
fn draw_event(stream: &mut Stream, scenario: &mut ScenarioFile, at: Span, node: u32) {
    let lasts = Span::from_ms(stream.between(10, 500));
    let cluster = &mut scenario.cluster;
    let has_plain_values = !matches!(scenario.workload.kind, KindSpec::DataTypes { .. });

    let all_keys = (0..scenario.workload.keys).collect();
    let event = match stream.below(15) {
        0..3 => Fault::new(at, lasts, node, FaultKind::WipeDisk),
        3 | 4 => Fault::on(at, node, FaultKind::CorruptRecord { carts: all_keys }),
        5 => Fault::new(
            at,
            lasts,
            node,
            FaultKind::DamageDisk {
                what: pick(
                    stream,
                    &[DiskDamage::Block, DiskDamage::Table, DiskDamage::Segment],
                ),
            },
        ),
        6 => Fault::new(
            at,
            lasts,
            node,
            FaultKind::RestoreDisk {
                back: Span::from_ns(stream.below(at.ns())),
            },
        ),
        7 => {
            cluster.spares += 1;
            let node = cluster.nodes + cluster.spares;
            Fault::on(at, node, FaultKind::Join)
        }
        8 => Fault::on(at, node, FaultKind::Leave),
        // Only anti-entropy copies existing keys when their replica count changes.
        9 if cluster.anti_entropy && has_plain_values => Fault::on(
            at,
            node,
            FaultKind::SetProps {
                bucket: 0,
                of_type: false,
                n_val: Some(stream.between(1, cluster.n.into()) as u8),
                node_confirms: None,
                allow_mult: None,
                last_write_wins: None,
            },
        ),
        10..13 => Fault::on(at, node, FaultKind::WipeKey { carts: all_keys }),
        _ => Fault::new(at, lasts, node, FaultKind::Crash),
    };
    add_within_budget(scenario, event);
}
