//! On-disk tables. This is the only module that uses `lsm-tree`, and it uses only that library's tables,
//! table lists and merges.
//!
//! Most of that API is undocumented and can change in any release. The version is therefore pinned, and
//! `lsm/assumptions.rs` tests each of the following assumptions (`lsm/pacing.rs` tests the merge filter):
//!
//! - **Files.** `current` holds the number and checksum of a table list, which holds those of the tables. The
//!   library verifies none of these checksums. It treats a tree without `current` as new, deletes tables that
//!   are not listed, and rejects unknown files.
//! - **Changes.** Every change writes the next list under one lock, even if it adds no tables. A retry
//!   overwrites the same list. A table's file exists while it is being written, numbered from a single
//!   counter. A replaced table is kept until no reader holds it.
//! - **Sizes.** All sizes count only the data blocks, after compression. The metadata is the last section of
//!   a table.
//! - **Reads.** Runs are ordered newest first, and a table returns the last change before a given batch, even
//!   if it is a removal. The library's own range scans hide removals, and panic on overlong bounds. The cache
//!   rejects large blocks, and by default an index is a single block.
//! - **Damage.** A table can be opened on its own. A damaged block does not hide other blocks, and a scan
//!   needs neither the index nor the end of the file. A truncated table causes an I/O error. A single table
//!   can be written under a chosen number.
//! - **Merges.** Merges preserve sequence numbers, drop removals only in the last level, and pass each value
//!   to a filter. A table that overlaps more than 50 others is never moved. Two levels can be joined, and
//!   dummy deletes can split a level. With a limit of zero new tables, the library empties all levels but the
//!   last.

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

/// Log directives for `lsm-tree` and its file format crate, which both use `log`. The store reports damaged
/// blocks itself.
pub const LOG_FILTER: &str = "lsm_tree=warn,lsm_tree::table::block=off,sfa=warn";

/// The sequence number that lets `lsm-tree` drop the old versions of all keys. No reader needs them, because
/// every reader holds on to the tables it reads.
const DROP_OLD_VERSIONS: SeqNo = SeqNo::MAX >> 1;

/// A key, the sequence number of its batch, and its value, or `None` if the batch removed the key.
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
