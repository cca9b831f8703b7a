//! What a saved cluster state records about a store's boots, in case the disk turns out to be a stale copy.

use alloc::vec::Vec;
use core::time::Duration;

use crate::model::membership::Register;
use crate::model::time::WallTime;

/// What a node saves with its cluster state, and sends to nobody.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskNote {
    pub lease: Option<Lease>,
    /// The last boot in which the members confirmed the disk.
    pub confirmed_boot: u64,
    /// The boots since then, oldest first.
    pub later_boots: Vec<LoggedBoot>,
}

/// The period in which nothing that a disk contains can have been deleted and reaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    /// When the disk was last known to be current, by its own node's clock.
    pub confirmed_at: WallTime,
    pub lasts: Duration,
}

impl Lease {
    /// A time in the future counts as age too: one of the two clock readings is wrong.
    pub fn age(&self, now: WallTime) -> Duration {
        Duration::from_micros(now.0.abs_diff(self.confirmed_at.0))
    }
}

/// A boot of a member's store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LoggedBoot {
    pub number: u64,
    pub nonce: u64,
    /// The fence when the boot started.
    pub fence: u64,
}

/// The latest confirmed boots of one store, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct BootLog(pub Register<Vec<LoggedBoot>>);
