//! The record: everything that a store keeps for one key.
//!
//! The core never reads a record to modify it and write it back. Instead it sends an [`Update`] to the store,
//! which calls [`Update::apply`] on the stored record and writes the result.
//!
//! Because an update is a pure function, the store can report separately when it is visible and when it is
//! durable. A put can therefore be replicated while its coordinator is still syncing, and one sync covers many
//! puts.
//!
//! A key's hints are part of its record. They need no second copy of the value, and a crash cannot separate a
//! write from its hint.

mod condition;
mod coordinate;
#[cfg(test)]
mod forwarded_write_laws;
#[cfg(test)]
mod laws;
mod limits;
mod planted_bugs;
mod provenance;
mod removed_counts;
#[cfg(test)]
mod siblings_limit_tests;
mod stamp;
#[cfg(test)]
mod tests;
mod update;

use alloc::sync::Arc;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_128;

pub(crate) use self::condition::Objection;
pub use self::condition::{Condition, UnmetCondition};
pub use self::provenance::{Cutoff, Provenance, Writer};
pub use self::stamp::Stamp;
pub use self::update::{Change, LastHintAction, Update, UpdateError};
use crate::model::datatype::{MergedValue, Mutation, RemovedCounts};
use crate::model::encodings::attempt::RequestHash;
use crate::model::id::{NodeId, RequestId};
use crate::model::time::WallTime;
use crate::model::version::{Context, Digest, Dot, Expiry, Policy, Siblings, Value, Version, WriteHash};

/// Everything that a store keeps for one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Record {
    /// The state of the key. This is the only part that the node sends to other nodes.
    pub siblings: Siblings,
    /// The last dot that *this store* issued for the key, from which it continues counting. `None` if a merge
    /// created the record.
    pub last_dot: Option<Dot>,
    /// The latest retention timestamp since `last_dot` was issued. It is only valid while
    /// the state is unchanged.
    pub stamp: Option<Stamp>,
    /// The homes that still lack the state of this record, sorted and without duplicates.
    pub hints: Vec<NodeId>,
    /// `None` if an earlier release last wrote the record.
    pub provenance: Option<Provenance>,
}

/// A client's write, which the coordinator sends to its store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Write {
    /// The ID of the client's request. If the record already has a version with this ID and the same value,
    /// no second one is created.
    pub request: RequestId,
    /// The versions that the client had read, which the write replaces.
    pub context: Context,
    /// The new value, or the operation on a data type.
    pub value: WriteContent,
    /// The result of `Context::write_time` on the node that received the client's request.
    pub written_at: WallTime,
    /// When the value expires, as determined by the node that received the request. A delete has no expiry.
    pub expiry: Expiry,
    /// Whether the write has been offered to another node, so that later writes may have overtaken it.
    pub was_forwarded: bool,
    /// For a data type operation, the time up to which stored values expire before it is applied. The
    /// coordinator sets it if nodes compare clocks. Otherwise `written_at` applies.
    pub expiry_cutoff: Option<WallTime>,
    /// See [`WriteOptions::read_counts`](crate::WriteOptions::read_counts).
    pub read_counts: Option<RemovedCounts>,
    /// Whether the write must remove exactly the increments that its client has seen, or else be refused. The
    /// coordinator sets this for a write that removes from a data type, once all members have that rule.
    pub is_exact: bool,
    /// What the stored state must be like. It is judged at `expiry_cutoff`, which the coordinator sets.
    pub condition: Option<Condition>,
    /// For an operation, whether `expiry` applies only if it creates its data type, which otherwise keeps its own.
    /// For a value, see [`WriteOptions::keeps_expiry`](crate::WriteOptions::keeps_expiry).
    pub keeps_expiry: bool,
}

impl Write {
    /// Returns `stored` as this data type operation finds it, without the values that have expired.
    fn without_expired(&self, stored: &Siblings) -> Siblings {
        stored.expired(self.expiry_cutoff.unwrap_or(self.written_at))
    }

