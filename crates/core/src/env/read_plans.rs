//! Connects gets to their [read policy](crate::io::read_policy): reports the outcome of each read, and asks
//! for its decisions.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use crate::env::cx::Cx;
use crate::io::config::Config;
use crate::io::quorum::Needs;
use crate::io::read_policy::{
    Home, ObservedLatency, PlannedRead, ReadChoice, ReadOutcome, ReadPolicy, RepairChoice, ReplicaLoad,
    ReplicaReply, StatefulReadPolicy,
};
use crate::model::id::{NodeId, OpId};
use crate::model::time::Instant;

#[derive(Debug)]
pub(crate) struct ReadPlanner {
    policy: ReadPolicy,
    replica_timeout: Duration,
    repairs_per_million: u32,
    latencies: BTreeMap<NodeId, ObservedLatency>,
    instance: Option<Box<Instance>>,
}

/// This node's instance of a stateful policy.
struct Instance {
    policy: Box<dyn StatefulReadPolicy>,
    /// The reads whose outcome has not been reported to the policy, and when they were sent.
    outstanding: BTreeMap<(OpId, NodeId), Instant>,
    loads: BTreeMap<NodeId, ReplicaLoad>,
}

impl fmt::Debug for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Instance")
            .field("outstanding", &self.outstanding)
            .finish_non_exhaustive()
    }
}

/// Returns when the get `op` should read from each of its `homes`.
pub(crate) fn plan(cx: &mut Cx, op: OpId, homes: &[NodeId], needs: Needs) -> Vec<PlannedRead> {
    let homes: Vec<Home> = homes.iter().map(|node| describe_home(cx, *node)).collect();
    let choice = ReadChoice {
        homes: &homes,
        needed: needs.total.max(needs.homes).into(),
        random: xxh3_64(&op.0.to_le_bytes()) as u32,
        now: clock(cx.time()),
        members: cx.env.cluster.ring.members().len(),
    };

    let planner = &mut cx.env.read_planner;
    let requested = match &mut planner.instance {
        Some(instance) => instance.policy.plan(&choice),
        None => planner.policy.requested_reads(&choice),
    };
    choice.complete(requested, planner.replica_timeout)
}

fn describe_home(cx: &Cx, node: NodeId) -> Home {
    let latencies = &cx.env.read_planner.latencies;
    Home {
        node,
        is_local: node == cx.me(),
        is_suspected: node != cx.me() && cx.env.is_unavailable(node),
        latency: latencies.get(&node).copied().unwrap_or_default(),
    }
}

impl ReadPlanner {
    pub fn new(config: &Config) -> Self {
        let instance = match config.read_policy {
            ReadPolicy::Stateful(named) => Some(Box::new(Instance {
                policy: (named.new)(),
                outstanding: BTreeMap::new(),
                loads: BTreeMap::new(),
            })),
            _ => None,
        };

        Self {
            policy: config.read_policy,
            replica_timeout: config.replica_timeout,
            repairs_per_million: config.read_repairs_per_million,
            latencies: BTreeMap::new(),
            instance,
        }
    }

    pub(crate) fn on_request(&mut self, now: Instant, op: OpId, node: NodeId) {
        let Some(instance) = &mut self.instance else {
            return;
        };

        let is_new = instance.outstanding.insert((op, node), now).is_none();
        if is_new {
            instance.policy.on_request(node, clock(now));
        }
    }

    /// Stores the load of `node` for the reply that follows.
    pub fn on_load(&mut self, node: NodeId, load: ReplicaLoad) {
        if let Some(instance) = &mut self.instance {
            instance.loads.insert(node, load);
        }
    }

    /// Adds a sample to the smoothed latency of `node`. An error or a missing reply counts as the full
    /// replica timeout.
    pub(crate) fn add_latency(&mut self, node: NodeId, took: Option<Duration>) {
        if self.policy != ReadPolicy::AllAtOnce {
            self.latencies
                .entry(node)
                .or_default()
                .add(took.unwrap_or(self.replica_timeout));
        }
    }

    /// Reports the outcome of a read to the policy, at most once.
    pub(crate) fn end_read(&mut self, now: Instant, op: OpId, replica: NodeId, outcome: ReadOutcome) {
        let Some(instance) = &mut self.instance else {
            return;
        };
        let Some(sent_at) = instance.outstanding.remove(&(op, replica)) else {
            return;
        };

        let last_load = instance.loads.remove(&replica);
        let load = match outcome {
            ReadOutcome::Answered | ReadOutcome::Failed => last_load,
            ReadOutcome::Unanswered => None,
        };
        let latency = now.since(sent_at);
        instance.policy.on_reply(&ReplicaReply {
            replica,
            outcome,
            latency,
            load,
            now: clock(now),
        });
    }

    /// Decides whether the get `op` repairs the replicas that are `outdated`.
    pub(crate) fn repairs(&mut self, now: Instant, op: OpId, outdated: &[NodeId]) -> bool {
        // The plan, the policy's choice and the sampling each need an independent random number.
        let hash = xxh3_64(&op.0.to_le_bytes());
        let draw = xxh3_64(&hash.to_le_bytes()) % 1_000_000;
        if draw >= self.repairs_per_million.into() {
            return false;
        }

        let Some(instance) = &mut self.instance else {
            return true;
        };
        instance.policy.repairs(&RepairChoice {
            outdated,
            random: (hash >> 32) as u32,
            now: clock(now),
        })
    }
}

fn clock(now: Instant) -> Duration {
    Duration::from_nanos(now.0)
}
