//! What really happened in a run. Several oracles use it to tell a violation from an excused case.

pub(crate) mod disk_queues;
pub mod facts;
pub mod limits;
pub(crate) mod losses;
pub(crate) mod node_outages;
pub(crate) mod one_value;
pub(crate) mod replica_requests;
pub mod request_samples;
mod service;
pub(crate) mod version_drops;
