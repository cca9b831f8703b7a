use bytes::Bytes;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{
    Actor, Context, Dot, RECEIPTS_MAX, Receipt, Receipts, VersionVector, WriteHash,
};
use cartwheel_core::{Key, Quorum};

use super::{Result, decode_list, encode_all, narrow, out_of_range};
use crate::error::DecodeError;
use crate::key::check_parts;
use crate::proto;

/// Returns the bucket type of `key`, unless it is the default one, which is not encoded.
pub fn explicit_type(key: &Key) -> Option<&[u8]> {
    Some(key.bucket_type()).filter(|name| *name != Key::DEFAULT_TYPE)
}

pub fn key_from_names(bucket_type: Option<&[u8]>, bucket: &[u8], key: &[u8]) -> Result<Key> {
    let bucket_type = bucket_type.unwrap_or(Key::DEFAULT_TYPE);
    check_parts([bucket_type, bucket, key])?;
    Ok(Key::typed(bucket_type, bucket, key))
}

impl From<&Key> for proto::Key {
    fn from(key: &Key) -> Self {
        let bucket_type = explicit_type(key);
        // Sharing one buffer between all names saves allocations.
        let mut names = Bytes::from([bucket_type.unwrap_or_default(), key.bucket(), key.key()].concat());
        let bucket_type = bucket_type.map(|name| names.split_to(name.len()));
        Self {
            bucket_type,
            bucket: names.split_to(key.bucket().len()),
            key: names,
        }
    }
}

impl TryFrom<proto::Key> for Key {
    type Error = DecodeError;
    fn try_from(key: proto::Key) -> Result<Self> {
        let proto::Key {
            bucket_type,
            bucket,
            key,
        } = key;
        key_from_names(bucket_type.as_deref(), &bucket, &key)
    }
}

impl From<&Dot> for proto::Dot {
    fn from(&Dot { actor, counter }: &Dot) -> Self {
        let Actor {
            node,
            store,
            boot,
            sequence,
        } = actor;
        Self {
            node: node.0,
            store: store.0,
            boot,
            sequence,
            counter,
        }
    }
}

impl TryFrom<proto::Dot> for Dot {
    type Error = DecodeError;
    fn try_from(dot: proto::Dot) -> Result<Self> {
        let proto::Dot {
            node,
            store,
            boot,
            sequence,
            counter,
        } = dot;

        if counter == 0 {
            return Err(DecodeError::ZeroCounter);
        }
        if counter > Self::COUNTER_MAX {
            return Err(out_of_range("counter of a dot", counter));
        }

        Ok(Self {
            actor: Actor {
                node: NodeId(node),
                store: StoreId(store),
                boot,
                sequence,
            },
            counter,
        })
    }
}

impl From<&VersionVector> for proto::VersionVector {
    fn from(vector: &VersionVector) -> Self {
        Self {
            dots: encode_all(vector.entries()),
            latest: vector.latest().0,
            receipts: encode_receipts(vector.receipts()),
        }
    }
}

impl TryFrom<proto::VersionVector> for VersionVector {
    type Error = DecodeError;
    fn try_from(
        proto::VersionVector {
            dots,
            latest,
            receipts,
        }: proto::VersionVector,
    ) -> Result<Self> {
        let mut dots: Vec<Dot> = decode_list("entries of a version vector", dots, Dot::try_from)?;
        // The sender may use any order. Sorting first makes each insertion an append.
        dots.sort_unstable();
        let vector = dots.into_iter().collect::<Self>().with_latest(WallTime(latest));
        Ok(vector.with_receipts(decode_receipts(&receipts)))
    }
}

const RECEIPT_BYTES: usize = 2 * size_of::<u64>();

fn encode_receipts(receipts: &Receipts) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(RECEIPT_BYTES * receipts.as_slice().len());
    for Receipt { written_at, write } in receipts.as_slice() {
        bytes.extend_from_slice(&write.0.to_le_bytes());
        bytes.extend_from_slice(&written_at.0.to_le_bytes());
    }
    bytes
}

/// Ignores the bytes after the first [`RECEIPTS_MAX`] receipts, so that a later release can keep more.
fn decode_receipts(bytes: &[u8]) -> Receipts {
    let (words, _) = bytes.as_chunks();
    let (pairs, _) = words.as_chunks();
    let receipt = |[write, written_at]: &[[u8; 8]; 2]| Receipt {
        written_at: WallTime(u64::from_le_bytes(*written_at)),
        write: WriteHash(u64::from_le_bytes(*write)),
    };
    pairs.iter().take(RECEIPTS_MAX).map(receipt).collect()
}

impl From<&Context> for proto::VersionVector {
    fn from(Context(past): &Context) -> Self {
        past.into()
    }
}

impl TryFrom<proto::VersionVector> for Context {
    type Error = DecodeError;
    fn try_from(past: proto::VersionVector) -> Result<Self> {
        past.try_into().map(Self)
    }
}

// Riak's numbers for the symbolic quorums.
const ONE: u32 = u32::MAX - 1;
const MAJORITY: u32 = u32::MAX - 2;
const ALL: u32 = u32::MAX - 3;
const DEFAULT: u32 = u32::MAX - 4;

/// Returns Riak's number for a quorum.
pub fn encode_quorum(quorum: Quorum) -> u32 {
    match quorum {
        Quorum::One => ONE,
        Quorum::Majority => MAJORITY,
        Quorum::All => ALL,
        Quorum::Default => DEFAULT,
        Quorum::Count(count) => count.into(),
    }
}

/// Converts Riak's number to a quorum.
///
/// # Errors
///
/// Fails, naming `field`, if the number exceeds the N of any cluster.
pub fn decode_quorum(field: &'static str, number: u32) -> Result<Quorum> {
    Ok(match number {
        ONE => Quorum::One,
        MAJORITY => Quorum::Majority,
        ALL => Quorum::All,
        DEFAULT => Quorum::Default,
        count => Quorum::Count(narrow(field, count)?),
    })
}

pub fn optional_quorum(field: &'static str, number: Option<u32>) -> Result<Option<Quorum>> {
    number.map(|number| decode_quorum(field, number)).transpose()
}
