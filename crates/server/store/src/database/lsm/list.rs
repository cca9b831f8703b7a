//! The files that list a tree's tables, in the format of `lsm-tree`. Each change writes a new list, `v1`,
//! `v2` and so on, and then names it in the file `current`.

use std::fs::{self, File};
use std::io::{self, Cursor, Write};
use std::path::{Path, PathBuf};

use lsm_tree::{Checksum, SeqNo};
use xxhash_rust::xxh3::xxh3_128;

use super::runs::{LEVELS, Runs};
use super::{EngineError, Tree};
use crate::system::file_system::{TEMPORARY, replace, sync_directory, with_suffix};

/// The code for the only kind of checksum.
const XXH3: u8 = 0;

pub struct ListFiles {
    /// The number of the last list that became durable.
    durable: u64,
    /// The number of the last list that `current` may name.
    named: u64,
    /// The new tables of the lists after `durable`. A crash may leave such a list in effect, so they must
    /// stay until a later one is durable.
    tables_in_doubt: Vec<PathBuf>,
}

impl ListFiles {
    pub fn new(number: u64) -> Self {
        Self {
            durable: number,
            named: number,
            tables_in_doubt: Vec::new(),
        }
    }
}

impl Tree {
    /// Keeps the list from changing.
    pub fn lock_list(&self) -> impl Sized {
        self.list_files.lock()
    }

    pub fn is_list_damaged(&self) -> bool {
        let _unchanged = self.lock_list();
        read(&self.path).is_err_and(|error| error.is_damage())
    }

    pub fn rewrite_list(&self) -> Result<(), EngineError> {
        self.change_list(&mut Vec::new(), |_| ())
    }

    /// Deletes the tables of a failed change, so that retries cannot fill the disk with them.
    pub(super) fn settle_list(&self) -> Result<(), EngineError> {
        let is_settled = self.list_files.lock().tables_in_doubt.is_empty();
        if is_settled { Ok(()) } else { self.rewrite_list() }
    }

    /// Applies `change` to the runs, once a list of the result is durable.
    ///
    /// `new_tables` are the files that the change adds, and the caller deletes those that are left in it. It
    /// is emptied on success, and also after a failure that may have put the new list into effect.
    pub(super) fn change_list<T>(
        &self,
        new_tables: &mut Vec<PathBuf>,
        change: impl FnOnce(&mut Runs) -> T,
    ) -> Result<T, EngineError> {
        let mut files = self.list_files.lock();
        let mut runs = self.runs();
        let result = change(&mut runs);

        let number = files.named + 1;
        let list = encode(&runs)?;
        let current = self.path.join("current");
        let next = with_suffix(&current, TEMPORARY);
        write_file(&list_path(&self.path, number), &list)?;
        write_file(&next, &pointer(number, &list))?;
        sync_directory(&self.path)?;

        files.named = number;
        if let Err(error) = fs::rename(next, current).and_then(|()| sync_directory(&self.path)) {
            files.tables_in_doubt.append(new_tables);
            return Err(error.into());
        }
        new_tables.clear();
        *self.runs.lock() = runs;

        let old_lists = (files.durable..number).map(|old| list_path(&self.path, old));
        // Opening the tree deletes what is left.
        for file in old_lists.chain(files.tables_in_doubt.drain(..)) {
            drop(fs::remove_file(file));
        }
        files.durable = number;
        Ok(result)
    }
}

fn write_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn list_path(tree: &Path, number: u64) -> PathBuf {
    tree.join(format!("v{number}"))
}

/// Returns the content of `current`.
fn pointer(number: u64, list: &[u8]) -> Vec<u8> {
    [&number.to_le_bytes()[..], &xxh3_128(list).to_le_bytes(), &[XXH3]].concat()
}

