//! How often faults coincide with rare protocol states.

use super::faults::ensure_nemesis;
use super::{pick, tenths};
use crate::scenario::file::ScenarioFile;
use crate::streams::Stream;
use crate::world::nemesis::lossy_nodes;

/// Sets the probability with which the nemesis injects a fault when a node reaches a rare state.
///
/// Also adds coinciding faults to scenarios with stale disks and no random faults, because those reach the
/// rarest states. Clusters that grow from one or two nodes are excluded: they must finish growing before they
/// lose a disk.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let coincide = tenths(pick(stream, &[0, 1, 3, 6]));
    let loses_data = scenario.all_faults().any(|fault| !lossy_nodes(fault).is_empty());
    if loses_data && scenario.cluster.nodes > 2 && coincide.value() > 0.0 {
        ensure_nemesis(scenario);
    }

    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.coincide = coincide;
        if nemesis.is_idle() {
            scenario.nemesis = None;
        }
    }
}
