//! The state machines of the protocol. [`Node`](crate::node::Node) owns them, and passes them their inputs.

pub mod anti_entropy;
pub(crate) mod coordinator;
pub(crate) mod expire;
pub(crate) mod failure_detector;
pub(crate) mod gossip;
pub(crate) mod hinted_handoff;
pub(crate) mod inventory;
pub(crate) mod ownership_handoff;
pub(crate) mod reap;
pub mod replica;
pub(crate) mod rescue;
pub(crate) mod settings;
#[cfg(test)]
pub(crate) mod test_node;
