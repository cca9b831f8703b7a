//! An in-memory directory that can lose power, on a disk that can fail, fill up and corrupt data.
//!
//! The directory logs all unsynced changes in order. [`Directory::after_power_cut`] returns the directory as
//! the next start might find it: everything that was synced, plus the unsynced changes that a [`PowerCut`]
//! lets survive.

mod content;
mod power_cut;
mod sparse_bytes;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use content::Content;
pub use power_cut::PowerCut;
use sparse_bytes::SparseBytes;

use crate::files::{FileError, Files};

/// The smallest unit that a disk writes atomically.
const SECTOR: usize = 512;

/// Identifies the content of a file, regardless of its name.
type FileId = u64;

/// A file name, shared between states and changes.
type Name = Arc<str>;

#[derive(Clone, Debug, Default)]
struct State {
    contents: BTreeMap<FileId, Content>,
    /// The files, in no particular order. A journal has so few that a list is faster than a map.
    names: Vec<(Name, FileId)>,
}

/// A change that is not synced yet.
#[derive(Clone, Debug)]
enum Change {
    Write {
        file: FileId,
        at: usize,
        bytes: SparseBytes,
    },
    Create {
        name: Name,
        file: FileId,
    },
    Rename {
        from: Name,
        to: Name,
    },
    Remove {
        name: Name,
    },
}

/// An in-memory implementation of [`Files`], into which faults can be injected.
#[derive(Clone, Debug, Default)]
pub struct Directory {
    /// What running programs see.
    visible: State,
    /// What is guaranteed to be on disk.
    synced: State,
    /// Oldest first.
    unsynced: Vec<Change>,
    /// Changes that an ignored sync reported as durable, in the order of those syncs.
    falsely_synced: Vec<Change>,
    ignores_syncs: bool,
    next_file: FileId,
    /// The number of operations until the power fails.
    operations_left: Option<u64>,
    syncs_until_failure: Option<u64>,
    bytes_max: Option<usize>,
}

impl State {
    /// Applies a change. Renaming or removing a file that does not exist has no effect.
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Write { file, at, bytes } => self.contents.entry(*file).or_default().write(*at, bytes),
            Change::Create { name, file } => self.assign_name(name, *file),
            Change::Rename { from, to } => {
                if let Some(file) = self.remove_name(from) {
                    self.assign_name(to, file);
                }
            }
            Change::Remove { name } => {
                if let Some(file) = self.remove_name(name) {
                    self.contents.remove(&file);
                }
            }
        }
    }

    /// Names a file, deleting any other file with that name.
    fn assign_name(&mut self, name: &Name, file: FileId) {
        if let Some(replaced) = self.remove_name(name) {
            self.contents.remove(&replaced);
        }
        self.names.push((Arc::clone(name), file));
    }

    fn remove_name(&mut self, name: &str) -> Option<FileId> {
        let index = self.names.iter().position(|(other, _)| **other == *name)?;
        Some(self.names.swap_remove(index).1)
    }

    fn find(&self, name: &str) -> Option<&(Name, FileId)> {
        self.names.iter().find(|(other, _)| **other == *name)
    }
}

impl Directory {
    /// Makes every operation after the next `count` fail with no effect.
    pub fn cut_power_after(&mut self, count: u64) {
        self.operations_left = Some(count);
    }

    /// Makes one file sync fail, after `count` successful ones. As on Linux, the program still sees the data
    /// it wrote and later syncs succeed, but the data never reaches the disk.
    pub fn fail_sync_after(&mut self, count: u64) {
        self.syncs_until_failure = Some(count);
    }

    /// While `ignore` is set, syncs report success but do nothing. The first real sync afterwards also
    /// persists everything that was skipped.
    pub fn set_ignores_syncs(&mut self, ignore: bool) {
        self.ignores_syncs = ignore;
    }

    /// Limits the total size of all files from now on.
    pub fn limit(&mut self, bytes: Option<usize>) {
        self.bytes_max = bytes;
    }

    pub fn bytes(&self) -> usize {
        self.visible.names.iter().map(|(_, file)| self.len(*file)).sum()
    }

    /// Returns the number of changes that are not durable, including those covered by an ignored sync.
    pub fn unsynced(&self) -> usize {
        self.falsely_synced.len() + self.unsynced.len()
    }

    /// Returns the directory as the next start finds it after a power cut. `cut` decides which of the
    /// unsynced changes survive.
    pub fn after_power_cut(&self, cut: PowerCut) -> Self {
        let mut visible = self.synced.clone();
        let unsynced: Vec<Change> = self
            .falsely_synced
            .iter()
            .chain(&self.unsynced)
            .cloned()
            .collect();
        for change in &cut.surviving(&unsynced) {
            visible.apply(change);
        }

        // Writes can survive although the creation of their file does not.
        let named: BTreeSet<FileId> = visible.names.iter().map(|(_, file)| *file).collect();
        visible.contents.retain(|file, _| named.contains(file));

        Self {
            synced: visible.clone(),
            visible,
            next_file: self.next_file,
            ..Self::default()
        }
    }

