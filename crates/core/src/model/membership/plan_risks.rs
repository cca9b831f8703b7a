//! Whether a valid commit or cancellation is also safe. Drivers check this before they submit it, because an
//! operator may accept the risk. This module has no side effects.

use alloc::vec::Vec;

use super::{Change, Cluster, Plan};
use crate::model::id::NodeId;
use crate::model::ring::Partition;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PlanRisks {
    /// The number of partitions whose only complete copies would be removed while N is being raised.
    pub last_copies: usize,
    /// The unreachable nodes without which the change cannot finish.
    pub awaited: Vec<NodeId>,
}

impl Cluster {
    /// Returns the risks of committing `plan`. A removal may proceed despite `unreachable` members, because
    /// more removals may have to follow.
    pub fn risks_of_commit(&self, plan: &Plan, unreachable: &[NodeId]) -> PlanRisks {
        let is_raising = self.homes_per_get() < self.homes_per_key();
        let last_copies = if is_raising {
            self.abandoned_partitions(plan)
        } else {
            0
        };

        let is_removal = plan.changes.values().any(Change::is_forced);
        let mut awaited = if is_removal {
            Vec::new()
        } else {
            self.participants(plan)
        };
        awaited.retain(|node| unreachable.contains(node));

        PlanRisks { last_copies, awaited }
    }

    /// Returns the risks of a cancellation. A joining node may have copies of acknowledged writes, so only an
    /// operator can declare it `dead`.
    pub fn risks_of_cancel(&self, dead: &[NodeId], unreachable: &[NodeId]) -> PlanRisks {
        let mut awaited = self.newcomers();
        awaited.retain(|node| unreachable.contains(node) && !dead.contains(node));
        PlanRisks {
            last_copies: 0,
            awaited,
        }
    }

    /// Returns the nodes for which each step of `plan` waits.
    pub fn participants(&self, plan: &Plan) -> Vec<NodeId> {
        let newcomers = plan.changes.iter().filter_map(|(node, change)| match change {
            Change::Join(_) => Some(*node),
            Change::Replace { with, .. } => Some(*with),
            _ => None,
        });
        self.active()
            .chain(newcomers)
            .filter(|node| !plan.declares_dead(*node))
            .collect()
    }

    /// Counts the partitions whose homes `plan` all declares dead. New homes that are still fetching their
    /// data do not count as homes.
    pub fn abandoned_partitions(&self, plan: &Plan) -> usize {
        (0..self.ring.partitions())
            .filter(|&number| self.is_abandoned(Partition(number), plan))
            .count()
    }

    /// Returns whether `plan` declares the last living homes of `partition` dead.
    fn is_abandoned(&self, partition: Partition, plan: &Plan) -> bool {
        let homes = self.ring.read_homes(partition, self.homes_per_get());
        homes.iter().any(|&home| plan.declares_dead(home))
            && homes
                .iter()
                .all(|&home| plan.declares_dead(home) || self.is_gone(home))
    }
}

impl Plan {
    fn declares_dead(&self, node: NodeId) -> bool {
        self.changes.get(&node).is_some_and(Change::is_forced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::encodings::address::Capabilities;
    use crate::model::membership::{Contact, Share};
    use crate::model::ring::Ring;

    const FOUNDER: NodeId = NodeId(0);

    /// Nodes 1 and 2 are staged to join the only member, with N = 3. Node 3 has only announced itself.
    fn staged() -> Cluster {
        let mut cluster = Cluster::founded(&[FOUNDER], Ring::new(&[FOUNDER], 8, 1).unwrap(), 1, &[].into());
        (0..4).for_each(|node| {
            cluster.set_contact(
                NodeId(node),
                &Contact::default().announcing(Capabilities::WITHOUT_FEATURES),
            );
        });
        (1..3).for_each(|node| {
            cluster
                .stage(FOUNDER, NodeId(node), Change::Join(Share::default()))
                .unwrap();
        });
        cluster.stage_n(FOUNDER, 3).unwrap();
        cluster
    }

    fn copying() -> Cluster {
        let mut cluster = staged();
        cluster.commit(FOUNDER, None, None).unwrap();
        cluster
    }

    fn nodes(bits: u8) -> Vec<NodeId> {
        (0..4)
            .filter(|node| (bits >> node) & 1 == 1)
            .map(NodeId)
            .collect()
    }

    fn ends_without(mut cluster: Cluster, silent: &[NodeId]) -> bool {
        for _ in 0..2 {
            let seen = cluster.ring.version();
            for node in (0..4).map(NodeId).filter(|node| !silent.contains(node)) {
                cluster.members.update(node, |member| {
                    member.progress.seen = seen;
                    member.progress.received = (0..8).map(Partition).collect();
                });
            }
            cluster.take_steps();
        }
        cluster.ring.phase().is_none()
    }

    cartwheel_laws::laws! {
        fn a_commit_awaits_nobody_exactly_if_it_can_end(silent: u8) -> bool {
            let risks = staged().risks_of_commit(&staged().plan().unwrap(), &nodes(silent));
            risks.awaited.is_empty() == ends_without(copying(), &nodes(silent))
        }

        fn a_cancel_awaits_no_newcomer_exactly_if_it_can_end(silent: u8, dead: u8) -> bool {
            let mut cluster = copying();
            let silent = nodes(silent & 0b1110);
            let dead = nodes(dead & 0b110);
            let risks = cluster.risks_of_cancel(&dead, &silent);
            cluster.cancel(&dead).unwrap();
            risks.awaited.is_empty() == ends_without(cluster, &silent)
        }

        fn a_removal_awaits_nobody_and_risks_only_the_copies_of_old_homes(dead: u64, silent: u8) -> bool {
            let mut cluster = copying();
            let dead = NodeId(dead % 3);
            cluster.stage(FOUNDER, dead, Change::Remove).unwrap();
            let risks = cluster.risks_of_commit(&cluster.plan().unwrap(), &nodes(silent));
            risks.awaited.is_empty() && risks.last_copies == if dead == FOUNDER { 8 } else { 0 }
        }
    }
}
