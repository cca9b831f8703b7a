//! The replica's side of a node: the [record](Record) that it stores for each key, and the [updates](Update)
//! that change it.
//!
//! The state machines that serve, hand off, repair and delete records live here too, but are private.

mod expire;
#[cfg(test)]
mod forwarded_write_laws;
mod hint_delivery;
mod hint_totals;
#[cfg(test)]
mod laws;
mod ownership_handoff;
pub(crate) mod reap;
mod rebuild;
pub(crate) mod recent_writes;
pub(crate) mod record;
mod renewed_hints;
mod serve;
#[cfg(test)]
pub(crate) mod test_node;

#[doc(hidden)]
pub use crate::compat::former_names::{AfterLastHint, Refused, Settled, Written};
pub use crate::compat::record::{Change, Record, Update};
pub(crate) use expire::Sweeper;
pub(crate) use hint_delivery::{HintDelivery, transfer_time};
pub use hint_totals::HintTotal;
pub(crate) use hint_totals::HintTotals;
pub(crate) use ownership_handoff::OwnershipHandoff;
pub use reap::REAP_BATCH_MAX;
pub(crate) use reap::{Reaper, WriteBarrier};
pub(crate) use rebuild::RecordRebuilder;
pub(crate) use record::identity;
pub use record::{LastHintAction, UpdateError, Write, WriteContent};
pub(crate) use serve::ReplicaServer;

pub(crate) use renewed_hints::RenewedHints;
