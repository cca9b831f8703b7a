//! The entries that drivers store in the cluster state. Each has a name, and is a [`Register`] of bytes that
//! the core does not interpret. This module has no side effects.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Deref, DerefMut};

use super::cluster::Cluster;
use super::register::{Register, merge_entries};
use super::settings::{FORCED_RANK, REMOVAL_RANK};
use crate::model::encodings::metadata::is_exempt_from_limits;
use crate::model::id::NodeId;

/// The maximum number of entries in a cluster.
///
/// Removed entries count, because the cluster has to remember a removal, or a stale copy of the entry would
/// undo it. Each side of a network partition applies the limit separately, and afterwards the cluster keeps
/// the entries of both, even if they exceed it.
pub const METADATA_ENTRIES_MAX: usize = 4_096;
pub const METADATA_NAME_BYTES_MAX: usize = 1_024;
/// The maximum total size of all names and values, in bytes. Every node keeps them in memory and gossips
/// them.
pub const METADATA_BYTES_MAX: usize = 256 << 10;

/// A value may be a secret, so `Debug` prints only its length.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MetadataValue(pub Vec<u8>);

impl fmt::Debug for MetadataValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Opaque({} bytes)", self.0.len())
    }
}

/// The value of a removed entry is `None`.
type Entry = Register<Option<MetadataValue>>;

/// The names and new values of some entries.
pub type MetadataChanges = Vec<(Vec<u8>, Option<MetadataValue>)>;

/// A map of entries by name. Clones share it until one of them is borrowed mutably, which makes cloning,
/// comparing and merging cheap.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Metadata(Arc<BTreeMap<Vec<u8>, Entry>>);

impl Metadata {
    pub fn new() -> Self {
        Self::default()
    }

    /// Merges each entry, and shares the map of either side if that is the result.
    pub(super) fn merge(&mut self, other: &Self) {
        if self.covers(other) {
            return;
        }

        if other.covers(self) {
            *self = other.clone();
        } else {
            merge_entries(self, other, Register::merge);
        }
    }

    /// Returns whether merging `other` would change nothing.
    fn covers(&self, other: &Self) -> bool {
        // Both maps are sorted, so each search continues where the last one ended.
        let mut entries = self.iter();
        let is_covered = |(name, theirs)| {
            let ours = entries.find(|(own_name, _)| *own_name == name);
            ours.is_some_and(|(_, ours)| ours >= theirs)
        };
        Arc::ptr_eq(&self.0, &other.0) || other.iter().all(is_covered)
    }
}

impl Deref for Metadata {
    type Target = BTreeMap<Vec<u8>, Entry>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Metadata {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::make_mut(&mut self.0)
    }
}

impl fmt::Debug for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromIterator<(Vec<u8>, Entry)> for Metadata {
    fn from_iter<I: IntoIterator<Item = (Vec<u8>, Entry)>>(entries: I) -> Self {
        Self(Arc::new(entries.into_iter().collect()))
    }
}

impl<const LEN: usize> From<[(Vec<u8>, Entry); LEN]> for Metadata {
    fn from(entries: [(Vec<u8>, Entry); LEN]) -> Self {
        entries.into_iter().collect()
    }
}

/// Why the metadata was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MetadataError {
    TooMany { limit: usize },
    Name { bytes: usize, limit: usize },
    TooLong { bytes: usize, limit: usize },
}

impl Cluster {
    /// Returns `None` if there is no such entry or it was removed.
    pub fn metadata_of(&self, name: &[u8]) -> Option<&[u8]> {
        self.metadata
            .get(name)?
            .value
            .as_ref()
            .map(|value| value.0.as_slice())
    }

    /// Applies all of these changes, or none. The value `None` removes an entry, and outranks concurrent writes.
    pub fn set_metadata(&mut self, by: NodeId, changes: MetadataChanges) -> Result<(), MetadataError> {
        let turn = self.turn_of(by);
        self.write_metadata(changes, |entry, value| {
            let is_removal = entry.value.is_some() && value.is_none();
            entry.set_in(turn, value);
            if is_removal && turn.number > 0 {
                entry.count = entry.count.saturating_add(REMOVAL_RANK);
            }
        })
    }

    /// Like [`Self::set_metadata`], but all changes outrank whatever a majority has written without knowing them.
    pub fn force_metadata(&mut self, by: NodeId, changes: MetadataChanges) -> Result<(), MetadataError> {
        self.write_metadata(changes, |entry, value| {
            let count = entry.count.saturating_add(FORCED_RANK);
            *entry = Entry { count, by, value };
        })
    }

    fn write_metadata(
        &mut self,
        changes: MetadataChanges,
        write: impl Fn(&mut Entry, Option<MetadataValue>),
    ) -> Result<(), MetadataError> {
        let mut after = self.metadata.clone();
        for (name, value) in changes {
            if name.len() > METADATA_NAME_BYTES_MAX {
                return Err(MetadataError::Name {
                    bytes: name.len(),
                    limit: METADATA_NAME_BYTES_MAX,
                });
            }

            // Removing an entry that does not exist changes nothing, so the cluster does not have to remember
            // it.
            if value.is_some() || after.contains_key(&name) {
                write(after.entry(name).or_default(), value);
            }
        }

        // After a network partition, the limits may be exceeded. Accept changes that do not make that worse.
        let count = after.keys().filter(|name| !is_exempt_from_limits(name)).count();
        if count > METADATA_ENTRIES_MAX && after.len() > self.metadata.len() {
            return Err(MetadataError::TooMany {
                limit: METADATA_ENTRIES_MAX,
            });
        }
        let bytes = total_bytes(&after);
        if bytes > METADATA_BYTES_MAX && bytes > total_bytes(&self.metadata) {
            return Err(MetadataError::TooLong {
                bytes,
                limit: METADATA_BYTES_MAX,
            });
        }

        self.metadata = after;
        Ok(())
    }
}

fn total_bytes(entries: &Metadata) -> usize {
    let value_bytes = |entry: &Entry| entry.value.as_ref().map_or(0, |value| value.0.len());
    entries
        .iter()
        .filter(|(name, _)| !is_exempt_from_limits(name))
        .map(|(name, entry)| name.len() + value_bytes(entry))
        .sum()
}

impl fmt::Display for MetadataError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooMany { limit } => {
                write!(
                    f,
                    "too many users, groups, sources and grants: the limit is {limit}, including removed ones"
                )
            }
            Self::Name { bytes, limit } => {
                write!(f, "names are too long: {bytes} bytes, the limit is {limit}")
            }
            Self::TooLong { bytes, limit } => {
                write!(
                    f,
                    "users, groups, sources and grants would take {bytes} bytes in total, the limit is \
                     {limit}"
                )
            }
        }
    }
}

impl core::error::Error for MetadataError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn metadata(entries: &[(u8, u8)]) -> Metadata {
        let entry = |&(name, count): &(u8, u8)| {
            let count = u64::from(count % 3);
            (
                Vec::from([name % 4]),
                Entry {
                    count,
                    ..Entry::default()
                },
            )
        };
        entries.iter().take(4).map(entry).collect()
    }

    cartwheel_laws::laws! {
        fn merging_maps_merges_each_entry(a: Vec<(u8, u8)>, b: Vec<(u8, u8)>) -> bool {
            let mut expected = metadata(&a);
            merge_entries(&mut expected, &metadata(&b), Register::merge);

            let mut merged = metadata(&a);
            merged.merge(&metadata(&b));
            merged == expected
        }
    }
}
