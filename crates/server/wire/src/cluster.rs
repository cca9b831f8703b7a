use cartwheel_core::membership::Cluster;
use prost::Message as _;

use crate::error::{DecodeError, check_limit};
use crate::limits::CLUSTER_BYTES_MAX;
use crate::proto;

/// Encodes a cluster state. The same encoding is used on disk and between peers.
///
/// # Errors
///
/// Fails if the state exceeds one of the [`limits`](crate::limits), since it could not be decoded and peers
/// would reject it.
pub fn encode_cluster(cluster: &Cluster) -> Result<Vec<u8>, DecodeError> {
    let bytes = proto::Cluster::from(cluster).encode_to_vec();
    // Decoding the result checks the limits, so they need not be repeated here.
    decode_cluster(&bytes)?;
    Ok(bytes)
}

pub fn decode_cluster(bytes: &[u8]) -> Result<Cluster, DecodeError> {
    check_limit("bytes of a cluster state", bytes.len(), CLUSTER_BYTES_MAX)?;
    proto::Cluster::decode(bytes)?.try_into()
}
