//! Backups. A running store sends [pages] to a [download] on another machine, which can be [verified](verify) and
//! [restored](restore).
//!
//! Earlier releases also made backups on the nodes. Such a backup is a data directory as a crash would leave it.

pub mod check;
pub mod download;
pub mod notes;
mod pages;
mod question;
mod range;
pub mod restore;
mod unpack;
pub mod verify;

use thiserror::Error;

/// The suffix of an incomplete backup.
const PARTIAL: &str = ".partial";
/// The files in a data directory besides the engine. Only the first two always exist.
pub const FILES: [&str; 5] = ["identity", "boot", "secured", "cluster", "cluster.copy"];

/// Why a store cannot send a page.
#[derive(Debug, Error)]
pub enum BackupError {
    #[error("the store is damaged; try again when the node has repaired it")]
    Damaged,
    #[error("the store is closed, or has failed")]
    Closed,
    #[error("the node has restarted since the backup began")]
    Restarted,
    #[error("the question about changed records is damaged, or from another release")]
    Question,
}
