//! Read-only access to the records of a database that is not open.

use std::path::Path;

use super::lsm::{CheckedTree, DamagedTree, Entry};
use super::memory::Generation;
use super::opening::{Replay, read_journal};
use super::removals::{self, Removals};
use super::{Database, EngineError, KEYSPACES, Keyspace, Slice, try_each};

impl Database {
    /// Returns the records of a database, provided that all its files have valid checksums.
    pub fn checked_records(
        path: &Path,
    ) -> Result<impl Iterator<Item = Result<Entry<Slice>, EngineError>> + use<>, EngineError> {
        let trees = try_each(|keyspace| CheckedTree::open(&path.join(keyspace.name())))?;
        let in_tables = trees.each_ref().map(|tree| tree.last_sequence().unwrap_or(0));
        let Replay {
            recent,
            found,
            has_lost_base,
            ..
        } = read_journal(path, in_tables)?;

        if found.is_loss() || has_lost_base {
            return Err(EngineError::damaged(
                path,
                format!("its journal has lost data ({found})"),
            ));
        }
        let removal_log = path.join(removals::FILE);
        if removal_log.exists() && Removals::open(path).is_none() {
            return Err(EngineError::damaged(&removal_log, "it fails its checksum"));
        }

        let recent = recent.read().entries(Keyspace::Records).collect();
        Ok(trees[Keyspace::Records as usize].values(recent))
    }
}

/// The records of a database that may be damaged in any way.
pub struct Remains {
    tree: DamagedTree,
    recent: Generation,
    has_lost_batches: bool,
}

impl Remains {
    pub fn open(database: &Path) -> Result<Self, EngineError> {
        let Replay { recent, found, .. } = read_journal(database, [0; KEYSPACES.len()])?;
        let tree = DamagedTree::open(&database.join(Keyspace::Records.name()));
        Ok(Self {
            tree,
            recent,
            has_lost_batches: found.is_loss(),
        })
    }

    /// Returns the number of ranges that [`records`](Self::records) could not read.
    pub fn gaps(&self) -> u64 {
        self.tree.gaps() + u64::from(self.has_lost_batches)
    }

    /// Returns the latest readable version of each key, in key order.
    pub fn records(&self) -> impl Iterator<Item = Result<Entry<Slice>, EngineError>> + use<> {
        self.tree
            .values(self.recent.read().entries(Keyspace::Records).collect())
    }
}
