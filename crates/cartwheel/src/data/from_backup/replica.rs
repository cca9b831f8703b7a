//! A cursor over the backup of one member, which goes on after a damaged range.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cartwheel_core::membership::Cluster;
use cartwheel_store::{BackupEntry, BackupRange, Identity, Store};
use tempfile::TempDir;

/// Records that could not be read.
pub struct Damage {
    pub member: PathBuf,
    pub tokens: RangeInclusive<u64>,
    pub why: String,
}

pub struct Replica {
    path: PathBuf,
    pub owner: Identity,
    pub cluster: Cluster,
    ranges: VecDeque<BackupRange>,
    /// `None` before the first [`advance`](Self::advance), and at the end.
    pub next: Option<BackupEntry>,
    /// Holds the converted copy of a format 1 backup.
    _scratch: Vec<TempDir>,
}

impl Replica {
    pub fn open(path: &Path) -> Result<Self> {
        const INCOMPLETE: &str = "it has no identity or no cluster state";

        let owner = Store::owner(path)?.context(INCOMPLETE)?;
        let cluster = Store::saved_cluster(path)?.context(INCOMPLETE)?;
        let mut scratch = Vec::new();
        let new_folder = &mut || Ok(scratch.push_mut(tempfile::tempdir()?).path().join("engine"));
        Ok(Self {
            path: path.to_owned(),
            owner,
            cluster,
            ranges: Store::read_backup(path, new_folder)?.into(),
            next: None,
            _scratch: scratch,
        })
    }

    pub fn keep_only_range_of(&mut self, token: u64) {
        self.ranges.retain(|range| range.tokens.contains(&token));
    }

    /// Returns the entry in `next`, and reads the following one into its place.
    pub fn advance(&mut self, damages: &mut Vec<Damage>) -> Option<BackupEntry> {
        while let Some(range) = self.ranges.front_mut() {
            match range.next() {
                Some(Ok(entry)) => return self.next.replace(entry),
                Some(Err(why)) => damages.push(Damage {
                    member: self.path.clone(),
                    tokens: range.tokens.clone(),
                    why: why.to_string(),
                }),
                None => _ = self.ranges.pop_front(),
            }
        }
        self.next.take()
    }
}
