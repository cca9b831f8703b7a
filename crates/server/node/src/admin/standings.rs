//! What the nodes have said, just before a membership change, about whether it is safe.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::RollCall;

use crate::config::founders::Founders;

#[derive(Debug, Default)]
pub(crate) struct Standings {
    pub roll: RollCall,
    pub founders: BTreeMap<NodeId, Founders>,
}
