//! Gets that need more than R replies, because those R may all have missed a delete.

use super::{Get, GetCaller};
use crate::coordinator::conditional::ReadPurpose;
use crate::cx::Cx;
use crate::id::OpId;

impl Get {
    /// Returns whether this is the read before an update of a data type, which must see every acknowledged
    /// delete. Under a sloppy quorum any R homes may have missed one, so it reads from all homes and the
    /// first fallback.
    pub(super) fn is_read_before_update(&self) -> bool {
        matches!(&self.caller, Some(GetCaller::Put(put)) if matches!(put.purpose, ReadPurpose::CatchUp))
    }

    /// Asks all homes if only recovering members have returned the value, because those may have forgotten
    /// its delete when they lost their disks. Returns `true` if the other replies are needed.
    pub(super) fn double_check_stale_homes(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let is_doubtful =
            self.tally.by().iter().all(|node| cx.env.cluster.is_lost(*node)) && self.merged.is_found();
        if is_doubtful {
            self.send_all_delayed_reads(cx, op);
        }
        is_doubtful
    }
}