    /// Corrupts a file, if it exists, both on disk and for running programs.
    pub fn damage(&mut self, name: &str, damage: impl FnOnce(&mut Vec<u8>)) {
        let Some(&(_, file)) = self.visible.find(name) else {
            return;
        };

        let mut bytes = self.read_content(file, 0..usize::MAX);
        damage(&mut bytes);

        let mut content = Content::default();
        content.write(0, &SparseBytes::new(&bytes));
        self.visible.contents.insert(file, content.clone());
        self.synced.contents.insert(file, content);
    }

    fn len(&self, file: FileId) -> usize {
        self.visible.contents.get(&file).map_or(0, Content::len)
    }

    fn read_content(&self, file: FileId, bytes: Range<usize>) -> Vec<u8> {
        self.visible
            .contents
            .get(&file)
            .map_or(Vec::new(), |content| content.read(bytes))
    }

    fn file(&self, name: &str) -> Result<&(Name, FileId), FileError> {
        self.visible.find(name).ok_or_else(|| failure("no such file"))
    }

    fn change(&mut self, change: Change) {
        self.visible.apply(&change);
        self.unsynced.push(change);
    }

    fn write_sparse(&mut self, name: &str, at: u64, bytes: SparseBytes) -> Result<(), FileError> {
        self.count_operation()?;

        let file = match self.visible.find(name) {
            Some((_, file)) => *file,
            None => {
                self.next_file += 1;
                self.change(Change::Create {
                    name: name.into(),
                    file: self.next_file,
                });
                self.next_file
            }
        };

        let at = usize::try_from(at).map_err(|_| failure("offset out of range"))?;
        let room = self.room(file, at, bytes.len());
        if room < bytes.len() {
            let bytes = bytes.slice(0..room);
            self.change(Change::Write { file, at, bytes });
            return Err(FileError::NoRoom);
        }
        self.change(Change::Write { file, at, bytes });
        Ok(())
    }

    /// Counts down to the power cut, and fails once it has happened.
    fn count_operation(&mut self) -> Result<(), FileError> {
        if self.operations_left == Some(0) {
            return Err(failure("the power is out"));
        }
        self.operations_left = self.operations_left.map(|left| left - 1);
        Ok(())
    }

    fn make_durable(&mut self, is_covered: impl Fn(&Change) -> bool) {
        let covered = self.unsynced.extract_if(.., |change| is_covered(change));
        if self.ignores_syncs {
            self.falsely_synced.extend(covered);
        } else {
            for change in self.falsely_synced.drain(..).chain(covered) {
                self.synced.apply(&change);
            }
        }
    }

    /// Returns how many of `bytes` can be written at offset `at` before the disk is full.
    fn room(&self, file: FileId, at: usize, bytes: usize) -> usize {
        let Some(bytes_max) = self.bytes_max else {
            return bytes;
        };
        let growth = (at + bytes).saturating_sub(self.len(file));
        let excess = (self.bytes() + growth).saturating_sub(bytes_max);
        bytes.saturating_sub(excess)
    }
}

impl Files for Directory {
    fn list(&self) -> Result<Vec<String>, FileError> {
        let mut names: Vec<String> = self
            .visible
            .names
            .iter()
            .map(|(name, _)| String::from(&**name))
            .collect();
        names.sort_unstable();
        Ok(names)
    }

    fn read(&self, name: &str, bytes: Range<u64>) -> Result<Vec<u8>, FileError> {
        let (_, file) = *self.file(name)?;
        let start = usize::try_from(bytes.start).unwrap_or(usize::MAX);
        let end = usize::try_from(bytes.end).unwrap_or(usize::MAX);
        Ok(self.read_content(file, start..end))
    }

    fn write(&mut self, name: &str, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        self.write_sparse(name, at, SparseBytes::new(bytes))
    }

    fn write_page(&mut self, name: &str, at: u64, head: &[u8], tail: &[u8]) -> Result<(), FileError> {
        self.write_sparse(name, at, SparseBytes::page(head, tail))
    }

    fn sync(&mut self, name: &str) -> Result<(), FileError> {
        self.count_operation()?;
        let (_, file) = *self.file(name)?;
        let is_write_to_file =
            |change: &Change| matches!(change, Change::Write { file: of, .. } if *of == file);

        if self.syncs_until_failure == Some(0) {
            self.syncs_until_failure = None;
            self.unsynced.retain(|change| !is_write_to_file(change));
            return Err(failure("simulated sync failure"));
        }
        self.syncs_until_failure = self.syncs_until_failure.map(|left| left - 1);

        self.make_durable(is_write_to_file);
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), FileError> {
        self.count_operation()?;
        let from = Arc::clone(&self.file(from)?.0);
        self.change(Change::Rename { from, to: to.into() });
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<(), FileError> {
        self.count_operation()?;
        self.file(name)?;
        self.change(Change::Remove { name: name.into() });
        Ok(())
    }

    fn sync_directory(&mut self) -> Result<(), FileError> {
        self.count_operation()?;
        self.make_durable(|change| !matches!(change, Change::Write { .. }));
        Ok(())
    }
}

fn failure(why: &str) -> FileError {
    FileError::Failed(why.to_string())
}
