//! The token ranges in which a database may be missing records. They are kept from the moment damage is found
//! until the node has taken responsibility for fetching them.
//!
//! The file has one byte for each flag, then the first and last token of each range, then a crc32c. All
//! numbers are little-endian.

use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use super::EngineError;
use super::removals::{with_checksum, without_checksum};
use crate::system::file_system::{replace, sync_directory};

const FILE: &str = "gaps";
/// Beyond this many ranges, a single range of all tokens is stored instead.
const RANGES_MAX: usize = 1_024;

pub type Tokens = RangeInclusive<u64>;

pub const ALL_TOKENS: Tokens = 0..=u64::MAX;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    pub tokens: Vec<Tokens>,
    /// Whether the store may expose values whose tombstones have been reaped.
    pub may_hold_reaped: bool,
    /// Whether the store has finished its part of the repair: its indexes match the remaining records, and it
    /// has a new ID.
    pub is_repaired: bool,
}

impl Gaps {
    /// Returns `None` if the database in `database` has no gaps. An unreadable file is treated as the worst
    /// case.
    pub fn read(database: &Path) -> Option<Self> {
        let bytes = match fs::read(database.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            bytes => bytes.unwrap_or_default(),
        };
        let Some([may_hold_reaped, is_repaired, ranges @ ..]) = without_checksum(&bytes) else {
            return Some(Self {
                tokens: vec![ALL_TOKENS],
                may_hold_reaped: true,
                is_repaired: false,
            });
        };

        let range = |[first, last]: &[[u8; 8]; 2]| u64::from_le_bytes(*first)..=u64::from_le_bytes(*last);
        let tokens = ranges.as_chunks().0.as_chunks().0.iter().map(range).collect();
        Some(Self {
            tokens,
            may_hold_reaped: *may_hold_reaped == 1,
            is_repaired: *is_repaired == 1,
        })
    }

    /// Durably records new damage. Must be called before anything erases the evidence of it.
    pub fn add(database: &Path, tokens: impl IntoIterator<Item = Tokens>) -> Result<Self, EngineError> {
        let mut gaps = Self {
            is_repaired: false,
            ..Self::read(database).unwrap_or_default()
        };
        gaps.tokens.extend(tokens);
        if gaps.tokens.len() > RANGES_MAX || gaps.tokens.contains(&ALL_TOKENS) {
            gaps.tokens = vec![ALL_TOKENS];
        }

        gaps.write(database)?;
        Ok(gaps)
    }

    pub fn write(&self, database: &Path) -> Result<(), EngineError> {
        let mut bytes = vec![u8::from(self.may_hold_reaped), u8::from(self.is_repaired)];
        for range in &self.tokens {
            bytes.extend(range.start().to_le_bytes());
            bytes.extend(range.end().to_le_bytes());
        }
        Ok(replace(&database.join(FILE), &with_checksum(bytes))?)
    }

    pub fn remove(database: &Path) -> io::Result<()> {
        fs::remove_file(database.join(FILE))?;
        sync_directory(database)
    }
}

/// Returns the token at the start of a record's key. Short keys are padded with zeros, so that tokens always
/// sort like their keys.
pub fn token_of(key: &[u8]) -> u64 {
    let mut token = [0; 8];
    let length = key.len().min(token.len());
    token[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(token)
}

pub fn contains(ranges: &[Tokens], token: u64) -> bool {
    ranges.iter().any(|range| range.contains(&token))
}
