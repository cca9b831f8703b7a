//! The replica's side of a node: the [record](crate::Record) that it stores for each key, and the [updates](crate::Update)
//! that change it.
//!
//! The state machines that serve and repair records live here too, but are private.

mod rebuild;
pub(crate) mod recent_writes;
mod serve;

pub(crate) use self::rebuild::RecordRebuilder;
pub(crate) use self::serve::ReplicaServer;
pub use crate::io::config::HintTotal;
pub use crate::model::limits::REAP_BATCH_MAX;
pub use crate::model::record::{LastHintAction, UpdateError, Write, WriteContent};
