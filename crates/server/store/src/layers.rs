//! The records of a member in a backup of a cluster, in files that later backups can share.
//!
//! Each partition has a [stack](Stack) of *layers*. A layer is an immutable [file](mod@file) of records in key order,
//! named after its hash. Its last page lists the [leaves] of the Merkle tree that it has, and in which it replaces
//! the layers below. In format 2 there is no such page: a layer replaces single records, and an empty value removes one.
//!
//! The *index* is a file of the same kind. Its first page has the store's commit count, and each further one has a
//! stack. Pages are appended as stacks become durable, and an empty one closes it.

mod file;
pub mod leaves;
mod merge;
mod page;
mod stack;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;

pub(crate) use self::file::frame;
pub use self::file::{LayerName, LayerWriter};
use self::file::{PageReader, read_leaves};
pub use self::leaves::{Leaves, Summary, leaf_of, partitions_of};
pub use self::merge::Merged;
pub use self::page::{Page, PageWriter, StoredRecord};
pub use self::stack::{Layer, Stack};
use crate::database::{Entry, FIRST_SEQUENCE, Slice};
use crate::error::EngineError;
use crate::system::file_system::{copy_file, replace, sync_directory};
use crate::system::permissions::create_private_directory;

/// The folder with the index and the layers.
pub const FOLDER: &str = "layers";
/// The entry with the store's commit count. Its name keeps 0.2.0 from taking the index for one of format 2.
const COMMITS: &str = "commit-count";
const COMMITS_OF_FORMAT_2: &str = "commits";
const INDEX: &str = "index";

pub struct Layers {
    folder: PathBuf,
    pub commits: Bytes,
    /// `false` in format 2.
    pub has_leaves: bool,
    /// In token order.
    pub stacks: Vec<Stack>,
    /// The length of the index without the page that closes it.
    index_bytes: u64,
}

impl Layers {
    pub fn exist(backup: &Path) -> bool {
        backup.join(FOLDER).is_dir()
    }

    pub fn create(backup: &Path, commits: &[u8]) -> io::Result<()> {
        let folder = backup.join(FOLDER);
        create_private_directory(&folder)?;
        let mut page = PageWriter::default();
        page.add(COMMITS.as_bytes(), commits);
        replace(&folder.join(INDEX), &frame(&page.finish(true)))
    }

    /// Reads the index of a finished backup.
    pub fn open(backup: &Path) -> Result<Self, EngineError> {
        let (mut layers, mut index) = Self::read_first_page(backup)?;
        layers.read_stacks(&mut index)?;
        Ok(layers)
    }

    /// Reads the index of an unfinished backup, up to the page that a crash may have torn.
    pub fn resume(backup: &Path) -> Result<Self, EngineError> {
        let (mut layers, mut index) = Self::read_first_page(backup)?;
        drop(layers.read_stacks(&mut index));
        Ok(layers)
    }

    fn read_first_page(backup: &Path) -> Result<(Self, PageReader), EngineError> {
        let folder = backup.join(FOLDER);
        let mut index = PageReader::new(folder.join(INDEX));
        let first = index.next_page()?.unwrap_or_default();
        let commits = first
            .get(COMMITS)
            .or(first.get(COMMITS_OF_FORMAT_2))
            .ok_or_else(|| index.damaged("it is not an index"))?;
        let layers = Self {
            folder,
            commits: Bytes::copy_from_slice(commits),
            has_leaves: first.get(COMMITS).is_some(),
            stacks: Vec::new(),
            index_bytes: index.offset,
        };
        Ok((layers, index))
    }

    fn read_stacks(&mut self, index: &mut PageReader) -> Result<(), EngineError> {
        while let Some(page) = index.next_page()? {
            for entry in page.entries {
                let stack = Stack::from_entry(entry, self.has_leaves)
                    .ok_or_else(|| index.damaged("it is not an index"))?;
                self.stacks.push(stack);
                self.index_bytes = index.offset;
            }
        }
        Ok(())
    }

