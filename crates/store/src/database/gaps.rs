//! Remembers where a database may lack records, from the moment at which damage is found until the node has taken over the
//! task to fetch them.
//!
//! The file has one byte for each flag, then the first and last token of each range, then a crc32c. All numbers are little-endian.

use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use super::EngineError;
use super::removals::{with_checksum, without_checksum};
use crate::file_system::{replace, sync_directory};

const FILE: &str = "gaps";
/// More ranges are replaced by one for all keys.
const RANGES_MAX: usize = 1_024;

pub type Tokens = RangeInclusive<u64>;

pub const ALL_TOKENS: Tokens = 0..=u64::MAX;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    pub tokens: Vec<Tokens>,
    /// The store cannot rule out that it shows values whose tombstones were reaped.
    pub may_hold_reaped: bool,
    /// The store has done its own part: its indexes match the remaining records, and it has a new id.
    pub is_repaired: bool,
}

impl Gaps {
    /// Returns `None` if the database in `database` lacks nothing. A file that cannot be read stands for the worst case.
    pub fn read(database: &Path) -> Option<Self> {
        let bytes = match fs::read(database.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            bytes => bytes.unwrap_or_default(),
        };
        let Some([may_hold_reaped, is_repaired, ranges @ ..]) = without_checksum(&bytes) else {
            return Some(Self { tokens: vec![ALL_TOKENS], may_hold_reaped: true, is_repaired: false });
        };
        let range = |[first, last]: &[[u8; 8]; 2]| u64::from_le_bytes(*first)..=u64::from_le_bytes(*last);
        let tokens = ranges.as_chunks().0.as_chunks().0.iter().map(range).collect();
        Some(Self { tokens, may_hold_reaped: *may_hold_reaped == 1, is_repaired: *is_repaired == 1 })
    }

    /// Adds new damage durably. Call this before anything that removes its traces.
    pub fn add(database: &Path, tokens: impl IntoIterator<Item = Tokens>) -> Result<Self, EngineError> {
        let mut gaps = Self { is_repaired: false, ..Self::read(database).unwrap_or_default() };
        gaps.tokens.extend(tokens);
        if gaps.tokens.len() > RANGES_MAX || gaps.tokens.contains(&ALL_TOKENS) {
            gaps.tokens = vec![ALL_TOKENS];
        }
        gaps.write(database).map(|()| gaps)
    }

    pub fn write(&self, database: &Path) -> Result<(), EngineError> {
        let mut bytes = vec![u8::from(self.may_hold_reaped), u8::from(self.is_repaired)];
        bytes.extend(
            self.tokens.iter().flat_map(|range| [*range.start(), *range.end()]).flat_map(u64::to_le_bytes),
        );
        Ok(replace(&database.join(FILE), &with_checksum(bytes))?)
    }

    pub fn remove(database: &Path) -> io::Result<()> {
        fs::remove_file(database.join(FILE))?;
        sync_directory(database)
    }
}

/// Returns the token with which the key of a record begins. Missing bytes count as zeros, so that tokens are always in the
/// order of their keys.
pub fn token_of(key: &[u8]) -> u64 {
    let mut token = [0; 8];
    let length = key.len().min(token.len());
    token[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(token)
}

pub fn contains(ranges: &[Tokens], token: u64) -> bool {
    ranges.iter().any(|range| range.contains(&token))
}
