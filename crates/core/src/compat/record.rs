//! The released form of records and their updates.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Frozen;
use crate::internal::{self, frozen_enum};
use crate::model::encodings::stamp::{
    from_merge, join_dot_and_stamp, join_in_record, split_dot_and_stamp, split_in_record, to_merge,
};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::record::{LastHintAction, UpdateError, Write};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Digest, Dot, Expiry, Policy, Siblings};

/// Everything that a store keeps for one key. Only [`Update::apply`] changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Record {
    /// The state of the key. This is the only part that the node sends to other nodes.
    pub siblings: Siblings,
    /// The last dot that this store issued for the key, or a [retention timestamp](Self::is_stamped) that
    /// encodes it.
    pub last_dot: Option<Dot>,
    /// The homes that still lack the state of this record, sorted and without duplicates.
    pub hints: Vec<NodeId>,
}

impl Record {
    /// Returns whether [`ScanTombstones`](crate::compat::storage::StorageOp::ScanTombstones) returns this
    /// record.
    pub fn is_reapable(&self) -> bool {
        self.clone().into_open().is_reapable()
    }

    /// Returns the time from which [`ScanExpired`](crate::compat::storage::StorageOp::ScanExpired) returns
    /// this record.
    pub fn next_expiry(&self) -> Expiry {
        let due = self
            .clone()
            .into_open()
            .current_stamp()
            .and_then(|stamp| stamp.due);
        due.map_or_else(|| self.siblings.next_expiry(), Expiry)
    }

    /// Returns whether the tombstones of this record have a retention timestamp, and are only kept in case a
    /// node restarts on a stale disk.
    pub fn is_stamped(&self) -> bool {
        self.clone().into_open().is_stamped()
    }

    fn of(record: internal::Record) -> Self {
        Self {
            last_dot: join_in_record(&record),
            siblings: record.siblings,
            hints: record.hints,
        }
    }

    fn into_open(self) -> internal::Record {
        let (last_dot, stamp) = split_in_record(self.last_dot, &self.siblings);
        internal::Record {
            siblings: self.siblings,
            last_dot,
            stamp,
            hints: self.hints,
        }
    }
}

/// The result of an [`Update`], which the store reports to the core.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Change {
    /// The state of the key after the update.
    pub siblings: Siblings,
    /// The dot that [`Update::Coordinate`] issued, now or for an earlier attempt of the same request.
    pub dot: Option<Dot>,
    /// The homes that got a new hint.
    pub newly_owed: Vec<NodeId>,
}

impl Change {
    fn of(change: internal::Change) -> Self {
        Self {
            siblings: change.siblings,
            dot: join_dot_and_stamp(change.dot, change.stamp),
            newly_owed: change.newly_owed,
        }
    }
}

impl Frozen for Change {
    type Open = internal::Change;

    fn into_open(self) -> Self::Open {
        let (dot, stamp) = split_dot_and_stamp(self.dot);
        Self::Open {
            siblings: self.siblings,
            dot,
            stamp,
            newly_owed: self.newly_owed,
        }
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        Some(Self::of(open))
    }
}

frozen_enum! {
    /// A change to one record. A store does not need to inspect it, but only calls [`Update::apply`].
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    pub enum Update for internal::Update {
        /// Issues a dot for a client's `write`, and adds the new version to the record under `policy`.
        ///
        /// - `made`: the dot that was issued for an earlier attempt of the request. If the record contains
        ///   it, even if only in a causal history, no second dot is issued.
        /// - `mint`: the actor to use if the record has none that may continue.
        /// - `continuous_since`: the first boot of this store whose actors may continue.
        /// - `past_entries_max`: the length to which the causal history is pruned.
        /// - `owed`: the home to store a hint for, if this node is a fallback.
        /// - `flaw`: a planted bug, which only tests set.
        Coordinate {
            write: Arc<Write>,
            made: Option<Dot>,
            mint: Actor,
            continuous_since: u64,
            past_entries_max: u32,
            owed: Option<NodeId>,
            policy: Policy,
            flaw: Option<Flaw>,
        },
        /// Merges `siblings` from another node into the record under `policy`. Adds a hint for the home
        /// `owed`, if there is one.
        Merge { siblings: Siblings, owed: Option<NodeId>, policy: Policy },
        /// Adds a hint for `home` to an existing record.
        Owe { home: NodeId },
        /// Replaces the hint for `home`, which is no longer a home of the key, with hints for the nodes in
        /// `to`.
        Redirect { home: NodeId, to: Vec<NodeId> },
        /// Changes nothing. Once it is durable, all earlier updates are too.
        Confirm,
        /// Deletes the record, if its state still has the digest `held` and it has no hints.
        Drop { held: Digest },
        /// Deletes the hint for `home`, if the state still has the digest `delivered`. `settled` decides
        /// whether the record outlives its last hint.
        Settle { home: NodeId, delivered: Digest, settled: LastHintAction },
        /// Rebuilds a damaged record from `siblings`, the state of the other homes, merging under `policy`.
        /// This is the only update that a store applies to a record that fails its checksum, which it then
        /// treats as missing.
        Salvage { siblings: Siblings, policy: Policy },
        /// Applies the update `coordinate`, unless the siblings would grow beyond `siblings_bytes_max` or
        /// [`SIBLINGS_MAX`](crate::model::version::SIBLINGS_MAX). For a data type operation,
        /// `siblings_bytes_max` limits the resulting value instead.
        CoordinateWithin { siblings_bytes_max: u64, coordinate: Box<Update> as frozen },
        /// Replaces the values that have expired at `now` with tombstones, under `policy`. Also makes
        /// retained tombstones reapable again.
        Expire { now: WallTime, policy: Policy },
    }
    after_opening = |update| from_merge(&update).unwrap_or(update);
    before_freezing = |update| match update {
        internal::Update::Stamp { stamp, valid_from } => to_merge(stamp, valid_from),
        internal::Update::KeepingNames(change, _) => *change,
        other => other,
    };
}

impl Update {
    /// Applies this update to the `stored` record.
    ///
    /// Returns the new record, or `None` if the store must delete it, and the change to report to the core.
    /// After an error, the store leaves the record unchanged.
    pub fn apply(&self, stored: Option<&Record>) -> Result<(Option<Record>, Change), UpdateError> {
        let stored = stored.cloned().map(Record::into_open);
        let (record, change) = self.clone().into_open().apply(stored.as_ref())?;
        Ok((record.map(Record::of), Change::of(change)))
    }

    /// Returns the total size of the values in this update, in bytes.
    pub fn value_bytes(&self) -> u64 {
        self.clone().into_open().value_bytes()
    }

    /// Returns the client's write, if this update coordinates one.
    pub fn write(&self) -> Option<&Arc<Write>> {
        match self {
            Self::Coordinate { write, .. } => Some(write),
            Self::CoordinateWithin { coordinate, .. } => coordinate.write(),
            _ => None,
        }
    }

    /// Returns whether this update only sets the retention timestamp of a tombstone. Such an update looks
    /// like a merge, but merges nothing.
    pub fn is_stamp(&self) -> bool {
        matches!(self.clone().into_open(), internal::Update::Stamp { .. })
    }
}
