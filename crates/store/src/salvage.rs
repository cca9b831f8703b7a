//! Salvages a damaged engine: copies everything that can be read to a new engine.
//!
//! A block that fails its checksum hides all keys in it, and makes every compaction fail that needs it. It is unknown
//! which records the block contained, so the store must not keep its id. It continues as a new store, which recovers
//! its records from the other homes. Hints for other nodes are kept as far as they can be read. The damaged engine is
//! also kept, so that it can be examined.

use std::path::{Path, PathBuf};

use cartwheel_core::id::StoreId;

use crate::boot::BootFile;
use crate::database::{BatchWriter, Builder, Database, EngineError, Gaps, Keyspace, Snapshot};
use crate::engine::{self, HINT_TOTALS, INDEX_MARKER, TOMBSTONES_INDEXED};
use crate::error::OpenError;
use crate::file_system::{remove_directory, rename, set_aside, sync_directory};
use crate::identity::Identity;
use crate::open::{Store, take_over};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SalvageReport {
    pub records: u64,
    /// The number of places at which records may be missing: lists of tables, and ranges of keys in a table.
    pub gaps: u64,
    /// The new path of the damaged engine.
    pub kept_as: PathBuf,
}

impl Store {
    /// Replaces a damaged engine ([`OpenError::Blocks`]) in the data directory `dir` with a new one that contains
    /// everything that can still be read. No process may have the directory open. The next [`open`](Self::open) treats
    /// the directory as one that has lost data. After an error, the damaged engine is still in its place.
    pub fn salvage(dir: &Path, identity: &Identity) -> Result<SalvageReport, OpenError> {
        let (_lock, _) = take_over(dir, identity)?;
        let (records, gaps) = make_copy(dir, identity)?;
        let kept_as = set_damaged_aside(dir)?;
        install_copy(dir)?;
        Ok(SalvageReport { records, gaps, kept_as })
    }
}

/// Returns the path of a complete copy that has not taken the place of the damaged engine yet.
fn copy_directory(dir: &Path) -> PathBuf {
    dir.join("engine.salvaged")
}

/// Handles a salvage that a crash has interrupted. If the damaged engine is already set aside, this installs the copy.
/// Otherwise, it removes the copy: the damaged engine may get new writes, and the next salvage copies it again.
pub fn complete_interrupted(dir: &Path) -> Result<(), OpenError> {
    let copy = copy_directory(dir);
    match (copy.exists(), engine::exists(dir)?) {
        (false, _) => Ok(()),
        (true, true) => remove_directory(&copy).map_err(OpenError::io("remove", &copy)),
        (true, false) => install_copy(dir),
    }
}

/// Copies everything that can be read from the engine in `dir`. It returns the number of records and the number of
/// gaps.
pub fn make_copy(dir: &Path, identity: &Identity) -> Result<(u64, u64), OpenError> {
    let (path, fresh) = (engine::directory(dir), engine::new_directory(dir));
    let gaps = Gaps::default();
    let (damaged, found) = Database::open_damaged(&path, &gaps).map_err(OpenError::engine(&path))?;
    if found.is_loss() {
        tracing::error!(engine = %path.display(), %found, "the journal is damaged");
    }
    remove_directory(&fresh).map_err(OpenError::io("remove", &fresh))?;
    let copy = || {
        let copied = copy(&damaged, identity, &fresh).map_err(OpenError::engine(&fresh))?;
        // Without the boot file, the next start treats this directory as one that has lost data, even if a crash
        // interrupts the following steps.
        BootFile::remove(dir)?;
        rename(dir, &fresh, &copy_directory(dir))?;
        Ok((copied, gaps.count()))
    };
    copy().inspect_err(|_| {
        // Usually there was too little space for the copy. The incomplete copy would leave none for other programs.
        if let Err(error) = remove_directory(&fresh) {
            tracing::warn!(path = %fresh.display(), %error, "the incomplete copy cannot be removed");
        }
    })
}

/// Returns the new path of the damaged engine.
pub fn set_damaged_aside(dir: &Path) -> Result<PathBuf, OpenError> {
    let path = engine::directory(dir);
    let kept_as = set_aside(&path, "damaged").map_err(OpenError::io("rename", &path))?;
    sync_directory(dir).map_err(OpenError::io("sync", dir))?;
    Ok(kept_as)
}

fn install_copy(dir: &Path) -> Result<(), OpenError> {
    rename(dir, &copy_directory(dir), &engine::directory(dir))
}

/// Copies everything that can be read to a new engine at `to`. It returns the number of records.
///
/// The indexes are not copied, but built from the records. In an index with a gap, records that could be read would be
/// hidden, and hints would never be delivered. This function writes the hints. The other indexes are built when the
/// engine is opened, because their markers are missing.
fn copy(damaged: &Snapshot, identity: &Identity, to: &Path) -> Result<u64, EngineError> {
    let fresh = Builder::new(to)?.finish()?;
    // The entries that name the owner may be in a gap, so they are written anew. The next start gives the data another
    // store id.
    let mut writer = BatchWriter::new(&fresh, engine::initial_entries(identity, StoreId(0)));
    let mut copied = 0;
    for entry in damaged.iter(Keyspace::Records) {
        let (disk_key, encoded) = entry?;
        copied += 1;
        writer.add(|batch| {
            engine::index_hints(batch, &disk_key, encoded.clone());
            batch.insert(Keyspace::Records, disk_key, encoded);
        })?;
    }
    let derived_entries = [INDEX_MARKER, TOMBSTONES_INDEXED, HINT_TOTALS].map(str::as_bytes);
    for entry in damaged.iter(Keyspace::Meta) {
        let (name, value) = entry?;
        if !derived_entries.contains(&&name[..]) {
            writer.add(|batch| batch.insert(Keyspace::Meta, name, value))?;
        }
    }
    writer.finish()?;
    Ok(copied)
}
