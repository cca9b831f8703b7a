//! A key's preference list, with the names that Riak's clients expect.

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_riak::pb::message::RpbBucketKeyPreflistItem;
use cartwheel_riak::pb::preference_list;

use super::Server;
use crate::config::addresses::Addresses;

impl Server {
    pub(super) fn preference_list_of(&self, key: &Key) -> Vec<RpbBucketKeyPreflistItem> {
        preference_list(&self.node.status(), key, |node| self.riak_name(node))
    }

    /// Returns a node's name for Riak clients, as `riak@HOST`, since they use the part after `@` as the host.
    /// A name that already contains `@` is returned unchanged.
    fn riak_name(&self, node: NodeId) -> String {
        let name = self.peers.name(node);
        let status = self.node.status();
        let member = status.cluster().members.get(&node);
        match member.and_then(|member| Addresses::parse(&member.contact.value.address)) {
            Some(Addresses { peer, .. }) if !name.contains('@') => format!("riak@{}", peer.host_and_port().0),
            _ => name,
        }
    }
}
