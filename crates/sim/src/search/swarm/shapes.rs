//! Clusters and histories that the other generators would almost never produce. The expensive ones are rare
//! and short.

use cartwheel_core::Quorum;

use super::faults::ensure_nemesis;
use super::{damage, old_copies, pick, tenths};
use crate::scenario::faults::{Fault, FaultKind, Trait};
use crate::scenario::file::ScenarioFile;
use crate::scenario::nemesis::NemesisSpec;
use crate::scenario::{
    ArrivalSpec, ClusterSpec, KindSpec, Latency, NetworkSpec, PopularitySpec, Probability, QuorumSpec, Span,
};
use crate::streams::Stream;

/// Gives some seeds one of the special shapes. Independently, one seed in five gets random zones and weights.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    match stream.below(400) {
        0..32 => draw_membership_churn(stream, scenario),
        32..56 => draw_losses_in_a_row(stream, scenario),
        56..72 => draw_rollback(stream, scenario),
        72 => draw_many_nodes(stream, scenario),
        76 => draw_many_keys(stream, scenario),
        78..86 => old_copies::draw_unreplicated_writes(stream, scenario),
        86..92 => old_copies::draw_second_loss(stream, scenario),
        92..108 => damage::draw_blocks_everywhere(stream, scenario),
        108..116 => old_copies::draw_two_stale_disks(stream, scenario),
        116..122 => old_copies::draw_former_member(stream, scenario),
        122..126 => old_copies::draw_only_home(stream, scenario),
        _ => {}
    }

    if stream.below(5) == 0 {
        scenario.cluster.zones = pick(stream, &[0, 2, 3, 4]);
        scenario.cluster.weights = (0..stream.below(4))
            .map(|_| stream.between(1, 4) as u16)
            .collect();

        let reshare = pick(stream, &[0, 2]);
        let may_reshare = !has_rollback(scenario);
        if let Some(nemesis) = &mut scenario.nemesis {
            nemesis.reshare = if may_reshare { reshare } else { 0 };
        }
    }
}

/// Gives half of the histories that were written for one shape of cluster another: more members, another N or W, or
/// zones.
pub(super) fn vary(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_scripted = scenario
        .all_faults()
        .any(|fault| fault.has(Trait::BringsOldData) || fault.has(Trait::RollsBack));
    let cluster = &mut scenario.cluster;
    let is_suitable =
        is_scripted && cluster.nodes > 2 && cluster.homes.is_empty() && scenario.zone.is_empty();
    if stream.below(2) != 0 || !is_suitable {
        return;
    }

    // The spares come after the founding members.
    let founders = cluster.nodes;
    let added = pick(stream, &[0, 1, 3]);
    cluster.nodes += added;
    scenario.fault.retain_mut(|fault| {
        fault.retain_nodes(|node| Some(if node > founders { node + added } else { node }))
    });
    cluster.zones = pick(stream, &[0, 2, 3]);

    // Data types have no limit on lost writes that could allow for a smaller quorum.
    let has_data_types = matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    let raises_n = scenario
        .fault
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::RaiseN { .. }));
    if !has_data_types && !raises_n {
        cluster.n = stream.between(2, cluster.nodes.min(5).into()) as u8;
        cluster.r = QuorumSpec(pick(stream, &[Quorum::One, Quorum::Majority]));
        cluster.w = QuorumSpec(pick(stream, &[Quorum::Majority, Quorum::All]));
    }
}

pub(super) fn has_rollback(scenario: &ScenarioFile) -> bool {
    scenario.fault.iter().any(|fault| fault.has(Trait::RollsBack))
}

/// Sets the number of founding members to `nodes`, and drops the listed faults of all other nodes.
pub(super) fn resize(scenario: &mut ScenarioFile, nodes: u32, partitions: u32) {
    scenario
        .fault
        .retain_mut(|fault| fault.retain_nodes(|node| (node <= nodes).then_some(node)));
    scenario.cluster.nodes = nodes;
    scenario.cluster.partitions = partitions;
}

/// Makes ring changes and recoveries take a second or two, so that a run has time for several.
pub(super) fn speed_up(cluster: &mut ClusterSpec) {
    cluster.gossip_interval = cluster.gossip_interval.min(Span::from_ms(200));
    cluster.hint_interval = cluster.hint_interval.min(Span::from_ms(200));
}

/// A small cluster changes its membership repeatedly, so that nodes lose partitions and get them back.
fn draw_membership_churn(stream: &mut Stream, scenario: &mut ScenarioFile) {
    resize(
        scenario,
        u32::from(scenario.cluster.n).max(2),
        pick(stream, &[8, 16]),
    );
    speed_up(&mut scenario.cluster);
    scenario.cluster.spares = 4;

    // The weights are relative to those of the other faults, so that these cannot crowd the changes out.
    let nemesis = ensure_nemesis(scenario);
    let others: u32 = nemesis.weights().iter().map(|(.., weight)| weight).sum();
    nemesis.join = others / 3 + 1;
    nemesis.leave = others / 3 + 1;
    nemesis.reshare = others / 4;
    nemesis.after += others / 4;
    nemesis.every = Span::from_ms(stream.between(300, 900));
}

