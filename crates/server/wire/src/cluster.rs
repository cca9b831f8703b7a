//! The encoding of a cluster state.
//!
//! Gossip sends each state to several peers, and receives it from several. So each thread remembers the last
//! states that it has encoded and decoded. The two memos are separate, so that a round trip always runs both
//! directions of the codec.

pub(crate) mod memo;

use std::cell::RefCell;

use bytes::Bytes;
use cartwheel_core::membership::Cluster;

use self::memo::Memo;
use crate::codec;
use crate::error::{DecodeError, check_limit};
use crate::limits::CLUSTER_BYTES_MAX;

const MEMO_STATES_MAX: usize = 16;
/// The largest encoding that is remembered. This bounds the memory that an idle thread keeps.
const MEMO_STATE_BYTES_MAX: usize = 16 << 10;

thread_local! {
    static ENCODED: RefCell<Memo<Cluster, Bytes, MEMO_STATES_MAX>> = const { RefCell::new(Memo::new()) };
    static DECODED: RefCell<Memo<Vec<u8>, Cluster, MEMO_STATES_MAX>> = const { RefCell::new(Memo::new()) };
}

/// Encodes a cluster state. The same encoding is used on disk and between peers.
///
/// # Errors
///
/// Fails if the state exceeds one of the [`limits`](crate::limits), since it could not be decoded and peers
/// would reject it.
pub fn encode_cluster(cluster: &Cluster) -> Result<Vec<u8>, DecodeError> {
    let bytes = cluster_bytes(cluster);
    // Decoding the result checks the limits, so they need not be repeated here.
    decode_cluster(&bytes)?;
    Ok(bytes.into())
}

/// Encodes a cluster state without checking the limits.
pub(crate) fn cluster_bytes(cluster: &Cluster) -> Bytes {
    // Rings are equal if their lists of homes are, whatever the number of partitions.
    let is_same = |known: &Cluster| known == cluster && known.ring.partitions() == cluster.ring.partitions();
    if let Some(bytes) = ENCODED.with_borrow(|memo| memo.find(is_same)) {
        return bytes;
    }

    let bytes = Bytes::from(codec::encode(cluster));
    if bytes.len() <= MEMO_STATE_BYTES_MAX {
        ENCODED.with_borrow_mut(|memo| memo.insert(cluster.clone(), bytes.clone()));
    }
    bytes
}

pub fn decode_cluster(bytes: &[u8]) -> Result<Cluster, DecodeError> {
    check_limit("bytes of a cluster state", bytes.len(), CLUSTER_BYTES_MAX)?;
    if let Some(cluster) = DECODED.with_borrow(|memo| memo.find(|known| known == bytes)) {
        return Ok(cluster);
    }

    let cluster: Cluster = codec::decode_copying(bytes)?;
    if bytes.len() <= MEMO_STATE_BYTES_MAX {
        DECODED.with_borrow_mut(|memo| memo.insert(bytes.to_vec(), cluster.clone()));
    }
    Ok(cluster)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use cartwheel_core::id::NodeId;
    use cartwheel_core::ring::{Ring, RingEpoch};

    use super::*;

    #[test]
    fn states_that_differ_only_in_their_partitions_keep_their_own_encodings() {
        let founders = [NodeId(1), NodeId(2)];
        for partitions in [8, 16, 8, 16] {
            let ring = Ring::from_homes(RingEpoch::FIRST, partitions, founders.repeat(8), None).unwrap();
            let cluster = Cluster::founded(&founders, ring, 1, &BTreeMap::new());

            let decoded = decode_cluster(&cluster_bytes(&cluster)).unwrap();
            assert_eq!(decoded.ring.partitions(), partitions);
        }
    }
}
