//! Draws how often faults coincide with rare states of the protocol.

use super::{pick, tenths};
use crate::internal::{NemesisSpec, Scenario};
use crate::scenario::Span;
use crate::simulator::nemesis::lossy_nodes;
use crate::simulator::streams::Stream;

/// A history with old copies and no random faults gets these too, because it has the rarest states. Clusters that grow from one or
/// two nodes do not: they must have grown before they lose a disk.
pub(super) fn draw(stream: &mut Stream, scenario: &mut Scenario) {
    let coincide = tenths(pick(stream, &[0, 1, 3, 6]));
    let loses_data = scenario.all_faults().any(|fault| !lossy_nodes(fault).is_empty());
    if loses_data && scenario.cluster.nodes > 2 && coincide.value() > 0.0 {
        let lasts = Span::from_ms(300);
        scenario.nemesis.get_or_insert(NemesisSpec { every: lasts, lasts, ..NemesisSpec::default() });
    }
    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.coincide = coincide;
        if nemesis.is_idle() {
            scenario.nemesis = None;
        }
    }
}
