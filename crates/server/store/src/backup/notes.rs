//! What a store remembers for backups: when the last one began, and when keys were last erased.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use bytes::{Buf, BufMut};

use crate::database::{with_checksum, without_checksum};
use crate::directory::state_file::StateFile;
use crate::engine::Engine;
use crate::error::OpenError;
use crate::system::file_system::replace;

const BACKED_UP: &str = "cluster-backed-up";
const ERASED: &str = "erased";

/// The time of the last erasure in each partition that has had one, in milliseconds since the Unix epoch.
pub type Erasures = BTreeMap<u32, u64>;

pub fn encode_erasures(erasures: &Erasures) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (partition, time) in erasures {
        bytes.put_u32_le(*partition);
        bytes.put_u64_le(*time);
    }
    bytes
}

pub fn decode_erasures(mut bytes: &[u8]) -> Erasures {
    std::iter::from_fn(|| Some((bytes.try_get_u32_le().ok()?, bytes.try_get_u64_le().ok()?))).collect()
}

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

    /// A damaged file counts as empty, because every member has the same.
    pub(super) fn erasures(&self) -> Erasures {
        let bytes = fs::read(self.path().join(ERASED)).unwrap_or_default();
        decode_erasures(without_checksum(&bytes).unwrap_or_default())
    }

    pub fn record_erasure(&self, partitions: &[u32], time_ms: u64) -> io::Result<()> {
        let _only_writer = self.saved_cluster.lock();
        let mut erasures = self.erasures();
        for partition in partitions {
            let last = erasures.entry(*partition).or_default();
            *last = time_ms.max(last.saturating_add(1));
        }
        replace(
            &self.path().join(ERASED),
            &with_checksum(encode_erasures(&erasures)),
        )
    }
}
