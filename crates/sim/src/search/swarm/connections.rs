//! Runs that send their messages over the link layer of real nodes, with small limits and values that are
//! large relative to them.

use super::load::must_raise_n_in_time;
use super::shapes::write_busily;
use super::small_limits::is_light;
use super::{large_values, pick};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{DiskSpec, KindSpec, NetworkSpec, Probability, Span, TypeSpec};
use crate::streams::Stream;

/// The approximate size of a request without padding.
const REQUEST_BYTES: u64 = 100;

/// For one in seven of the light scenarios with few clients, sends messages over connections.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_padded = scenario.workload.value_bytes.is_some();
    let is_hurried = must_raise_n_in_time(scenario);
    let is_suitable = is_light(scenario) && scenario.workload.clients <= 8 && !(is_padded && is_hurried);
    if stream.below(7) > 0 || !is_suitable {
        return;
    }

    use_streams(&mut scenario.network);
    let keys = &mut scenario.network;
    keys.connections = Some(true);
    keys.reset = Probability::new(pick(stream, &[0.0, 0.0, 0.001])).filter(|chance| chance.value() > 0.0);
    keys.small_message_bytes_max = pick(stream, &[None, Some(256), Some(2_048)]);
    keys.peer_queue_max = pick(stream, &[None, None, Some(32), Some(256)]);
    keys.peer_queue_bytes_max = pick(stream, &[None, Some(128 << 10), Some(512 << 10)]);

    scenario.network.bandwidth_kib = scenario.network.bandwidth_kib.max(100);
    if !is_padded && !is_hurried {
        draw_padding(stream, scenario);
    }
}

/// Enlarges plain values and the elements of sets and maps.
fn draw_padding(stream: &mut Stream, scenario: &mut ScenarioFile) {
    match scenario.workload.kind {
        KindSpec::DataTypes {
            of: TypeSpec::Set | TypeSpec::Map,
            ..
        } => large_values::draw(stream, scenario),
        KindSpec::DataTypes { .. } => {}
        _ if has_no_size_limits(scenario) => {
            let median = pick(stream, &[100, 500]);
            scenario.workload.value_bytes = Some(median);
            scenario.workload.value_bytes_sigma = Some(2.5);

            // Siblings of such values would overflow a reduced queue, whereas a real queue holds many pages
            // of hints.
            scenario.network.peer_queue_bytes_max = None;
            scenario.network.bandwidth_kib = 100 * u64::from(median) / REQUEST_BYTES * pick(stream, &[1, 4]);
        }
        _ => {}
    }
}

/// Has many clients change one large set for a moment, so that its versions queue up on the links.
pub(super) fn share_one_large_set(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_set = matches!(
        scenario.workload.kind,
        KindSpec::DataTypes {
            of: TypeSpec::Set,
            ..
        }
    );
    let has_drawn_settings = scenario.cluster.defaults.is_none();
    let is_suitable = is_set && scenario.fault.is_empty() && is_light(scenario) && has_drawn_settings;
    if stream.below(3) == 0 || !is_suitable {
        return;
    }

    write_busily(scenario, Span::from_ms(1_500), 1, 100.0);
    scenario.workload.buckets = 1;
    scenario.workload.rate_changes = None;

    scenario.network = NetworkSpec {
        latency: scenario.network.latency.clone(),
        bandwidth_kib: pick(stream, &[1_500, 3_000]),
        connections: Some(true),
        peer_queue_bytes_max: Some(256 << 10),
        ..NetworkSpec::default()
    };

    // The set must become large, but stay below half of the queue's limit.
    scenario.workload.value_bytes = Some(2_200);
    scenario.workload.value_bytes_sigma = None;
    scenario.cluster.data_type_bytes_max = None;
    scenario.disk.record_bytes_max = DiskSpec::default().record_bytes_max;
}

/// Prepares `network` for connections, which carry byte streams. Resets the settings that apply only to
/// messages that travel on their own, and those of the connections.
pub(super) fn use_streams(network: &mut NetworkSpec) {
    let NetworkSpec {
        latency,
        between_zones,
        client,
        loss,
        reordering,
        reordering_delay,
        bandwidth_kib,
        ..
    } = network.clone();
    *network = NetworkSpec {
        latency,
        between_zones,
        client,
        loss,
        reordering,
        reordering_delay,
        bandwidth_kib,
        ..NetworkSpec::default()
    };
}

fn has_no_size_limits(scenario: &ScenarioFile) -> bool {
    scenario.cluster.siblings_bytes_max.is_none()
        && scenario.disk.record_bytes_max == DiskSpec::default().record_bytes_max
}
