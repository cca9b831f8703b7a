//! The `AtRest` invariant: once a cluster has converged, its nodes stop changing data.
//!
//! From then on, nodes exchange only heartbeats and digests while the simulator reads every key again. No
//! node may change a record, or send key or cluster state, except for work that ends within a time limit.

use cartwheel_check::{Violation, ViolationKind};
use cartwheel_core::id::NodeId;
use cartwheel_core::message::{MembershipMessage, Message, ReplicaMessage};
use cartwheel_core::storage::StorageOp;
use cartwheel_core::{Event, Output};

use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// Counts the work that nodes do after the cluster has converged.
#[derive(Debug, Default)]
pub struct RestOracle {
    converged_ns: Option<u64>,
    /// The time of the last work, or of convergence if there was none.
    pub last_work_ns: u64,
    count: u64,
    /// A description of the last work.
    last: String,
}

impl Subscriber for RestOracle {
    fn emitted(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, output: &Output) {
        if self.converged_ns.is_some() && !is_renewal(snapshot, node, output) {
            self.on_output(snapshot.at_ns, node, output);
        }
    }
}

impl RestOracle {
    pub fn on_converged(&mut self, at_ns: u64) {
        self.converged_ns = Some(at_ns);
        self.last_work_ns = at_ns;
    }

    pub fn on_output(&mut self, at_ns: u64, node: NodeId, output: &Output) {
        if self.converged_ns.is_some()
            && let Some(work) = describe_work(output)
        {
            self.count += 1;
            self.last_work_ns = at_ns;
            self.last = format!("{node} {work} at {}", seconds(at_ns));
        }
    }

    /// Checks that the nodes have been idle for `rest_ns`.
    pub fn on_rest_over(&self, at_ns: u64, rest_ns: u64, findings: &mut Findings) {
        findings.count(Invariant::AtRest, 1);
        if at_ns >= self.last_work_ns + rest_ns {
            return;
        }

        let converged_ns = self.converged_ns.unwrap_or(at_ns);
        let facts = Violation::of(ViolationKind::Other).at_ns(at_ns);
        findings.add(Invariant::AtRest, facts, || {
            let began = seconds(converged_ns);
            let now = seconds(at_ns);
            format!(
                "the cluster had converged at {began}, and until {now} nodes took {} more actions; the \
                 last one: {}",
                self.count, self.last
            )
        });
    }
}

/// Returns whether `output` may only renew the lease of a disk. That is due about ten times per retention.
fn is_renewal(snapshot: &ClusterSnapshot<'_>, node: NodeId, output: &Output) -> bool {
    matches!(output, Output::Storage(request) if matches!(request.op, StorageOp::SaveCluster { .. }))
        && snapshot.process(node).may_outlive_lease(snapshot.at_ns)
        && snapshot.process(node).config.tombstone_retention.is_some()
}

/// Describes `output` if it is work. Returns `None` if the node only reads data or reports its status.
fn describe_work(output: &Output) -> Option<String> {
    match output {
        Output::Storage(request) => match &request.op {
            StorageOp::Apply { key, .. } => Some(format!("changes its record of {key}")),
            StorageOp::SaveCluster { .. } => Some("saves a new cluster state".into()),
            _ => None,
        },
        Output::Send { to, message } => match message {
            Message::Replica(ReplicaMessage::Write { key, .. }) => Some(format!("sends {key} to {to}")),
            Message::Replica(ReplicaMessage::Confirm { key, .. }) => {
                Some(format!("asks {to} to confirm that it holds {key}"))
            }
            Message::Reap(_) => Some(format!("talks with {to} about tombstones")),
            Message::Forward(_) => Some(format!("sends {to} a client's put")),
            Message::Membership(MembershipMessage::State { .. }) => {
                Some(format!("sends {to} the cluster state"))
            }
            _ => None,
        },
        Output::Event(Event::ReadRepair { key, node }) => {
            Some(format!("repairs {key} at {node} after a read"))
        }
        Output::Event(Event::AntiEntropyRepair { key, peer }) => Some(format!("compares {key} with {peer}")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::oracles::test_history::key;

    #[test]
    fn endless_repairs_are_reported() {
        let mut oracle = RestOracle::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        let repair = Output::Event(Event::ReadRepair {
            key: key(),
            node: NodeId(2),
        });
        oracle.on_output(1_000_000, NodeId(1), &repair);
        assert_eq!(oracle.last_work_ns, 0, "it is still converging");
        oracle.on_converged(2_000_000);
        oracle.on_output(
            3_000_000,
            NodeId(1),
            &Output::Event(Event::Alive { node: NodeId(2) }),
        );
        assert_eq!(oracle.last_work_ns, 2_000_000);
        oracle.on_output(4_000_000, NodeId(1), &repair);
        assert_eq!(oracle.last_work_ns, 4_000_000);
        oracle.on_rest_over(9_000_000, 6_000_000, &mut findings);
        assert_eq!(
            findings.examples(Invariant::AtRest),
            [
                "the cluster had converged at 0.002 s, and until 0.009 s nodes took 1 more actions; the \
              last one: n1 repairs b/k at n2 after a read at 0.004 s"
            ]
        );
    }
}
