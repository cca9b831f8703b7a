//! Draws buckets whose keys can have fewer homes than N, in a cluster with many membership changes.

use super::pick;
use crate::scenario::{Fault, Scenario, Span};
use crate::simulator::streams::Stream;

/// In one seed of four, the function gives each bucket 1 to N homes at the start, and makes membership changes more
/// likely.
pub(super) fn draw(stream: &mut Stream, scenario: &mut Scenario) {
    let buckets = pick(stream, &[1_u32, 1, 2, 3]);
    let moves = stream.between(1, 3) as u32;
    if scenario.cluster.n == 1 || stream.below(4) != 0 {
        return;
    }
    scenario.workload.buckets = buckets.min(scenario.workload.keys);
    for bucket in 0..scenario.workload.buckets {
        let n_val = Some(stream.between(1, u64::from(scenario.cluster.n)) as u8);
        // One operator sets all properties at the same node, so that no change overwrites another one.
        let (at, node) = (Span::from_ms(1), 1);
        let (node_confirms, allow_mult, last_write_wins) = (None, None, None);
        let props =
            Fault::SetBucketProps { at, node, bucket, n_val, node_confirms, allow_mult, last_write_wins };
        scenario.fault.push(props);
    }
    scenario.cluster.spares = scenario.cluster.spares.max(2);
    // A node can become a home of a key without having its data. Anti-entropy has to bring the data.
    (scenario.cluster.anti_entropy, scenario.cluster.read_repair, scenario.cluster.hints) =
        (true, true, true);
    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.join += moves;
        nemesis.leave += moves;
        nemesis.replace += moves;
    }
}
