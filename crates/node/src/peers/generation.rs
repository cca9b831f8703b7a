//! Gives a node the name of its present generation, such as `n4~2`. The data directory keeps that name.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::base_name;
use cartwheel_store::Store;

use crate::config::{Member, Settings};

impl Settings {
    /// Gives the node the name of another generation.
    pub fn rename(&mut self, name: &str) {
        self.file.node = name.into();
        self.core.node = NodeId::from_name(name);
        self.core.contact.name = name.into();
    }

    /// Lets the node ask `members` too when it joins again. Its configuration may list only itself, or nodes that have gone.
    pub fn rejoin_as(&mut self, name: &str, members: Vec<Member>) {
        self.rename(name);
        for member in members {
            let is_same = |other: &str| base_name(other) == base_name(&member.name);
            if !is_same(name) && !self.file.members.iter().any(|it| is_same(&it.name)) {
                self.core.founders.push(member.id());
                self.file.members.push(member);
            }
        }
    }

    /// Returns these settings with the generation that the data directory names. If that cannot be read, its opening says why.
    pub(crate) fn of_data(mut self) -> Self {
        if let Ok(Some(owner)) = Store::owner(&self.file.data)
            && base_name(&owner.node) == base_name(&self.file.node)
        {
            self.rename(&owner.node);
        }
        self
    }
}
