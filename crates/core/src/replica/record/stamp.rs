//! Lets a tombstone wait on the disk for its [retention](crate::NodeConfig::tombstone_retention), without any cost in memory.

use super::{Record, UpdateError};
use crate::time::WallTime;
use crate::version::{Digest, Expiry};

/// The timer of a record's tombstones. It never leaves its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Stamp {
    /// The low half of the digest of the tombstones. The stamp ends when the record gets another state.
    pub(crate) state: u64,
    /// No disk with a higher fence holds an older version of the key. 0: the members have not agreed on that.
    pub fence: u64,
    /// `None`: the wait is over.
    pub due: Option<WallTime>,
}

impl Stamp {
    pub fn new(state: Digest, fence: u64, due: WallTime) -> Self {
        Self { state: state.0 as u64, fence, due: Some(due) }
    }
}

impl Record {
    /// Checks whether [`ScanTombstones`](crate::internal::StorageOp::ScanTombstones) returns this record: it has only tombstones,
    /// which do not wait, and no hints.
    pub fn is_reapable(&self) -> bool {
        self.has_only_tombstones()
            && self.hints.is_empty()
            && self.current_stamp().is_none_or(|stamp| stamp.due.is_none())
    }

    /// Returns the time from which [`ScanExpired`](crate::internal::StorageOp::ScanExpired) returns this record: a value expires, or
    /// its tombstones have waited long enough.
    pub fn next_expiry(&self) -> Expiry {
        self.current_stamp().and_then(|stamp| stamp.due).map_or_else(|| self.siblings.next_expiry(), Expiry)
    }

    /// Checks whether the tombstones of this record stay only for the sake of old copies of disks.
    pub fn is_stamped(&self) -> bool {
        self.current_stamp().is_some()
    }

    fn has_only_tombstones(&self) -> bool {
        !self.siblings.is_empty() && !self.siblings.is_found()
    }

    fn fits(&self, stamp: &Stamp) -> bool {
        self.has_only_tombstones() && stamp.state == self.siblings.digest().0 as u64
    }

    fn current_stamp(&self) -> Option<Stamp> {
        self.stamp.filter(|stamp| self.fits(stamp))
    }

    pub(super) fn set_stamp(&mut self, new: Stamp, valid_from: u64) -> Result<Stamp, UpdateError> {
        if !self.fits(&new) {
            return Err(UpdateError::MovedOn);
        }
        let stamp = self.current_stamp().filter(|old| old.fence >= valid_from).unwrap_or(new);
        self.stamp = Some(stamp);
        // The stored record has one place for both.
        self.last_dot = None;
        Ok(stamp)
    }

    pub(super) fn end_wait(&mut self, now: WallTime) {
        if let Some(stamp) = self.current_stamp().filter(|stamp| stamp.due <= Some(now)) {
            self.stamp = Some(Stamp { due: None, ..stamp });
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::id::{NodeId, RequestId, StoreId};
    use crate::internal::Update;
    use crate::version::{Actor, Dot, Policy, Siblings, Value, Version, VersionVector};

    fn tombstone(counter: u64) -> Siblings {
        let dot = Dot { actor: Actor { node: NodeId(1), store: StoreId(1), boot: 1, sequence: 1 }, counter };
        let (past, request, written_at) = (VersionVector::EMPTY, RequestId(1), WallTime(1));
        Siblings::from_versions(vec![Version {
            dot,
            past,
            request,
            written_at,
            value: Value::Tombstone,
            expiry: Expiry::NEVER,
        }])
    }

    fn after(record: &Record, update: &Update) -> Record {
        update.apply(Some(record)).unwrap().0.unwrap()
    }

    fn stamped(fence: u8, due: u64) -> Record {
        let record = Record { siblings: tombstone(1), ..Record::default() };
        let stamp = Stamp::new(record.siblings.digest(), fence.into(), WallTime(due));
        after(&record, &Update::Stamp { stamp, valid_from: 1 })
    }

    cartwheel_laws::laws! {
        fn a_tombstone_is_in_exactly_one_scan_and_waits_until_it_is_due(due: u8, now: u8) -> bool {
            let expire = Update::Expire { now: WallTime(now.into()), policy: Policy::KeepSiblings };
            let record = after(&stamped(7, u64::from(due) + 1), &expire);
            record.is_reapable() == (now > due)
                && record.is_reapable() == (record.next_expiry() == Expiry::NEVER)
                && (record.siblings, record.hints) == (tombstone(1), vec![])
        }

        fn only_a_void_stamp_is_replaced(fence: u8, valid_from: u8) -> bool {
            let record = stamped(fence, 5);
            let update = Update::Stamp { stamp: Stamp::new(tombstone(1).digest(), 300, WallTime(9)), valid_from: valid_from.into() };
            (after(&record, &update) == record) == (fence >= valid_from)
        }
    }

    #[test]
    fn a_stamp_belongs_to_one_state() {
        let merge = Update::Merge { siblings: tombstone(2), owed: None, policy: Policy::KeepSiblings };
        let changed = after(&stamped(7, 5), &merge);
        assert!(!changed.is_stamped() && changed.is_reapable());
        let late = Update::Stamp { stamp: Stamp::new(tombstone(1).digest(), 7, WallTime(5)), valid_from: 1 };
        assert_eq!([late.apply(Some(&changed)), late.apply(None)], [const { Err(UpdateError::MovedOn) }; 2]);
    }
}
