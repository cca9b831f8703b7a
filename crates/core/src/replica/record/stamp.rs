//! Lets a tombstone wait on the disk for its [retention](crate::NodeConfig::tombstone_retention), without any cost in memory.
//!
//! [`Record`] and [`Update`] cannot get further fields, so a stamp has the form of a dot that no store issues. It takes the place
//! of [`Record::last_dot`], and reaches the store as the only version of a merge. It never leaves its node.

use alloc::vec;

use super::{Record, Update, UpdateError};
use crate::id::{NodeId, RequestId, StoreId};
use crate::time::WallTime;
use crate::version::{Actor, Digest, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};

/// No member has this id.
const NO_NODE: NodeId = NodeId(0);
/// A real dot does not get this far.
const COUNTER: u64 = Dot::COUNTER_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// The low half of the digest of the tombstones. The stamp ends when the record gets another state.
    state: u64,
    /// No disk with a higher fence holds an older version of the key. 0: the members have not agreed on that.
    pub fence: u64,
    /// `None`: the wait is over.
    pub due: Option<WallTime>,
}

impl Stamp {
    pub fn new(state: Digest, fence: u64, due: WallTime) -> Self {
        Self { state: state.0 as u64, fence, due: Some(due) }
    }

    pub fn from_dot(Dot { actor, counter }: Dot) -> Option<Self> {
        let due = (actor.sequence > 0).then_some(WallTime(actor.sequence));
        (actor.node == NO_NODE && counter == COUNTER).then_some(Self {
            state: actor.store.0,
            fence: actor.boot,
            due,
        })
    }

    fn to_dot(self) -> Dot {
        let sequence = self.due.map_or(0, |due| due.0);
        Dot {
            actor: Actor { node: NO_NODE, store: StoreId(self.state), boot: self.fence, sequence },
            counter: COUNTER,
        }
    }

    /// Returns the update that sets this stamp, unless the record has one with at least the fence `valid_from`. The dot of its
    /// result is the stamp that the record then has.
    pub fn update(self, valid_from: u64) -> Update {
        let carrier = Version {
            dot: self.to_dot(),
            past: VersionVector::EMPTY,
            request: RequestId(valid_from.into()),
            written_at: WallTime(0),
            value: Value::Tombstone,
            expiry: Expiry::NEVER,
        };
        Update::Merge {
            siblings: Siblings::from_versions(vec![carrier]),
            owed: Some(NO_NODE),
            policy: Policy::KeepSiblings,
        }
    }
}

impl Update {
    /// Checks whether this update only notes how long a tombstone has to wait. It has the form of a merge, but merges nothing.
    pub fn is_stamp(&self) -> bool {
        self.stamp().is_some()
    }

    pub(super) fn stamp(&self) -> Option<(Stamp, u64)> {
        let Self::Merge { siblings, owed: Some(NO_NODE), .. } = self else { return None };
        let carrier = siblings.versions().first()?;
        Some((Stamp::from_dot(carrier.dot)?, carrier.request.0 as u64))
    }
}

impl Record {
    /// Checks whether [`ScanTombstones`](crate::storage::StorageOp::ScanTombstones) returns this record: it has only tombstones,
    /// which do not wait, and no hints.
    pub fn is_reapable(&self) -> bool {
        self.has_only_tombstones()
            && self.hints.is_empty()
            && self.stamp().is_none_or(|stamp| stamp.due.is_none())
    }

    /// Returns the time from which [`ScanExpired`](crate::storage::StorageOp::ScanExpired) returns this record: a value expires, or
    /// its tombstones have waited long enough.
    pub fn next_expiry(&self) -> Expiry {
        self.stamp().and_then(|stamp| stamp.due).map_or_else(|| self.siblings.next_expiry(), Expiry)
    }

    /// Checks whether the tombstones of this record stay only for the sake of old copies of disks.
    pub fn is_stamped(&self) -> bool {
        self.stamp().is_some()
    }

    fn has_only_tombstones(&self) -> bool {
        !self.siblings.is_empty() && !self.siblings.is_found()
    }

    fn fits(&self, stamp: &Stamp) -> bool {
        self.has_only_tombstones() && stamp.state == self.siblings.digest().0 as u64
    }

    fn stamp(&self) -> Option<Stamp> {
        Stamp::from_dot(self.last_dot?).filter(|stamp| self.fits(stamp))
    }

    pub(super) fn set_stamp(&mut self, (new, valid_from): (Stamp, u64)) -> Result<Option<Dot>, UpdateError> {
        if !self.fits(&new) {
            return Err(UpdateError::MovedOn);
        }
        self.last_dot = Some(self.stamp().filter(|old| old.fence >= valid_from).unwrap_or(new).to_dot());
        Ok(self.last_dot)
    }

    pub(super) fn end_wait(&mut self, now: WallTime) {
        if let Some(stamp) = self.stamp().filter(|stamp| stamp.due <= Some(now)) {
            self.last_dot = Some(Stamp { due: None, ..stamp }.to_dot());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        after(&record, &Stamp::new(record.siblings.digest(), fence.into(), WallTime(due)).update(1))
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
            let update = Stamp::new(tombstone(1).digest(), 300, WallTime(9)).update(valid_from.into());
            (after(&record, &update) == record) == (fence >= valid_from)
        }
    }

    #[test]
    fn a_stamp_belongs_to_one_state() {
        let merge = Update::Merge { siblings: tombstone(2), owed: None, policy: Policy::KeepSiblings };
        let changed = after(&stamped(7, 5), &merge);
        assert!(!changed.is_stamped() && changed.is_reapable());
        let late = Stamp::new(tombstone(1).digest(), 7, WallTime(5)).update(1);
        assert_eq!([late.apply(Some(&changed)), late.apply(None)], [const { Err(UpdateError::MovedOn) }; 2]);
    }
}
