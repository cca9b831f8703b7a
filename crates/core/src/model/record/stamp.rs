//! Retention timestamps, which let a tombstone wait out its
//! [retention](crate::Config::tombstone_retention) on disk, without using memory.

use core::time::Duration;

use super::{Record, UpdateError};
use crate::model::time::WallTime;
use crate::model::version::Digest;

/// The retention timestamp of a record's tombstones. It is never sent to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Stamp {
    /// The low half of the digest of the tombstones. The stamp is void once the state of the record changes.
    pub state: u64,
    /// No disk with a higher fence has an older version of the key. 0 if the members have not agreed on that.
    pub fence: u64,
    /// When the retention started. `None` if the stamp was written by release 803ff86f, which does not record
    /// it.
    pub since: Option<WallTime>,
    /// When the retention ends under the latest setting, for stores that cannot scan by `since`. `None` if it
    /// is over.
    pub due: Option<WallTime>,
}

impl Stamp {
    pub fn new(state: Digest, fence: u64, now: WallTime, retention: Duration) -> Self {
        let due = WallTime(now.0.saturating_add(retention.as_micros() as u64));
        Self {
            state: state.0 as u64,
            fence,
            since: Some(now),
            due: Some(due),
        }
    }

    /// Returns this stamp with the retention period of `new`, as of the time of `new`. If its start is
    /// unknown, the retention starts then.
    fn continued(self, new: Self) -> Self {
        let Some(now) = new.since else { return self };
        let Some(new_due) = new.due else { return self };

        let since = self.since.unwrap_or(now);
        let retention = new_due.0.saturating_sub(now.0);
        let due = WallTime(since.0.saturating_add(retention));
        Self {
            since: Some(since),
            due: (due > now).then_some(due),
            ..self
        }
    }
}

impl Record {
    /// Returns whether [`ScanTombstones`](crate::storage::StorageOp::ScanTombstones) returns this record: it
    /// has only tombstones, no hints, and no retention in progress.
    pub fn is_reapable(&self) -> bool {
        self.has_only_tombstones()
            && self.hints.is_empty()
            && self.current_stamp().is_none_or(|stamp| stamp.due.is_none())
    }

    /// Returns when the retention of this record's tombstones started, if it is in progress. An unknown start
    /// counts as long ago.
    pub fn waits_since(&self) -> Option<WallTime> {
        let stamp = self
            .stamp
            .filter(|stamp| stamp.due.is_some() && self.fits(stamp))?;
        Some(stamp.since.unwrap_or_default())
    }

    /// Returns whether [`ScanExpired`](crate::storage::StorageOp::ScanExpired) with these times returns this
    /// record.
    pub fn is_due(&self, now: WallTime, stamped_by: WallTime) -> bool {
        // The time is compared first, because `waits_since` computes a digest.
        let is_old = self
            .stamp
            .is_some_and(|stamp| stamp.since.unwrap_or_default() <= stamped_by);
        self.siblings.next_expiry().is_due(now) || (is_old && self.waits_since().is_some())
    }

    /// Returns whether the tombstones of this record are only kept in case a node restarts on a stale disk.
    pub(crate) fn is_stamped(&self) -> bool {
        self.current_stamp().is_some()
    }

    fn has_only_tombstones(&self) -> bool {
        !self.siblings.is_empty() && !self.siblings.is_found()
    }

    /// Returns whether `stamp` was made for the tombstones that this record has now.
    fn fits(&self, stamp: &Stamp) -> bool {
        self.has_only_tombstones() && stamp.state == self.siblings.digest().0 as u64
    }

    pub(crate) fn current_stamp(&self) -> Option<Stamp> {
        self.stamp.filter(|stamp| self.fits(stamp))
    }

    pub(super) fn set_stamp(&mut self, new: Stamp, valid_from: u64) -> Result<Stamp, UpdateError> {
        if !self.fits(&new) {
            return Err(UpdateError::MovedOn);
        }

        let stamp = match self.current_stamp() {
            Some(old) if old.fence >= valid_from => old.continued(new),
            _ => new,
        };
        self.stamp = Some(stamp);
        Ok(stamp)
    }

