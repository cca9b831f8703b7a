//! What a store remembers for backups: when the last one began, and when keys were last erased.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::directory::state_file::StateFile;
use crate::engine::Engine;
use crate::error::OpenError;

const BACKED_UP: &str = "cluster-backed-up";
const ERASED: &str = "erased";

impl Engine {
    /// Returns when the last usable backup with this node began, in seconds since the Unix epoch.
    pub fn last_backup(&self) -> Option<u64> {
        let file = StateFile::read(&self.path().join(BACKED_UP)).ok()??;
        file.number("began").ok()
    }

    pub fn record_backup(&self, began: SystemTime) -> Result<(), OpenError> {
        let seconds = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        // The recorded time only moves forward, unless it lies in the future and so came from a wrong clock.
        let last = self
            .last_backup()
            .filter(|last| *last <= seconds(SystemTime::now()));
        let began = seconds(began).max(last.unwrap_or(0));

        let fields = [("began", began.to_string())];
        StateFile::write(&self.path().join(BACKED_UP), "The last backup.", &fields)
    }

    /// Returns the time of the last erasure in milliseconds since the Unix epoch, or 0. A damaged file counts as none,
    /// because every member has the same.
    pub(super) fn erased_ms(&self) -> u64 {
        let file = StateFile::read(&self.path().join(ERASED)).ok().flatten();
        file.and_then(|file| file.number("time_ms").ok()).unwrap_or(0)
    }

    pub fn record_erasure(&self, time_ms: u64) -> Result<(), OpenError> {
        let _only_writer = self.saved_cluster.lock();
        let fields = [(
            "time_ms",
            time_ms.max(self.erased_ms().saturating_add(1)).to_string(),
        )];
        StateFile::write(&self.path().join(ERASED), "The last erasure.", &fields)
    }
}
