//! Unusual values of the settings that no other generator varies.

use super::pick;
use super::small_limits::is_light;
use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;
use crate::streams::Stream;

pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if scenario.has_real_defaults() || !is_light(scenario) {
        return;
    }

    let cluster = &mut scenario.cluster;
    let replica_timeout_ms = cluster.replica_timeout.ns().div_ceil(1_000_000);
    let mut time = |choices_ms: &[u64]| sometimes(stream, choices_ms).map(Span::from_ms);
    cluster.forward_timeout = time(&[replica_timeout_ms.div_ceil(4), 2 * replica_timeout_ms]);
    cluster.probe_interval = time(&[50, 2_000]);
    cluster.handoff_interval = time(&[50, 2_000]);
    cluster.start_wait = time(&[0, 10, 3_000]);
    cluster.leave_wait = time(&[200, 2_000]);
    cluster.handoff_batch_max = sometimes(stream, &[1, 3]);
    cluster.requests_max = sometimes(stream, &[2, 8]);
    cluster.hint_batch_max = sometimes(stream, &[1, 3]);
    cluster.storage_inflight_max = sometimes(stream, &[64, 256]);
    cluster.expiry_interval = sometimes(stream, &[100, 3_000]).map(Span::from_ms);
}

fn sometimes<T: Copy>(stream: &mut Stream, choices: &[T]) -> Option<T> {
    let choice = pick(stream, choices);
    (stream.below(10) == 0).then_some(choice)
}
