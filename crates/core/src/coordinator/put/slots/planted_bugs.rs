//! Contains the bodies of the [planted bugs](crate::flaw) in the slots of a put.

use super::Slots;
use crate::coordinator::quorum::HomeSet;
use crate::id::NodeId;

impl Slots {
    /// While a partition is copied, this is true of its new homes.
    pub fn is_in_second_set_only(&self, node: NodeId) -> bool {
        self.slots.iter().any(|slot| slot.home == node && slot.sets == HomeSet::Second)
    }
}
