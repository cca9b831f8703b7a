//! Checks the free space on the disk. While there is too little, the store refuses updates before they reach the
//! engine.
//!
//! Everything in the journal must later be written to tables, and merging tables means writing them again. The store
//! calculates the space for these writes, and never uses it for new updates. The same is true for the reserve, which a
//! start needs to raise the boot number.
//!
//! Half of the reserve is for everything that frees space: deletes, other updates without values, and the merges that
//! drop old values. Otherwise, a disk that is full of the store's own data would stay full. A tombstone can be larger than the
//! value that it replaces, so the last quarter of that half is not for deletes. It lets the store reap them.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cartwheel_core::internal::Update;

use crate::sync::lock;

/// A check that has found this many bytes more than the store needs is valid for [`AMPLE_SPAN`].
const AMPLE_BYTES: u64 = 1 << 30;
const AMPLE_SPAN: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AllowedUpdates {
    Nothing,
    /// Updates that create no tombstones and no values.
    Removals,
    /// Updates without values.
    Deletes,
    Everything,
}

#[derive(Debug)]
pub struct DiskSpace {
    dir: PathBuf,
    reserve: AtomicU64,
    /// The size of the disk, as of the last check of its free space.
    disk_bytes: AtomicU64,
    /// The time of the last check before an update, and the free bytes that it has found.
    last_check: Mutex<Option<(Instant, u64)>>,
}

impl DiskSpace {
    pub fn new(dir: PathBuf) -> Self {
        let disk_bytes = AtomicU64::new(measure(&dir).map_or(u64::MAX, |disk| disk.total));
        Self { dir, reserve: AtomicU64::new(0), disk_bytes, last_check: Mutex::default() }
    }

    pub fn keep_free(&self, bytes: u64) {
        self.reserve.store(bytes, Ordering::Relaxed);
    }

    pub fn reserve(&self) -> u64 {
        self.reserve.load(Ordering::Relaxed)
    }

    /// Returns true if the store can write `bytes` for data that it already has. These writes may use half of the
    /// reserve.
    pub fn has_free(&self, bytes: u64) -> bool {
        !has_less_than((self.reserve() / 2).saturating_add(bytes), &self.dir)
    }

    /// Whether a running flush or merge must stop. It began with enough space, but another program may have taken that since.
    pub fn is_exhausted(&self) -> bool {
        has_less_than(self.reserve() / 4, &self.dir)
    }

    pub fn free_bytes(&self) -> u64 {
        measure(&self.dir).map_or(0, |disk| disk.free)
    }

    /// Returns `u64::MAX` if the operating system does not report the size.
    pub fn disk_bytes(&self) -> u64 {
        self.disk_bytes.load(Ordering::Relaxed)
    }

    /// Returns the updates for which there is enough free space. The store still has to write `pending_bytes` for data
    /// that it already has. If the operating system does not report the free space, all updates are allowed, and a
    /// write to a full disk fails.
    pub fn allowed_updates(&self, pending_bytes: u64) -> AllowedUpdates {
        let reserve = self.reserve();
        let now = Instant::now();
        let needed = reserve.saturating_add(pending_bytes);
        let is_ample = |(at, free)| now - at < AMPLE_SPAN && free > needed.saturating_add(AMPLE_BYTES);
        if lock(&self.last_check).is_some_and(is_ample) {
            return AllowedUpdates::Everything;
        }
        let Some(DiskUsage { total, free }) = measure(&self.dir) else { return AllowedUpdates::Everything };
        *lock(&self.last_check) = Some((now, free));
        self.disk_bytes.store(total, Ordering::Relaxed);
        AllowedUpdates::with(free.saturating_sub(pending_bytes), reserve)
    }
}

impl AllowedUpdates {
    fn with(spare_bytes: u64, reserve: u64) -> Self {
        if spare_bytes >= reserve {
            Self::Everything
        } else if spare_bytes >= reserve / 8 * 5 {
            Self::Deletes
        } else if spare_bytes >= reserve / 2 {
            Self::Removals
        } else {
            Self::Nothing
        }
    }

    /// Returns the least that the disk must allow for `update`.
    pub fn needed_by(update: &Update) -> Self {
        match update {
            Update::Drop { .. } | Update::Settle { .. } | Update::Stamp { .. } | Update::Confirm => {
                Self::Removals
            }
            _ if update.value_bytes() == 0 => Self::Deletes,
            _ => Self::Everything,
        }
    }
}

/// Returns true if the disk of `path` has less than `bytes` free, and false if the operating system does not report the
/// free space.
pub fn has_less_than(bytes: u64, path: &Path) -> bool {
    bytes > 0 && measure(path).is_some_and(|disk| disk.free < bytes)
}

/// The size of a disk and its free space, in bytes.
struct DiskUsage {
    total: u64,
    free: u64,
}

fn measure(path: &Path) -> Option<DiskUsage> {
    let disk = rustix::fs::statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
    Some(DiskUsage { total: bytes(disk.f_blocks), free: bytes(disk.f_bavail) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstones_can_be_reaped_after_they_have_taken_their_share_of_the_reserve() {
        use AllowedUpdates::{Deletes, Everything, Nothing, Removals};
        let allowed =
            [800, 799, 500, 499, 400, 399].map(|spare_bytes| AllowedUpdates::with(spare_bytes, 800));
        assert_eq!(allowed, [Everything, Deletes, Deletes, Removals, Removals, Nothing]);
    }

    #[test]
    fn the_reserve_limits_the_allowed_updates() {
        let disk_space = DiskSpace::new(std::env::temp_dir());
        assert_eq!(disk_space.allowed_updates(0), AllowedUpdates::Everything, "nothing is kept free");
        disk_space.keep_free(u64::MAX);
        assert_eq!(disk_space.allowed_updates(0), AllowedUpdates::Nothing);
        assert!(!disk_space.has_free(0));
        // The free space is between half of the reserve and the whole reserve, even if other programs use the disk
        // meanwhile.
        disk_space.keep_free(measure(&disk_space.dir).expect("a disk").free / 2 * 3);
        assert_eq!(disk_space.allowed_updates(0), AllowedUpdates::Deletes);
        assert!(disk_space.has_free(0));
        disk_space.keep_free(1);
        assert_eq!(disk_space.allowed_updates(0), AllowedUpdates::Everything);
        let nowhere = DiskSpace::new("/no/such/directory".into());
        nowhere.keep_free(u64::MAX);
        assert_eq!(nowhere.allowed_updates(0), AllowedUpdates::Everything);
    }
}
