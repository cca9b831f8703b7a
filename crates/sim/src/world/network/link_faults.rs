//! Which links a scenario's fault affects, and how. Shared by both designs.

use super::LinkFault;
use crate::scenario::counter::Counter;
use crate::scenario::faults::Fault;
use crate::util::node_index::NodeIndex;

pub const NO_LINK: &str = "it affects no link between two nodes of the cluster";

pub struct LinkFailure {
    pub counter: Counter,
    pub effect: LinkFault,
    pub lasts_ns: u64,
    pub links: Vec<(NodeIndex, NodeIndex)>,
}

impl LinkFailure {
    /// Returns the effect of `fault` on a cluster of `nodes` nodes, or `None` if it is not a link fault.
    pub fn of(fault: &Fault, nodes: usize) -> Option<Self> {
        let select = |is_affected: &dyn Fn(u32, u32) -> bool| {
            let links =
                NodeIndex::all(nodes).flat_map(|from| NodeIndex::all(nodes).map(move |to| (from, to)));
            links
                .filter(|(from, to)| from != to && is_affected(from.number(), to.number()))
                .collect()
        };
        let between = |from: &[u32], to: &[u32]| select(&|a, b| from.contains(&a) && to.contains(&b));
        let (counter, effect, lasts, links) = match fault {
            Fault::Partition { lasts, side, .. } => (
                Counter::Partitions,
                LinkFault::Cut,
                lasts,
                select(&|a, b| side.contains(&a) != side.contains(&b)),
            ),
            Fault::PartialPartition { lasts, pairs, .. } => {
                let links = select(&|a, b| pairs.contains(&[a, b]) || pairs.contains(&[b, a]));
                (Counter::PartialPartitions, LinkFault::Cut, lasts, links)
            }
            Fault::SlowNode {
                lasts, node, factor, ..
            } => (
                Counter::SlowNodes,
                LinkFault::Slow(*factor),
                lasts,
                select(&|a, b| a == *node || b == *node),
            ),
            Fault::OneWay { lasts, from, to, .. } => {
                (Counter::OneWayCuts, LinkFault::Cut, lasts, between(from, to))
            }
            Fault::DropAcks { lasts, from, to, .. } => (
                Counter::AckDrops,
                LinkFault::AcksDropped,
                lasts,
                between(from, to),
            ),
            Fault::LateLink {
                lasts,
                from,
                to,
                percent,
                by,
                ..
            } => (
                Counter::LateLinks,
                LinkFault::Late {
                    percent: *percent,
                    by_ns: by.ns(),
                },
                lasts,
                between(from, to),
            ),
            Fault::NarrowLink {
                lasts, from, to, kib, ..
            } => (
                Counter::NarrowLinks,
                LinkFault::Narrow(*kib),
                lasts,
                between(from, to),
            ),
            _ => return None,
        };
        Some(Self {
            counter,
            effect,
            lasts_ns: lasts.ns(),
            links,
        })
    }
}
