//! Padding for the elements of sets and maps, so that values become large and small again, and are sent as
//! deltas.

use super::pick;
use crate::scenario::file::ScenarioFile;
use crate::streams::Stream;

/// The number of elements at which a value reaches the size limit, if the scenario has one.
const ELEMENTS_MAX: u32 = 10;

pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let element_bytes = pick(stream, &[3_000, 3_000, 5_000, 9_000]);
    scenario.workload.value_bytes = Some(element_bytes);

    // A request without padding is about 100 bytes. Scale the bandwidth so that the links have the same
    // headroom as without padding.
    scenario.network.bandwidth_kib *= u64::from(element_bytes / 100);

    let room = ELEMENTS_MAX * element_bytes;
    let nodes = scenario.cluster.nodes + scenario.cluster.spares;
    if let Some(bytes_max) = &mut scenario.cluster.data_type_bytes_max {
        *bytes_max += u64::from(room);
        scenario.disk.record_bytes_max += (nodes + 1) * room;
    }
}
