//! The [planted bugs](crate::flaw) in gets.

use super::{Get, ReplicaRead};
use crate::cx::Cx;

impl Get {
    pub(super) fn is_own_copy_current(&self, cx: &Cx) -> bool {
        let is_up_to_date = |read: &ReplicaRead| {
            read.node == cx.me() && matches!(&read.reply, Some(Ok(held)) if held.is_same_set(&self.merged))
        };
        self.reads.iter().any(is_up_to_date)
    }
}
