//! Verifying and reading a backup without restoring it.

use std::path::Path;

use bytes::Bytes;
use cartwheel_core::Record;

use crate::database::record::decode_with_checksum;
use crate::database::{Database, Entry, format_1};
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::directory::lock::DirectoryLock;
use crate::engine;
use crate::error::{EngineError, OpenError};
use crate::layers::{self, Layers, StoredRecord};
use crate::lifecycle::open::Store;

/// A backup whose files have valid checksums.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedBackup {
    pub owner: Identity,
    /// The number of records, or `None` for a format 1 backup, where only the tables are checked.
    pub records: Option<u64>,
    /// The number of records that were already damaged when the backup was made.
    pub damaged_records: u64,
    /// Whether the backup has a cluster state. A node that has never heard from its cluster has none, and
    /// therefore no users or bucket types.
    pub has_cluster_state: bool,
}

impl Store {
    /// Reads all of `backup` without modifying it. `progress` is called with the number of records read so
    /// far.
    pub fn verify(backup: &Path, progress: impl Fn(u64)) -> Result<VerifiedBackup, OpenError> {
        DirectoryLock::check_unused(backup)?;

        let missing = |name: &str| OpenError::Damaged {
            path: backup.join(name),
            reason: "it is missing".into(),
        };
        let (owner, _) = Identity::read(backup)?.ok_or_else(|| missing("identity"))?;
        BootFile::read(backup)?.ok_or_else(|| missing("boot"))?;
        let has_cluster_state = cluster_file::check(backup)?;
        if !Layers::exist(backup) && !engine::exists(backup)? {
            return Err(OpenError::Damaged {
                path: engine::directory(backup),
                reason: format!(
                    "it is missing, and so is `{}`, which can take its place",
                    layers::FOLDER
                ),
            });
        }

        let path = engine::directory(backup);
        let mut verified = VerifiedBackup {
            owner,
            records: None,
            damaged_records: 0,
            has_cluster_state,
        };
        let checked = if format_1::exists(&path) {
            format_1::check(&path)
        } else {
            count_records(backup, &mut verified, progress)
        };
        checked.map_err(|source| OpenError::Engine {
            path: backup.to_owned(),
            source: Box::new(source),
        })?;
        Ok(verified)
    }

    /// Returns the records of `backup` with their disk keys, in order. A record that was already damaged when
    /// the backup was made is `None`. A format 1 backup is first converted at a path from `scratch`.
    pub fn read_backup(
        backup: &Path,
        scratch: &mut dyn FnMut() -> std::io::Result<std::path::PathBuf>,
    ) -> Result<impl Iterator<Item = Result<(Bytes, Option<Record>), EngineError>> + use<>, EngineError> {
        let path = engine::directory(backup);
        let records = if format_1::exists(&path) {
            let converted = scratch()?;
            if !format_1::convert(&path, &converted)? {
                return Err(EngineError::damaged(&path, "its journal has lost data"));
            }
            records_of_engine(&converted)?
        } else {
            records_of(backup)?
        };

        Ok(records.map(|entry| {
            let (key, encoded) = entry?;
            let record = decode_with_checksum(&key, &encoded).ok();
            Ok((key, record))
        }))
    }
}

type Records = Box<dyn Iterator<Item = Result<StoredRecord, EngineError>>>;

fn records_of(backup: &Path) -> Result<Records, EngineError> {
    if Layers::exist(backup) {
        Ok(Box::new(Layers::open(backup)?.into_records()))
    } else {
        records_of_engine(&engine::directory(backup))
    }
}

fn records_of_engine(path: &Path) -> Result<Records, EngineError> {
    let entries = Database::checked_records(path)?;
    Ok(Box::new(entries.map(|entry| {
        entry.map(|Entry { key, value, .. }| (key.into(), value.into()))
    })))
}

fn count_records(
    backup: &Path,
    verified: &mut VerifiedBackup,
    progress: impl Fn(u64),
) -> Result<(), EngineError> {
    let mut records = 0;
    for entry in records_of(backup)? {
        let (key, encoded) = entry?;
        if decode_with_checksum(&key, &encoded).is_err() {
            verified.damaged_records += 1;
        }
        records += 1;
        progress(records);
    }
    verified.records = Some(records);
    Ok(())
}
