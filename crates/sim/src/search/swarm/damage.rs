//! Draws runs in which every node loses blocks, while each key keeps a readable copy.

use cartwheel_core::Quorum;

use super::pick;
use super::shapes::{hurry, keep_harmless_faults, resize};
use crate::internal::{DiskDamage, Fault, Scenario};
use crate::scenario::{QuorumSpec, Span};
use crate::simulator::streams::Stream;

/// One node is cut off for a while, so that many writes have only two copies when the damage comes.
pub(super) fn draw_blocks_everywhere(stream: &mut Stream, scenario: &mut Scenario) {
    let nodes = stream.between(3, 5) as u32;
    resize(scenario, nodes, pick(stream, &[8, 16]));
    let cluster = &mut scenario.cluster;
    hurry(cluster);
    let two = QuorumSpec(Quorum::Count(2));
    (cluster.n, cluster.r, cluster.w, cluster.anti_entropy, cluster.spares) = (3, two, two, true, 0);
    let (mut at_ms, side) = (stream.between(1_500, 3_000), vec![stream.between(1, nodes.into()) as u32]);
    scenario.fault = vec![Fault::Partition { at: Span::from_ms(at_ms), lasts: Span::from_ms(2_000), side }];
    at_ms += 1_000;
    for turn in 0..nodes + stream.below(4) as u32 {
        let (at, lasts) = (Span::from_ms(at_ms), Span::from_ms(50));
        scenario.fault.push(Fault::DamageDisk { at, lasts, node: turn % nodes + 1, what: DiskDamage::Block });
        at_ms += stream.between(60, 600);
    }
    scenario.duration = Span::from_ms(at_ms + 1_000);
    keep_harmless_faults(scenario);
}
