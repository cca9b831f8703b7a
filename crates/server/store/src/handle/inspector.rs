use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::{Instant, SystemTime};

use cartwheel_core::ring::Partition;
use cartwheel_core::storage::StorageError;
use cartwheel_core::{Key, Record};

use crate::backup::BackupError;
use crate::database::{DiskUsage, Tokens};
use crate::engine::sample::SampleExtent;
use crate::engine::scrub::{ScrubProgress, ScrubSettings};
use crate::engine::trees::KeyCounts;
use crate::engine::{Engine, PartitionStats};

/// A handle for reading statistics and making backups of a running store, bypassing the core. It does not
/// keep the store open: once the store is closed, it returns only errors.
#[derive(Clone)]
pub struct Inspector(pub(crate) Weak<Engine>);

impl Inspector {
    /// Returns the statistics of each partition, in order. Blocks while it reads the entire store.
    pub fn partition_stats(&self) -> Result<Vec<PartitionStats>, StorageError> {
        self.0.upgrade().ok_or(StorageError::Failed)?.partition_stats()
    }

    /// Passes the records of `partitions` to `visit`, and blocks until the last one or the `deadline`.
    pub fn sample(
        &self,
        partitions: &[Partition],
        deadline: Instant,
        visit: impl FnMut(&Key, &Record),
    ) -> Result<SampleExtent, StorageError> {
        let engine = self.0.upgrade().ok_or(StorageError::Failed)?;
        engine.sample(partitions, deadline, visit)
    }

    /// Reads a record, blocking until it is available. The record may not be durable yet.
    pub fn record(&self, key: &Key) -> Result<Option<Record>, StorageError> {
        self.0.upgrade().ok_or(StorageError::Failed)?.read(key)
    }

    /// Returns whether `key` is known to have had a record of at least [`LARGE_RECORD_BYTES`](crate::LARGE_RECORD_BYTES),
    /// without reading the disk. Rarely, that is wrongly `true`.
    pub fn may_be_large(&self, key: &Key) -> bool {
        self.0.upgrade().is_some_and(|engine| engine.may_be_large(key))
    }

    /// Returns whether the store has refused updates for lack of space in the last seconds, without reading
    /// the disk.
    pub fn is_short_of_space(&self) -> bool {
        self.0
            .upgrade()
            .is_some_and(|engine| engine.db.disk_space().is_short())
    }

    /// Returns the key counts without reading the disk, or `None` until the store has built its Merkle trees.
    pub fn key_counts(&self) -> Option<KeyCounts> {
        self.0.upgrade()?.key_counts()
    }

    /// Returns what a [`Download`](crate::Download) starts with.
    pub fn backup_header(&self) -> Result<Vec<u8>, BackupError> {
        self.0.upgrade().ok_or(BackupError::Closed)?.backup_header()
    }

    /// Returns a page of records for a [`Download`](crate::Download).
    pub fn backup_page(
        &self,
        source: &str,
        tokens: &Tokens,
        after: &[u8],
        question: Option<&[u8]>,
    ) -> Result<Vec<u8>, BackupError> {
        let engine = self.0.upgrade().ok_or(BackupError::Closed)?;
        engine.backup_page(source, tokens, after, question)
    }

    /// Returns when the last usable backup with this node began, in seconds since the Unix epoch.
    pub fn last_backup(&self) -> Option<u64> {
        self.0.upgrade()?.last_backup()
    }

    pub fn record_backup(&self, began: SystemTime) -> io::Result<()> {
        self.engine()?.record_backup(began).map_err(io::Error::other)
    }

    /// Makes the next backup drop the replaced records that it would share in these `partitions`.
    pub fn record_erasure(&self, time_ms: u64) -> io::Result<()> {
        self.engine()?.record_erasure(time_ms).map_err(io::Error::other)
    }

    /// Returns the table files that are being written, or that a merge has replaced. The latter stay, with
    /// their deleted values, for as long as a scrub, a backup or another reader holds them.
    pub fn unlisted_tables(&self) -> io::Result<Vec<PathBuf>> {
        self.engine()?.db.unlisted_tables()
    }

    fn engine(&self) -> io::Result<Arc<Engine>> {
        self.0
            .upgrade()
            .ok_or_else(|| io::Error::other(BackupError::Closed))
    }

    /// Returns the disk usage and scrub progress, or `None` if the store is closed.
    pub fn health(&self) -> Option<(DiskUsage, ScrubProgress)> {
        self.0
            .upgrade()
            .map(|engine| (engine.db.usage(), engine.scrub.progress()))
    }

    /// Checks that the store's files are still at their paths, which an idle store does not notice by itself.
    /// Blocks on the disk. [`displaced_path`](crate::StoreHandle::displaced_path) has the result.
    pub fn check_in_place(&self) {
        if let Some(engine) = self.0.upgrade() {
            // Any other error is reported by the next sync.
            _ = engine.check_in_place();
        }
    }

    /// Replaces the settings of periodic scrubs.
    pub fn scrub_regularly(&self, settings: ScrubSettings) {
        if let Some(engine) = self.0.upgrade() {
            engine.scrub.configure(settings);
        }
    }

    /// Starts a scrub and returns its number, or `None` if the store is closed. A store that is run step by
    /// step has no scrub thread.
    pub fn scrub(&self) -> Option<u64> {
        Some(self.0.upgrade()?.scrub.request())
    }

    /// Starts a compaction, which drops all deleted and overwritten values. Returns its number, or `None` if
    /// the store is closed.
    pub fn compact(&self) -> Option<u64> {
        Some(self.0.upgrade()?.db.request_compaction())
    }
}
