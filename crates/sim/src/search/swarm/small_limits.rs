//! Low limits on what keys and nodes remember, and a few runs that use one key thousands of times. A short
//! run then reaches states that a real key reaches only after years.

use super::shapes::{has_rollback, write_busily};
use super::{large_values, pick};
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{KindSpec, Span, TypeSpec};
use crate::streams::Stream;

pub(super) fn draw_limits(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let keys = &mut scenario.cluster;
    keys.counter_names_max = pick(stream, &[None, Some(1), Some(4), Some(16)]);
    keys.retries_remembered_max = pick(stream, &[None, None, Some(2), Some(8)]);
    keys.deferred_removes_max = pick(stream, &[None, None, Some(1), Some(4)]);
    keys.puts_remembered_max = pick(stream, &[None, None, None, Some(8), Some(64)]);
    keys.keeps_inventory = pick(stream, &[None, Some(true)]);
}

/// Decides whether very short histories are truncated, or pruned as on real nodes. No member can answer for a
/// snapshot, and with such a limit even a recent one has versions whose entries are gone.
pub(super) fn draw_pruning(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if scenario.cluster.past_entries_max < 10 {
        scenario.cluster.truncates_histories = Some(stream.below(4) == 0 || has_stale_disks(scenario));
    }
}

fn has_stale_disks(scenario: &ScenarioFile) -> bool {
    let is_random = scenario.nemesis.is_some_and(|nemesis| {
        let copies = nemesis.restore_disk + nemesis.start_copy + nemesis.copy_beside;
        copies + nemesis.lying_sync + nemesis.damage_disk + nemesis.restore_cluster + nemesis.roll_back > 0
    });
    is_random
        || scenario.all_faults().any(|fault| {
            matches!(
                fault,
                Fault::RestoreDisk { .. }
                    | Fault::StartCopy { .. }
                    | Fault::CopyBeside { .. }
                    | Fault::LyingSync { .. }
                    | Fault::DamageDisk { .. }
                    | Fault::RestoreCluster { .. }
                    | Fault::RollBack { .. }
            )
        })
}

/// Sometimes makes sets and maps large. The threshold for a large value is part of the formats and cannot be
/// lowered, so this enlarges the elements instead.
pub(super) fn draw_large_values(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let has_elements = matches!(
        scenario.workload.kind,
        KindSpec::DataTypes {
            of: TypeSpec::Set | TypeSpec::Map,
            ..
        }
    );
    if stream.below(3) == 0 && has_elements && is_light(scenario) && scenario.workload.clients <= 8 {
        large_values::draw(stream, scenario);
    }
}

/// For a few seeds, has many clients write a single key.
pub(super) fn draw_hot_key(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let has_data_type = matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    let is_drawn = stream.below(if has_data_type { 32 } else { 320 }) == 0;
    if is_drawn && is_light(scenario) && !has_rollback(scenario) {
        write_busily(scenario, Span::from_ms(5_000), 1, pick(stream, &[150.0, 400.0]));
        scenario.workload.buckets = 1;
    }
}

/// Returns `true` unless another generator has made the run expensive or has matched its load to its disks.
pub(super) fn is_light(scenario: &ScenarioFile) -> bool {
    scenario.disk.device.is_none() && scenario.cluster.nodes <= 12 && scenario.workload.keys <= 150
}
