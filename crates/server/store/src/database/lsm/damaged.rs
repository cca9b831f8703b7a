//! Salvaging of damaged tables. Each table is read on its own, so its damage cannot hide anything in the
//! others.

use std::fs::{self, File};
use std::iter;
use std::path::Path;
use std::sync::Arc;

use lsm_tree::coding::Decode;
use lsm_tree::table::{Scanner, Writer, block};
use lsm_tree::{Cache, Checksum, CompressionType, InternalValue, Table};
use parking_lot::Mutex;

use super::list::replace_checksum;
use super::{EngineError, Slice, Tree};
use crate::database::{ALL_TOKENS, Tokens, token_of};
use crate::system::file_system::{parent_of, sync_directory};

/// The search for the end of a gap compares only this many bytes of each key.
const PREFIX_BYTES: usize = 16;

pub type Versions = Box<dyn Iterator<Item = lsm_tree::Result<InternalValue>> + Send>;

/// The token ranges that readers could not read.
pub type FoundGaps = Arc<Mutex<Vec<Tokens>>>;

impl Tree {
    /// Replaces a damaged `table` with one that holds its readable entries. If there are gaps, `note_gaps`
    /// must record them durably. The tree must be reopened afterwards. After a crash, the new table may still
    /// be listed with the old checksum, and is then rewritten again.
    pub fn rewrite(
        &self,
        super::Table(table): &super::Table,
        note_gaps: impl FnOnce(Vec<Tokens>) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let temporary = self.path.join("repaired");
        // The writer fails if an earlier attempt left this file behind.
        drop(fs::remove_file(&temporary));
        let writer = Writer::new(temporary.clone(), table.id(), 0)?
            .use_partitioned_index()
            .use_partitioned_filter();
        let mut writer = writer.use_data_block_compression(table.metadata.data_block_compression);

        let gaps = FoundGaps::default();
        let mut records = 0;
        for version in TableReader::new(table.clone(), Arc::clone(&gaps)) {
            writer.write(version?)?;
            records += 1;
        }
        let (_, checksum) = writer
            .finish()?
            .ok_or_else(|| EngineError::damaged(&table.path, "nothing can be read"))?;

        let gaps = gaps.lock().clone();
        let count = gaps.len();
        tracing::error!(table = %table.path.display(), "{records} records could be read, with {count} gaps; rewriting the table");
        if !gaps.is_empty() {
            note_gaps(gaps)?;
        }

        fs::rename(&temporary, &*table.path)?;
        sync_directory(parent_of(&table.path))?;
        replace_checksum(&self.path, table.checksum(), checksum)
    }
}

/// Reads a possibly damaged table. A truncated table cannot be opened, but its first blocks can still be
/// read.
pub fn read_table(file: &Path, gaps: &FoundGaps) -> Versions {
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    let error = match Table::recover(
        file.to_owned(),
        Checksum::from_raw(0),
        0,
        0,
        cache,
        None,
        false,
        false,
    ) {
        Ok(table) => return Box::new(TableReader::new(table, Arc::clone(gaps))),
        Err(error) => error,
    };

    tracing::error!(table = %file.display(), ?error, "cannot open a table; reading it up to the first damaged block");
    gaps.lock().push(ALL_TOKENS);

    // The metadata is unreadable, so the first block has to show whether the table is compressed.
    let header = File::open(file)
        .ok()
        .and_then(|mut file| block::Header::decode_from(&mut file).ok());
    let is_plain = header.is_some_and(|header| header.data_length == header.uncompressed_length);
    let compression = if is_plain {
        CompressionType::None
    } else {
        CompressionType::Lz4
    };
    let versions = Scanner::new(file, usize::MAX, compression, 0)
        .into_iter()
        .flatten();
    Box::new(versions.take_while(Result::is_ok))
}

/// Reads a table through its index. After an error, it retries without the index, and then skips past the
/// damage.
struct TableReader {
    table: Table,
    versions: Versions,
    /// The last key returned, or the position at which the last gap ended.
    last: Slice,
    has_tried_without_index: bool,
    gaps: FoundGaps,
}

impl TableReader {
    fn new(table: Table, gaps: FoundGaps) -> Self {
        let versions = Box::new(table.iter());
        Self {
            table,
            versions,
            last: Slice::default(),
            has_tried_without_index: false,
            gaps,
        }
    }

    fn continue_after_damage(&mut self) -> Versions {
        // If only the index is damaged, a scan without it loses nothing.
        let is_first_error = !self.has_tried_without_index;
        self.has_tried_without_index = true;
        if is_first_error && let Ok(versions) = self.table.scan() {
            let last = self.last.clone();
            return Box::new(
                versions.filter(move |read| !read.as_ref().is_ok_and(|version| version.key.user_key <= last)),
            );
        }

        tracing::error!(table = %self.table.path.display(), "a range of keys cannot be read");
        let end = self.find_gap_end();
        let keys = &self.table.metadata.key_range;
        let first = token_of(keys.min().max(&self.last));
        let last = token_of(end.as_ref().unwrap_or(keys.max())).max(first);
        self.gaps.lock().push(first..=last);

        let Some(end) = end else {
            return Box::new(iter::empty());
        };
        self.last = end.clone();
        Box::new(self.table.range(end..))
    }

    /// Finds the first position after the last key at which entries are readable again, by exponential and
    /// then binary search.
    fn find_gap_end(&self) -> Option<Slice> {
        let position = |prefix: u128| Slice::from(prefix.to_be_bytes());
        let is_readable = |prefix| {
            self.table
                .range(position(prefix)..)
                .next()
                .is_none_or(|read| read.is_ok())
        };

        let mut prefix = [0; PREFIX_BYTES];
        let known = self.last.len().min(PREFIX_BYTES);
        prefix[..known].copy_from_slice(&self.last[..known]);
        let start = u128::from_be_bytes(prefix);
        let steps = (0..u128::BITS)
            .map(|bits| start.saturating_add(1 << bits))
            .chain([u128::MAX]);
        let mut good = steps
            .filter(|prefix| *prefix > start)
            .find(|prefix| is_readable(*prefix))?;

        let mut bad = start + (good - start) / 2;
        while good - bad > 1 {
            let middle = bad + (good - bad) / 2;
            if is_readable(middle) {
                good = middle;
            } else {
                bad = middle;
            }
        }
        Some(position(good))
    }
}

impl Iterator for TableReader {
    type Item = lsm_tree::Result<InternalValue>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.versions.next()?.map_err(EngineError::from) {
                Ok(version) => {
                    self.last = version.key.user_key.clone();
                    return Some(Ok(version));
                }
                Err(EngineError::Io(error)) if !EngineError::is_io_damage(&error) => {
                    return Some(Err(error.into()));
                }
                Err(_) => self.versions = self.continue_after_damage(),
            }
        }
    }
}
