//! Defines the updates that the core sends to a store, and the pure function that applies them to a record.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use super::coordinate::Coordination;
use super::limits::check_growth;
use super::{Record, Stamp, Write};
use crate::compat::stamp::{join_dot_and_stamp, to_merge};
use crate::datatype::Refusal;
use crate::flaw::Flaw;
use crate::id::NodeId;
use crate::limits::Limits;
use crate::time::WallTime;
use crate::version::{Actor, Digest, Dot, Policy, Siblings};

/// A change to one record. Every update is idempotent, except that `Coordinate` issues a dot, once for each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update {
    /// The store must issue a dot for a client's write, and add the write to the record.
    Coordinate {
        /// The pointer keeps `Update` small, because every storage request is moved several times.
        write: Arc<Write>,
        /// The dot that this coordinator issued earlier for the same request. If the record knows this dot, even if
        /// only from the past of a later version, no second dot is issued.
        made: Option<Dot>,
        /// The actor for the dot if the record has no actor that may continue its count.
        mint: Actor,
        /// The first boot of this store whose actors may continue. Dots of earlier actors can be missing here although
        /// peers or clients know them: after an unclean stop, or on a copy of the disk.
        continuous_since: u64,
        past_entries_max: u32,
        /// The home that this node replaces as a fallback, if any. The record gets a hint for it.
        owed: Option<NodeId>,
        policy: Policy,
        flaw: Option<Flaw>,
    },
    /// The store must merge a state from another node into the record, and add a hint for `owed`, the home that this node
    /// replaces as a fallback.
    Merge { siblings: Siblings, owed: Option<NodeId>, policy: Policy },
    /// The store must add a hint for `home` to the existing record.
    Owe { home: NodeId },
    /// The store must replace the hint for `home`, which is no longer a home of the key, with hints for the homes in
    /// `to`. If there are none, the hint is deleted without a replacement, and this node keeps the key itself.
    Redirect { home: NodeId, to: Vec<NodeId> },
    /// This update changes nothing. Once this update is durable, all earlier updates are durable too.
    Confirm,
    /// The store must delete the record, which has the state `held`, because this node need not keep it: all homes
    /// store this state durably, or all nodes have agreed to reap this tombstone. The record stays if its state is a
    /// different one by now, or if it has hints.
    Drop { held: Digest },
    /// The store must delete the hint for `home`, because `home` durably stores the state `delivered`. The hint stays
    /// if the state of the record is a different one by now.
    Settle { home: NodeId, delivered: Digest, settled: LastHintAction },
    /// The store must rebuild a damaged record from the merged state of the other homes. If that is empty, no record is
    /// created. This is the only update that the store applies to a record that fails its checksum. It then treats the
    /// record as missing. If the record can be read again by now, the state is merged into it.
    Salvage { siblings: Siblings, policy: Policy },
    /// The store must apply an [`Update::Coordinate`], unless it leaves siblings that take more than
    /// `siblings_bytes_max`, and more than before, or more than [`SIBLINGS_MAX`](crate::version::SIBLINGS_MAX) siblings, and more than before. For a
    /// change of a data type, `siblings_bytes_max` limits the size of the resulting value instead.
    CoordinateWithin { siblings_bytes_max: u64, coordinate: Box<Update> },
    /// The store must replace the values of the existing record that have expired at `now` with their tombstones,
    /// and end the wait of stamped tombstones.
    Expire { now: WallTime, policy: Policy },
    /// The store must stamp the tombstones of the record. If they have a stamp with at least the fence `valid_from`, that one
    /// stays, and only takes over the retention.
    Stamp { stamp: Stamp, valid_from: u64 },
    /// The store must apply this change of a data type, and its counters must forget no names yet. A node that is out of touch
    /// may have counted the same requests.
    KeepingNames(Box<Update>),
}

/// Recordings contain hashes of outputs, so a stamp has the hash of its released form. The others are those that `derive` defines.
impl Hash for Update {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Coordinate {
                write,
                made,
                mint,
                continuous_since,
                past_entries_max,
                owed,
                policy,
                flaw,
            } => {
                (0_isize, write, made, mint, continuous_since, past_entries_max, owed, policy, flaw)
                    .hash(state);
            }
            Self::Merge { siblings, owed, policy } => (1_isize, siblings, owed, policy).hash(state),
            Self::Owe { home } => (2_isize, home).hash(state),
            Self::Redirect { home, to } => (3_isize, home, to).hash(state),
            Self::Confirm => 4_isize.hash(state),
            Self::Drop { held } => (5_isize, held).hash(state),
            Self::Settle { home, delivered, settled } => (6_isize, home, delivered, settled).hash(state),
            Self::Salvage { siblings, policy } => (7_isize, siblings, policy).hash(state),
            Self::CoordinateWithin { siblings_bytes_max, coordinate } => {
                (8_isize, siblings_bytes_max, coordinate).hash(state);
            }
            Self::Expire { now, policy } => (9_isize, now, policy).hash(state),
            Self::Stamp { stamp, valid_from } => to_merge(*stamp, *valid_from).hash(state),
            Self::KeepingNames(change) => (20_isize, change).hash(state),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LastHintAction {
    /// The store must keep the record, because this node is a home of the key, or because other homes may lack it.
    KeepRecord,
    /// The store must delete the record, because this node was only a fallback.
    DropRecord,
}

/// The result of an [`Update`], which the store reports to the core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The state of the key after the update.
    pub siblings: Siblings,
    /// The dot that `Coordinate` issued, now or earlier for the same request.
    pub dot: Option<Dot>,
    /// The stamp that the record has after [`Update::Stamp`].
    pub stamp: Option<Stamp>,
    /// The homes that got a new hint. Only a redirection can add more than one.
    pub newly_owed: Vec<NodeId>,
}

