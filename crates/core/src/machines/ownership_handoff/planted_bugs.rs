//! The [planted bugs](crate::model::flaw) in ownership handoff.

use alloc::vec::Vec;

use super::OwnershipHandoff;
use crate::env::cx::Cx;
use crate::model::key::Key;

impl OwnershipHandoff {
    pub(super) fn drop_unconfirmed_records(&mut self, cx: &mut Cx) {
        let Some(pass) = &mut self.pass else { return };
        pass.records
            .values_mut()
            .for_each(|transfer| transfer.unconfirmed.clear());
        let delivered: Vec<Key> = pass.records.keys().cloned().collect();
        delivered.iter().for_each(|key| self.drop_record(cx, key));
    }
}