    /// Returns an ID that is the same for all attempts of this write.
    pub(crate) fn identity(&self) -> RequestId {
        match &self.value {
            WriteContent::Value(value) => identity(self.request, Some(value)),
            WriteContent::Changed(_) => identity(self.request, None),
        }
    }

    /// Returns the number of earlier attempts that may have been applied, or 0 if the client does not count
    /// them.
    pub(crate) fn attempt(&self) -> u64 {
        self.context.0.attempt_of(self.request)
    }

    /// Returns whether `version` is the result of some attempt of this write.
    fn has_created(&self, version: &Version) -> bool {
        if version.request != self.request || version.has_expired() {
            return false;
        }

        match &self.value {
            WriteContent::Value(value) => *value == version.value,
            WriteContent::Changed(_) => version.is_data_type(),
        }
    }

    fn version_in<'a>(&self, state: &'a Siblings) -> Option<&'a Version> {
        state.versions().iter().find(|version| self.has_created(version))
    }

    /// Returns the hash by which a receipt identifies this write, or `None` if no receipt applies to it.
    fn hash_for_receipts(&self) -> Option<WriteHash> {
        match &self.value {
            WriteContent::Value(Value::Data(data)) => Some(WriteHash::of_put(self.request, data)),
            WriteContent::Changed(_) if self.attempt() > 0 => {
                Some(WriteHash::of_update(RequestHash::of(self.request)))
            }
            WriteContent::Value(_) | WriteContent::Changed(_) => None,
        }
    }

    /// Returns a version whose causal history has the receipt of this write, unless the client has seen that
    /// receipt or that version, and so wants the value stored again.
    fn receipt_in<'a>(&self, state: &'a Siblings) -> Option<&'a Version> {
        let mut versions = state.versions().iter();
        if self.request.is_anonymous() || versions.clone().all(|version| version.past.receipts().is_empty()) {
            return None;
        }

        let write = self.hash_for_receipts()?;
        let holder = versions.find(|version| version.past.receipts().contains(write))?;
        let has_seen = self.context.0.receipts().contains(write) || self.context.0.contains(holder.dot);
        (!has_seen).then_some(holder)
    }

    /// Returns whether `state` shows an earlier attempt of this write, but not the one just before it. The
    /// attempts in between may have versions elsewhere, which would outlive a delete of the known one. So the
    /// write needs a new version, whose number supersedes them.
    pub(crate) fn has_unknown_attempts(&self, state: &Siblings, policy: Policy) -> bool {
        !self.knows_previous_attempt(state)
            && (self.version_in(&state.visible(policy)).is_some() || self.is_logged_in(state))
    }

    /// Returns whether no attempt can lie between this one and those that `state` has seen, if it has seen any.
    fn knows_previous_attempt(&self, state: &Siblings) -> bool {
        let attempt = self.attempt();
        let knows = |version: &Version| version.past.attempt_of(self.request) >= attempt - 1;
        attempt <= 1 || state.versions().iter().any(knows)
    }

    /// Returns whether `state` is a set or map whose log has an attempt of this write.
    fn is_logged_in(&self, state: &Siblings) -> bool {
        let WriteContent::Changed(mutation) = &self.value else {
            return false;
        };
        let merged = MergedValue::of(state, mutation.op.kind()).value;
        merged.is_some_and(|value| value.request_log().contains(self.request))
    }

    /// Returns whether `state` shows that an earlier attempt was applied, even if its value has since
    /// expired.
    pub(crate) fn was_applied_to(&self, state: &Siblings) -> bool {
        if self.dot_in(state, None).is_some() {
            return true;
        }

        // An expired value cannot be compared, so only a numbered retry is known not to reuse the ID.
        let has_expired = |version: &Version| version.request == self.request && version.has_expired();
        self.attempt() > 0 && state.versions().iter().any(has_expired)
    }

    /// Returns the dot of this write if it has already been applied: `state` contains its version, or covers
    /// `earlier_dot`. If an attempt of it has been replaced, returns the dot of the replacement.
    pub(crate) fn dot_in(&self, state: &Siblings, earlier_dot: Option<Dot>) -> Option<Dot> {
        if let Some(own) = self.version_in(state) {
            return Some(own.dot);
        }

        if let Some(dot) = earlier_dot
            && state.counter(dot.actor) >= dot.counter
        {
            return Some(dot);
        }

        let versions = state.versions();
        let successor = versions
            .iter()
            .find(|version| version.past.attempt_of(self.request) > 0)
            .or_else(|| self.successor_of_unnumbered(state))?;
        Some(successor.dot)
    }

    /// Returns a version that has replaced or built on an attempt of this write which left no attempt entry.
    fn successor_of_unnumbered<'a>(&self, state: &'a Siblings) -> Option<&'a Version> {
        let data_type = state.versions().iter().find(|version| version.is_data_type());
        if data_type.is_none() || matches!(self.value, WriteContent::Value(_)) {
            return self.receipt_in(state);
        }

        // The receipts of a data type withdraw nothing, so only a new version supersedes unknown attempts.
        if self.attempt() == 0 || !self.knows_previous_attempt(state) {
            return None;
        }
        self.receipt_in(state)
            .or_else(|| data_type.filter(|_| self.is_logged_in(state)))
    }
}

