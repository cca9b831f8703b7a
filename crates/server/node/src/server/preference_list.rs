//! A key's preference list, in the form that Riak's clients expect.

use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::NodeId;
use cartwheel_riak::pb::message::RpbBucketKeyPreflistItem;

use super::Server;
use crate::config::addresses::Addresses;

impl Server {
    /// Returns the preference list for `key`: its homes in order, with fallbacks in place of suspected ones.
    pub(super) fn preference_list_of(&self, key: &Key) -> Vec<RpbBucketKeyPreflistItem> {
        let status = self.node.status();
        let ring = &status.cluster().ring;
        let n = status.effective_props(&Bucket::of(key)).n;
        let first = ring.partition(key.token()).index();
        let list = ring.preference_list(key.token(), n);
        let suspected = status.suspected();
        let mut fallbacks = list.fallbacks().iter().filter(|node| !suspected.contains(node));
        let owners = ring.owners();

        let mut items = Vec::new();
        for (position, home) in list.homes().iter().enumerate() {
            let is_home = !suspected.contains(home);
            let node = if is_home { Some(home) } else { fallbacks.next() };
            let Some(&node) = node else { continue };

            // Find the first partition that `home` owns, starting from the key's partition.
            let steps = (0..owners.len()).find(|step| owners[(first + step) % owners.len()] == *home);
            let partition = (first + steps.unwrap_or(position)) % owners.len();
            items.push(RpbBucketKeyPreflistItem {
                partition: partition as i64,
                node: self.riak_name(node).into(),
                primary: is_home,
            });
        }
        items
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
