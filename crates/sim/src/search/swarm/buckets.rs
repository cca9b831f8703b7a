//! Random bucket properties, and changes to them while the buckets hold data.

use cartwheel_core::Quorum;

use super::pick;
use crate::scenario::faults::{Fault, FaultKind, Trait, TypeStep};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ClockSpec, KindSpec, QuorumSpec, Span};
use crate::streams::Stream;
use crate::world::nemesis::Premise;

/// For one seed in four, gives each bucket 1 to N homes at the start and makes membership changes more
/// likely.
pub(super) fn draw_replicas(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let buckets = pick(stream, &[1_u32, 1, 2, 3]);
    let moves = stream.between(1, 3) as u32;
    if scenario.cluster.n == 1 || stream.below(4) != 0 {
        return;
    }

    scenario.workload.buckets = buckets.min(scenario.workload.keys);
    for bucket in 0..scenario.workload.buckets {
        let n_val = Some(stream.between(1, u64::from(scenario.cluster.n)) as u8);
        scenario.fault.push(Fault::on(
            Span::from_ms(1),
            1,
            FaultKind::SetProps {
                bucket,
                of_type: false,
                n_val,
                node_confirms: None,
                allow_mult: None,
                last_write_wins: None,
            },
        ));
    }

    // A node can become a key's home without having its data, which anti-entropy must then copy.
    scenario.cluster.anti_entropy = true;
    scenario.cluster.read_repair = true;
    scenario.cluster.hints = true;

    scenario.cluster.spares = scenario.cluster.spares.max(2);
    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.join += moves;
        nemesis.leave += moves;
        nemesis.replace += moves;
    }
}

/// For one seed in twenty, makes reads return only one value and lets forwarded writes arrive long after another
/// node has applied them. Half of these seeds have exact clocks, so a client's writes must stay in order even
/// if it does not read between them. These buckets lose concurrent writes.
pub(super) fn draw_one_value(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let late_links = pick(stream, &[2, 8]);
    let has_exact_clocks = stream.below(2) == 0;
    if stream.below(20) != 0 {
        return;
    }

    if !scenario.cluster.last_write_wins {
        scenario.fault.push(Fault::on(
            Span::from_ms(1),
            1,
            FaultKind::SetProps {
                bucket: 0,
                of_type: false,
                n_val: None,
                node_confirms: None,
                allow_mult: Some(false),
                last_write_wins: None,
            },
        ));
    }

    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.late_link += late_links;
        if has_exact_clocks {
            nemesis.clock_jump = 0;
        }
    }
    if has_exact_clocks {
        scenario.clock = ClockSpec::default();
    }
}

/// For one seed in six, has operators change properties up to four times, each time on a random node. Some
/// changes are simultaneous.
pub(super) fn draw_changes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(6) != 0 || matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) {
        return;
    }

    let mut at = Span::default();
    for _ in 0..stream.between(1, 4) {
        if at.is_zero() || stream.below(3) > 0 {
            at = Span::from_ms(stream.between(500, scenario.duration.ns() / 1_000_000 - 500));
        }
        let change = draw_change(stream, scenario, at);
        scenario.fault.push(change);
    }
    scenario.fault.sort_by_key(|fault| fault.at);
}

/// For one in three of the seeds that set properties of plain values, and for a few others, gives the buckets a type.
/// Half of the changes then go to the type.
pub(super) fn draw_type(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let sets_props = scenario.fault.iter().any(|fault| fault.has(Trait::SetsProps));
    // Nobody would create the type again after a loss, and it does not inherit the cluster's policy.
    let is_suitable = !scenario.exceeds(Premise::Budget)
        && !scenario
            .all_faults()
            .any(|fault| fault.has(Trait::RollsBack) || fault.has(Trait::SetsType))
        && !scenario.cluster.last_write_wins
        && scenario.nemesis.is_some()
        && !matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    if stream.below(if sets_props { 3 } else { 20 }) != 0 || !is_suitable {
        return;
    }

    for fault in &mut scenario.fault {
        if let FaultKind::SetProps { of_type, .. } | FaultKind::SetQuorums { of_type, .. } = &mut fault.kind {
            *of_type = stream.below(2) == 0;
        }
    }
    let write_once = (stream.below(12) == 0).then_some(true);
    let steps = [(TypeStep::Create, write_once), (TypeStep::Activate, None)].map(|(step, write_once)| {
        Fault::on(
            Span::default(),
            1,
            FaultKind::SetType {
                name: "typed".into(),
                step,
                node_confirms: None,
                write_once,
            },
        )
    });
    scenario.fault.splice(..0, steps);
    scenario.workload.bucket_type = Some("typed".into());
}

/// For one seed in five, has administrators change users and properties throughout the run.
pub(super) fn draw_administrators(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let changes = pick(stream, &[10, 30]);
    // Their changes would start fetches that only anti-entropy finishes, and count as load on a simulated device.
    let is_possible = scenario.cluster.anti_entropy && scenario.disk.device.is_none();
    if stream.below(5) == 0 && is_possible {
        scenario.workload.settings_every = Some(Span::from_ms(scenario.duration.ns() / 1_000_000 / changes));
    }
}

fn draw_change(stream: &mut Stream, scenario: &ScenarioFile, at: Span) -> Fault {
    let cluster = &scenario.cluster;
    let n = u64::from(scenario.cluster.n);
    let node = stream.between(1, cluster.nodes.into()) as u32;
    let bucket = stream.below(scenario.workload.buckets.into()) as u32;
    let set = |n_val, allow_mult, last_write_wins| {
        Fault::on(
            at,
            node,
            FaultKind::SetProps {
                bucket,
                of_type: false,
                n_val,
                node_confirms: None,
                allow_mult,
                last_write_wins,
            },
        )
    };

    match stream.below(8) {
        0 => Fault::on(at, node, FaultKind::ResetProps { bucket }),
        1 => set(None, Some(stream.below(2) == 0), None),
        2 => set(None, None, Some(stream.below(2) == 0)),
        // Only anti-entropy copies existing keys when their replica count changes.
        3 | 4 if cluster.anti_entropy => set(Some(stream.between(1, n) as u8), None, None),
        _ => Fault::on(
            at,
            node,
            FaultKind::SetQuorums {
                bucket,
                of_type: false,
                r: draw_quorum(stream, n, 2),
                w: draw_quorum(stream, n, 2),
                pr: draw_quorum(stream, n, 4),
                pw: draw_quorum(stream, n, 4),
                dw: draw_quorum(stream, n, 4),
                notfound_ok: pick(stream, &[None, Some(false), Some(true)]),
                basic_quorum: pick(stream, &[None, Some(false), Some(true)]),
            },
        ),
    }
}

fn draw_quorum(stream: &mut Stream, n: u64, one_in: u64) -> Option<QuorumSpec> {
    let count = Quorum::Count(stream.between(1, n) as u8);
    let quorum = pick(
        stream,
        &[count, count, Quorum::One, Quorum::Majority, Quorum::All],
    );
    (stream.below(one_in) == 0).then_some(QuorumSpec(quorum))
}
