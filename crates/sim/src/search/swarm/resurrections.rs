//! Settings and faults that make deleted records likely to come back.

use super::faults::ensure_nemesis;
use super::small_limits::is_light;
use super::{has_only_random_faults, pick, tenths};
use crate::scenario::file::ScenarioFile;
use crate::scenario::nemesis::NemesisSpec;
use crate::scenario::{KindSpec, Latency, Probability, Span};
use crate::streams::Stream;
use crate::world::nemesis::Premise;

/// For one seed in five, makes deleted records likely to come back: clients delete often, nodes reap
/// tombstones early, disks lose records, and links deliver repairs after the tombstones that would supersede
/// them are gone.
pub(super) fn draw_among_other_faults(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let soon = Span::from_ms(stream.between(20, 300));
    if stream.below(5) != 0 {
        return;
    }

    scenario.cluster.reap_after = soon;
    scenario.cluster.gossip_interval = Span::from_ms(100);
    scenario.workload.delete = Probability::new(0.3).unwrap_or_default();

    let nemesis = ensure_nemesis(scenario);
    nemesis.late_link += 5;
    nemesis.wipe_key += 4;
}

/// For one seed in twelve, has clients delete many keys, nodes reap the tombstones early, disks lose records,
/// and links deliver messages late. A repair may then bring an old record to a node that has already reaped
/// its tombstone.
///
/// Single-value buckets are excluded, because in them a forwarded delete may be applied again after its
/// tombstone was reaped.
pub(super) fn draw_without_other_faults(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let soon = Span::from_ms(stream.between(20, 300));
    let every = Span::from_ms(stream.between(50, 300));
    let wipe_key = pick(stream, &[1, 3]);
    let late_link = pick(stream, &[1, 3]);
    let shows_one_value = scenario.exceeds(Premise::Siblings);
    if stream.below(12) != 0 || shows_one_value {
        return;
    }

    let Some(nemesis) = &mut scenario.nemesis else {
        return;
    };
    *nemesis = NemesisSpec {
        wipe_key,
        late_link,
        every,
        lasts: nemesis.lasts,
        ..NemesisSpec::default()
    };

    scenario.cluster.reap_after = soon;
    scenario.cluster.gossip_interval = Span::from_ms(100);
    scenario.workload.delete = tenths(3);
}

/// For some runs of carts, reaps early and delivers writes and repairs again much later, to nodes that restart often. A
/// node must reject those, although it has forgotten which keys it agreed to reap.
pub(super) fn draw_echoes(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let shows_one_value = scenario.exceeds(Premise::Siblings);
    let is_suitable = matches!(scenario.workload.kind, KindSpec::Cart { .. })
        && !shows_one_value
        && scenario.cluster.read_repair
        && scenario.cluster.n > 1
        && has_only_random_faults(scenario)
        && is_light(scenario)
        && scenario.network.connections.is_none();
    if stream.below(2) != 0 || !is_suitable {
        return;
    }
    let Some(nemesis) = &mut scenario.nemesis else {
        return;
    };

    *nemesis = NemesisSpec {
        restart: 1,
        crash: 1,
        wipe_key: 3,
        every: Span::from_ms(120),
        lasts: Span::from_ms(30),
        ..NemesisSpec::default()
    };
    scenario.cluster.gossip_interval = Span::from_ms(100);
    scenario.cluster.reap_after = Span::from_ms(100);
    scenario.cluster.replica_timeout = Span::from_ms(50);
    scenario.cluster.tombstone_retention = None;
    scenario.network.duplication = tenths(2);
    scenario.network.reordering = tenths(1);
    scenario.network.reordering_delay = Latency::Exponential {
        min: Span::default(),
        mean: Span::from_ms(800),
    };
    scenario.workload.clients = scenario.workload.clients.max(6);
    scenario.workload.keys = scenario.workload.keys.max(pick(stream, &[8, 30]));
    scenario.workload.delete = tenths(6);
}

/// For half of the seeds, retains tombstones: for less than the age of most stale disks, for longer, or for a
/// week.
pub(super) fn draw_retention(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let retention = Span::from_ms(pick(stream, &[300, 2_000, 604_800_000]));
    scenario.cluster.tombstone_retention = (stream.below(2) == 0).then_some(retention);
}
