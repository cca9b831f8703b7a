//! What all state machines of a node share: timers, clocks, load, the liveness of peers, and whether the disk
//! can be trusted. A machine reaches it through [`cx::Cx`].

pub(crate) mod background;
#[warn(missing_docs)]
pub(crate) mod clocks;
pub(crate) mod cx;
pub(crate) mod deadlines;
pub(crate) mod hint_totals;
pub(crate) mod invariants;
pub(crate) mod liveness;
pub(crate) mod missed_writes;
pub(crate) mod overload;
pub(crate) mod peer_requests;
pub(crate) mod pending_storage;
pub(crate) mod read_plans;
pub(crate) mod renewed_hints;
pub(crate) mod reports;
pub(crate) mod startup;
pub(crate) mod swim;
pub(crate) mod transit;
pub(crate) mod waiters;
pub(crate) mod write_barrier;
