//! Converts a database of format 1, which fjall wrote, to the current format. The tables stay as they are. The content
//! of the old journal goes to a new journal.
//!
//! The directory of the old database contains the files `N.jnl` of its [journal](journal), and the directories
//! `keyspaces/N` with the tables of each keyspace. The tables of keyspace 0 contain the names of the others.

mod journal;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use cartwheel_journal::{Files, Journal};

use self::journal::Entry;
use super::files::Directory;
use super::lsm::{Caches, CheckedTree};
use super::{Batch, Change, EngineError, KEYSPACES, Keyspace, Slice, salt};
use crate::file_system::{is_unreadable, sync_directory};

/// The size of the batches in the new journal, in bytes. A single entry can be larger.
const BATCH_BYTES: usize = 4 << 20;

pub fn exists(path: &Path) -> bool {
    path.join("keyspaces").is_dir()
}

/// Converts the database in `from` to a new one in `to`, where nothing may exist yet. The old database stays as it is.
/// The new one is durable, except for the name of its directory. The function returns false if batches of the old
/// journal that were synced could not be read.
///
/// Damaged tables are copied as they are.
pub fn convert(from: &Path, to: &Path) -> Result<bool, EngineError> {
    fs::create_dir_all(to)?;
    let files = Caches::default();
    let numbers = numbers(&files, from, &to.join("names"))?;
    let mut in_tables = [None; KEYSPACES.len()];
    for keyspace in KEYSPACES {
        let path = to.join(keyspace.name());
        match numbers.iter().find(|(_, of)| **of == keyspace) {
            Some((number, _)) => link_tree(&tree(from, *number), &path)?,
            // Older releases did not have these indexes. They are built from the records.
            None if matches!(keyspace, Keyspace::Tombstones | Keyspace::Index) => drop(files.create(&path)?),
            // Opening the new database reports that the keyspace is missing.
            None => continue,
        }
        match files.open(&path) {
            Ok(tree) => in_tables[keyspace as usize] = tree.last_sequence(),
            Err(error) if error.is_damage() => tracing::error!(%error, "a list of tables is unusable"),
            Err(error) => return Err(error),
        }
    }
    let mut recent = JournalChanges { in_tables, ..JournalChanges::default() };
    let is_whole = recent.read(from, &numbers)?;
    for keyspace in KEYSPACES.into_iter().filter(|keyspace| recent.is_cleared[*keyspace as usize]) {
        let path = to.join(keyspace.name());
        fs::remove_dir_all(&path)?;
        drop(files.create(&path)?);
    }
    recent.write(to, in_tables.into_iter().flatten().max().unwrap_or(0) + 1)?;
    sync_directory(to)?;
    Ok(is_whole)
}

/// Compares all tables with their checksums.
pub fn check(path: &Path) -> Result<(), EngineError> {
    for entry in fs::read_dir(path.join("keyspaces"))? {
        let tree = entry?.path();
        if tree.is_dir() {
            CheckedTree::open(&tree)?;
        }
    }
    Ok(())
}

fn tree(database: &Path, number: u64) -> PathBuf {
    database.join("keyspaces").join(number.to_string())
}

/// Returns the number of each keyspace in the old database. `scratch` is the path of a temporary copy.
fn numbers(files: &Caches, from: &Path, scratch: &Path) -> Result<BTreeMap<u64, Keyspace>, EngineError> {
    link_tree(&tree(from, 0), scratch)?;
    let names: Result<Vec<_>, _> = files.open(scratch).and_then(|names| {
        let names = names.snapshot().range((Bound::Included(b"n".to_vec()), Bound::Excluded(b"o".to_vec())));
        names.filter_map(|entry| entry.map(|(key, _, name)| Some((key, name?))).transpose()).collect()
    });
    fs::remove_dir_all(scratch)?;
    let names = match names {
        Err(error) if error.is_damage() => {
            tracing::error!(%error, "the names of keyspaces cannot be read: they are taken to be in the usual order");
            return Ok((1..).zip(KEYSPACES).collect());
        }
        names => names?,
    };
    let number = |key: &[u8]| Some(u64::from_be_bytes(key.get(1..)?.try_into().ok()?));
    let keyspace = |name: &[u8]| KEYSPACES.into_iter().find(|keyspace| keyspace.name().as_bytes() == name);
    Ok(names.iter().filter_map(|(key, name)| Some((number(key)?, keyspace(name)?))).collect())
}

