//! On-disk tables. This is the only module that uses `lsm-tree`, which opens a tree, and reads and writes
//! single tables. The store [plans](plan) its own merges and writes the table [list], because the library
//! cannot be told what to merge, and its own choices can need more space than a full disk has.
//!
//! Most of that API is undocumented and can change in any release. The version is therefore pinned, and
//! `lsm/assumptions.rs` tests each of the following assumptions:
//!
//! - **Files.** `current` holds the number and checksum of a table list, which holds those of the tables. The
//!   library verifies none of these checksums. It treats a tree without `current` as new, deletes tables that
//!   are not listed, and rejects unknown files.
//! - **Deletion.** A table that is marked as deleted is kept until no reader holds it.
//! - **Sizes.** All sizes count only the data blocks, after compression. The metadata is the last section of
//!   a table.
//! - **Reads.** Runs are ordered newest first, and a table returns the last change before a given batch, even
//!   if it is a removal. Range scans panic on overlong bounds. The cache rejects large blocks, and
//!   by default an index is a single block.
//! - **Damage.** A table can be opened on its own. A damaged block does not hide other blocks, and a scan
//!   needs neither the index nor the end of the file. A truncated table causes an I/O error. A single table
//!   can be written under a chosen number.

#[cfg(test)]
mod assumptions;
mod damaged;
mod list;
mod merge;
mod pacing;
mod plan;
mod read_only;
mod runs;
mod table;
mod tables;
#[cfg(test)]
mod tests;
mod tree;
mod writer;

pub use lsm_tree::Slice;
use lsm_tree::{InternalValue, ValueType};

pub use self::pacing::Slack;
pub use self::plan::{Merge, STEP_TABLES_MAX};
pub use self::read_only::{CheckedTree, DamagedTree};
pub use self::table::{Table, index_bytes};
pub use self::tables::{KeyRange, Tables, is_empty};
pub use self::tree::{Caches, Tree};
use super::EngineError;

pub const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// Log directives for `lsm-tree` and its file format crate, which both use `log`. The store reports damaged
/// blocks itself.
pub const LOG_FILTER: &str = "lsm_tree=warn,lsm_tree::table::block=off,sfa=warn";

/// A write to a key, as tables store it. An `Entry<Slice>` is never a removal.
pub struct Entry<V = Option<Slice>> {
    pub key: Slice,
    /// The sequence number of the batch.
    pub sequence: u64,
    /// The value, or `None` if the batch removed the key.
    pub value: V,
}

impl<V> Entry<V> {
    pub fn new(key: Slice, sequence: u64, value: V) -> Self {
        Self { key, sequence, value }
    }
}

fn to_internal(Entry { key, sequence, value }: Entry) -> InternalValue {
    let kind = if value.is_some() {
        ValueType::Value
    } else {
        ValueType::Tombstone
    };
    InternalValue::from_components(key, value.unwrap_or_default(), sequence, kind)
}

fn from_internal(InternalValue { key, value }: InternalValue) -> Entry {
    let value = (!key.is_tombstone()).then_some(value);
    Entry::new(key.user_key, key.seqno, value)
}

impl From<lsm_tree::Error> for EngineError {
    fn from(error: lsm_tree::Error) -> Self {
        match error {
            lsm_tree::Error::Io(error) => error.into(),
            error => Self::Damaged(format!("a table is damaged: {error:?}")),
        }
    }
}
