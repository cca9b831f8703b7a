//! Groups the attempts of a run into writes, and relates them by their dots and contexts rather than by time.

use std::collections::BTreeMap;

use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Dot, Expiry, Value, Version};
use cartwheel_core::{Answer, ClientError, ClientOp, Key};
use cartwheel_sim::application::AttemptFailure;

use crate::story::Access;

/// A put or a data type update, with all its attempts.
pub struct Write<'a> {
    /// The index of `first` in the list of accesses.
    pub index: usize,
    pub first: &'a Access,
    pub last: &'a Access,
    /// Whether any attempt failed with an unknown outcome.
    pub is_in_doubt: bool,
    is_stored: bool,
    /// The versions of this write that appeared in any response.
    pub versions: Vec<&'a Version>,
}

/// Returns the writes in the order of their first attempts.
pub fn of(accesses: &[Access]) -> Vec<Write<'_>> {
    let mut writes: Vec<Write<'_>> = Vec::new();
    let mut places: BTreeMap<(&Key, RequestId), usize> = BTreeMap::new();
    for (index, access) in accesses.iter().enumerate() {
        if access.is_read() {
            continue;
        }

        let place = *places
            .entry((&access.key, access.request))
            .or_insert(writes.len());
        if place == writes.len() {
            writes.push(Write {
                index,
                first: access,
                last: access,
                is_in_doubt: false,
                is_stored: false,
                versions: Vec::new(),
            });
        }
        writes[place].last = access;
        writes[place].is_stored |= access.is_stored;
        writes[place].is_in_doubt |= has_unknown_outcome(access);
    }

    // A version carries its request ID, so any response can reveal the dot of a failed write.
    for access in accesses {
        let Some(answer) = access.answer() else { continue };
        for version in answer.siblings.versions() {
            if let Some(place) = places.get(&(&access.key, version.request))
                && writes[*place]
                    .versions
                    .iter()
                    .all(|known| known.dot != version.dot)
            {
                writes[*place].versions.push(version);
            }
        }
    }
    writes
}

fn has_unknown_outcome(attempt: &Access) -> bool {
    match &attempt.result {
        None | Some(Err(AttemptFailure::Disconnected)) => true,
        Some(Err(AttemptFailure::Error(error))) => matches!(
            error,
            ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. }
        ),
        Some(Ok(_) | Err(AttemptFailure::Unreachable)) => false,
    }
}

impl Write<'_> {
    pub fn key(&self) -> &Key {
        &self.first.key
    }

    pub fn acknowledgement(&self) -> Option<&Answer> {
        self.last.answer()
    }

    /// Returns whether its last attempt has ended without an acknowledgement.
    pub fn has_failed(&self) -> bool {
        self.acknowledgement().is_none() && self.last.ended_ns != u64::MAX
    }

    fn dots(&self) -> impl Iterator<Item = Dot> {
        self.versions
            .iter()
            .map(|version| version.dot)
            .chain(self.acknowledgement().and_then(|answer| answer.dot))
    }

    /// Returns whether any response showed that this write was applied.
    pub fn is_applied(&self) -> bool {
        self.dots().next().is_some()
    }

    /// Like [`Self::is_applied`], but also for a write that only the disks show, so that its dot is unknown.
    pub fn has_taken_effect(&self) -> bool {
        self.is_stored || self.is_applied()
    }

    /// Returns whether this write is one of the siblings in `read`.
    pub fn is_among(&self, read: &Answer) -> bool {
        read.siblings
            .versions()
            .iter()
            .any(|version| self.dots().any(|dot| dot == version.dot))
    }

    /// Returns whether `read` contains this write, or one that replaced it.
    pub fn is_known_to(&self, read: &Answer) -> bool {
        let context = read.context();
        self.dots().any(|dot| context.0.contains(dot))
    }

    /// Returns whether this is a put whose context covers `other`.
    pub fn replaces(&self, other: &Self) -> bool {
        let ClientOp::Put { context, .. } = &self.first.op else {
            return false;
        };
        self.key() == other.key() && other.dots().any(|dot| context.0.contains(dot))
    }

    /// Returns whether this looks like the application's own retry of `earlier`: the same visit does the same
    /// kind of write to the key again, or stores the same value under another key.
    pub fn is_retry_of(&self, earlier: &Write<'_>) -> bool {
        if self.index <= earlier.index || !self.first.has_same_sender(earlier.first) {
            return false;
        }

        let is_same_key = self.key() == earlier.key();
        match (&self.first.op, &earlier.first.op) {
            (ClientOp::Put { value, .. }, ClientOp::Put { value: first, .. }) => {
                let are_values = *value != Value::Tombstone && *first != Value::Tombstone;
                if is_same_key {
                    are_values || value == first
                } else {
                    are_values && value == first
                }
            }
            (ClientOp::Update { op, .. }, ClientOp::Update { op: first, .. }) => is_same_key && op == first,
            _ => false,
        }
    }

    /// Returns whether both are applied puts, and neither saw the other.
    pub fn is_concurrent_with(&self, other: &Self) -> bool {
        let is_stored_put = |write: &Self| write.first.value().is_some() && write.is_applied();
        self.index != other.index
            && self.key() == other.key()
            && is_stored_put(self)
            && is_stored_put(other)
            && !self.replaces(other)
            && !other.replaces(self)
    }

    pub fn has_ttl(&self) -> bool {
        self.versions
            .iter()
            .any(|version| version.expiry != Expiry::NEVER)
    }

    pub fn is_conditional(&self) -> bool {
        matches!(&self.first.op, ClientOp::Put { options, .. } if options.condition.is_some())
    }

    pub fn has_unmet_condition(&self) -> bool {
        matches!(
            self.last.result,
            Some(Err(AttemptFailure::Error(ClientError::Unfit(_))))
        )
    }
}
