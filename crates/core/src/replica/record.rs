//! Defines the record: everything that a store keeps for one key.
//!
//! The core never reads a record in order to change it and write it back. Instead, it sends an [`Update`] to the
//! store. The store (or the simulated disk) calls [`Update::apply`] with the stored record, and writes the result.

mod coordinate;
mod limits;
mod planted_bugs;
#[cfg(test)]
mod siblings_limit_tests;
mod stamp;
#[cfg(test)]
mod tests;
mod update;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use xxhash_rust::xxh3::xxh3_128;

pub use self::stamp::Stamp;
pub use self::update::{Change, LastHintAction, Update, UpdateError};
use crate::datatype::Mutation;
use crate::id::{NodeId, RequestId};
use crate::time::WallTime;
use crate::version::{Context, Digest, Dot, Expiry, Policy, Siblings, Value, Version};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Record {
    /// The state of the key. This is the only part that the node sends to other nodes.
    pub siblings: Siblings,
    /// The last dot that *this store* issued for the key. It allows the store to continue the count of that actor.
    /// `None`: a merge created the record.
    pub last_dot: Option<Dot>,
    /// The last stamp since `last_dot` was issued. It [counts](Self::is_stamped) only while the state is the stamped one.
    pub stamp: Option<Stamp>,
    /// The homes that still miss the state of this record: one hint for each. The list is sorted and has no duplicates.
    pub hints: Vec<NodeId>,
}

/// A client's write, which the coordinator sends to its store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Write {
    /// If the record already contains a version from this request with the same value, no second one is created.
    pub request: RequestId,
    pub context: Context,
    pub value: WriteContent,
    /// The result of [`Context::write_time`] on the node that received the client's request.
    pub written_at: WallTime,
    /// The node that received the request has determined this too. A delete has no expiry.
    pub expiry: Expiry,
}

impl Write {
    /// Returns a number that is the same for all repetitions of this write.
    pub(crate) fn identity(&self) -> RequestId {
        match &self.value {
            WriteContent::Value(value) => identity(self.request, Some(value)),
            WriteContent::Changed(_) => identity(self.request, None),
        }
    }

    /// Returns the dot of this write if it was coordinated before: `state` contains its version, or knows the dot `made`.
    /// If a numbered attempt of it was replaced, the dot of the replacement stands for it.
    pub(crate) fn dot_in(&self, state: &Siblings, made: Option<Dot>) -> Option<Dot> {
        let is_own = |version: &&Version| {
            version.request == self.request
                && !version.has_expired()
                && match &self.value {
                    WriteContent::Value(value) => *value == version.value,
                    WriteContent::Changed(_) => matches!(version.value, Value::DataType(_)),
                }
        };
        let is_known = |made: &Dot| state.counter(made.actor) >= made.counter;
        let is_heir = |version: &&Version| {
            matches!(self.value, WriteContent::Value(_)) && version.past.attempt_of(self.request) > 0
        };
        let own = state.versions().iter().find(is_own).map(|version| version.dot);
        own.or(made.filter(is_known)).or_else(|| Some(state.versions().iter().find(is_heir)?.dot))
    }
}

/// Combines the id of a request with the value that it writes. Clients choose the ids, and if they use one for two values, the
/// second write must not pass as a repetition. A data type does not show the change that made it, so there the id alone counts.
pub(crate) fn identity(request: RequestId, value: Option<&Value>) -> RequestId {
    let content = match value {
        Some(Value::Data(data)) => xxh3_128(data),
        Some(Value::Tombstone) => 1 << 127,
        Some(Value::DataType(_)) | None => 0,
    };
    RequestId(request.0 ^ content)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteContent {
    Value(Value),
    /// A change to the stored data type. The change has its own context, which limits what it removes. That context
    /// does not decide which versions are replaced: the new version replaces those that the change was applied to.
    Changed(Arc<Mutation>),
}

impl WriteContent {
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

/// Hashes a new value exactly like the value alone. Digests of traces depend on this, because writes had no other
/// content in earlier releases.
impl Hash for WriteContent {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // `Value` uses the discriminants 0 to 2.
        const CHANGED: isize = 3;
        match self {
            Self::Value(value) => value.hash(state),
            Self::Changed(mutation) => {
                state.write_isize(CHANGED);
                mutation.hash(state);
            }
        }
    }
}

impl Record {
    fn merge(&mut self, siblings: &Siblings, policy: Policy) {
        self.siblings = self.siblings.merge(siblings, policy).without_values_behind_tombstone(policy);
    }

    fn expire(&mut self, now: WallTime, policy: Policy) {
        self.end_wait();
        self.siblings = self.siblings.expired(now).without_values_behind_tombstone(policy);
    }

    /// Returns those of `homes` that had no hint before.
    fn add_hints(&mut self, homes: impl IntoIterator<Item = NodeId>) -> Vec<NodeId> {
        let mut add = |home: &NodeId| {
            let at = self.hints.binary_search(home);
            at.map_err(|at| self.hints.insert(at, *home)).is_err()
        };
        homes.into_iter().filter(|home| add(home)).collect()
    }

    fn has_hint(&self, home: NodeId) -> bool {
        self.hints.binary_search(&home).is_ok()
    }

    /// Deletes the hint for `home` if `home` durably stores exactly the state of this record. Apart from a
    /// redirection, no other code deletes a single hint.
    fn delete_hint(&mut self, home: NodeId, delivered: Digest) {
        if self.siblings.digest() == delivered {
            self.hints.retain(|&hint| hint != home);
        }
    }
}
