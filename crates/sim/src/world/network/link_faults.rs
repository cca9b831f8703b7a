//! Which links a scenario's fault affects, and how. Used in runs with and without a leader.

use super::LinkFault;
use super::links::Ends;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, FaultKind};
use crate::util::index::NodeIndex;

pub const NO_LINK: &str = "it affects no link between two nodes of the cluster";

/// A scenario's fault, resolved to the directed links that it affects.
pub struct LinkFailure {
    pub counter: Counter,
    pub effect: LinkFault,
    pub lasts_ns: u64,
    pub links: Vec<Ends>,
}

impl LinkFailure {
    /// Returns the effect of `fault` on a cluster of `nodes` nodes, or `None` if it is not a link fault.
    pub fn of(fault: &Fault, nodes: usize) -> Option<Self> {
        Some(match &fault.kind {
            FaultKind::Partition { side } => Self {
                counter: Counter::Partitions,
                effect: LinkFault::Cut,
                lasts_ns: fault.lasts.ns(),
                links: links_where(nodes, |a, b| side.contains(&a) != side.contains(&b)),
            },
            FaultKind::PartialPartition { pairs } => Self {
                counter: Counter::PartialPartitions,
                effect: LinkFault::Cut,
                lasts_ns: fault.lasts.ns(),
                links: links_where(nodes, |a, b| pairs.contains(&[a, b]) || pairs.contains(&[b, a])),
            },
            FaultKind::SlowNode { factor } => Self {
                counter: Counter::SlowNodes,
                effect: LinkFault::Slow(*factor),
                lasts_ns: fault.lasts.ns(),
                links: links_where(nodes, |a, b| a == fault.target() || b == fault.target()),
            },
            FaultKind::OneWay { from, to } => Self {
                counter: Counter::OneWayCuts,
                effect: LinkFault::Cut,
                lasts_ns: fault.lasts.ns(),
                links: links_between(nodes, from, to),
            },
            FaultKind::DropAcks { from, to } => Self {
                counter: Counter::AckDrops,
                effect: LinkFault::AcksDropped,
                lasts_ns: fault.lasts.ns(),
                links: links_between(nodes, from, to),
            },
            FaultKind::LateLink {
                from,
                to,
                percent,
                by,
            } => Self {
                counter: Counter::LateLinks,
                effect: LinkFault::Late {
                    percent: *percent,
                    by_ns: by.ns(),
                },
                lasts_ns: fault.lasts.ns(),
                links: links_between(nodes, from, to),
            },
            FaultKind::NarrowLink { from, to, kib } => Self {
                counter: Counter::NarrowLinks,
                effect: LinkFault::Narrow(*kib),
                lasts_ns: fault.lasts.ns(),
                links: links_between(nodes, from, to),
            },
            _ => return None,
        })
    }
}

/// Returns the links for whose sender and receiver, numbered from 1, `is_affected` holds.
fn links_where(nodes: usize, is_affected: impl Fn(u32, u32) -> bool) -> Vec<Ends> {
    NodeIndex::all(nodes)
        .flat_map(|from| NodeIndex::all(nodes).map(move |to| (from, to)))
        .filter(|(from, to)| from != to && is_affected(from.number(), to.number()))
        .collect()
}

fn links_between(nodes: usize, senders: &[u32], receivers: &[u32]) -> Vec<Ends> {
    links_where(nodes, |from, to| {
        senders.contains(&from) && receivers.contains(&to)
    })
}
