//! Oracles for what a response claims: durability, quorums, deadlines and listings.

pub(crate) mod deadlines;
pub(crate) mod durable;
pub(crate) mod fences;
pub mod links;
pub(crate) mod listing;
pub(crate) mod overlap;
pub(super) mod progress;
pub(crate) mod quorum;
pub(crate) mod recovery;
pub(crate) mod regular_reads;
pub(crate) mod saved_state;
pub(super) mod timeouts;
pub(crate) mod winners;

use cartwheel_core::Key;
use cartwheel_core::membership::Cluster;

/// Returns whether the properties of a bucket or a type may apply to `key`.
pub(super) fn may_have_props(cluster: &Cluster, key: &Key) -> bool {
    !cluster.props.is_empty() || key.bucket_type() != Key::DEFAULT_TYPE
}
