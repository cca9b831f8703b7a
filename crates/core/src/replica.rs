//! Implements the records of a node, and the state machines that serve, deliver, repair and delete them.

mod expire;
#[cfg(test)]
mod forwarded_write_laws;
mod handoff;
mod hint_delivery;
mod hint_totals;
#[cfg(test)]
mod laws;
mod reap;
mod record;
mod record_repair;
mod rescue;
mod serve;
#[cfg(test)]
pub(crate) mod test_node;

pub use crate::former_names::{AfterLastHint, Refused, Settled, Written};
pub(crate) use expire::Sweeper;
pub(crate) use handoff::Handoff;
pub(crate) use hint_delivery::{HintDelivery, transfer_time};
pub use hint_totals::HintTotal;
pub(crate) use hint_totals::HintTotals;
pub use reap::REAP_BATCH_MAX;
pub(crate) use reap::Reaper;
pub(crate) use record::identity;
pub use record::{Change, LastHintAction, Record, Update, UpdateError, Write, WriteContent};
pub(crate) use record_repair::RecordRebuilder;
pub(crate) use rescue::{Rescue, RescueOrder};
pub(crate) use serve::ReplicaServer;
