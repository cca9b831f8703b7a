//! Free disk space accounting. While space is short, the store rejects updates before they reach the engine.
//!
//! Everything in the journal must eventually be written to tables, and merging tables rewrites them. The
//! store computes the space that those writes need, and never uses it for new updates. The same goes for the
//! reserve, which a start needs in order to increment the boot count.
//!
//! Half of the reserve is available to anything that frees space: deletes, other updates without values, and
//! the merges that drop old values. Otherwise, a disk filled with the store's own data would stay full. A
//! tombstone can be larger than the value it replaces, so the last quarter of that half is off limits to
//! deletes, and is kept for reaping their tombstones.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cartwheel_core::Update;
use parking_lot::Mutex;

/// A check that finds this many bytes more than the store needs is cached for [`AMPLE_SPAN`].
const AMPLE_BYTES: u64 = 1 << 30;
const AMPLE_SPAN: Duration = Duration::from_millis(100);
/// How long the size of a rejected batch counts as needed. This spans several health checks.
const REJECTION_SPAN: Duration = Duration::from_secs(5);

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
    /// When free space was last checked for an update, and how many bytes were free.
    last_check: Mutex<Option<(Instant, u64)>>,
    /// When a large batch was last rejected, and the space that it needed.
    last_rejection: Mutex<Option<(Instant, u64)>>,
    /// When any update was last refused for lack of space.
    last_shortage: Mutex<Option<Instant>>,
}

impl DiskSpace {
    pub fn new(dir: PathBuf) -> Self {
        let disk_bytes = AtomicU64::new(measure(&dir).map_or(u64::MAX, |disk| disk.total));
        Self {
            dir,
            reserve: AtomicU64::new(0),
            disk_bytes,
            last_check: Mutex::default(),
            last_rejection: Mutex::default(),
            last_shortage: Mutex::default(),
        }
    }

    pub fn keep_free(&self, bytes: u64) {
        self.reserve.store(bytes, Ordering::Relaxed);
    }

    pub fn reserve(&self) -> u64 {
        self.reserve.load(Ordering::Relaxed)
    }

    /// Returns whether there is space to write `bytes` for data that the store already has. Such writes may
    /// use half of the reserve.
    pub fn has_free(&self, bytes: u64) -> bool {
        !has_less_than((self.reserve() / 2).saturating_add(bytes), &self.dir)
    }

    /// Returns the most bytes for which [`has_free`](Self::has_free) is true.
    pub fn usable_bytes(&self) -> u64 {
        measure(&self.dir).map_or(u64::MAX, |disk| disk.free.saturating_sub(self.reserve() / 2))
    }

    /// Returns whether a running flush or merge must stop. It started with enough space, but another program
    /// may have used that up since.
    pub fn is_exhausted(&self) -> bool {
        has_less_than(self.reserve() / 4, &self.dir)
    }

    pub fn note_rejection(&self, bytes: u64) {
        *self.last_rejection.lock() = Some((Instant::now(), bytes));
    }

    /// Returns the space that a recently rejected batch needed, or 0.
    pub fn rejected_bytes(&self) -> u64 {
        self.last_rejection
            .lock()
            .filter(|(at, _)| at.elapsed() < REJECTION_SPAN)
            .map_or(0, |(_, bytes)| bytes)
    }

    pub fn note_shortage(&self) {
        *self.last_shortage.lock() = Some(Instant::now());
    }

    /// Returns whether an update has recently been refused for lack of space.
    pub fn is_short(&self) -> bool {
        self.last_shortage
            .lock()
            .is_some_and(|at| at.elapsed() < REJECTION_SPAN)
    }

    pub fn used_bytes(&self) -> Option<u64> {
        measure(&self.dir).map(|disk| disk.used)
    }

    pub fn free_bytes(&self) -> u64 {
        measure(&self.dir).map_or(0, |disk| disk.free)
    }

    /// Returns `u64::MAX` if the operating system does not report the size.
    pub fn disk_bytes(&self) -> u64 {
        self.disk_bytes.load(Ordering::Relaxed)
    }

    /// Returns which updates the free space allows, given `pending_bytes` still to be written for existing
    /// data. If the OS does not report the free space, all updates are allowed, and writes fail once the disk
    /// is full.
    pub fn allowed_updates(&self, pending_bytes: u64) -> AllowedUpdates {
        let reserve = self.reserve();
        let now = Instant::now();
        let needed = reserve.saturating_add(pending_bytes);
        if let Some((checked_at, free)) = *self.last_check.lock()
            && now - checked_at < AMPLE_SPAN
            && free > needed.saturating_add(AMPLE_BYTES)
        {
            return AllowedUpdates::Everything;
        }

        let Some(DiskUsage { total, free, .. }) = measure(&self.dir) else {
            return AllowedUpdates::Everything;
        };
        *self.last_check.lock() = Some((now, free));
        self.disk_bytes.store(total, Ordering::Relaxed);
        AllowedUpdates::with(free.saturating_sub(pending_bytes), reserve)
    }
}

impl AllowedUpdates {
    fn with(spare_bytes: u64, reserve: u64) -> Self {
        // Removals may use half of the reserve. Deletes stop a quarter of that half earlier: 1/2 + 1/8 = 5/8.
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

    /// Returns the lowest level at which `update` is allowed.
    pub fn needed_by(update: &Update) -> Self {
        match update {
            // A stale disk is set aside only after its rescue.
            Update::Drop { .. }
            | Update::DeleteHint { .. }
            | Update::Stamp { .. }
            | Update::Confirm
            | Update::CheckAge(_) => Self::Removals,
            Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } if !siblings.is_found() => {
                Self::Deletes
            }
            _ if update.value_bytes() == 0 => Self::Deletes,
            _ => Self::Everything,
        }
    }
}

/// Returns whether the disk that holds `path` has fewer than `bytes` free, or `false` if the OS does not
/// report it.
pub fn has_less_than(bytes: u64, path: &Path) -> bool {
    bytes > 0 && measure(path).is_some_and(|disk| disk.free < bytes)
}

/// The size of a disk and its free space, in bytes.
struct DiskUsage {
    total: u64,
    used: u64,
    free: u64,
}

fn measure(path: &Path) -> Option<DiskUsage> {
    let disk = rustix::fs::statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
    Some(DiskUsage {
        total: bytes(disk.f_blocks),
        used: bytes(disk.f_blocks.saturating_sub(disk.f_bfree)),
        free: bytes(disk.f_bavail),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstones_can_be_reaped_after_they_have_taken_their_share_of_the_reserve() {
        use AllowedUpdates::{Deletes, Everything, Nothing, Removals};
        let allowed =
            [800, 799, 500, 499, 400, 399].map(|spare_bytes| AllowedUpdates::with(spare_bytes, 800));
        assert_eq!(
            allowed,
            [Everything, Deletes, Deletes, Removals, Removals, Nothing]
        );
    }

    #[test]
    fn the_reserve_limits_the_allowed_updates() {
        let disk_space = DiskSpace::new(std::env::temp_dir());
        assert_eq!(
            disk_space.allowed_updates(0),
            AllowedUpdates::Everything,
            "nothing is kept free"
        );
        disk_space.keep_free(u64::MAX);
        assert_eq!(disk_space.allowed_updates(0), AllowedUpdates::Nothing);
        assert!(!disk_space.has_free(0));
        // The free space is between half and all of the reserve, even if other programs are using the disk.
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
