//! Keeps the tables on the disk. This is the only module that names the library `lsm-tree`, of which the store uses only the
//! tables, the lists of tables and the merges.
//!
//! Most of that is hidden from the library's documentation, and can change in any release. So the version is pinned, and
//! `lsm/assumptions.rs` has a test for each of these assumptions (`lsm/pacing.rs` for the filter of merges):
//!
//! - **Files.** `current` has the number and the checksum of a list, which has those of the tables. The library checks no such
//!   checksum. It takes a tree without `current` for a new one, deletes what the list does not name, and refuses unknown files.
//! - **Changes.** Each one writes the next list under one lock, even without tables. A second attempt overwrites the same list. A
//!   table has its file while it is written, under a number from one counter. A replaced table stays until no reader holds it.
//! - **Sizes.** All of them count only the blocks of entries, after compression. The metadata is the last section of a table.
//! - **Reads.** Runs come newest first, and a table returns the last change before a batch, even a removal. The library's own
//!   ranges hide removals, and panic at long bounds. The cache refuses large blocks, and by default an index is one block.
//! - **Damage.** A table can be opened alone. A damaged block hides no other block, and a scan needs neither the index nor the end
//!   of the file. A table that is cut short gives an I/O error. A single table can be written under a given number.
//! - **Merges.** They keep the numbers of batches, drop removals only in the last level, and show each value to a filter. A table
//!   that overlaps more than 50 others stays where it is. Two levels can be joined, and invented deletes divide a level.
//!   A limit of zero new tables makes the library empty all levels but the last.

#[cfg(test)]
mod assumptions;
mod damaged;
mod list;
mod merge;
mod pacing;
mod read_only;
mod table;
mod tables;
#[cfg(test)]
mod tests;
mod tree;

pub use lsm_tree::Slice;
use lsm_tree::{InternalValue, SeqNo, ValueType};

pub use self::merge::{MERGED_TABLES_MAX, Merge};
pub use self::pacing::Slack;
pub use self::read_only::{CheckedTree, DamagedTree};
pub use self::table::{Table, index_bytes};
pub use self::tables::{KeyRange, Tables, is_empty};
pub use self::tree::{Caches, TableSpan, Tree};
use super::EngineError;

pub const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// The library and its format of tables log through `log`. The store reports each damaged block itself.
pub const LOG_FILTER: &str = "lsm_tree=warn,lsm_tree::table::block=off,sfa=warn";

/// The sequence number that tells `lsm-tree` that earlier versions of all keys can be dropped. No reader needs them,
/// because each reader holds the tables that it reads.
const DROP_OLD_VERSIONS: SeqNo = SeqNo::MAX >> 1;

/// An entry has a key, the number of its batch, and a value. `None`: the batch has removed the key.
pub type Entry<V = Option<Slice>> = (Slice, u64, V);

fn to_internal((key, sequence, value): Entry) -> InternalValue {
    let kind = if value.is_some() { ValueType::Value } else { ValueType::Tombstone };
    InternalValue::from_components(key, value.unwrap_or_default(), sequence, kind)
}

fn from_internal(InternalValue { key, value }: InternalValue) -> Entry {
    let value = (!key.is_tombstone()).then_some(value);
    (key.user_key, key.seqno, value)
}

impl From<lsm_tree::Error> for EngineError {
    fn from(error: lsm_tree::Error) -> Self {
        match error {
            lsm_tree::Error::Io(error) => error.into(),
            error => Self::Damaged(format!("a table is damaged: {error:?}")),
        }
    }
}
