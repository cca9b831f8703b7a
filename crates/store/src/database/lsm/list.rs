//! Reading and patching the files in which `lsm-tree` lists a tree's tables.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use lsm_tree::{AbstractTree, Checksum, SeqNo};
use xxhash_rust::xxh3::xxh3_128;

use super::{DROP_OLD_VERSIONS, EngineError, Tree};
use crate::file_system::{replace, sync_directory};
use crate::sync::lock;

impl Tree {
    /// Takes the lock that the library holds while it changes the list. The holder cannot query the current
    /// list.
    pub fn lock_list(&self) -> impl Sized {
        self.inner.get_version_history_lock()
    }

    pub fn is_list_damaged(&self) -> bool {
        let _unchanged = self.lock_list();
        read(self.path()).is_err_and(|error| error.is_damage())
    }

    pub fn rewrite_list(&self) -> Result<(), EngineError> {
        self.register(&[])
    }

    pub(super) fn register(&self, tables: &[lsm_tree::Table]) -> Result<(), EngineError> {
        self.change_list(|tree| tree.register_tables(tables, None, None, &[], DROP_OLD_VERSIONS))
    }

    /// Runs `change`, which may replace the table list. On failure, restores the old list on disk if
    /// possible.
    pub(super) fn change_list(
        &self,
        change: impl FnOnce(&lsm_tree::Tree) -> lsm_tree::Result<()>,
    ) -> Result<(), EngineError> {
        self.undo_failed_change()?;
        Ok(change(&self.inner).inspect_err(|_| drop(self.undo_failed_change()))?)
    }

    /// Points `current` back at the table list that the tree is using. A change can fail after `current`
    /// already points at the next list, and a retry would start by truncating that file. `current` is
    /// overwritten in place because the disk may be full; it fits in one sector.
    fn undo_failed_change(&self) -> Result<(), EngineError> {
        // No retry may start in the meantime, because it could write the same list and succeed.
        static UNDOING: Mutex<()> = Mutex::new(());
        let _undoing = lock(&UNDOING);
        let path = self.path();
        let name = path.join("current");
        let history = self.lock_list();
        let named = fs::read(&name).unwrap_or_default();
        drop(history);
        let used = self.inner.current_version().id();
        let _history = self.lock_list();
        if !named.starts_with(&(used + 1).to_le_bytes()) || fs::read(&name)? != named {
            return Ok(());
        }
        let checksum = xxh3_128(&fs::read(path.join(format!("v{used}")))?);
        let file = File::options().write(true).open(name)?;
        file.write_all_at(&[&used.to_le_bytes()[..], &checksum.to_le_bytes()].concat(), 0)?;
        file.sync_data()?;
        Ok(sync_directory(path)?)
    }
}

/// Returns the path of `current`, and the number of the table list that it points at.
pub fn current(path: &Path) -> Result<(PathBuf, u64), EngineError> {
    let name = path.join("current");
    let bytes = fs::read(&name).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => EngineError::damaged(&name, "it is missing"),
        _ => error.into(),
    })?;
    let number = bytes.first_chunk().ok_or_else(|| EngineError::damaged(&name, "it is truncated"))?;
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
    let list = fs::read(path.join(format!("v{number}"))).unwrap_or_default();
    let is_intact = fs::read(&current)?.get(8..24) == Some(&xxh3_128(&list).to_le_bytes());
    let reason = format!("the table list v{number} is missing or does not match it");
    is_intact.then(|| parse(&list)).flatten().ok_or_else(|| EngineError::damaged(&current, reason))
}

/// Parses a table list. The file ends with an index of its sections: offset (8 bytes), length (8), name
/// length (2) and name. The `tables` section holds the levels, their runs and their tables, each sequence
/// prefixed with its count.
fn parse(list: &[u8]) -> Option<Vec<ListedTable>> {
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
    let mut list = fs::read(path.join(format!("v{number}")))?;
    let at = list.windows(16).position(|bytes| bytes == old.into_u128().to_le_bytes());
    let at = at.ok_or_else(|| EngineError::damaged(path, "a table is missing from its list"))?;
    list[at..at + 16].copy_from_slice(&new.into_u128().to_le_bytes());
    replace(&path.join(format!("v{}", number + 1)), &list)?;
    Ok(replace(&current, &[&(number + 1).to_le_bytes()[..], &xxh3_128(&list).to_le_bytes(), &[0]].concat())?)
}
