//! Generates random faults that the cluster must survive.

use cartwheel_core::internal::Frozen;

use super::faults::{Fault, NemesisSpec};
use super::scenario::Scenario;
use crate::scenario::ClusterSpec;
use crate::streams::Streams;
use crate::world::nemesis;

/// Generates random faults within a [`Budget`]. The caller injects them.
#[derive(Debug)]
pub struct Nemesis(nemesis::Nemesis);

impl Nemesis {
    /// Creates a nemesis for a workload with this many `keys`.
    pub fn new(spec: NemesisSpec, cluster: &ClusterSpec, keys: u32, streams: Streams) -> Self {
        Self(nemesis::Nemesis::new(spec.into_open(), cluster, keys, streams))
    }

    /// Adapts the budget to the buckets of `scenario`, which may have fewer than N replicas.
    #[must_use]
    pub fn against(self, scenario: &Scenario) -> Self {
        Self(self.0.against(&scenario.to_open()))
    }

    /// Samples the time until the next fault, in nanoseconds.
    pub fn pause(&mut self) -> u64 {
        self.0.pause()
    }

    /// Generates a fault that starts now, or `None` if the budget does not allow it. `up` lists the running
    /// nodes, numbered from 1. `down` is the number of nodes that are down but will restart.
    pub fn strike(&mut self, up: &[u32], down: usize) -> Option<Fault> {
        self.0.strike(up, down).and_then(Fault::from_open)
    }
}

/// The faults that a cluster must survive, given its N, R and W. Within this budget, every failing run is a
/// bug.
#[derive(Clone, Debug)]
pub struct Budget(nemesis::Budget);

impl Budget {
    /// Returns the budget of a cluster in which all buckets have N replicas.
    pub fn new(cluster: &ClusterSpec) -> Self {
        Self(nemesis::Budget::new(cluster))
    }

    /// Returns the budget of a scenario, whose buckets may have fewer than N replicas or a lower W.
    pub fn of(scenario: &Scenario) -> Self {
        Self(nemesis::Budget::of(&scenario.to_open()))
    }

    /// Returns whether `node` may lose data, and if so, charges that loss to the budget.
    pub fn may_lose_data(&mut self, node: u32) -> bool {
        self.0.may_lose_data(node)
    }

    /// Returns whether another node may go down while `down` nodes are already down.
    pub fn may_go_down(&self, down: usize) -> bool {
        self.0.may_go_down(down)
    }

    /// Returns whether the cluster must survive the faults that `scenario` lists.
    pub fn covers(self, scenario: &Scenario) -> bool {
        self.0.covers(&scenario.to_open())
    }
}
