//! The runner of all fuzzing campaigns: those of the swarm, of a scenario and of an application.
//!
//! A [`Plan`] says which seeds to run, and [`run_seeds`] runs them.

mod plan;
mod runner;
mod shard;

pub use plan::{Plan, Request, time_since_deadline, wants_fresh_seeds};
pub use runner::{FailurePolicy, SeedResult, run_seeds};
pub use shard::{Shard, parse_seeds, parse_shard};
