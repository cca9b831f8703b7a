//! Draws settings and faults that make it likely that deleted records return.

use super::{pick, tenths};
use crate::internal::{NemesisSpec, Scenario};
use crate::scenario::{Probability, Span};
use crate::simulator::streams::Stream;

/// In one seed of five, the function makes it likely that deleted records return: clients delete much, nodes reap
/// tombstones early, disks lose records, and links deliver repairs when no tombstone is left that would show their age.
pub(super) fn draw_among_other_faults(stream: &mut Stream, scenario: &mut Scenario) {
    let soon = Span::from_ms(stream.between(20, 300));
    if stream.below(5) != 0 {
        return;
    }
    scenario.cluster.reap_after = soon;
    scenario.cluster.gossip_interval = Span::from_ms(100);
    scenario.workload.delete = Probability::new(0.3).unwrap_or_default();
    let nemesis = scenario.nemesis.get_or_insert_default();
    nemesis.late_link += 5;
    nemesis.wipe_key += 4;
}

/// In one seed of twelve, clients delete many keys, nodes reap the tombstones early, disks lose records, and links
/// deliver messages late. So a repair may bring an old record to a node that has already reaped its tombstone.
///
/// This excludes buckets with one value, where a forwarded delete may run again after its tombstone was reaped.
pub(super) fn draw_without_other_faults(stream: &mut Stream, scenario: &mut Scenario) {
    let soon = Span::from_ms(stream.between(20, 300));
    let every = Span::from_ms(stream.between(50, 300));
    let wipe_key = pick(stream, &[1, 3]);
    let late_link = pick(stream, &[1, 3]);
    let shows_one_value = scenario.expect.lost_writes_max.is_some_and(|lost| lost > 0);
    if stream.below(12) != 0 || shows_one_value {
        return;
    }
    let Some(nemesis) = &mut scenario.nemesis else { return };
    *nemesis = NemesisSpec { wipe_key, late_link, every, lasts: nemesis.lasts, ..NemesisSpec::default() };
    scenario.cluster.reap_after = soon;
    scenario.cluster.gossip_interval = Span::from_ms(100);
    scenario.workload.delete = tenths(3);
}

/// In half of the seeds, tombstones are retained: for less than the age of most old copies, for more, or for a week.
pub(super) fn draw_retention(stream: &mut Stream, scenario: &mut Scenario) {
    let retention = Span::from_ms(pick(stream, &[300, 2_000, 604_800_000]));
    scenario.further.cluster.tombstone_retention = (stream.below(2) == 0).then_some(retention);
}
