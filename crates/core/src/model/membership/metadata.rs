//! The entries that drivers store in the cluster state. Each has a name, and is a [`Register`] of bytes that
//! the core does not interpret. This module has no side effects.
//!
//! The node stores each user and grant in its own entry. So operators can change different users on two sides
//! of a network partition, and both changes survive. If both sides change the same entry, all nodes keep the
//! same one of the two values.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;

use super::cluster::Cluster;
use super::register::Register;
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
pub type Metadata = BTreeMap<Vec<u8>, Register<Option<MetadataValue>>>;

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

    /// Applies all of these changes, or none. The value `None` removes an entry.
    pub fn set_metadata(
        &mut self,
        by: NodeId,
        changes: Vec<(Vec<u8>, Option<MetadataValue>)>,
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
                after.entry(name).or_default().set_if_different(by, value);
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
    let value_bytes =
        |entry: &Register<Option<MetadataValue>>| entry.value.as_ref().map_or(0, |value| value.0.len());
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
