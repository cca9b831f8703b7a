//! Simulated clients. Their record of their own writes is the ground truth of a run.
//!
//! All workloads share one loop ([`Clients`]). In each *visit* (one action of a client), the client picks a
//! key, sends its requests, retries them at other nodes, and records the outcome. The workloads differ in how
//! a visit changes the value.

pub(crate) mod application;
mod arrivals;
pub(crate) mod changes;
mod client;
mod clients;
mod conflicts;
pub(crate) mod entries;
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
mod requests;
mod retries;
mod routing;
mod schedule;
mod staleness;
mod statistics;
mod tally;
pub(crate) mod transcript;
mod truth;
mod value;
mod visit_log;
mod visits;
mod write_set;
mod writes;

pub(crate) use self::application::AppAttempt;
pub(crate) use self::client::{FinishedRequest, OperationKind};
pub use self::client::{NextStep, OutgoingRequest};
pub use self::clients::Clients;
pub(crate) use self::conflicts::{Put, PutCondition};
pub(crate) use self::forgetting::Obsolete;
pub(crate) use self::keyspace::Keyspace;
pub use self::tally::AttemptFailure;
pub(crate) use self::tally::Tally;
pub use self::transcript::Transcript;
pub use self::truth::Truth;
pub use self::value::write_id;
pub(crate) use self::write_set::WriteSet;
