//! A record in memory, in the form that the journal has it: in full for its first writes in a generation,
//! then as a chain of deltas. Tables only hold full records.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::Record;
use cartwheel_wire::decode_record_with_delta;
use parking_lot::Mutex;

use super::Slice;
use crate::database::record::{Damage, decode_with_checksum, encode_with_checksum};

/// Applying a delta takes about as long as decoding this many bytes of a full record.
const DELTA_COST_BYTES: usize = 1 << 10;

#[derive(Clone)]
pub enum StoredValue {
    Full(Slice),
    Chain(Chain),
}

/// A full record followed by deltas. Older versions of a chain share its list of deltas, and use only a
/// prefix of it.
#[derive(Clone)]
pub struct Chain {
    pieces: Arc<Pieces>,
    deltas: usize,
    delta_bytes: usize,
}

struct Pieces {
    key: Slice,
    full: Slice,
    deltas: Mutex<Vec<Slice>>,
}

impl StoredValue {
    pub fn bytes(&self) -> usize {
        match self {
            Self::Full(value) => value.len(),
            Self::Chain(chain) => chain.pieces.full.len() + chain.delta_bytes,
        }
    }

    /// Returns whether the chain can take another delta. A chain ends when its deltas cost as much as the
    /// full record, so full records at most double the cost of writing deltas, and deltas at most double the
    /// cost of a read.
    pub fn has_room_for(&self, delta: &[u8]) -> bool {
        let (full, cost) = match self {
            Self::Full(value) => (value, 0),
            Self::Chain(chain) => (
                &chain.pieces.full,
                chain.delta_bytes + chain.deltas * DELTA_COST_BYTES,
            ),
        };
        cost + delta.len() <= full.len()
    }

    /// Returns this value with a delta appended. `self` must be the latest value of `key`.
    pub fn with_delta(&self, key: &Slice, delta: Slice) -> Self {
        let mut chain = match self {
            Self::Chain(chain) => chain.clone(),
            Self::Full(full) => {
                let pieces = Pieces {
                    key: key.clone(),
                    full: full.clone(),
                    deltas: Mutex::default(),
                };
                Chain {
                    pieces: Arc::new(pieces),
                    deltas: 0,
                    delta_bytes: 0,
                }
            }
        };

        chain.deltas += 1;
        chain.delta_bytes += delta.len();
        chain.pieces.deltas.lock().push(delta);
        Self::Chain(chain)
    }

    /// Returns the encoded full record. For a chain, this takes time proportional to the record's size, so
    /// the caller must not hold any lock that a commit needs. A chain that cannot be decoded turns into a
    /// damaged record, which the core rebuilds from the other primary replicas.
    pub fn into_full(self) -> Slice {
        let chain = match self {
            Self::Full(value) => return value,
            Self::Chain(chain) => chain,
        };

        let encoded = match chain.decode() {
            Ok(record) => encode_with_checksum(&chain.pieces.key, &record).unwrap_or_default(),
            Err(damage) => {
                tracing::error!(%damage, "a record's delta chain is corrupt");
                Vec::new()
            }
        };
        Bytes::from(encoded).into()
    }
}

impl Chain {
    pub fn decode(&self) -> Result<Record, Damage> {
        let deltas = self.pieces.deltas.lock()[..self.deltas].to_vec();
        let mut record = decode_with_checksum(&self.pieces.key, &self.pieces.full.clone().into())?;
        for delta in deltas {
            record = decode_record_with_delta(&record, &delta.into())?;
        }
        Ok(record)
    }
}
