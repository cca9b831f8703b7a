//! Low limits on what keys and nodes remember, and a few runs that use one key thousands of times. A short
//! run then reaches states that a real key reaches only after years.

use super::shapes::{has_rollback, write_busily};
use super::{large_values, pick};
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
    keys.truncates_histories = Some(stream.below(8) == 0);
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
