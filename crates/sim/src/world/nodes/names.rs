//! Reuse of a departed node's name and address by a joining node. Reports still identify each node by its
//! number.

use std::collections::BTreeMap;

use cartwheel_core::membership::{Callee, base_name, member_name, next_name};
use cartwheel_core::message::Message;

use crate::util::index::NodeIndex;

/// The names of the nodes that have reused another node's name.
#[derive(Debug, Default)]
pub(crate) struct Names(BTreeMap<NodeIndex, String>);

impl Names {
    pub fn of(&self, node: NodeIndex) -> String {
        self.0.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    fn is_known(&self, name: &str) -> bool {
        name == base_name(name) || self.0.values().any(|known| known == name)
    }

    /// Returns the latest generation of `name`, which is what an operator or a configuration means by it.
    pub fn latest(&self, name: &str) -> String {
        member_name(name, |candidate| self.is_known(candidate))
    }

    /// Returns the node that now listens at the address of `node`, if it is a different one.
    pub fn heir(&self, node: NodeIndex) -> Option<NodeIndex> {
        if self.0.is_empty() {
            return None;
        }

        let latest = self.latest(base_name(&self.of(node)));
        self.0
            .iter()
            .find(|(heir, name)| **heir != node && **name == latest)
            .map(|(heir, _)| *heir)
    }

    /// Gives `heir` the next generation of the name of `gone`.
    pub fn pass_on(&mut self, gone: NodeIndex, heir: NodeIndex) {
        let name = next_name(&self.of(gone), |candidate| self.is_known(candidate));
        self.0.insert(heir, name);
    }

    /// Returns the node that receives a message that `from` addressed to `called`. A real node rejects a
    /// connection from itself.
    pub fn receiver(&self, from: NodeIndex, called: NodeIndex, message: &Message) -> NodeIndex {
        if let Some(heir) = self.heir(called)
            && heir != from
            && let Some(callee) = Callee::of(&self.of(called), &self.of(heir))
            && callee.accepts(message)
        {
            return heir;
        }
        called
    }
}