/// Nodes lose data one after another. There are few other faults that could keep the cluster from healing.
fn draw_losses_in_a_row(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let cluster = &mut scenario.cluster;
    speed_up(cluster);
    cluster.partitions = pick(stream, &[8, 16]);
    cluster.anti_entropy = true;
    cluster.n = cluster.n.max(2);
    if cluster.w.0 == Quorum::Count(1) {
        cluster.w = QuorumSpec(Quorum::Count(2));
    }

    let mut weight = || pick(stream, &[0, 1, 2]);
    scenario.nemesis = Some(NemesisSpec {
        wipe_disk: 1 + weight(),
        restore_disk: weight(),
        damage_disk: weight(),
        corrupt_record: weight(),
        restore_cluster: weight(),
        power_cut: weight(),
        crash: weight(),
        late_link: weight(),
        replace: weight(),
        read_errors: 2 * weight(),
        losses_after_healing: true,
        every: Span::from_ms(stream.between(500, 1_500)),
        lasts: Span::from_ms(stream.between(50, 500)),
        ..NemesisSpec::default()
    });
}

/// An operator rolls the whole cluster back while its clients keep their contexts. These runs have no
/// membership or property changes, which the operator would have to repeat, and no disk losses, after which
/// the operator would have to choose different copies.
fn draw_rollback(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let copied_ms = stream.between(1_000, 2_500);
    let lasts = Span::from_ms(stream.between(10, 500));
    let at = Span::from_ms(copied_ms + stream.between(600, 2_400));
    let copied_at = Span::from_ms(copied_ms);

    scenario.fault.clear();
    if stream.below(2) == 0 {
        scenario.fault.push(Fault::lasting(
            copied_at,
            lasts,
            FaultKind::CopyStopped { nodes: Vec::new() },
        ));
        scenario.fault.push(Fault::lasting(
            at,
            lasts,
            FaultKind::RollBack { nodes: Vec::new() },
        ));
    } else {
        let back = Span::from_ns(at.ns() - copied_at.ns());
        scenario.fault.push(Fault::lasting(
            at,
            lasts,
            FaultKind::RestoreCluster {
                back,
                empty: Vec::new(),
            },
        ));
    }

    keep_harmless_faults(scenario);
}

/// Restricts the nemesis to faults that change no membership and lose no data.
pub(super) fn keep_harmless_faults(scenario: &mut ScenarioFile) {
    let NemesisSpec {
        every,
        lasts,
        crash,
        kill,
        restart,
        pause,
        partition,
        late_link,
        drop_acks,
        ..
    } = *ensure_nemesis(scenario);
    let crash = crash.max(1);
    scenario.nemesis = Some(NemesisSpec {
        every,
        lasts,
        crash,
        kill,
        restart,
        pause,
        partition,
        late_link,
        drop_acks,
        ..NemesisSpec::default()
    });
}

/// Has many clients write `keys` keys for a short time, with fast links and disks.
pub(super) fn write_busily(scenario: &mut ScenarioFile, duration: Span, keys: u32, rate: f64) {
    scenario.duration = duration;
    scenario.fault.retain(|fault| fault.at < duration);

    let workload = &mut scenario.workload;
    if !matches!(workload.kind, KindSpec::DataTypes { .. }) {
        workload.kind = KindSpec::Registers { read: tenths(1) };
    }
    workload.keys = keys;
    workload.clients = 24;
    workload.crash = Probability::default();
    workload.arrivals = ArrivalSpec::Open { rate };
    workload.popularity = Some(PopularitySpec::Uniform);

    scenario.network = NetworkSpec {
        latency: Latency::Fixed {
            value: Span::from_us(300),
        },
        connections: scenario.network.connections,
        reset: scenario.network.reset,
        peer_queue_max: scenario.network.peer_queue_max,
        peer_queue_bytes_max: scenario.network.peer_queue_bytes_max,
        small_message_bytes_max: scenario.network.small_message_bytes_max,
        ..NetworkSpec::default()
    };
    scenario.disk.sync = Latency::Fixed {
        value: Span::from_ms(1),
    };
    scenario.listing = None;
}

/// The cluster has more nodes than fit in a 32-bit mask, and W of them are cut off from the rest. A put has
/// enough time to try all the others.
fn draw_many_nodes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let nodes = stream.between(33, 40) as u32;
    let duration = Span::from_ms(5_000);
    resize(scenario, nodes, 64);
    write_busily(scenario, duration, 60, 40.0);

    let cluster = &mut scenario.cluster;
    cluster.replica_timeout = Span::from_ms(10);
    cluster.request_timeout = Span::from_ms(2_000);
    cluster.anti_entropy_interval = Span::from_ms(200);
    cluster.gossip_interval = cluster.gossip_interval.max(Span::from_ms(400));

    let w = cluster
        .w
        .0
        .resolve(Quorum::Majority, cluster.n)
        .map_or(1, u32::from);
    let first = stream.between(1, (nodes - w).into()) as u32;
    scenario.fault.push(Fault::lasting(
        Span::from_ms(100),
        duration,
        FaultKind::Partition {
            side: (first..first + w).collect(),
        },
    ));
}

/// Clients write thousands of keys, and background work is so slow that repairs take far longer than its
/// timers.
fn draw_many_keys(stream: &mut Stream, scenario: &mut ScenarioFile) {
    resize(scenario, u32::from(scenario.cluster.n).max(3), 8);
    write_busily(
        scenario,
        Span::from_ms(3_500),
        stream.between(1_000, 2_000) as u32,
        600.0,
    );

    let cluster = &mut scenario.cluster;
    let rate = pick(stream, &[50, 200]);
    cluster.background_rate_min = rate;
    cluster.background_rate_max = rate;
    cluster
        .background_latency_target
        .0
        .get_or_insert(Span::from_ms(50));

    ensure_nemesis(scenario).every = Span::from_ms(700);
}