    /// Makes the tombstones visible to the reaper's scans again. If that is too early, the next stamp
    /// continues the retention.
    pub(super) fn end_wait(&mut self) {
        self.stamp = self.current_stamp().map(|stamp| Stamp { due: None, ..stamp });
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use alloc::vec;

    use super::*;
    use crate::model::id::{NodeId, RequestId, StoreId};
    use crate::model::record::{Update, Write};
    use crate::model::version::{
        Actor, Context, Dot, Expiry, Policy, Pruning, Siblings, Value, Version, VersionVector,
    };

    fn tombstone(counter: u64) -> Siblings {
        let dot = Dot {
            actor: Actor {
                node: NodeId(1),
                store: StoreId(1),
                boot: 1,
                sequence: 1,
            },
            counter,
        };
        let past = VersionVector::EMPTY;
        let request = RequestId(1);
        let written_at = WallTime(1);
        Siblings::from_versions(vec![Version {
            dot,
            past,
            request,
            written_at,
            value: Value::Tombstone,
            expiry: Expiry::NEVER,
            removed: Default::default(),
        }])
    }

    fn after(record: &Record, update: &Update) -> Record {
        update.apply(Some(record)).unwrap().0.unwrap()
    }

    fn stamp(fence: u64, now: u64, retention_us: u64) -> Update {
        let stamp = Stamp::new(
            tombstone(1).digest(),
            fence,
            WallTime(now),
            Duration::from_micros(retention_us),
        );
        Update::Stamp { stamp, valid_from: 1 }
    }

    fn stamped(fence: u8, since: u64) -> Record {
        let siblings = tombstone(1);
        let record = Record {
            last_dot: Some(siblings.versions()[0].dot),
            siblings,
            ..Record::default()
        };
        after(&record, &stamp(fence.into(), since, 100))
    }

    fn woken(record: &Record) -> Record {
        after(
            record,
            &Update::Expire {
                now: WallTime(1),
                policy: Policy::KeepSiblings,
            },
        )
    }

    cartwheel_laws::laws! {
        fn the_present_retention_decides_when_the_wait_is_over(since: u8, waited: u8, retention: u8) -> bool {
            let now = u64::from(since) + u64::from(waited);
            let record = after(&woken(&stamped(7, since.into())), &stamp(8, now, retention.into()));
            record.is_reapable() == (waited >= retention)
                && record.waits_since() == (waited < retention).then_some(WallTime(since.into()))
                && record.stamp.is_some_and(|stamp| stamp.fence == 7)
        }

        fn only_a_void_stamp_is_replaced(fence: u8, valid_from: u8) -> bool {
            let record = stamped(fence, 5);
            let stamp = Stamp::new(tombstone(1).digest(), 300, WallTime(9), Duration::from_micros(100));
            let update = Update::Stamp { stamp, valid_from: valid_from.into() };
            (after(&record, &update) == record) == (fence >= valid_from)
        }
    }

    #[test]
    fn waiting_leaves_the_last_dot_alone() {
        let record = stamped(7, 5);
        let dot = Some(tombstone(1).versions()[0].dot);
        assert_eq!([record.last_dot, woken(&record).last_dot], [dot; 2]);
    }

    #[test]
    fn a_wait_without_a_beginning_begins_again() {
        let mut record = stamped(7, 5);
        record.stamp = record.stamp.map(|stamp| Stamp { since: None, ..stamp });
        assert!(record.is_due(WallTime(0), WallTime(0)));
        assert_eq!(
            after(&woken(&record), &stamp(8, 900, 10)).waits_since(),
            Some(WallTime(900))
        );
    }

    #[test]
    fn a_blind_write_from_a_slow_clock_is_later_than_the_retained_tombstone_that_it_replaces() {
        let deleted = Version {
            written_at: WallTime(50),
            ..tombstone(1).versions()[0].clone()
        };
        let siblings = Siblings::from_versions(vec![deleted.clone()]);
        let stamp = Stamp::new(siblings.digest(), 7, WallTime(60), Duration::from_micros(100));
        let record = Record {
            siblings,
            ..Record::default()
        };
        let record = after(&record, &Update::Stamp { stamp, valid_from: 1 });

        let write = Write {
            request: RequestId(2),
            context: Context::EMPTY,
            value: Value::Data("milk".into()).into(),
            written_at: WallTime(3),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        let put = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(9),
                ..deleted.dot.actor
            },
            continuous_since: 0,
            past_entries_max: 10,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        let written = after(&record, &put).siblings;

        assert_eq!(written.versions().len(), 1);
        assert_eq!(written.latest_time(), Some(WallTime(51)));
    }

    #[test]
    fn a_stamp_belongs_to_one_state() {
        let merge = Update::Merge {
            siblings: tombstone(2),
            hint_home: None,
            policy: Policy::KeepSiblings,
            writer: None,
        };
        let changed = after(&stamped(7, 5), &merge);
        assert!(!changed.is_stamped() && changed.is_reapable());
        let late = stamp(7, 5, 9);
        assert_eq!(
            [late.apply(Some(&changed)), late.apply(None)],
            [const { Err(UpdateError::MovedOn) }; 2]
        );
    }
}
