//! Pads the elements of sets and maps, so that values become large and small again, and travel as differences.

use super::pick;
use crate::internal::Scenario;
use crate::simulator::streams::Stream;

/// A value with this many elements reaches a drawn limit on its size.
const ELEMENTS_MAX: u32 = 10;

pub(super) fn draw(stream: &mut Stream, scenario: &mut Scenario) {
    let element_bytes = pick(stream, &[3_000, 3_000, 5_000, 9_000]);
    scenario.further.workload.value_bytes = Some(element_bytes);
    // A request without padding has about 100 bytes. The links must have as much room for the drawn load as without it.
    scenario.network.bandwidth_kib *= u64::from(element_bytes / 100);
    let room = ELEMENTS_MAX * element_bytes;
    let nodes = scenario.cluster.nodes + scenario.cluster.spares;
    if let Some(bytes_max) = &mut scenario.cluster.data_type_bytes_max {
        *bytes_max += u64::from(room);
        scenario.disk.record_bytes_max += (nodes + 1) * room;
    }
}