/// Copies a tree, durably. The two trees share the files of their tables, which are never changed.
fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    let old_tables = from.join("tables");
    let tables = to.join("tables");
    fs::create_dir_all(&tables)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            copy(&entry.path(), &to.join(entry.file_name()))?;
        }
    }
    for entry in fs::read_dir(old_tables)? {
        let entry = entry?;
        let from = entry.path();
        let to = tables.join(entry.file_name());
        // Some file systems do not support hard links.
        fs::hard_link(&from, &to).or_else(|_| copy(&from, &to))?;
    }
    sync_directory(&tables)?;
    sync_directory(to)
}

/// Copies a file. An unreadable file is logged and left out. Opening the copy then reports that it is missing.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    match fs::copy(from, to) {
        Err(error) if is_unreadable(&error) => {
            tracing::error!(path = %from.display(), %error, "a file of the old engine cannot be read");
            fs::remove_file(to)
        }
        copied => copied.and_then(|_| File::open(to)?.sync_all()),
    }
}

/// The changes that are in the old journal, but not in the tables.
#[derive(Default)]
struct JournalChanges {
    /// The last batch in the tables of each keyspace.
    in_tables: [Option<u64>; KEYSPACES.len()],
    changes: [BTreeMap<Slice, Option<Slice>>; KEYSPACES.len()],
    /// The journal has cleared the keyspace, so its tables are obsolete.
    is_cleared: [bool; KEYSPACES.len()],
}

impl JournalChanges {
    /// Reads the journal of the database in `from`. It returns false if batches that were synced could not be read.
    fn read(&mut self, from: &Path, numbers: &BTreeMap<u64, Keyspace>) -> Result<bool, EngineError> {
        let directory = Directory::new(from);
        let names = directory.list()?;
        let files: BTreeSet<u64> =
            names.iter().filter_map(|name| name.strip_suffix(".jnl")?.parse().ok()).collect();
        let (Some(oldest), Some(newest)) = (files.first().copied(), files.last().copied()) else {
            tracing::error!(path = %from.display(), "the journal is gone");
            return Ok(false);
        };
        let mut is_whole = files.len() as u64 == newest - oldest + 1;
        let mut last = None;
        for file in files {
            let name = format!("{file}.jnl");
            let found =
                journal::read(&directory.read(&name, 0..u64::MAX)?, &mut last, |sequence, entries| {
                    entries.into_iter().for_each(|entry| self.take(sequence, entry, numbers));
                });
            if found.is_damaged || (found.is_torn && file != newest) {
                tracing::error!(path = %from.display(), name, "batches of the journal cannot be read");
                is_whole = false;
            } else if found.is_torn {
                tracing::info!(path = %from.display(), name, "cut off what was being written last");
            }
        }
        Ok(is_whole)
    }

    fn take(&mut self, sequence: u64, entry: Entry, numbers: &BTreeMap<u64, Keyspace>) {
        let (Entry::Change(number, ..) | Entry::Clear(number)) = &entry;
        let Some(&keyspace) = numbers.get(number) else { return };
        let place = keyspace as usize;
        match entry {
            Entry::Change(_, key, value) if Some(sequence) > self.in_tables[place] => {
                self.changes[place].insert(key, value);
            }
            Entry::Change(..) => {}
            Entry::Clear(_) => {
                self.is_cleared[place] = true;
                self.in_tables[place] = None;
                self.changes[place] = BTreeMap::new();
            }
        }
    }

    /// Writes the changes to a new journal in `to`, whose first batch has the number `first`.
    fn write(self, to: &Path, first: u64) -> Result<(), EngineError> {
        let mut journal = Journal::create(Directory::new(to), first, salt()?)?;
        let mut write = |batch: Batch| -> Result<(), EngineError> {
            if !batch.is_empty() {
                journal.write(|payload| batch.encode(payload))?;
                journal.sync()?;
            }
            Ok(())
        };
        let mut batch = Batch::default();
        for (keyspace, changes) in KEYSPACES.into_iter().zip(self.changes) {
            for (key, value) in changes {
                batch.push(Change { keyspace, key, value });
                if batch.bytes() >= BATCH_BYTES {
                    write(std::mem::take(&mut batch))?;
                }
            }
        }
        write(batch)
    }
}
