//! Reads as much of some partitions as fits into a given time. Tokens are hashes, so whatever range that
//! covers is an unbiased sample of the keys.

use std::time::Instant;

use cartwheel_core::anti_entropy::Leaf;
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::StorageError;
use cartwheel_core::{Key, Record};

use super::{Engine, decode_stored, token_range};
use crate::database::{Keyspace, token_of};
use crate::system::yielding::yielding;

/// What a sample has covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SampleExtent {
    /// The number of tokens, of the ring's 2^64.
    pub tokens: u128,
    /// The number of records that were skipped because they are damaged.
    pub damaged: u64,
}

impl Engine {
    pub fn sample(
        &self,
        partitions: &[Partition],
        deadline: Instant,
        mut visit: impl FnMut(&Key, &Record),
    ) -> Result<SampleExtent, StorageError> {
        let mut extent = SampleExtent::default();
        for &partition in partitions {
            let count = self.partition_count(partition)?;
            let (first, _) = Leaf(0).tokens(partition, count);
            let (_, last) = Leaf(u16::MAX).tokens(partition, count);

            let snapshot = self.db.snapshot();
            for entry in yielding(snapshot.range(Keyspace::Records, token_range(first, last))) {
                self.check_not_fenced()?;
                let (disk_key, encoded) = entry.map_err(|error| self.read_failed(&error))?;
                if Instant::now() >= deadline {
                    extent.tokens += u128::from(token_of(&disk_key).saturating_sub(first.0));
                    return Ok(extent);
                }

                match decode_stored(&disk_key, encoded) {
                    Some((key, record)) => visit(&key, &record),
                    None => extent.damaged += 1,
                }
            }
            extent.tokens += u128::from(last.0 - first.0) + 1;
        }
        Ok(extent)
    }
}
