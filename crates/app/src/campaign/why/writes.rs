//! Groups the attempts of a run into writes, and relates them by their dots and contexts rather than by time.

use std::collections::BTreeMap;

use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Dot, Version};
use cartwheel_core::{Answer, ClientError, ClientOp, Key};
use cartwheel_sim::internal::application::AttemptFailure;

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
    for (index, access) in accesses
        .iter()
        .enumerate()
        .filter(|(_, access)| !access.is_read())
    {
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
        writes[place].is_in_doubt |= matches!(
            access.result,
            None | Some(Err(AttemptFailure::Disconnected
                | AttemptFailure::Error(
                    ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. }
                )))
        );
    }
    for access in accesses {
        for version in access
            .answer()
            .iter()
            .flat_map(|answer| answer.siblings.versions())
        {
            if let Some(place) = places.get(&(&access.key, version.request))
                && writes[*place].dots().all(|dot| dot != version.dot)
            {
                writes[*place].versions.push(version);
            }
        }
    }
    writes
}

impl Write<'_> {
    pub fn key(&self) -> &Key {
        &self.first.key
    }

    pub fn acknowledgement(&self) -> Option<&Answer> {
        self.last.answer()
    }

    fn dots(&self) -> impl Iterator<Item = Dot> {
        self.versions
            .iter()
            .map(|version| version.dot)
            .chain(self.acknowledgement().and_then(|answer| answer.dot))
    }

    /// Returns whether any response showed that this write was applied.
    pub fn is_done(&self) -> bool {
        self.dots().next().is_some()
    }

    /// Like [`Self::is_done`], but also for a write that only the disks show, so that its dot is unknown.
    pub fn has_taken_effect(&self) -> bool {
        self.is_stored || self.is_done()
    }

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

    pub fn replaces(&self, other: &Self) -> bool {
        matches!(&self.first.op, ClientOp::Put { context, .. }
            if self.key() == other.key() && other.dots().any(|dot| context.0.contains(dot)))
    }

    /// Returns whether both are applied puts, and neither saw the other.
    pub fn is_concurrent_with(&self, other: &Self) -> bool {
        let is_stored_put = |write: &Self| write.first.value().is_some() && write.is_done();
        self.index != other.index
            && self.key() == other.key()
            && is_stored_put(self)
            && is_stored_put(other)
            && !self.replaces(other)
            && !other.replaces(self)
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