/// The digests of traces depend on this, so it is the hash of the released form.
impl Hash for Change {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { siblings, dot, stamp, newly_owed } = self;
        (siblings, join_dot_and_stamp(*dot, *stamp), newly_owed).hash(state);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum UpdateError {
    /// The record does not exist, or does not have the hint that the update was to delete or redirect. Each hint must
    /// be subtracted from the totals only once.
    NotFound,
    /// The record is not deleted, because its state has changed or because it has hints.
    MovedOn,
    /// The data type refuses the operation.
    Mutation(Refusal),
    /// The coordinator cannot issue a dot. The request claims to know the last possible dot of the very actor that
    /// was created for this write. No correct client does that.
    Spent,
    /// The write would make the siblings larger than the limit, or leave too many of them. `bytes` is the present size.
    SiblingsTooLarge { bytes: u64 },
}

impl Update {
    pub fn value_bytes(&self) -> u64 {
        match self {
            Self::Coordinate { write, .. } => write.value.value_bytes(),
            Self::CoordinateWithin { coordinate, .. } | Self::KeepingNames(coordinate) => {
                coordinate.value_bytes()
            }
            Self::Merge { siblings, .. } | Self::Salvage { siblings, .. } => siblings.value_bytes(),
            Self::Owe { .. }
            | Self::Redirect { .. }
            | Self::Confirm
            | Self::Drop { .. }
            | Self::Settle { .. }
            | Self::Expire { .. }
            | Self::Stamp { .. } => 0,
        }
    }

    /// Applies this update to the `stored` record. It returns the new record (`None`: the store must delete the record)
    /// and the change to report to the core. This function is pure. If it refuses the update, the store keeps the
    /// record as it is.
    pub fn apply(&self, stored: Option<&Record>) -> Result<(Option<Record>, Change), UpdateError> {
        self.apply_within(stored, &Limits::DEFAULT)
    }

    /// Does the same as [`apply`](Self::apply), with other limits than those of real nodes.
    pub fn apply_within(
        &self,
        stored: Option<&Record>,
        limits: &Limits,
    ) -> Result<(Option<Record>, Change), UpdateError> {
        let mut record = stored.cloned().unwrap_or_default();
        let mut dot = None;
        let mut stamp = None;
        let mut homes_added = Vec::new();
        let mut is_kept = true;
        match self {
            Self::Coordinate {
                write,
                made,
                mint,
                continuous_since,
                past_entries_max,
                owed: hint_home,
                policy,
                flaw,
            } => {
                let how = Coordination {
                    mint: *mint,
                    continuous_since: *continuous_since,
                    past_entries_max: *past_entries_max as usize,
                    policy: *policy,
                    limits,
                };
                let write = &*record.apply_planted_bugs(write, *mint, how.past_entries_max, *policy, *flaw);
                let known = write.dot_in(&record.siblings, *made);
                dot = Some(known.map_or_else(|| record.coordinate(write, how), Ok)?);
                homes_added = record.add_hints(*hint_home);
            }
            Self::Stamp { stamp: new, valid_from } => stamp = Some(record.set_stamp(*new, *valid_from)?),
            Self::Merge { siblings, owed: hint_home, policy } => {
                record.merge(siblings, *policy);
                homes_added = record.add_hints(*hint_home);
            }
            Self::Owe { home } if stored.is_some() => homes_added = record.add_hints([*home]),
            Self::Redirect { home, to } if record.has_hint(*home) => {
                record.hints.retain(|hint| hint != home);
                homes_added = record.add_hints(to.iter().copied());
            }
            Self::Confirm => is_kept = stored.is_some(),
            Self::Drop { held } if stored.is_some() => {
                if !record.hints.is_empty() || record.siblings.digest() != *held {
                    return Err(UpdateError::MovedOn);
                }
                is_kept = false;
            }
            Self::Settle { home, delivered, settled: after_last_hint } if record.has_hint(*home) => {
                record.delete_hint(*home, *delivered);
                is_kept = !record.hints.is_empty() || *after_last_hint == LastHintAction::KeepRecord;
            }
            Self::Expire { now, policy } if stored.is_some() => record.expire(*now, *policy),
            Self::Owe { .. }
            | Self::Redirect { .. }
            | Self::Drop { .. }
            | Self::Settle { .. }
            | Self::Expire { .. } => {
                return Err(UpdateError::NotFound);
            }
            Self::Salvage { siblings, policy } => {
                record.merge(siblings, *policy);
                is_kept = record != Record::default();
            }
            Self::KeepingNames(change) => {
                return change.apply_within(stored, &Limits { keeps_names: true, ..*limits });
            }
            Self::CoordinateWithin { siblings_bytes_max, coordinate } => {
                return coordinate.apply_up_to(*siblings_bytes_max, stored, limits);
            }
        }
        let change = Change { siblings: record.siblings.clone(), dot, stamp, newly_owed: homes_added };
        Ok((is_kept.then_some(record), change))
    }

    fn apply_up_to(
        &self,
        siblings_bytes_max: u64,
        stored: Option<&Record>,
        limits: &Limits,
    ) -> Result<(Option<Record>, Change), UpdateError> {
        let (updated, change) = self.apply_within(stored, limits)?;
        if let Some(write) = self.write() {
            let empty = Siblings::default();
            let before = stored.map_or(&empty, |record| &record.siblings);
            check_growth(write, before, &change.siblings, siblings_bytes_max)?;
        }
        Ok((updated, change))
    }

    pub fn write(&self) -> Option<&Arc<Write>> {
        match self {
            Self::Coordinate { write, .. } => Some(write),
            Self::CoordinateWithin { coordinate, .. } | Self::KeepingNames(coordinate) => coordinate.write(),
            _ => None,
        }
    }
}
