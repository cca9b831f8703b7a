//! A node's on-disk storage. The store executes the core's storage requests with an embedded engine and group
//! commit, on blocking threads and without an async runtime.
//!
//! # The data directory
//!
//! | entry | content |
//! |---|---|
//! | `LOCK` | locked while a process has the directory open |
//! | `identity` | the owner of the data (cluster, node and store ID), and the format |
//! | `boot` | the boot count, the first boot since which every stop was clean, and whether the last stop was clean |
//! | `cluster`, `cluster.copy` | the last cluster state that this node saved |
//! | `engine/` | a journal, a removal log, and tables of the keyspaces `records`, `hints`, `tombstones`, `index`, `meta` |
//!
//! [`Store::open`] checks all of these, increments the boot count, and returns an [`OpenedStore`] with
//! everything that the core's `Boot` needs. [`OpenedStore::start`] starts the threads; with
//! [`OpenedStore::start_stepped`], the caller runs the workers itself. [`StoreHandle::submit`] accepts
//! requests and never blocks. [`StoreHandle::close`] stops the store cleanly. If the handle is dropped
//! instead, the next start is treated as following a crash.
//!
//! # The contract of `cartwheel_core::storage`
//!
//! 1. *Order*: A single committer thread applies updates in submission order. It commits a batch, making it
//!    visible to readers, before it delivers the completions.
//! 2. *One completion*: Each request goes through one queue to one of its threads, which completes it, so
//!    reads complete in any order. The exceptions complete on the caller's thread:
//!    [reads from memory](StoreHandle::read_cached), [cancelled](StoreHandle::cancel) updates, and updates
//!    after the committer has died.
//! 3. *Synced*: The committer syncs once per batch, after committing it and before starting the next.
//!    `Synced` carries the batch's last ticket, and is only sent if the journal is still at its path.
//! 4. *Fence*: After a failed sync or commit, the store rejects all requests until the directory is reopened.
//! 5. *Limits*: The core limits the number of queued requests with `storage_inflight_max`.
//!    `BATCH_UPDATES_MAX` and [`BATCH_BYTES_MAX`] limit the size of a batch.

mod backup;
mod database;
mod directory;
mod engine;
mod error;
pub mod fuzzing;
mod handle;
mod layers;
mod lifecycle;
mod system;
#[cfg(test)]
mod testing;
mod worker;

pub use crate::database::LARGE_RECORD_BYTES;
pub use backup::BackupError;
pub use backup::check::{BackupChecker, FileId, Reads, UnreadFile};
pub use backup::download::{Download, DownloadError, EarlierBackup, RangePlan, VerifiedDownload};
pub use backup::restore::RestoreError;
pub use backup::verify::{BackupEntry, BackupRange, VerifiedBackup};
pub use database::{DiskUsage, LOG_FILTER};
pub use directory::identity::Identity;
pub use engine::fault::Faults;
pub use engine::sample::SampleExtent;
pub use engine::scrub::{ScrubProgress, ScrubSettings};
pub use engine::trees::KeyCounts;
pub use engine::{Indexing, PartitionStats};
pub use error::EngineError;
pub use error::{CloseError, OpenError};
pub use handle::StoreHandle;
pub use handle::inspector::Inspector;
pub use layers::Page as BackupPage;
pub use lifecycle::open::{OpenedStore, Store};
pub use lifecycle::read_back::{Novelty, ReadBackError};
pub use lifecycle::rebuild::RebuildReport;
pub use system::file_system::{remove_directory, replace as replace_file, size_of_tree, unshared_bytes};
pub use system::open_files::raise_open_file_limit;
pub use system::permissions::{check_access, check_creatable, create_private_directory};
pub use worker::committer::BATCH_BYTES_MAX;
pub use worker::{Step, Worker};
