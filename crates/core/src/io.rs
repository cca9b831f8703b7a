//! What passes between a node and its driver or peers: inputs, outputs, messages, storage requests, settings
//! and quorums.

pub mod boundary;
mod client_view;
#[warn(missing_docs)]
pub(crate) mod config;
pub mod import;
pub mod message;
#[warn(missing_docs)]
pub(crate) mod queued_values;
pub mod quorum;
#[warn(missing_docs)]
pub mod read_policy;
pub mod retry;
pub mod storage;
