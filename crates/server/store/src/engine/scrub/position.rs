//! The scrub's position, saved in `engine/scrub` so that it resumes after a restart. If that file is
//! unreadable, the scrub starts over.

use std::cmp::Reverse;
use std::fs;
use std::path::Path;

use crate::database::{Keyspace, TableFile};
use crate::directory::state_file::StateFile;

const FILE: &str = "scrub";

/// The next table to check. A scrub visits positions in descending order, so tables written in the meantime
/// do not prolong it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    keyspace: u64,
    table: u64,
}

impl Position {
    pub fn of(keyspace: Keyspace, table: u64) -> Self {
        Self {
            keyspace: keyspace as u64,
            table,
        }
    }

    pub fn read(engine: &Path) -> Option<Self> {
        let file = StateFile::read(&engine.join(FILE)).ok()??;
        Some(Self {
            keyspace: file.number("keyspace").ok()?,
            table: file.number("table").ok()?,
        })
    }

    pub fn write(self, engine: &Path) {
        let fields = [
            ("keyspace", self.keyspace.to_string()),
            ("table", self.table.to_string()),
        ];
        if let Err(error) = StateFile::write(&engine.join(FILE), "The scrub goes on at this table.", &fields)
        {
            tracing::warn!(%error, "after a restart, the scrub will read some tables again");
        }
    }

    pub fn remove(engine: &Path) {
        // A short scrub never writes the file.
        drop(fs::remove_file(engine.join(FILE)));
    }
}

/// Returns the tables that a scrub checks when it starts at `from`, in scrub order.
pub fn remaining(mut tables: Vec<TableFile>, from: Option<Position>) -> Vec<TableFile> {
    if let Some(from) = from {
        tables.retain(|table| Position::of(table.keyspace, table.number) <= from);
    }
    tables.sort_by_key(|table| Reverse(Position::of(table.keyspace, table.number)));
    tables
}
