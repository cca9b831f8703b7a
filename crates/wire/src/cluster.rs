use cartwheel_core::membership::Cluster;
use prost::Message as _;

use crate::error::{DecodeError, check_limit};
use crate::limits::CLUSTER_BYTES_MAX;
use crate::proto;

/// The disk and peer messages use the same encoding.
///
/// # Errors
///
/// The state exceeds one of the [`limits`](crate::limits). It could not be decoded again, and peers would refuse it.
pub fn encode_cluster(cluster: &Cluster) -> Result<Vec<u8>, DecodeError> {
    let bytes = proto::Cluster::from(cluster).encode_to_vec();
    // Decoding the result checks the limits, so they do not have to be listed here a second time.
    decode_cluster(&bytes).map(|_| bytes)
}

pub fn decode_cluster(bytes: &[u8]) -> Result<Cluster, DecodeError> {
    check_limit("bytes of a cluster state", bytes.len(), CLUSTER_BYTES_MAX)?;
    proto::Cluster::decode(bytes)?.try_into()
}
