//! Random client routing, backoff, value sizes, rate changes and slow disks.

use super::pick;
use super::small_limits::is_light;
use crate::scenario::faults::FaultKind;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ArrivalSpec, KindSpec, RateChange, Routing, SlowDisk, Span};
use crate::streams::Stream;

pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let workload = &mut scenario.workload;
    workload.routing = pick(
        stream,
        &[None, None, None, None, Some(Routing::Sticky), Some(Routing::Ring)],
    );
    workload.backoff = pick(stream, &[None, None, None, None, Some(10), Some(300)]).map(Span::from_ms);

    // Runs with disk queues must keep their load at a chosen fraction of the disks' capacity.
    if scenario.disk.device.is_some() {
        return;
    }

    let has_plain_values = !matches!(workload.kind, KindSpec::DataTypes { .. });
    if stream.below(12) == 0 && has_plain_values {
        workload.value_bytes = Some(pick(stream, &[100, 1_000]));
        workload.value_bytes_sigma = Some(1.0);
    }

    // The change of the rate and the slow disk start together.
    let at = Span::from_ns(stream.below(scenario.duration.ns() / 2));
    let period = Span::from_ns(stream.below(scenario.duration.ns() / 2));
    if let ArrivalSpec::Open { rate } = workload.arrivals
        && stream.below(3) == 0
    {
        let away = RateChange::new(at, rate * pick(stream, &[0.0, 3.0]), Span::default());
        let back = RateChange::new(Span::from_ns(at.ns() + period.ns()), rate, period);
        workload.rate_changes = Some(vec![away, back]);
    }

    if stream.below(10) == 0 && !must_raise_n_in_time(scenario) {
        let node = stream.between(1, scenario.cluster.nodes.into()) as u32;
        let lasts = pick(stream, &[None, Some(period)]);
        scenario.disk.slow = Some(vec![SlowDisk {
            node,
            factor: pick(stream, &[3, 20]),
            at,
            lasts,
        }]);
    }
}

/// Returns whether a rollback at a fixed time could destroy all copies of a write, should a slow disk, a saturated
/// link or a long timeout delay the raise of N.
pub(super) fn must_raise_n_in_time(scenario: &ScenarioFile) -> bool {
    let faults = &scenario.fault;
    faults
        .iter()
        .any(|fault| matches!(fault.kind, FaultKind::RaiseN { .. }))
        && faults
            .iter()
            .any(|fault| matches!(fault.kind, FaultKind::RollBack { .. }))
}

/// Makes a few runs with only random faults several times as long, and their faults too. Nodes then forget
/// requests, declare each other down, and finish one ring change before the next.
pub(super) fn draw_length(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_suitable = scenario.fault.is_empty()
        && is_light(scenario)
        && scenario.workload.clients <= 8
        && scenario.workload.value_bytes.is_none();
    if stream.below(16) != 0 || !is_suitable {
        return;
    }
    let Some(nemesis) = &mut scenario.nemesis else {
        return;
    };

    let factor = pick(stream, &[2, 3, 6]);
    for span in [&mut scenario.duration, &mut nemesis.every, &mut nemesis.lasts] {
        *span = Span::from_ns(factor * span.ns());
    }
}

/// Removes the changes of the load that a later generator has cut off by shortening the run.
pub(super) fn drop_changes_after_the_end(scenario: &mut ScenarioFile) {
    let end = scenario.duration;
    scenario
        .disk
        .slow
        .take_if(|disks| disks.iter().any(|disk| disk.at > end));
    scenario
        .workload
        .rate_changes
        .take_if(|changes| changes.iter().any(|change| change.at > end));
}
