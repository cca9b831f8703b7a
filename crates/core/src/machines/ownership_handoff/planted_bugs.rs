//! The [planted bugs](crate::model::flaw) in ownership handoff.

use alloc::vec::Vec;

use super::OwnershipHandoff;
use crate::env::cx::Cx;
use crate::model::key::Key;

impl OwnershipHandoff {
    pub(super) fn drop_unconfirmed_records(&mut self, cx: &mut Cx) {
        let Some(pass) = &mut self.pass else { return };
        for transfer in pass.records.values_mut() {
            transfer.unconfirmed.clear();
        }

        let delivered: Vec<Key> = pass.records.keys().cloned().collect();
        for key in &delivered {
            self.drop_record(cx, key);
        }
    }
}
