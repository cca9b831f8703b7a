//! Checks that a backup is complete and undamaged, without a node.

use std::path::Path;

use crate::boot::BootFile;
use crate::database::{Database, EngineError, format_1};
use crate::error::OpenError;
use crate::identity::Identity;
use crate::lock::DirectoryLock;
use crate::open::Store;
use crate::record::decode_with_checksum;
use crate::{cluster_file, engine};

/// A backup whose files have the right checksums.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedBackup {
    pub owner: Identity,
    /// `None`: the backup has format 1, in which only the tables were checked.
    pub records: Option<u64>,
    /// The records that were damaged already when the backup was made.
    pub damaged_records: u64,
    /// A node that has not heard from its cluster has no such state, and so no users and no bucket types.
    pub has_cluster_state: bool,
}

impl Store {
    /// Reads all of `backup`, and changes nothing. `progress` gets the number of records so far.
    pub fn verify(backup: &Path, progress: impl Fn(u64)) -> Result<VerifiedBackup, OpenError> {
        DirectoryLock::check_unused(backup)?;
        let gone = |name: &str| OpenError::Damaged { path: backup.join(name), reason: "it is gone".into() };
        let (owner, _) = Identity::read(backup)?.ok_or_else(|| gone("identity"))?;
        BootFile::read(backup)?.ok_or_else(|| gone("boot"))?;
        let has_cluster_state = cluster_file::check(backup)?;
        if !engine::exists(backup)? {
            return Err(gone("engine"));
        }
        let path = engine::directory(backup);
        let mut verified = VerifiedBackup { owner, records: None, damaged_records: 0, has_cluster_state };
        let checked = if format_1::exists(&path) {
            format_1::check(&path)
        } else {
            count_records(&path, &mut verified, progress)
        };
        checked.map_err(|source| OpenError::Engine { path, source: Box::new(source) })?;
        Ok(verified)
    }
}

fn count_records(
    path: &Path,
    verified: &mut VerifiedBackup,
    progress: impl Fn(u64),
) -> Result<(), EngineError> {
    let records = verified.records.insert(0);
    for entry in Database::checked_records(path)? {
        let (disk_key, _, encoded) = entry?;
        verified.damaged_records += u64::from(decode_with_checksum(&disk_key, &encoded.into()).is_err());
        *records += 1;
        progress(*records);
    }
    Ok(())
}
