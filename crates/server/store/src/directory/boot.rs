//! The boot file: the boot count, and whether the store was stopped cleanly.
//!
//! The boot count has its own file, outside the engine. Dots are unique only if no count is ever reused, so
//! it cannot depend on the engine, which loses its latest writes in a crash. A single atomic replacement of
//! the file increments the count and clears the clean-stop marker. The file also records the number of
//! durable commits, because the engine cannot tell by itself whether it has lost any.

use std::path::{Path, PathBuf};

use cartwheel_core::id::StoreId;

use crate::directory::state_file::StateFile;
use crate::error::OpenError;
use crate::system::file_system::remove_file;

const COMMENT: &str = "How often this store was started. Written by Cartwheel; without this file, \
                       or if it is edited, the store gets a new id.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BootFile {
    pub store: StoreId,
    /// The boot count, starting at 1.
    pub number: u64,
    /// The earliest boot since which every stop has been clean.
    pub continuous_since: u64,
    /// Whether the store was stopped cleanly, with everything synced. Otherwise it is running or has crashed.
    pub is_stopped: bool,
    /// The number of commits that were durable when this file was written.
    pub commits: u64,
}

impl BootFile {
    pub(crate) fn path(dir: &Path) -> PathBuf {
        dir.join("boot")
    }

    /// Returns `None` if `dir` has no boot file.
    pub fn read(dir: &Path) -> Result<Option<Self>, OpenError> {
        let Some(file) = StateFile::read(&Self::path(dir))? else {
            return Ok(None);
        };

        let is_stopped = match file.text("stop")? {
            "clean" => true,
            "running" => false,
            other => return Err(file.damaged(format!("stop = {other}; expected clean or running"))),
        };
        Ok(Some(Self {
            store: StoreId(file.hex("store")?),
            number: file.number("number")?,
            continuous_since: file.number("continuous_since")?,
            is_stopped,
            commits: file.number("commits")?,
        }))
    }

    pub fn write(&self, dir: &Path) -> Result<(), OpenError> {
        let stop = if self.is_stopped { "clean" } else { "running" };
        let fields = [
            ("store", format!("{:016x}", self.store.0)),
            ("number", self.number.to_string()),
            ("continuous_since", self.continuous_since.to_string()),
            ("stop", stop.to_string()),
            ("commits", self.commits.to_string()),
        ];
        StateFile::write(&Self::path(dir), COMMENT, &fields)
    }

    /// Durably removes the file. The next start then treats the data as another store's.
    pub fn remove(dir: &Path) -> Result<(), OpenError> {
        remove_file(&Self::path(dir))
    }

    /// Returns the boot file for the next boot of `store`, whose engine has `commits` commits.
    /// `continuous_since` is carried over only after a clean stop of the same store.
    pub fn next_boot(found: Option<Self>, store: StoreId, commits: u64) -> Self {
        let number = found.map_or(0, |found| found.number) + 1;
        let continuous_since = match found {
            Some(found) if found.store == store && found.is_stopped => found.continuous_since,
            _ => number,
        };
        Self {
            store,
            number,
            continuous_since,
            is_stopped: false,
            commits,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORE: StoreId = StoreId(7);

    fn after(boot: BootFile, is_stopped: bool) -> Option<BootFile> {
        Some(BootFile { is_stopped, ..boot })
    }

    #[test]
    fn only_clean_stops_of_the_same_store_are_continuous() {
        let first = BootFile::next_boot(None, STORE, 0);
        assert_eq!((first.number, first.continuous_since), (1, 1));
        let second = BootFile::next_boot(after(first, true), STORE, 0);
        assert_eq!((second.number, second.continuous_since), (2, 1));
        let third = BootFile::next_boot(after(second, false), STORE, 0);
        assert_eq!((third.number, third.continuous_since), (3, 3));
        let other = BootFile::next_boot(after(third, true), StoreId(8), 0);
        assert_eq!((other.number, other.continuous_since), (4, 4));
    }
}
