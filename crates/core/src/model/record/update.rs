//! The updates that the core sends to a store, and the pure function that applies them to a record.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::coordinate::Coordination;
use super::limits::{check_growth, check_operation};
use super::{Cutoff, Provenance, Record, Stamp, Write, Writer};
use crate::model::datatype::Refusal;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::limits::{KeptIds, Limits};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Digest, Dot, Policy, Pruning, Siblings, Value};

/// A change to one record. Every update is idempotent, except that `Coordinate` issues a dot, once for each
/// request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Update {
    /// Issues a dot for a client's write, and adds the new version to the record.
    Coordinate {
        /// Behind a pointer to keep `Update` small, because every storage request is moved several times.
        write: Arc<Write>,
        /// The dot that was issued for an earlier attempt of the request. If the record contains it, even if
        /// only in a causal history, no second dot is issued.
        earlier_dot: Option<Dot>,
        /// The actor to use if the record has none that may continue.
        new_actor: Actor,
        /// The first boot of this store whose actors may continue. After a crash, or on a copy of the disk,
        /// the store may lack dots of earlier actors that peers or clients have seen.
        continuous_since: u64,
        past_entries_max: u32,
        pruning: Pruning,
        /// The home to store a hint for, if this node is a fallback.
        hint_home: Option<NodeId>,
        policy: Policy,
        flaw: Option<Flaw>,
        /// If set, the write is rejected if the siblings would grow, and exceed this size or
        /// [`SIBLINGS_MAX`](crate::model::version::SIBLINGS_MAX). For a data type operation, it limits the
        /// size of the resulting value instead.
        bytes_max: Option<u64>,
        /// The request IDs that a data type keeps beyond the usual ones, because an unreachable node may have
        /// applied the same requests.
        kept_ids: Option<KeptIds>,
        /// If set, the record keeps what a rescue needs to know about this update.
        writer: Option<Writer>,
    },
    /// Merges a state from another node into the record. Adds a hint for the home `hint_home`, if this node is its
    /// fallback.
    Merge {
        siblings: Siblings,
        hint_home: Option<NodeId>,
        policy: Policy,
        /// As for `Coordinate`.
        writer: Option<Writer>,
    },
    /// Adds a hint for `home` to an existing record.
    AddHint { home: NodeId },
    /// Replaces the hint for `home`, which is no longer a home of the key, with hints for the homes in `to`.
    /// If there are none, the hint is deleted, and this node keeps the key itself.
    Redirect { home: NodeId, to: Vec<NodeId> },
    /// Changes nothing. Once it is durable, all earlier updates are too.
    Confirm,
    /// Deletes the record, because all homes have durably stored the state `held`, or all nodes have agreed
    /// to reap this tombstone. The record stays if its state has changed since, or if it has hints.
    Drop { held: Digest },
    /// Deletes the hint for `home`, which has durably stored the state `delivered`. The hint stays if the
    /// state of the record has changed since.
    DeleteHint {
        home: NodeId,
        delivered: Digest,
        settled: LastHintAction,
    },
    /// Rebuilds a damaged record from the merged state of the other homes. If that is empty, no record is
    /// created.
    ///
    /// This is the only update that a store applies to a record that fails its checksum, which it then treats
    /// as missing. If the record has become readable again, the state is merged into it.
    Rebuild {
        siblings: Siblings,
        policy: Policy,
        writer: Option<Writer>,
    },
    /// Replaces the values of an existing record that have expired at `now` with tombstones. Also makes
    /// retained tombstones reapable again.
    Expire { now: WallTime, policy: Policy },
    /// Sets the retention timestamp of the record's tombstones. An existing one with a fence of at least
    /// `valid_from` stays, and only adopts the new retention period.
    Stamp { stamp: Stamp, valid_from: u64 },
    /// Changes nothing, but fails with [`UpdateError::MovedOn`] unless the cutoff selects the record.
    CheckAge(Cutoff),
}

/// What happens to a record when its last hint has been delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LastHintAction {
    /// Keep the record, because this node is a home of the key, or because other homes may lack it.
    KeepRecord,
    /// Delete the record, because this node was only a fallback.
    DropRecord,
}

/// The result of an [`Update`], which the store reports to the core.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Change {
    /// The state of the key after the update.
    pub siblings: Siblings,
    /// The dot that `Coordinate` issued, now or for an earlier attempt of the same request.
    pub dot: Option<Dot>,
    /// The retention timestamp that the record has after [`Update::Stamp`].
    pub stamp: Option<Stamp>,
    /// The homes that got a new hint. Only a redirection can add more than one.
    pub new_hints: Vec<NodeId>,
}

