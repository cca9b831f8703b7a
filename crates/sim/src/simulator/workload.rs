//! Simulated clients. Their record of their own writes is the ground truth of a run.
//!
//! All workloads share one loop ([`Clients`]). In each *visit* (one action of a client), the client picks a
//! key, sends its requests, retries them at other nodes, and records the outcome. The workloads differ in how
//! a visit changes the value.

mod application;
mod arrivals;
pub(crate) mod changes;
mod client;
mod clients;
mod conflicts;
mod contexts;
mod forgetting;
mod gaps;
mod keyspace;
mod kind;
pub(crate) mod log;
mod overwrites;
mod plan;
mod playback;
mod popularity;
mod queue;
mod removals;
mod routing;
mod staleness;
mod tally;
pub(crate) mod transcript;
mod truth;
mod value;
mod write_set;
mod writes;

pub(crate) use application::AppAttempt;
pub(crate) use client::FinishedRequest;
pub use client::{NextStep, OutgoingRequest};
pub use clients::Clients;
pub(crate) use conflicts::{Put, PutCondition};
pub(crate) use forgetting::Obsolete;
pub(crate) use keyspace::Keyspace;
#[doc(hidden)]
pub use tally::AttemptFailure;
pub(crate) use tally::Tally;
pub use truth::Truth;
pub use value::write_id;
pub use write_set::WriteSet;

#[expect(deprecated, reason = "programs for earlier releases use the old names")]
#[doc(hidden)]
pub use crate::compat::former_names::{Ask, Next, Places};