/// Combines a request ID with the value that it writes. Clients choose the IDs, and if one is reused for a
/// different value, the second write must not be mistaken for a retry. A data type does not show which
/// operation produced it, so there only the ID counts.
pub(crate) fn identity(request: RequestId, value: Option<&Value>) -> RequestId {
    let content = match value {
        Some(Value::Data(data)) => xxh3_128(data),
        Some(Value::Tombstone) => 1 << 127,
        Some(Value::DataType(_)) | None => 0,
    };
    RequestId(request.0 ^ content)
}

/// What a [`Write`] stores.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WriteContent {
    /// A new value, or a tombstone.
    Value(Value),
    /// An operation on the stored data type.
    ///
    /// The operation has its own context, which limits what it removes, but does not decide which versions
    /// are replaced. The new version replaces those to which the operation was applied.
    Changed(Arc<Mutation>),
}

impl WriteContent {
    /// Returns the size of the value or the operation, in bytes.
    pub fn value_bytes(&self) -> u64 {
        match self {
            Self::Value(Value::Data(data)) => data.len() as u64,
            Self::Value(Value::Tombstone) => 0,
            Self::Value(Value::DataType(value)) => value.value_bytes(),
            Self::Changed(mutation) => mutation.op.value_bytes(),
        }
    }
}

impl From<Value> for WriteContent {
    fn from(value: Value) -> Self {
        Self::Value(value)
    }
}

impl Record {
    fn merge(&mut self, siblings: &Siblings, policy: Policy) {
        self.siblings = self
            .siblings
            .merge(siblings, policy)
            .without_values_behind_tombstone(policy);
    }

    fn expire(&mut self, now: WallTime, policy: Policy) {
        self.end_wait();
        self.siblings = self.siblings.expired(now).without_values_behind_tombstone(policy);
    }

    /// Adds hints for `homes`. Returns those that had none.
    fn add_hints(&mut self, homes: impl IntoIterator<Item = NodeId>) -> Vec<NodeId> {
        let mut added = Vec::new();
        for home in homes {
            if let Err(index) = self.hints.binary_search(&home) {
                self.hints.insert(index, home);
                added.push(home);
            }
        }
        added
    }

    fn has_hint(&self, home: NodeId) -> bool {
        self.hints.binary_search(&home).is_ok()
    }

    /// Deletes the hint for `home` if the state that it has durably stored is still that of this record.
    /// Apart from a redirection, this is the only place that deletes a single hint.
    fn delete_hint(&mut self, home: NodeId, delivered: Digest) {
        if self.siblings.digest() == delivered {
            self.hints.retain(|&hint| hint != home);
        }
    }
}