    /// Returns the records in the layers of `stack` from the position `start`. Every one of these layers has been
    /// checked in full once the last record is read.
    pub fn merged(&self, stack: &Stack, start: usize) -> Merged {
        Merged::new(&self.folder, &stack.tokens, &stack.layers[start..])
    }

    /// Returns all records, in key order.
    pub fn records(&self) -> impl Iterator<Item = Result<StoredRecord, EngineError>> {
        self.stacks.iter().flat_map(|stack| self.merged(stack, 0))
    }

    /// Returns the leaves of `layers`, each as the highest of them has it.
    pub fn leaves(&self, layers: &[Layer]) -> Result<Leaves, EngineError> {
        let mut leaves = Leaves::new();
        for layer in layers {
            let own = read_leaves(&self.folder, layer)?;
            if leaves.is_empty() {
                leaves = own;
            } else {
                leaves.extend(own);
            }
        }
        Ok(leaves)
    }

    pub fn path_of(&self, layer: &Layer) -> PathBuf {
        layer.name.path(&self.folder)
    }

    /// Replaces the layers of `stack` from the position `start` by one.
    pub fn merge(&self, stack: &mut Stack, start: usize) -> Result<(), EngineError> {
        let mut leaves = self.leaves(&stack.layers[start..])?;
        // An empty leaf only serves to hide the layers below.
        leaves.retain(|_, leaf| leaf.records > 0 || start > 0);

        let mut layer = self.new_layer();
        for entry in self.merged(stack, start) {
            let (key, record) = entry?;
            layer.add(&key, &record)?;
        }
        stack.layers.truncate(start);
        stack.layers.extend(layer.finish(&leaves)?);
        Ok(())
    }

    /// Makes the `layers` of an `earlier` backup part of this one, so that either can be deleted.
    pub fn share(&self, earlier: &Self, layers: &[Layer]) -> io::Result<()> {
        for layer in layers {
            let from = earlier.path_of(layer);
            let to = self.path_of(layer);
            // A leftover of an interrupted run may be a link, through which a copy would overwrite the original.
            if to.exists() {
                fs::remove_file(&to)?;
            }
            // Some file systems have no hard links.
            fs::hard_link(&from, &to).or_else(|_| copy_file(&from, &to))?;
        }
        Ok(())
    }

    pub fn new_layer(&self) -> LayerWriter {
        LayerWriter::new(&self.folder)
    }

    /// Durably adds a range, whose layers must be in the folder.
    pub fn push(&mut self, stack: Stack) -> io::Result<()> {
        sync_directory(&self.folder)?;
        self.index_bytes += self.append(&stack.to_page())?;
        self.stacks.push(stack);
        Ok(())
    }

    /// Closes the index, and deletes the files that it does not name.
    pub fn close(&self) -> io::Result<()> {
        let layers = self.stacks.iter().flat_map(|stack| &stack.layers);
        let needed = std::collections::BTreeSet::from_iter(layers.map(|layer| self.path_of(layer)));
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            if !path.ends_with(INDEX) && !needed.contains(&path) {
                fs::remove_file(path)?;
            }
        }
        sync_directory(&self.folder)?;
        self.append(&PageWriter::default().finish(false)).map(drop)
    }

    /// Returns the number of bytes written.
    fn append(&self, page: &[u8]) -> io::Result<u64> {
        let frame = frame(page);
        let mut index = File::options().append(true).open(self.folder.join(INDEX))?;
        index.set_len(self.index_bytes)?;
        index.write_all(&frame)?;
        index.sync_data()?;
        Ok(frame.len() as u64)
    }
}

/// Returns a record as the entry of an engine.
pub fn to_entry((key, record): StoredRecord) -> Entry<Slice> {
    // A table's index holds on to some keys, and a slice would keep its entire page in memory.
    Entry::new(Slice::from(&key[..]), FIRST_SEQUENCE, record.into())
}
