//! Conversion of a format 1 database, written by fjall, to the current format. The tables are kept as they
//! are, and the contents of the old journal are copied to a new one.
//!
//! The old database directory contains the `N.jnl` files of its [journal](journal), and a `keyspaces/N`
//! directory of tables for each keyspace. Keyspace 0 holds the names of the others.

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
use crate::error::is_unreadable;
use crate::system::file_system::sync_directory;

/// The size of the batches in the new journal, in bytes. A single entry can be larger.
const BATCH_BYTES: usize = 4 << 20;

pub fn exists(path: &Path) -> bool {
    path.join("keyspaces").is_dir()
}

/// Converts the database in `from` to a new one in `to`, which must not exist yet. The old database is left
/// untouched, and the new one is durable except for its directory's own name. Returns `false` if synced
/// batches in the old journal were unreadable.
///
/// Damaged tables are copied as they are.
pub fn convert(from: &Path, to: &Path) -> Result<bool, EngineError> {
    fs::create_dir_all(to)?;
    let caches = Caches::default();
    let numbers = numbers(&caches, from, &to.join("names"))?;

    let mut in_tables = [None; KEYSPACES.len()];
    for keyspace in KEYSPACES {
        let path = to.join(keyspace.name());
        match numbers.iter().find(|(_, of)| **of == keyspace) {
            Some((number, _)) => link_tree(&tree(from, *number), &path)?,
            // Older releases lacked these indexes, so they are built from the records.
            None if matches!(keyspace, Keyspace::Tombstones | Keyspace::Index) => drop(caches.create(&path)?),
            // Opening the new database reports that the keyspace is missing.
            None => continue,
        }
        match caches.open(&path) {
            Ok(tree) => in_tables[keyspace as usize] = tree.last_sequence(),
            Err(error) if error.is_damage() => tracing::error!(%error, "a list of tables is unusable"),
            Err(error) => return Err(error),
        }
    }

    let mut recent = JournalChanges {
        in_tables,
        ..JournalChanges::default()
    };
    let is_intact = recent.read(from, &numbers)?;
    for keyspace in KEYSPACES {
        if recent.is_cleared[keyspace as usize] {
            let path = to.join(keyspace.name());
            fs::remove_dir_all(&path)?;
            drop(caches.create(&path)?);
        }
    }

    let flushed = in_tables.into_iter().flatten().max().unwrap_or(0);
    recent.write(to, flushed + 1)?;
    sync_directory(to)?;
    Ok(is_intact)
}

/// Verifies the checksums of all tables.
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
fn numbers(caches: &Caches, from: &Path, scratch: &Path) -> Result<BTreeMap<u64, Keyspace>, EngineError> {
    link_tree(&tree(from, 0), scratch)?;
    let names = read_names(caches, scratch);
    fs::remove_dir_all(scratch)?;
    let names = match names {
        Err(error) if error.is_damage() => {
            tracing::error!(%error, "cannot read the keyspace names; assuming the default order");
            return Ok((1..).zip(KEYSPACES).collect());
        }
        names => names?,
    };

    let number = |key: &[u8]| Some(u64::from_be_bytes(key.get(1..)?.try_into().ok()?));
    let keyspace = |name: &[u8]| {
        KEYSPACES
            .into_iter()
            .find(|keyspace| keyspace.name().as_bytes() == name)
    };
    Ok(names
        .iter()
        .filter_map(|(key, name)| Some((number(key)?, keyspace(name)?)))
        .collect())
}

/// Returns the entries of keyspace 0 that hold a name. Their keys are `n` and the number of a keyspace.
fn read_names(caches: &Caches, path: &Path) -> Result<Vec<(Slice, Slice)>, EngineError> {
    let tree = caches.open(path)?;
    let keys = (Bound::Included(b"n".to_vec()), Bound::Excluded(b"o".to_vec()));

    let mut names = Vec::new();
    for entry in tree.snapshot().range(keys) {
        let entry = entry?;
        if let Some(name) = entry.value {
            names.push((entry.key, name));
        }
    }
    Ok(names)
}

/// Durably copies a tree. The two trees share their table files, which are immutable.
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
        if fs::hard_link(&from, &to).is_err() {
            copy(&from, &to)?;
        }
    }

    sync_directory(&tables)?;
    sync_directory(to)
}

/// Copies a file. An unreadable file is logged and skipped, and opening the copied tree then reports it as
/// missing.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    match fs::copy(from, to) {
        Ok(_) => File::open(to)?.sync_all(),
        Err(error) if is_unreadable(&error) => {
            tracing::error!(path = %from.display(), %error, "a file of the old engine cannot be read");
            fs::remove_file(to)
        }
        Err(error) => Err(error),
    }
}

/// The changes that are in the old journal, but not in the tables.
#[derive(Default)]
struct JournalChanges {
    /// The last batch in the tables of each keyspace.
    in_tables: [Option<u64>; KEYSPACES.len()],
    changes: [BTreeMap<Slice, Option<Slice>>; KEYSPACES.len()],
    /// Whether the journal has cleared each keyspace, which makes its tables obsolete.
    is_cleared: [bool; KEYSPACES.len()],
}

impl JournalChanges {
    /// Reads the journal of the database in `from`. Returns `false` if synced batches were unreadable.
    fn read(&mut self, from: &Path, numbers: &BTreeMap<u64, Keyspace>) -> Result<bool, EngineError> {
        let directory = Directory::new(from)?;
        let names = directory.list()?;
        let files: BTreeSet<u64> = names
            .iter()
            .filter_map(|name| name.strip_suffix(".jnl")?.parse().ok())
            .collect();
        let (Some(oldest), Some(newest)) = (files.first().copied(), files.last().copied()) else {
            tracing::error!(path = %from.display(), "the journal is missing");
            return Ok(false);
        };

        let mut is_intact = files.len() as u64 == newest - oldest + 1;
        let mut last = None;
        for file in files {
            let name = format!("{file}.jnl");
            let bytes = directory.read(&name, 0..u64::MAX)?;
            let found = journal::read(&bytes, &mut last, |sequence, entries| {
                for entry in entries {
                    self.apply(sequence, entry, numbers);
                }
            });

            // A crash can tear only the end of the newest file.
            if found.is_damaged || (found.is_torn && file != newest) {
                tracing::error!(path = %from.display(), name, "batches of the journal cannot be read");
                is_intact = false;
            } else if found.is_torn {
                tracing::info!(path = %from.display(), name, "dropped an incomplete last batch");
            }
        }
        Ok(is_intact)
    }

    fn apply(&mut self, sequence: u64, entry: Entry, numbers: &BTreeMap<u64, Keyspace>) {
        let (Entry::Change { keyspace: number, .. } | Entry::Clear(number)) = &entry;
        let Some(&keyspace) = numbers.get(number) else {
            return;
        };

        let index = keyspace as usize;
        match entry {
            Entry::Change { key, value, .. } if Some(sequence) > self.in_tables[index] => {
                self.changes[index].insert(key, value);
            }
            Entry::Change { .. } => {}
            Entry::Clear(_) => {
                self.is_cleared[index] = true;
                self.in_tables[index] = None;
                self.changes[index] = BTreeMap::new();
            }
        }
    }

    /// Writes the changes to a new journal in `to`, starting at sequence number `first`.
    fn write(self, to: &Path, first: u64) -> Result<(), EngineError> {
        let mut journal = Journal::create(Directory::new(to)?, first, salt()?)?;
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