/// Why an update was rejected. The record is left unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum UpdateError {
    /// The record does not exist, or lacks the hint that the update was to delete or redirect. This keeps a
    /// hint from being subtracted from the totals twice.
    NotFound,
    /// The state of the record has changed since the update was issued or its condition was checked, or the
    /// record was to be deleted but has hints, or is older than the cutoff of an age check.
    MovedOn,
    /// The data type rejects the operation.
    Mutation(Refusal),
    /// The coordinator cannot issue a dot, because the context claims the last possible dot of the actor that
    /// was just created for this write. No correct client sends such a context.
    Spent,
    /// The causal history is due for pruning, and the update is [`Pruning::AskFirst`].
    LongHistory,
    /// The write would make the siblings too large or too many.
    SiblingsTooLarge {
        /// The total size of the values that are already stored.
        bytes: u64,
    },
}

impl Update {
    /// Returns the verb that reports use for this update.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Coordinate { .. } => "coordinate",
            Self::Merge { .. } => "merge",
            Self::AddHint { .. } => "store a hint",
            Self::Redirect { .. } => "redirect a hint",
            Self::Confirm => "confirm",
            Self::Drop { .. } => "drop",
            Self::DeleteHint { .. } => "delete a hint",
            Self::Rebuild { .. } => "rebuild",
            Self::Expire { .. } => "expire",
            Self::Stamp { .. } => "stamp",
            Self::CheckAge(_) => "check the age",
        }
    }

    pub fn value_bytes(&self) -> u64 {
        match self {
            Self::Coordinate { write, .. } => write.value.value_bytes(),
            Self::Merge { siblings, .. } | Self::Rebuild { siblings, .. } => siblings.value_bytes(),
            Self::AddHint { .. }
            | Self::Redirect { .. }
            | Self::Confirm
            | Self::Drop { .. }
            | Self::DeleteHint { .. }
            | Self::Expire { .. }
            | Self::Stamp { .. }
            | Self::CheckAge(_) => 0,
        }
    }

    /// Applies this update to the `stored` record. This is a pure function.
    ///
    /// Returns the new record, or `None` if the store must delete it, and the change to report to the core.
    /// After an error, the store leaves the record unchanged.
    pub fn apply(&self, stored: Option<&Record>) -> Result<(Option<Record>, Change), UpdateError> {
        self.apply_within(stored, &Limits::DEFAULT)
    }

    /// Like [`apply`](Self::apply), with custom limits.
    pub fn apply_within(
        &self,
        stored: Option<&Record>,
        limits: &Limits,
    ) -> Result<(Option<Record>, Change), UpdateError> {
        self.check_preconditions(stored)?;

        let mut record = stored.cloned().unwrap_or_default();
        let mut dot = None;
        let mut new_stamp = None;
        match self {
            Self::Coordinate {
                write,
                earlier_dot,
                new_actor,
                continuous_since,
                past_entries_max,
                pruning,
                policy,
                flaw,
                bytes_max,
                kept_ids,
                ..
            } => {
                let settings = Coordination {
                    new_actor: *new_actor,
                    continuous_since: *continuous_since,
                    past_entries_max: *past_entries_max as usize,
                    pruning,
                    policy: *policy,
                    limits: &kept_ids.map_or(*limits, |kept| limits.keeping(kept)),
                };
                let write =
                    record.apply_planted_bugs(write, *new_actor, settings.past_entries_max, *policy, *flaw);
                if write.objection(&record.siblings, *earlier_dot, *policy).is_some() {
                    return Err(UpdateError::MovedOn);
                }
                if let Some(bytes_max) = *bytes_max {
                    check_operation(&write, *earlier_dot, &record.siblings, bytes_max)?;
                }
                dot = Some(record.coordinate_once(&write, *earlier_dot, settings)?);
                if let Some(bytes_max) = *bytes_max {
                    let empty = Siblings::default();
                    let before = stored.map_or(&empty, |record| &record.siblings);
                    check_growth(&write, before, &record.siblings, bytes_max)?;
                }
            }
            Self::Stamp { stamp, valid_from } => new_stamp = Some(record.set_stamp(*stamp, *valid_from)?),
            Self::Merge { siblings, policy, .. } | Self::Rebuild { siblings, policy, .. } => {
                record.merge(siblings, *policy);
            }
            Self::Redirect { home, .. } => record.hints.retain(|hint| hint != home),
            Self::DeleteHint { home, delivered, .. } => record.delete_hint(*home, *delivered),
            Self::Expire { now, policy } => record.expire(*now, *policy),
            Self::AddHint { .. } | Self::Confirm | Self::Drop { .. } | Self::CheckAge(_) => {}
        }
        if let Some(writer) = self.writer().filter(|_| !record.siblings.is_empty()) {
            record.provenance = Some(Provenance::after_write(stored, writer));
        }

        let new_hints = record.add_hints(self.hinted_homes().iter().copied());
        let change = Change {
            siblings: record.siblings.clone(),
            dot,
            stamp: new_stamp,
            new_hints,
        };

        let updated = self.keeps_record(stored, &record).then_some(record);
        self.assert_keeps_hints(stored, updated.as_ref());
        Ok((updated, change))
    }

    fn writer(&self) -> Option<Writer> {
        match self {
            Self::Coordinate { writer, .. } | Self::Merge { writer, .. } | Self::Rebuild { writer, .. } => {
                *writer
            }
            _ => None,
        }
    }

    /// Checks that the record or hint that this update refers to exists, and that a drop is still safe.
    fn check_preconditions(&self, stored: Option<&Record>) -> Result<(), UpdateError> {
        match self {
            Self::AddHint { .. } | Self::Expire { .. } => {
                stored.ok_or(UpdateError::NotFound)?;
            }
            Self::Redirect { home, .. } | Self::DeleteHint { home, .. } => {
                let record = stored.ok_or(UpdateError::NotFound)?;
                if !record.has_hint(*home) {
                    return Err(UpdateError::NotFound);
                }
            }
            Self::CheckAge(cutoff) if !cutoff.selects(stored.ok_or(UpdateError::NotFound)?) => {
                return Err(UpdateError::MovedOn);
            }
            Self::Drop { held } => {
                let record = stored.ok_or(UpdateError::NotFound)?;
                if !record.hints.is_empty() || record.siblings.digest() != *held {
                    return Err(UpdateError::MovedOn);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns whether the store must keep the record `after`, which this update has made from `before`.
    fn keeps_record(&self, before: Option<&Record>, after: &Record) -> bool {
        match self {
            Self::Confirm => before.is_some(),
            Self::Drop { .. } => false,
            Self::DeleteHint { settled, .. } => {
                !after.hints.is_empty() || *settled == LastHintAction::KeepRecord
            }
            Self::Rebuild { .. } => *after != Record::default(),
            _ => true,
        }
    }

    /// Asserts that this update has stored its hints, and has removed only what others are known to have.
    fn assert_keeps_hints(&self, before: Option<&Record>, after: Option<&Record>) {
        let has_hint = |home: &NodeId| after.is_some_and(|record| record.hints.contains(home));
        assert!(
            self.hinted_homes().iter().all(has_hint),
            "an update omits its hint"
        );

        let Some(before) = before else { return };
        let (released, is_held_elsewhere) = match self {
            Self::DeleteHint { home, delivered, .. } if before.siblings.digest() == *delivered => {
                (Some(home), true)
            }
            Self::Redirect { home, .. } => (Some(home), false),
            Self::Drop { held } => (None, before.siblings.digest() == *held),
            _ => (None, false),
        };

        assert!(
            before
                .hints
                .iter()
                .all(|home| has_hint(home) || released == Some(home)),
            "an update deletes an undelivered hint"
        );
        assert!(
            after.is_some() || is_held_elsewhere || before.siblings.is_empty(),
            "an update deletes versions that no other node has confirmed"
        );
    }

    /// Returns the homes for which this update stores a hint.
    pub(crate) fn hinted_homes(&self) -> &[NodeId] {
        match self {
            Self::Coordinate { hint_home, .. } | Self::Merge { hint_home, .. } => hint_home.as_slice(),
            Self::AddHint { home } => core::slice::from_ref(home),
            Self::Redirect { to, .. } => to,
            _ => &[],
        }
    }

    /// Returns whether this update stores a tombstone, or a value that will become one.
    pub(crate) fn needs_reaping(&self) -> bool {
        match self {
            Self::Merge { siblings, .. } => !siblings.is_found() || siblings.next_expiry().time().is_some(),
            _ => self
                .write()
                .is_some_and(|write| write.expiry.time().is_some() || write.value == Value::Tombstone.into()),
        }
    }

    pub fn write(&self) -> Option<&Arc<Write>> {
        match self {
            Self::Coordinate { write, .. } => Some(write),
            _ => None,
        }
    }
}
