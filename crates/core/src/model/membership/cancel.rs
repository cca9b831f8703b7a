//! Cancels a ring change while the new homes are still fetching their data. This module has no side effects.
//!
//! The status in a member's entry only moves forward, so a leave is cancelled by a separate flag, which says
//! that the member *stays*. [`Cluster::status`] combines the two.

use alloc::vec::Vec;

use super::cluster::Cluster;
use super::member::MemberStatus;
use super::plan::PlanError;
use crate::model::id::NodeId;
use crate::model::ring::Phase;

impl Cluster {
    /// Returns the members that become homes for the first time in the current ring change.
    pub fn newcomers(&self) -> Vec<NodeId> {
        let is_new = |node: &NodeId| !self.ring.homes().contains(node) && self.is_active(*node);
        self.ring.members().iter().copied().filter(is_new).collect()
    }

    /// Reverts to the old homes and the old N. Old homes that were leaving stay members. The joining nodes
    /// hand off their data and leave, except that those in `dead` are removed.
    pub fn cancel(&mut self, dead: &[NodeId]) -> Result<(), PlanError> {
        if self.ring.phase() != Some(Phase::Copying) {
            return Err(PlanError::NotCopying);
        }

        let departing = self.departing_homes();
        if let Some(node) = departing.iter().find(|node| !self.is_active(**node)) {
            return Err(PlanError::Departs(*node));
        }

        let newcomers = self.newcomers();
        if let Some(node) = dead.iter().copied().find(|node| !newcomers.contains(node)) {
            let status = self.status(node).ok_or(PlanError::UnknownNode(node))?;
            return Err(PlanError::Status {
                node,
                status,
                needed: "a node that this change adds",
            });
        }

        for node in newcomers {
            let status = if dead.contains(&node) {
                MemberStatus::Removed
            } else {
                MemberStatus::Leaving
            };
            self.set_status(node, status);
        }
        for node in departing {
            self.set_stays(node, true);
        }

        self.ring = self.ring.reversed();
        self.want_n(None);
        Ok(())
    }

    /// Returns the old homes that are gone or leaving.
    fn departing_homes(&self) -> Vec<NodeId> {
        let departs = |node: &NodeId| {
            self.status(*node) != Some(MemberStatus::Member) && self.ring.homes().contains(node)
        };
        self.ring.members().iter().copied().filter(departs).collect()
    }

    /// Lets `node` leave, although an earlier leave was cancelled.
    pub(super) fn end_stay(&mut self, node: NodeId) {
        if self.stays(node) {
            self.set_stays(node, false);
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::model::membership::{Change, Contact, Share};
    use crate::model::ring::{Partition, Ring};

    /// Returns a cluster of `n` members with N = `n`, which has committed `joins` joins and raised N by as
    /// much.
    fn growing(n: u8, joins: u8) -> Cluster {
        let founders: Vec<NodeId> = (1..=n.into()).map(NodeId).collect();
        let mut cluster = Cluster::founded(
            &founders,
            Ring::new(&founders, 8, n).unwrap(),
            n,
            &BTreeMap::new(),
        );
        for node in (1..=u64::from(n + joins)).map(NodeId) {
            cluster.set_contact(node, &Contact::default().with_features());
            _ = cluster.stage(NodeId(1), node, Change::Join(Share::default()));
        }
        cluster.stage_n(NodeId(1), n + joins).unwrap();
        cluster.commit(NodeId(1), None, None).unwrap();
        cluster
    }

    /// Has all members report that they have finished the current step.
    fn take_step(cluster: &mut Cluster) {
        let seen = cluster.ring.version();
        for node in Vec::from_iter(cluster.active()) {
            cluster.members.update(node, |member| {
                member.progress.seen = seen;
                member.progress.received = (0..8).map(Partition).collect();
            });
            cluster.report_step(node);
        }
        cluster.take_steps();
    }

    cartwheel_laws::laws! {
        fn gets_ask_the_new_homes_only_after_they_have_fetched(n: u8, joins: u8) -> bool {
            let n = n % 4 + 1;
            let joins = joins % 4 + 1;
            let mut cluster = growing(n, joins);
            let copying = (cluster.homes_per_get(), cluster.homes_per_key(), cluster.transfers().0);
            take_step(&mut cluster);
            let switching = (cluster.homes_per_get(), cluster.ring.phase());
            take_step(&mut cluster);
            copying == (n, n + joins, 8 * usize::from(joins))
                && switching == (n + joins, Some(Phase::Switching))
                && (cluster.homes_per_get(), cluster.ring.phase()) == (n + joins, None)
        }

        fn a_cancel_wins_against_the_next_step_and_ends_with_the_old_homes(n: u8, joins: u8) -> bool {
            let n = n % 4 + 1;
            let joins = joins % 4 + 1;
            let mut cancelled = growing(n, joins);
            let old = cancelled.ring.homes().to_vec();
            let mut advanced = cancelled.clone();
            take_step(&mut advanced);
            cancelled.cancel(&[]).unwrap();
            advanced.merge(&cancelled);
            let meanwhile = (advanced.homes_per_get(), advanced.homes_per_key());
            take_step(&mut advanced);
            meanwhile == (n, n + joins)
                && (advanced.ring.homes(), advanced.ring.phase(), advanced.homes_per_key())
                    == (&old[..], None, n)
        }
    }

    #[test]
    fn a_change_is_not_cancelled_after_the_copying_or_without_an_old_home() {
        let mut cluster = growing(2, 1);
        assert!(matches!(
            cluster.cancel(&[NodeId(1)]),
            Err(PlanError::Status { .. })
        ));
        let mut without_home = cluster.clone();
        without_home.set_status(NodeId(2), MemberStatus::Removed);
        assert_eq!(without_home.cancel(&[]), Err(PlanError::Departs(NodeId(2))));
        take_step(&mut cluster);
        assert_eq!(cluster.cancel(&[]), Err(PlanError::NotCopying));
    }
}
