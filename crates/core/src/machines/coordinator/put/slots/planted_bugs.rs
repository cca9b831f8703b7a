//! The [planted bugs](crate::model::flaw) in the slots of a put.

use super::Slots;
use crate::io::quorum::HomeSet;
use crate::model::id::NodeId;

impl Slots {
    /// Returns whether `node` is a new home of a partition that is being copied.
    pub fn is_in_second_set_only(&self, node: NodeId) -> bool {
        self.slots
            .iter()
            .any(|slot| slot.home == node && slot.sets == HomeSet::Second)
    }
}
