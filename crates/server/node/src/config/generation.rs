//! A node's generation: the suffix in a name such as `n4~2`, with which a node that has left can rejoin. The
//! data directory stores the full name.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::base_name;
use cartwheel_store::Store;

use crate::config::{Member, Settings};
use cartwheel_driver::peers::endpoint::Endpoint;

impl Settings {
    /// Renames the node to another generation.
    pub fn rename(&mut self, name: &str) {
        self.file.node = name.into();
        self.core.node = NodeId::from_name(name);
        self.core.contact.name = name.into();
    }

    /// Renames the node, and adds `members` to the nodes that it contacts to rejoin. Its configuration may
    /// list only itself, or nodes that have left.
    pub(crate) fn rejoin_as(&mut self, name: &str, members: Vec<(String, Endpoint)>) {
        self.rename(name);
        for (other, peer) in members {
            let member = Member::new(other, peer);
            let is_same = |other: &str| base_name(other) == base_name(&member.name);
            if !is_same(name) && !self.file.members.iter().any(|listed| is_same(&listed.name)) {
                self.core.founders.push(member.id());
                self.file.members.push(member);
            }
        }
    }

    /// Returns these settings with the generation recorded in the data directory. A read error is ignored
    /// here, because opening the store reports it.
    pub(crate) fn of_data(mut self) -> Self {
        if let Ok(Some(owner)) = Store::owner(&self.file.data)
            && base_name(&owner.node) == base_name(&self.file.node)
        {
            self.rename(&owner.node);
        }
        self
    }
}
