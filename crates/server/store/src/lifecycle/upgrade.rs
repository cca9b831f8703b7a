//! Upgrading a data directory to the current format, on the first start of a release that supports both. A
//! format 2 engine is also a valid format 3 engine, so that upgrade only changes the identity file, which
//! locks out earlier releases.
//!
//! From format 1, the upgrade creates the new engine next to the old one, which stays untouched until the new
//! one has replaced it. After a crash at any point, the next start repeats some of the work, and nothing is
//! lost. The upgrade needs enough free space for the contents of the old engine's journal. The two engines
//! share their tables.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel_core::id::StoreId;

use crate::database::format_1;
use crate::directory::boot::BootFile;
use crate::directory::identity::Identity;
use crate::directory::state_file::{FORMAT, StateFile};
use crate::engine;
use crate::error::OpenError;
use crate::system::file_system::{remove_directory, rename, sync_directory};

struct Upgrade {
    dir: PathBuf,
    identity: Identity,
    store: StoreId,
}

type Step = fn(&Upgrade) -> Result<(), OpenError>;

/// Each step is durable before the next one begins.
const STEPS: [Step; 5] = [
    Upgrade::make_new_engine,
    Upgrade::refuse_older_releases,
    Upgrade::rename_old_engine,
    Upgrade::install_new_engine,
    Upgrade::remove_old_engine,
];

/// Upgrades the data directory `dir` of `identity`, if it has an earlier format. No other process may have
/// the directory open.
pub fn upgrade(dir: &Path, identity: &Identity, store: StoreId) -> Result<(), OpenError> {
    let upgrade = Upgrade {
        dir: dir.to_owned(),
        identity: identity.clone(),
        store,
    };
    upgrade.handle_interrupted()?;

    if !format_1::exists(&engine::directory(dir)) {
        // A damaged identity file is rewritten by the repair.
        if let Ok(Some(file)) = StateFile::read(&Identity::path(dir))
            && file.number("format").is_ok_and(|format| format < FORMAT)
        {
            upgrade.refuse_older_releases()?;
        }
        return Ok(());
    }

    tracing::info!(dir = %dir.display(), "upgrading the data from an older format");
    for step in STEPS {
        step(&upgrade)?;
    }
    tracing::info!(dir = %dir.display(), "upgraded the data");
    Ok(())
}

impl Upgrade {
    fn old_engine(&self) -> PathBuf {
        self.dir.join("engine.format-1")
    }

    /// Completes an interrupted upgrade if the new engine is in place, and rolls it back otherwise.
    fn handle_interrupted(&self) -> Result<(), OpenError> {
        match (self.old_engine().exists(), engine::exists(&self.dir)?) {
            (false, _) => Ok(()),
            (true, true) => {
                // The name of the new engine may not be durable yet.
                sync_directory(&self.dir).map_err(OpenError::io("sync", &self.dir))?;
                self.remove_old_engine()
            }
            (true, false) => rename(&self.dir, &self.old_engine(), &engine::directory(&self.dir)),
        }
    }

    fn make_new_engine(&self) -> Result<(), OpenError> {
        let old = engine::directory(&self.dir);
        let new = engine::new_directory(&self.dir);
        remove_directory(&new).map_err(OpenError::io("remove", &new))?;

        let failed = |source| OpenError::Engine {
            path: new.clone(),
            source: Box::new(source),
        };
        let is_intact = format_1::convert(&old, &new).map_err(failed)?;
        if !is_intact {
            // Without the boot file, the store treats the directory as one that has lost data.
            BootFile::remove(&self.dir)?;
        }
        sync_directory(&self.dir).map_err(OpenError::io("sync", &self.dir))
    }

    /// Writes the new format to the identity file, which older releases read first. Otherwise they would
    /// mistake the engine for a missing or damaged one.
    fn refuse_older_releases(&self) -> Result<(), OpenError> {
        self.identity.write(&self.dir, self.store)
    }

    fn rename_old_engine(&self) -> Result<(), OpenError> {
        rename(&self.dir, &engine::directory(&self.dir), &self.old_engine())
    }

    fn install_new_engine(&self) -> Result<(), OpenError> {
        rename(
            &self.dir,
            &engine::new_directory(&self.dir),
            &engine::directory(&self.dir),
        )
    }

    /// Removes the old engine. A failure is only logged, because the leftovers are harmless and the next
    /// start tries again.
    fn remove_old_engine(&self) -> Result<(), OpenError> {
        let old_engine = self.old_engine();
        if let Err(error) = fs::remove_dir_all(&old_engine) {
            tracing::warn!(path = %old_engine.display(), %error, "the old engine cannot be removed");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
