//! The fault-free behaviour of disks and clocks.

use super::shapes::write_busily;
use super::small_limits::is_light;
use super::{add_within_budget, has_only_random_faults, pick};
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ClockSpec, DiskSpec, KindSpec, Latency, Span};
use crate::streams::Stream;

pub(super) fn draw_disk(stream: &mut Stream) -> DiskSpec {
    DiskSpec {
        sync: Latency::LogNormal {
            median: Span::from_us(stream.between(100, 20_000)),
            sigma: 0.7,
        },
        ..DiskSpec::default()
    }
}

/// Sometimes makes journal batches span several pages, and makes pages of scans and listings end early.
pub(super) fn draw_store(stream: &mut Stream, disk: &mut DiskSpec) {
    let update_bytes = pick(stream, &[1_500, 5_000]);
    if stream.below(10) == 0 {
        disk.update_bytes = update_bytes;
    }
    disk.page_bytes_max = pick(stream, &[disk.page_bytes_max, disk.page_bytes_max, 1, 100]);
    disk.scanned_entries_max = pick(stream, &[disk.scanned_entries_max, 2, 7, 30]);
}

/// Gives half of the default disks slower updates or reads, so that either can overtake the other.
pub(super) fn draw_access_times(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let disk = &mut scenario.disk;
    let usual = DiskSpec::default();
    if stream.below(2) == 0 || disk.device.is_some() || disk.read != usual.read || disk.write != usual.write {
        return;
    }

    let mut latency = |medians_us: &[u64]| Latency::LogNormal {
        median: Span::from_us(pick(stream, medians_us)),
        sigma: pick(stream, &[0.3, 1.0, 1.5]),
    };
    disk.write = latency(&[50, 300, 1_500]);

    // A run can end only while no node scans for tombstones.
    let scans_us = scenario.cluster.reap_after.ns() / 1_000 / u64::from(scenario.cluster.nodes);
    disk.read = latency(&[20, 100, 1_000, 5_000].map(|us| us.min(20 + scans_us / 10)));
}

pub(super) fn draw_clock(stream: &mut Stream) -> ClockSpec {
    ClockSpec {
        offset_max: Span::from_ms(pick(stream, &[0, 10, 10_000])),
        drift_max_ppm: pick(stream, &[0, 200, 100_000]),
        ..ClockSpec::default()
    }
}

/// Sometimes sets a coarse clock, and sometimes last-write-wins. All replicas must then lose the same writes.
pub(super) fn draw_clock_use(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.clock.tick = Span::from_ms(pick(stream, &[0, 0, 16, 1_000]));
    scenario.cluster.last_write_wins = stream.below(20) == 0;
}

/// For half of the runs with last-write-wins, makes the clocks coarse and equal, so that concurrent writes tie.
pub(super) fn draw_ties(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if !scenario.cluster.last_write_wins || stream.below(2) != 0 {
        return;
    }
    scenario.clock = ClockSpec {
        tick: Span::from_ms(1_000),
        ..ClockSpec::default()
    };

    let has_plain_values = !matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    let is_suitable = has_plain_values && is_light(scenario) && !scenario.has_real_defaults();
    if !is_suitable || !has_only_random_faults(scenario) {
        return;
    }

    // The next write to a key ends its tie. So each key gets about one write on each side of a partition, which
    // lies in the last tick.
    let last_tick_ms = scenario.duration.ns() / 1_000_000_000 * 1_000;
    write_busily(scenario, Span::from_ms(last_tick_ms + 900), 24, 60.0);
    let partition = Fault::lasting(
        Span::from_ms(last_tick_ms + 100),
        Span::from_ms(800),
        FaultKind::Partition {
            side: (1..=scenario.cluster.nodes / 2).collect(),
        },
    );
    add_within_budget(scenario, partition);
    scenario.fault.sort_by_key(|fault| fault.at);
}
