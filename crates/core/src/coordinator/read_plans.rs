//! Gives the [read policy](crate::read_policy) what it needs to know: the homes of a key, and their latencies.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::quorum::Needs;
use crate::cx::Cx;
use crate::id::{NodeId, OpId};
use crate::read_policy::{Home, ObservedLatency, PlannedRead, ReadChoice, ReadPolicy};

#[derive(Debug, Default)]
pub(super) struct ReadPlanner {
    latencies: BTreeMap<NodeId, ObservedLatency>,
}

impl ReadPlanner {
    /// An error or a silence counts as a reply that took the whole replica timeout.
    pub fn observe(&mut self, cx: &Cx, node: NodeId, took: Option<Duration>) {
        let config = &cx.env.config;
        if config.read_policy != ReadPolicy::AllAtOnce {
            self.latencies.entry(node).or_default().add(took.unwrap_or(config.replica_timeout));
        }
    }

    pub fn plan(&self, cx: &Cx, op: OpId, homes: &[NodeId], needs: Needs) -> Vec<PlannedRead> {
        let home = |&node: &NodeId| Home {
            node,
            is_local: node == cx.me(),
            is_suspected: node != cx.me() && cx.env.is_unavailable(node),
            latency: self.latencies.get(&node).copied().unwrap_or_default(),
        };
        let homes: Vec<Home> = homes.iter().map(home).collect();
        let random = xxh3_64(&op.0.to_le_bytes()) as u32;
        let choice = ReadChoice { homes: &homes, needed: needs.total.max(needs.homes).into(), random };
        cx.env.config.read_policy.plan(&choice, cx.env.config.replica_timeout)
    }
}
