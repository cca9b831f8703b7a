//! A key's preference list, with the names that Riak's clients expect.

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_driver::State;
use cartwheel_riak::pb::message::RpbBucketKeyPreflistItem;
use cartwheel_riak::pb::preference_list;

use cartwheel_driver::peers::addresses::Addresses;

pub(crate) fn preference_list_of(state: &State, key: &Key) -> Vec<RpbBucketKeyPreflistItem> {
    preference_list(&state.node.status(), key, |node| riak_name(state, node))
}

/// Returns a node's name for Riak clients, as `riak@HOST`, since they use the part after `@` as the host.
/// A name that already contains `@` is returned unchanged.
fn riak_name(state: &State, node: NodeId) -> String {
    let name = state.peers.name(node);
    let status = state.node.status();
    let member = status.cluster().members.get(&node);
    match member.and_then(|member| Addresses::parse(&member.contact.value.address)) {
        Some(Addresses { peer, .. }) if !name.contains('@') => format!("riak@{}", peer.host_and_port().0),
        _ => name,
    }
}
