//! The nodes of a cluster, by status. Statuses rarely change, so many cluster states share one roster.

use alloc::vec::Vec;

use crate::model::id::NodeId;
use crate::model::membership::MemberStatus;
use crate::model::node_map::NodeMap;

/// Each list is in ID order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    pub statuses: NodeMap<MemberStatus>,
    pub remaining: Vec<NodeId>,
    pub active: Vec<NodeId>,
    /// The members whose entries have the status `Leaving`, even if the leave was cancelled.
    pub leaving: Vec<NodeId>,
}

impl Roster {
    pub fn new(statuses: NodeMap<MemberStatus>) -> Self {
        let list = |is_listed: fn(MemberStatus) -> bool| {
            statuses
                .entries()
                .iter()
                .filter(|(_, status)| is_listed(*status))
                .map(|(node, _)| *node)
                .collect()
        };
        Self {
            remaining: list(|status| !status.is_gone()),
            active: list(MemberStatus::is_active),
            leaving: list(|status| status == MemberStatus::Leaving),
            statuses,
        }
    }
}
