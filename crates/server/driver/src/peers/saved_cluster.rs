//! The cluster state that this node last sent to its store. The handshake uses it to recognize nodes from
//! another cluster.

use std::sync::Arc;

use cartwheel_core::id::{ClusterId, NodeId};
use cartwheel_core::membership::{BootId, Cluster};
use parking_lot::RwLock;

/// Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct SavedCluster(Arc<RwLock<Option<Arc<Cluster>>>>);

impl SavedCluster {
    pub fn new(cluster: Option<Arc<Cluster>>) -> Self {
        Self(Arc::new(RwLock::new(cluster)))
    }

    pub fn replace(&self, cluster: Arc<Cluster>) {
        *self.0.write() = Some(cluster);
    }

    pub fn load(&self) -> Option<Arc<Cluster>> {
        self.0.read().clone()
    }

    /// Returns `None` until the identity is settled.
    pub fn id(&self) -> Option<ClusterId> {
        self.load()?.id()
    }

    pub fn has_left(&self, node: &str) -> bool {
        self.load()
            .is_some_and(|cluster| cluster.is_gone(NodeId::from_name(node)))
    }

    /// Returns whether `node` has been a member of this cluster with the store in `boot`. Such a node belongs
    /// to this cluster, whatever identity it reports.
    pub fn knows_store(&self, node: &str, boot: Option<BootId>) -> bool {
        let Some(cluster) = self.load() else { return false };
        let Some(boot) = boot else { return false };
        let member = cluster.members.get(&NodeId::from_name(node));
        member.is_some_and(|member| member.boots.contains_key(&boot.store))
    }
}