fn encode(runs: &Runs) -> Result<Vec<u8>, EngineError> {
    const LEVEL_COUNT: u8 = LEVELS as u8 + 1;
    let mut tables = vec![LEVEL_COUNT];
    for level in runs.to_listed() {
        // So many flushes accumulate only while merges lack space.
        tables.push(u8::try_from(level.len()).map_err(|_| EngineError::NoRoom)?);
        for run in level {
            tables.extend((run.tables().len() as u32).to_le_bytes());
            for table in run.tables() {
                tables.extend(table.id().to_le_bytes());
                tables.push(XXH3);
                tables.extend(table.checksum().into_u128().to_le_bytes());
                tables.extend(table.global_seqno().to_le_bytes());
            }
        }
    }

    let sections: [(&str, &[u8]); 8] = [
        ("format_version", &[3]),
        ("crate_version", b"3.1.14"),
        ("tree_type", &[0]),
        ("level_count", &[LEVEL_COUNT]),
        ("filter_hash_type", &[XXH3]),
        ("tables", &tables),
        ("blob_files", &[0; 4]),
        ("blob_gc_stats", &[0; 4]),
    ];

    let mut writer = sfa::Writer::from_writer(Cursor::new(Vec::new()));
    for (name, bytes) in sections {
        writer.start(name)?;
        writer.write_all(bytes)?;
    }
    Ok(writer.into_inner().map_err(lsm_tree::Error::from)?.into_inner())
}

/// Returns the path of `current`, and the number of the table list that it points at.
pub fn current(path: &Path) -> Result<(PathBuf, u64), EngineError> {
    let name = path.join("current");
    let bytes = fs::read(&name).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => EngineError::damaged(&name, "it is missing"),
        _ => error.into(),
    })?;
    let number = bytes
        .first_chunk()
        .ok_or_else(|| EngineError::damaged(&name, "it is truncated"))?;
    Ok((name, u64::from_le_bytes(*number)))
}

pub struct ListedTable {
    pub number: u64,
    pub checksum: Checksum,
    /// `lsm-tree` adds this to the sequence number of each entry.
    pub sequence_offset: SeqNo,
}

/// Reads the table list and verifies its checksum, which `lsm-tree` stores but never checks. After a single
/// bit flip, the library could read a shorter list and delete the tables missing from it.
pub fn read(path: &Path) -> Result<Vec<ListedTable>, EngineError> {
    let (current, number) = current(path)?;
    let list = fs::read(list_path(path, number)).unwrap_or_default();
    // In `current`, the checksum follows the list's number.
    let is_intact = fs::read(&current)?.get(8..24) == Some(&xxh3_128(&list).to_le_bytes());
    if is_intact && let Some(tables) = parse(&list) {
        return Ok(tables);
    }

    let reason = format!("the table list v{number} is missing or does not match it");
    Err(EngineError::damaged(&current, reason))
}

/// Parses a table list. The file ends with an index of its sections: offset (8 bytes), length (8), name
/// length (2) and name. The `tables` section holds the levels, their runs and their tables, each sequence
/// prefixed with its count.
fn parse(list: &[u8]) -> Option<Vec<ListedTable>> {
    // A table has its number (8 bytes), a checksum kind (1), the checksum (16) and a sequence offset (8).
    const TABLE_BYTES: usize = 33;

    let name = list.windows(8).rposition(|bytes| bytes == b"\x06\0tables")?;
    let position = u64::from_le_bytes(*list.get(name.checked_sub(16)?..)?.first_chunk()?);
    let mut rest = list.get(usize::try_from(position).ok()?..)?;

    let mut tables = Vec::new();
    for _level in 0..*rest.split_off_first()? {
        for _run in 0..*rest.split_off_first()? {
            for _ in 0..u32::from_le_bytes(*rest.split_off(..4)?.first_chunk()?) {
                let table = rest.split_off(..TABLE_BYTES)?;
                tables.push(ListedTable {
                    number: u64::from_le_bytes(*table.first_chunk()?),
                    checksum: Checksum::from_raw(u128::from_le_bytes(*table[9..].first_chunk()?)),
                    sequence_offset: u64::from_le_bytes(*table.last_chunk()?),
                });
            }
        }
    }
    Some(tables)
}

/// Replaces a table's checksum in the table list in `path`. No open tree may be using the list.
pub fn replace_checksum(path: &Path, old: Checksum, new: Checksum) -> Result<(), EngineError> {
    let (current, number) = current(path)?;
    let mut list = fs::read(list_path(path, number))?;
    let at = list
        .windows(16)
        .position(|bytes| bytes == old.into_u128().to_le_bytes());
    let at = at.ok_or_else(|| EngineError::damaged(path, "a table is missing from its list"))?;
    list[at..at + 16].copy_from_slice(&new.into_u128().to_le_bytes());

    replace(&list_path(path, number + 1), &list)?;
    Ok(replace(&current, &pointer(number + 1, &list))?)
}
