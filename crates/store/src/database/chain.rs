//! Keeps a record as the journal has it: whole at its first writes in a generation, and then as amendments. Tables have only whole
//! records.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cartwheel_core::internal::Record;
use cartwheel_wire::decode_amended_record;

use super::Slice;
use crate::record::{Damage, decode_with_checksum, encode_with_checksum};
use crate::sync::lock;

/// An amendment takes about as long to apply as this many bytes of a whole record take to decode.
const AMENDMENT_COST_BYTES: usize = 1 << 10;

#[derive(Clone)]
pub enum StoredValue {
    Whole(Slice),
    Chain(Chain),
}

/// Earlier forms of a chain share its list of amendments, and use only the beginning.
#[derive(Clone)]
pub struct Chain {
    pieces: Arc<Pieces>,
    amendments: usize,
    amendment_bytes: usize,
}

struct Pieces {
    key: Slice,
    whole: Slice,
    amendments: Mutex<Vec<Slice>>,
}

impl StoredValue {
    pub fn bytes(&self) -> usize {
        match self {
            Self::Whole(value) => value.len(),
            Self::Chain(chain) => chain.pieces.whole.len() + chain.amendment_bytes,
        }
    }

    /// A chain ends when its amendments cost as much as the whole record. So whole records at most double the cost of the
    /// amendments, and the amendments at most double the cost of a read.
    pub fn has_room_for(&self, amendment: &[u8]) -> bool {
        let (whole, cost) = match self {
            Self::Whole(value) => (value, 0),
            Self::Chain(it) => (&it.pieces.whole, it.amendment_bytes + it.amendments * AMENDMENT_COST_BYTES),
        };
        cost + amendment.len() <= whole.len()
    }

    /// This must be the latest value of `key`.
    pub fn amended(&self, key: &Slice, amendment: Slice) -> Self {
        let mut chain = match self {
            Self::Chain(chain) => chain.clone(),
            Self::Whole(whole) => {
                let pieces = Pieces { key: key.clone(), whole: whole.clone(), amendments: Mutex::default() };
                Chain { pieces: Arc::new(pieces), amendments: 0, amendment_bytes: 0 }
            }
        };
        chain.amendments += 1;
        chain.amendment_bytes += amendment.len();
        lock(&chain.pieces.amendments).push(amendment);
        Self::Chain(chain)
    }

    /// For a chain, this takes as long as the record is large, so the caller must hold no lock that a commit needs. A chain that
    /// cannot be decoded becomes a damaged record, which the core rebuilds from the other homes.
    pub fn into_whole(self) -> Slice {
        let chain = match self {
            Self::Whole(value) => return value,
            Self::Chain(chain) => chain,
        };
        let record =
            chain.decode().inspect_err(|damage| tracing::error!(%damage, "an amended record is corrupt"));
        let encoded = record.ok().and_then(|record| encode_with_checksum(&chain.pieces.key, &record).ok());
        Bytes::from(encoded.unwrap_or_default()).into()
    }
}

impl Chain {
    pub fn decode(&self) -> Result<Record, Damage> {
        let amendments = lock(&self.pieces.amendments)[..self.amendments].to_vec();
        let whole = decode_with_checksum(&self.pieces.key, &self.pieces.whole.clone().into())?;
        let amend = |record, amendment: Slice| decode_amended_record(&record, &amendment.into());
        Ok(amendments.into_iter().try_fold(whole, amend)?)
    }
}
