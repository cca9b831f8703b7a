//! The records of a member in a backup of a cluster, in files that later backups can share.
//!
//! Each range of tokens has a stack of *layers*. A layer is an immutable [file](mod@file) of records in key order,
//! named after its hash. The lowest has all records of the range, and each other one has those that differ from the
//! layers below. An empty value stands for a removed record.
//!
//! The *index* is a file of the same kind. Its first page has the store's commit count, and each further one has a
//! range and the names of its layers. Pages are appended as ranges become durable, and an empty one closes it.

mod file;
mod merge;
mod page;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bytes::{Buf, Bytes};

pub use self::file::{LayerName, LayerWriter};
use self::file::{PageReader, frame};
pub use self::merge::Merged;
pub use self::page::{Page, PageWriter, StoredRecord};
use crate::database::{Entry, FIRST_SEQUENCE, Slice, Tokens};
use crate::error::EngineError;
use crate::system::file_system::{copy_file, replace, sync_directory};
use crate::system::permissions::create_private_directory;

/// The folder with the index and the layers.
pub const FOLDER: &str = "layers";
/// The entry with the store's commit count.
pub const COMMITS: &str = "commits";
const INDEX: &str = "index";

/// The layers of one range, from the lowest.
#[derive(Clone)]
pub struct Stack {
    pub tokens: Tokens,
    pub layers: Vec<LayerName>,
}

impl Stack {
    fn to_page(&self) -> Vec<u8> {
        let tokens = [self.tokens.start(), self.tokens.end()].map(|token| token.to_be_bytes());
        let names = Vec::from_iter(self.layers.iter().flat_map(|name| name.0.to_be_bytes()));
        let mut page = PageWriter::default();
        page.add(tokens.as_flattened(), &names);
        page.finish(true)
    }

    fn from_entry((mut tokens, names): StoredRecord) -> Option<Self> {
        let (names, _) = names.as_chunks();
        Some(Self {
            tokens: tokens.try_get_u64().ok()?..=tokens.try_get_u64().ok()?,
            layers: Vec::from_iter(names.iter().map(|name| LayerName(u64::from_be_bytes(*name)))),
        })
    }
}

pub struct Layers {
    folder: PathBuf,
    pub commits: Bytes,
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
            .ok_or_else(|| index.damaged("it is not an index"))?;
        let layers = Self {
            folder,
            commits: Bytes::copy_from_slice(commits),
            stacks: Vec::new(),
            index_bytes: index.offset,
        };
        Ok((layers, index))
    }

    fn read_stacks(&mut self, index: &mut PageReader) -> Result<(), EngineError> {
        while let Some(page) = index.next_page()? {
            for entry in page.entries {
                let stack = Stack::from_entry(entry).ok_or_else(|| index.damaged("it is not an index"))?;
                self.stacks.push(stack);
                self.index_bytes = index.offset;
            }
        }
        Ok(())
    }

    /// Returns the records of one range. Every layer has been checked in full once the last is read.
    pub fn merged(&self, layers: &[LayerName]) -> Merged {
        Merged::new(&self.folder, layers)
    }

    /// Returns all records, in key order.
    pub fn into_records(self) -> impl Iterator<Item = Result<StoredRecord, EngineError>> {
        let folder = self.folder;
        self.stacks
            .into_iter()
            .flat_map(move |stack| Merged::new(&folder, &stack.layers))
    }

    pub fn size_of(&self, layer: LayerName) -> Result<u64, EngineError> {
        let path = layer.path(&self.folder);
        let found = path
            .metadata()
            .map_err(|error| EngineError::damaged(&path, error))?;
        Ok(found.len())
    }

    /// Makes the `layers` of an `earlier` backup part of this one, so that either can be deleted.
    pub fn share(&self, earlier: &Self, layers: &[LayerName]) -> io::Result<()> {
        for layer in layers {
            let from = layer.path(&earlier.folder);
            let to = layer.path(&self.folder);
            // A leftover of an interrupted run may be a link, through which a copy would overwrite the original.
            if to.exists() {
                fs::remove_file(&to)?;
            }
            // Some file systems have no hard links.
            fs::hard_link(&from, &to).or_else(|_| copy_file(&from, &to))?;
        }
        Ok(())
    }

    pub fn new_layer(&self) -> io::Result<LayerWriter> {
        LayerWriter::create(&self.folder)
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
        let names = self.stacks.iter().flat_map(|stack| &stack.layers);
        let needed = std::collections::BTreeSet::from_iter(names.map(|name| name.path(&self.folder)));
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
