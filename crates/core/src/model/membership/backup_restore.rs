//! Adjusts the cluster state after a restore from backups. This module has no side effects.
//!
//! The nodes' backups were taken at different times, so one node's backup may contain later reports from a
//! member than that member's own backup. Those are harmful: a member that does not know one of its own boots
//! would be mistaken for a stale copy, and if it is recorded with a ring that it has not saved, ownership
//! changes would not wait for it.
//!
//! So a restored node forgets the reports of the other members, and they report again. It only remembers
//! which stores they had, so that a member that starts on an empty disk learns that it has lost one. It also
//! forgets which fence all members had saved, or all earlier backups would count as stale.
//!
//! Operators' decisions are kept. All nodes adopt the latest ones, whichever backup contains them.

use alloc::string::String;
use alloc::vec::Vec;

use super::cluster::Cluster;
use super::inventory::Copies;
use super::member::{Contact, LastBoot, Member};
use super::register::Register;
use crate::model::encodings::inventory::Author;
use crate::model::id::{NodeId, StoreId};

impl Cluster {
    /// Returns the state with which `node` starts when it is restored from a backup of this state.
    ///
    /// A restored node does not remember the boots of other members, so only a node that was not restored can
    /// detect that one of them is a stale copy.
    #[must_use]
    pub fn restored(&self, node: NodeId) -> Self {
        let forget = |(id, member): (&NodeId, &Member)| {
            let member = if *id == node {
                member.clone()
            } else {
                member.without_own_reports()
            };
            (*id, member)
        };
        let mut restored = Self {
            members: self.members.iter().map(forget).collect(),
            ..self.clone()
        };
        restored.record_restore();

        // An inventory of `FirstDisk` turns into "no complete copies" if the cluster learns of another store
        // of this node. But the backup does have the node's data. Without an inventory, that is presumed.
        if self.listed_copies(node) == Copies::FirstDisk {
            restored.remove_inventory(Author::Member, node);
        }
        restored
    }

    /// Returns whether this state may have followed `backup`, which `node` has saved. One from before an earlier
    /// restore has not, although its changes may have higher counts.
    pub fn may_follow(&self, backup: &Self, node: NodeId) -> bool {
        let knows_last_boot = |store: &StoreId| {
            let known = self.boot_log(*store).0.value;
            backup.boot_log(*store).0.value.last().is_none_or(|last| {
                let is_forgotten = known.first().is_some_and(|first| first.number > last.number);
                is_forgotten
                    || known
                        .iter()
                        .any(|boot| (boot.number, boot.nonce) == (last.number, last.nonce))
            })
        };

        let mut stores = backup
            .members
            .get(&node)
            .into_iter()
            .flat_map(|member| member.boots.keys());
        self.is_same_cluster(backup)
            && backup.id().is_none_or(|id| self.id() == Some(id))
            && stores.all(knows_last_boot)
    }

    /// Forgets the address of `node`. Until the node publishes a new one, the driver uses the address in its
    /// configuration.
    pub fn forget_address(&mut self, node: NodeId) {
        if !self.members.contains_key(&node) {
            return;
        }

        self.members.update(node, |member| {
            let name = core::mem::take(&mut member.contact.value.name);
            let value = Contact {
                name,
                address: String::new(),
            };
            member.contact = Register {
                value,
                ..Register::default()
            };
        });
    }

    /// Turns this state into that of a different cluster, called `name`, with a new ID and without the old
    /// addresses. Nodes that do this independently get the same ID.
    pub fn rename(&mut self, name: &str) {
        self.change_id(name);

        let members: Vec<NodeId> = self.members.keys().copied().collect();
        for node in members {
            self.forget_address(node);
        }
    }
}

impl Member {
    /// Returns the member's status, share, last known address and stores, without its other reports.
    fn without_own_reports(&self) -> Self {
        Self {
            status: self.status,
            // Reset the count, so that a new report from the member always replaces this one.
            contact: Register {
                value: self.contact.value.clone(),
                ..Register::default()
            },
            share: self.share.clone(),
            boots: self
                .boots
                .keys()
                .map(|store| (*store, LastBoot::default()))
                .collect(),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::model::membership::{MemberStatus, Progress, Share};
    use crate::model::ring::Ring;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    /// Returns the state of three members that have run for a while. `boot` is the number of the current boot
    /// of each store.
    fn running_cluster(boot: u64) -> Cluster {
        let mut cluster = Cluster::founded(&NODES, Ring::new(&NODES, 8, 3).unwrap(), 3, &BTreeMap::new());
        let seen = cluster.ring.version();
        for node in NODES {
            cluster.set_contact(
                node,
                &Contact {
                    name: alloc::format!("n{}", node.0),
                    address: "old".into(),
                },
            );
            cluster.members.update(node, |member| {
                member.progress.seen = seen;
                member.boots = [(StoreId(node.0), LastBoot::new(boot, boot))].into();
                member.lost.set(node, true);
            });
        }
        let again = cluster.clone();
        cluster.merge(&again);
        cluster
    }

    #[test]
    fn a_restore_forgets_the_reports_of_others_and_keeps_decisions() {
        let mut before = running_cluster(7);
        let share = Share {
            weight: 3,
            zone: "east".into(),
        };
        before.members.update(NodeId(2), |member| {
            member.status = MemberStatus::Leaving;
            member.share.set(NodeId(1), share.clone());
        });
        let after = before.restored(NodeId(1));
        assert_eq!(after.members[&NodeId(1)], before.members[&NodeId(1)]);
        let other = &after.members[&NodeId(2)];
        assert_eq!(other.boots, [(StoreId(2), LastBoot::default())].into());
        assert!(!other.lost.value && other.progress == Progress::default());
        assert_eq!(
            (other.status, &other.share.value),
            (MemberStatus::Leaving, &share)
        );
        assert_eq!(other.contact.value.address, "old");
        assert_eq!(after.id(), before.id());
    }

    /// Node n1 is restored from a later backup than n2. The merged state must not contain a boot of n2 that
    /// n2 does not know.
    #[test]
    fn restored_nodes_do_not_mistake_each_other_for_stale_copies() {
        let mut n1 = running_cluster(7).restored(NodeId(1));
        let n2 = running_cluster(4).restored(NodeId(2));
        n1.merge(&n2);
        let known = &n1.members[&NodeId(2)].boots[&StoreId(2)];
        assert!(!known.outdates(&LastBoot::new(4, 4)), "{known:?}");
    }

    #[test]
    fn a_new_cluster_has_one_new_identity_and_no_old_address() {
        let before = running_cluster(7);
        let become_test = |node: u64| {
            let mut state = before.restored(NodeId(node));
            state.rename("test");
            state
        };
        let n1 = become_test(1);
        let n2 = become_test(2);
        assert!(before.id().is_some() && n1.id().is_some());
        assert_ne!(n1.id(), before.id());
        assert_eq!(n1.id(), n2.id());
        assert!(
            n1.members
                .values()
                .all(|member| member.contact.value.address.is_empty())
        );
        assert_eq!(n1.members[&NodeId(2)].contact.value.name, "n2");
        let mut other = before.clone();
        other.rename("trial");
        assert_ne!(other.id(), n1.id());
    }
}
