//! The [planted bugs](crate::model::flaw) in gets.

use super::Get;
use super::replica_read::ReplicaRead;
use crate::env::cx::Cx;

impl Get {
    pub(super) fn is_own_copy_current(&self, cx: &Cx) -> bool {
        let is_up_to_date = |read: &ReplicaRead| {
            read.node == cx.me() && matches!(&read.reply, Some(Ok(held)) if held.is_same_set(&self.merged))
        };
        self.reads.iter().any(is_up_to_date)
    }
}
