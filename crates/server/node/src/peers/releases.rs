//! Recognizes peers whose release is too old to work with.
//!
//! A peer that states its release in the handshake is recent enough. Release 0.1.5 states none, and has the
//! same handshake as the two releases before it. Only the features in its own entry of the cluster state tell
//! it apart, so such a peer is accepted until its gossip shows that entry.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{BootId, Cluster, Feature};
use cartwheel_core::message::{MembershipMessage, Message};
use parking_lot::Mutex;

use crate::peers::saved_cluster::SavedCluster;

pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Without TLS, a caller can claim any name.
const OLD_PEERS_MAX: usize = 1024;

/// The reason why the named node is refused.
#[derive(Debug, thiserror::Error)]
#[error("{0} is too old: it runs a release before 0.1.5, and must be upgraded through 0.1.5")]
pub(crate) struct TooOld(pub String);

/// Returns whether `message` shows that its sender `from` runs a release before 0.1.5.
///
/// A node updates its entry when it becomes ready. Until then, the entry is that of the release which last
/// ran on its disk, and proves nothing. The same goes for any copy of the entry that the node has not confirmed.
pub(crate) fn shows_old_release(from: NodeId, message: &Message, saved: &SavedCluster) -> bool {
    match message {
        Message::Membership(MembershipMessage::State { cluster, ready: true }) => {
            has_old_entry(cluster, from)
        }
        Message::Membership(
            MembershipMessage::Digest { digest, ready: true }
            | MembershipMessage::Greeting {
                digest, ready: true, ..
            },
        ) => saved
            .load()
            .is_some_and(|cluster| has_old_entry(&cluster, from) && cluster.digest() == *digest),
        _ => false,
    }
}

fn has_old_entry(cluster: &Cluster, node: NodeId) -> bool {
    let Some(member) = cluster.members.get(&node) else {
        return false;
    };
    // A former member no longer updates its entry.
    !cluster.is_gone(node) && !member.contact.value.announces(Feature::PendingChanges)
}

/// The processes that have shown an old release. Each is refused until its node restarts.
#[derive(Debug, Default)]
pub(crate) struct OldPeers(Mutex<BTreeMap<NodeId, Option<BootId>>>);

impl OldPeers {
    pub fn insert(&self, node: NodeId, boot: Option<BootId>) {
        let mut peers = self.0.lock();
        if peers.len() == OLD_PEERS_MAX {
            peers.pop_first();
        }
        peers.insert(node, boot);
    }

    /// Forgets `node` if it calls from another process, which may run another release.
    pub fn on_call(&self, node: NodeId, boot: Option<BootId>) {
        let mut peers = self.0.lock();
        if peers.get(&node) != Some(&boot) {
            peers.remove(&node);
        }
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.0.lock().contains_key(&node)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use cartwheel_core::membership::{ClusterDigest, Contact, MemberStatus};
    use cartwheel_core::ring::Ring;

    use super::*;

    pub const ADDRESS_OF_0_1_4: &str = "peer=127.0.0.1:1,requests=logged,forward=offer,ring=homes";
    pub const ADDRESS_OF_0_1_5: &str =
        "peer=127.0.0.1:1,requests=logged,changes=pending,forward=offer,ring=homes";

    fn n1() -> NodeId {
        NodeId::from_name("n1")
    }

    /// Returns a cluster whose only member is n1.
    pub fn cluster(address: &str) -> Cluster {
        let ring = Ring::new(&[n1()], 8, 1).expect("a ring");
        let mut cluster = Cluster::founded(&[n1()], ring, 1, &BTreeMap::new());
        let contact = Contact {
            name: "n1".into(),
            address: address.into(),
        };
        cluster.set_contact(n1(), &contact);
        cluster
    }

    pub fn state(cluster: Cluster, ready: bool) -> Message {
        let cluster = Arc::new(cluster);
        Message::Membership(MembershipMessage::State { cluster, ready })
    }

    #[test]
    fn only_the_own_entry_of_a_ready_member_counts() {
        let is_old = |from, message| shows_old_release(from, &message, &SavedCluster::default());
        let old = cluster(ADDRESS_OF_0_1_4);
        assert!(is_old(n1(), state(old.clone(), true)));
        assert!(!is_old(n1(), state(cluster(ADDRESS_OF_0_1_5), true)));
        assert!(!is_old(n1(), state(old.clone(), false)));
        assert!(!is_old(NodeId::from_name("n2"), state(old.clone(), true)));

        let mut removed = old;
        removed
            .members
            .update(n1(), |member| member.status = MemberStatus::Removed);
        assert!(!is_old(n1(), state(removed, true)));
    }

    #[test]
    fn a_saved_entry_counts_only_if_the_ready_peer_has_the_same_state() {
        let old = Arc::new(cluster(ADDRESS_OF_0_1_4));
        let saved = SavedCluster::new(Some(Arc::clone(&old)));
        let is_old = |digest: ClusterDigest, ready| {
            let message = Message::Membership(MembershipMessage::Digest { digest, ready });
            shows_old_release(n1(), &message, &saved)
        };
        assert!(is_old(old.digest(), true));
        assert!(!is_old(old.digest(), false));
        assert!(!is_old(cluster(ADDRESS_OF_0_1_5).digest(), true));
    }
}
