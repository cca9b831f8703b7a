//! Rebuilding an engine whose record tables cannot be opened, by copying everything readable to a new engine.
//!
//! There is no way to tell which keys a lost table held, so the entire store is treated as a gap, and the
//! next start [repairs](crate::lifecycle::repair) it. The damaged engine is kept for inspection.

use std::path::{Path, PathBuf};

use crate::database::{ALL_TOKENS, Builder, Gaps, Keyspace, Remains};
use crate::directory::identity::Identity;
use crate::engine;
use crate::error::{EngineError, OpenError};
use crate::lifecycle::open::{Store, take_over};
use crate::system::file_system::{remove_directory, rename, set_aside, sync_directory};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebuildReport {
    pub records: u64,
    /// The number of places where records may be missing: table lists, and key ranges within a table.
    pub gaps: u64,
    /// The new path of the damaged engine.
    pub kept_as: PathBuf,
}

impl Store {
    /// Replaces a damaged engine ([`OpenError::Blocks`]) in the data directory `dir` with a new one that
    /// contains everything still readable. No process may have the directory open. The next
    /// [`open`](Self::open) treats the directory as having lost data. On error, the damaged engine is still
    /// in place.
    pub fn rebuild(dir: &Path, identity: &Identity) -> Result<RebuildReport, OpenError> {
        let (_lock, _) = take_over(dir, identity)?;
        let (records, gaps) = make_copy(dir)?;
        let kept_as = set_damaged_aside(dir)?;
        install_copy(dir)?;
        Ok(RebuildReport {
            records,
            gaps,
            kept_as,
        })
    }
}

/// Returns the path of a finished copy that has not replaced the damaged engine yet.
fn copy_directory(dir: &Path) -> PathBuf {
    dir.join("engine.salvaged")
}

/// Recovers from a rebuild that was interrupted by a crash. If the damaged engine has already been
/// quarantined, the copy is installed. Otherwise the copy is removed, because the damaged engine may receive
/// new writes, and the next rebuild will copy it again.
pub fn complete_interrupted(dir: &Path) -> Result<(), OpenError> {
    let copy = copy_directory(dir);
    match (copy.exists(), engine::exists(dir)?) {
        (false, _) => Ok(()),
        (true, true) => remove_directory(&copy).map_err(OpenError::io("remove", &copy)),
        (true, false) => install_copy(dir),
    }
}

/// Copies everything readable from the engine in `dir`. Returns the number of records and the number of gaps.
pub fn make_copy(dir: &Path) -> Result<(u64, u64), OpenError> {
    let path = engine::directory(dir);
    let fresh = engine::new_directory(dir);
    let remains = Remains::open(&path).map_err(OpenError::engine(&path))?;
    remove_directory(&fresh).map_err(OpenError::io("remove", &fresh))?;

    match copy_and_rename(dir, &remains, &path, &fresh) {
        Ok(records) => Ok((records, remains.gaps())),
        Err(failure) => {
            // The usual cause is a lack of space, and the partial copy would leave none for other programs.
            if let Err(error) = remove_directory(&fresh) {
                tracing::warn!(path = %fresh.display(), %error, "the incomplete copy cannot be removed");
            }
            Err(failure)
        }
    }
}

/// Writes the copy at `fresh`, and then gives it the name of a finished one. Returns the number of records.
fn copy_and_rename(dir: &Path, remains: &Remains, from: &Path, fresh: &Path) -> Result<u64, OpenError> {
    let records = copy(remains, from, fresh).map_err(OpenError::engine(fresh))?;
    rename(dir, fresh, &copy_directory(dir))?;
    Ok(records)
}

/// Quarantines the damaged engine, and returns its new path.
pub fn set_damaged_aside(dir: &Path) -> Result<PathBuf, OpenError> {
    let path = engine::directory(dir);
    let kept_as = set_aside(&path, "damaged").map_err(OpenError::io("rename", &path))?;
    sync_directory(dir).map_err(OpenError::io("sync", dir))?;
    Ok(kept_as)
}

fn install_copy(dir: &Path) -> Result<(), OpenError> {
    rename(dir, &copy_directory(dir), &engine::directory(dir))
}

/// Copies the records and the removal log to a new engine at `to`, and returns the number of records. The
/// repair recreates everything else.
fn copy(remains: &Remains, from: &Path, to: &Path) -> Result<u64, EngineError> {
    let mut fresh = Builder::new(to)?;
    let mut copied = 0;
    fresh.add(Keyspace::Records, remains.records().inspect(|_| copied += 1))?;
    fresh.copy_removals(from);

    let gaps = Gaps {
        tokens: vec![ALL_TOKENS],
        is_repaired: false,
        ..Gaps::read(from).unwrap_or_default()
    };
    gaps.write(to)?;

    fresh.finish()?;
    Ok(copied)
}
