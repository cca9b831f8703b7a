//! Writes the new tables of a flush or a merge.

use std::fs::{self, File};
use std::iter::Peekable;
use std::path::{Path, PathBuf};

use lsm_tree::config::BloomConstructionPolicy;
use lsm_tree::table::Writer;
use lsm_tree::{CompressionType, Table};

use super::pacing::Pacer;
use super::runs::Runs;
use super::{EngineError, Entry, Slice, Tree, table, to_internal};

/// How much of a table `lsm-tree` buffers before it writes to the file.
const BUFFER_BYTES: u64 = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The tables are short-lived, so they are not compressed. Every read checks all of them, so their
    /// filters are more exact.
    Flush,
    /// The tables are compressed. Otherwise they could take hundreds of times the space of their inputs.
    Merge,
}

/// The sizes at which `lsm-tree` ends the current blocks after an entry.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct BlockSizes {
    data: u32,
    index: u32,
}

impl BlockSizes {
    /// The last key of each index block stays in memory, so blocks grow with their keys. A large value starts
    /// a new block, so that the gets of its neighbours do not read it.
    fn at(key_bytes: usize, next_value_bytes: usize) -> Self {
        let for_keys = |count: usize| (count * key_bytes).max(table::BLOCK_BYTES as usize) as u32;
        let data = for_keys(8);
        Self {
            data: if next_value_bytes > 2 * data as usize {
                0
            } else {
                data
            },
            index: for_keys(16),
        }
    }
}

/// The size, in bytes, that an unfinished table is expected to have on disk.
#[derive(Default)]
struct SizeEstimate {
    entries: u64,
    index: u64,
    /// What compression had saved when the file was last measured.
    saved: u64,
}

impl SizeEstimate {
    fn add_entry(&mut self, key_bytes: usize, value_bytes: usize) {
        self.entries += (key_bytes + value_bytes) as u64;
        self.index += table::index_bytes(key_bytes, value_bytes) as u64;
    }

    fn calibrate(&mut self, file_bytes: u64) {
        self.saved = self.entries.saturating_sub(file_bytes + BUFFER_BYTES);
    }

    fn bytes(&self) -> u64 {
        self.entries - self.saved + self.index
    }
}

/// Tables that are not in the tree's list yet. Dropping this deletes them, since the disk may be full.
pub struct NewTables<'a> {
    pub(super) tree: &'a Tree,
    purpose: Purpose,
    pub table_bytes: u64,
    pacer: Pacer,
    /// The files that were created, including an unfinished one.
    files: Vec<PathBuf>,
}

impl<'a> NewTables<'a> {
    pub fn new(tree: &'a Tree, purpose: Purpose, table_bytes: u64) -> Result<Self, EngineError> {
        tree.settle_list()?;
        Ok(Self {
            tree,
            purpose,
            table_bytes,
            pacer: Pacer::new(&tree.caches.slack),
            files: Vec::new(),
        })
    }

    /// Durably writes `entries`, which must be sorted by key and have each key once.
    pub fn write(
        &mut self,
        entries: impl Iterator<Item = Result<Entry, EngineError>>,
    ) -> Result<Vec<Table>, EngineError> {
        let mut entries = entries.peekable();
        let mut tables = Vec::new();
        while entries.peek().is_some() {
            tables.push(self.write_table(&mut entries)?);
        }
        Ok(tables)
    }

    /// Durably applies `change`, which must add all written tables, to the tree's list.
    pub fn install<T>(mut self, change: impl FnOnce(&mut Runs) -> T) -> Result<T, EngineError> {
        self.tree.change_list(&mut self.files, change)
    }

    /// Writes entries until the table is full. There must be at least one.
    pub fn write_table(
        &mut self,
        entries: &mut Peekable<impl Iterator<Item = Result<Entry, EngineError>>>,
    ) -> Result<Table, EngineError> {
        let number = self.tree.table_numbers.next();
        let path = table::path(&self.tree.path, number);
        self.files.push(path.clone());
        let mut writer = self.purpose.writer(&path, number)?;
        let file = File::open(&path)?;

        let mut estimate = SizeEstimate::default();
        let mut sizes = BlockSizes::default();
        while let Some(entry) = entries.next() {
            self.tree.caches.slack.check_not_closing()?;
            let mut version = to_internal(entry?);
            if self.purpose == Purpose::Merge {
                // The index keeps keys until the table ends, and each could keep an input block in memory.
                version.key.user_key = Slice::new(&version.key.user_key);
            }
            let key_bytes = version.key.user_key.len();
            let value_bytes = version.value.len();
            self.pacer.before_entry(key_bytes + value_bytes, &file)?;

            let next_bytes = match entries.peek() {
                Some(Ok(next)) => next.value.as_ref().map_or(0, |value| value.len()),
                _ => 0,
            };
            let wanted = BlockSizes::at(key_bytes, next_bytes);
            if wanted != sizes {
                sizes = wanted;
                writer = writer
                    .use_data_block_size(sizes.data)
                    .use_meta_partition_size(sizes.index);
            }
            writer.write(version)?;

            estimate.add_entry(key_bytes, value_bytes);
            // Only the file shows how well the entries compress, so it is measured when it seems full.
            if estimate.bytes() >= self.table_bytes {
                estimate.calibrate(file.metadata()?.len());
                if estimate.bytes() >= self.table_bytes {
                    break;
                }
            }
        }

        let (_, checksum) = writer.finish()?.expect("the table has an entry");
        let cache = self.tree.caches.cache.clone();
        let descriptors = Some(self.tree.caches.files.clone());
        let global_seqno = 0;
        let pin_filter = false;
        let pin_index = false;
        Ok(Table::recover(
            path,
            checksum,
            global_seqno,
            self.tree.id,
            cache,
            descriptors,
            pin_filter,
            pin_index,
        )?)
    }
}

impl Drop for NewTables<'_> {
    fn drop(&mut self) {
        // Opening the tree deletes what is left.
        for file in &self.files {
            drop(fs::remove_file(file));
        }
    }
}

impl Purpose {
    /// Creates a table whose index and filter are divided into small blocks. The cache rejects large ones,
    /// and every lookup would reread them.
    fn writer(self, path: &Path, number: u64) -> lsm_tree::Result<Writer> {
        let writer = Writer::new(path.to_owned(), number, 0)?
            .use_partitioned_index()
            .use_partitioned_filter();
        Ok(match self {
            Self::Flush => writer
                .use_data_block_restart_interval(10)
                .use_bloom_policy(BloomConstructionPolicy::FalsePositiveRate(0.0001)),
            Self::Merge => writer
                .use_data_block_compression(CompressionType::Lz4)
                .use_bloom_policy(BloomConstructionPolicy::BitsPerKey(10.0)),
        })
    }
}
