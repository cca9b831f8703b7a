//! Verifying and reading a backup without restoring it.

use std::path::Path;

use bytes::Bytes;
use cartwheel_core::Record;

use crate::database::record::decode_with_checksum;
use crate::database::{ALL_TOKENS, Database, Entry, Tokens, format_1};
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
    /// `None` if the records were not counted, as in format 1, where only the tables are checked.
    pub records: Option<u64>,
    /// The number of records that were already damaged when the backup was made.
    pub damaged_records: u64,
    /// Whether the backup has a cluster state. A node that has never heard from its cluster has none, and
    /// therefore no users or bucket types.
    pub has_cluster_state: bool,
    /// The size of the files that were not read.
    pub unread_bytes: u64,
}

/// A disk key, and its record unless that was already damaged when the backup was made.
pub type BackupEntry = (Bytes, Option<Record>);

/// The records of a range of tokens, in order. They end after an error, which does not affect other ranges.
pub struct BackupRange {
    pub tokens: Tokens,
    records: Records,
}

impl Iterator for BackupRange {
    type Item = Result<BackupEntry, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        let entry = self.records.next()?.map(|(key, encoded)| {
            let record = decode_with_checksum(&key, &encoded).ok();
            (key, record)
        });
        if entry.is_err() {
            self.records = Box::new(std::iter::empty());
        }
        Some(entry)
    }
}

/// Checks everything but the records.
pub(super) fn verify_small_files(backup: &Path) -> Result<VerifiedBackup, OpenError> {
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
    Ok(VerifiedBackup {
        owner,
        records: None,
        damaged_records: 0,
        has_cluster_state,
        unread_bytes: 0,
    })
}

impl Store {
    /// Reads all of `backup` without modifying it. `progress` is called with the number of records read so
    /// far.
    pub fn verify(backup: &Path, progress: impl Fn(u64)) -> Result<VerifiedBackup, OpenError> {
        let mut verified = verify_small_files(backup)?;
        let path = engine::directory(backup);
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

    /// Returns the ranges of `backup`, in order. A format 1 backup is first converted at a path from `scratch`.
    pub fn read_backup(
        backup: &Path,
        scratch: &mut dyn FnMut() -> std::io::Result<std::path::PathBuf>,
    ) -> Result<Vec<BackupRange>, EngineError> {
        let path = engine::directory(backup);
        if !format_1::exists(&path) {
            return ranges_of(backup);
        }
        let converted = scratch()?;
        if !format_1::convert(&path, &converted)? {
            return Err(EngineError::damaged(&path, "its journal has lost data"));
        }
        ranges_of_engine(&converted)
    }
}

type Records = Box<dyn Iterator<Item = Result<StoredRecord, EngineError>>>;

fn ranges_of(backup: &Path) -> Result<Vec<BackupRange>, EngineError> {
    if !Layers::exist(backup) {
        return ranges_of_engine(&engine::directory(backup));
    }
    let layers = Layers::open(backup)?;
    let ranges = layers.stacks.iter().map(|stack| BackupRange {
        tokens: stack.tokens.clone(),
        records: Box::new(layers.merged(stack, 0)),
    });
    Ok(ranges.collect())
}

fn ranges_of_engine(path: &Path) -> Result<Vec<BackupRange>, EngineError> {
    let entries = Database::checked_records(path)?;
    let records = entries.map(|entry| entry.map(|Entry { key, value, .. }| (key.into(), value.into())));
    Ok(vec![BackupRange {
        tokens: ALL_TOKENS,
        records: Box::new(records),
    }])
}

fn count_records(
    backup: &Path,
    verified: &mut VerifiedBackup,
    progress: impl Fn(u64),
) -> Result<(), EngineError> {
    let mut records = 0;
    for entry in ranges_of(backup)?.into_iter().flatten() {
        let (_, record) = entry?;
        verified.damaged_records += u64::from(record.is_none());
        records += 1;
        progress(records);
    }
    verified.records = Some(records);
    Ok(())
}
