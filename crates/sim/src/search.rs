//! Fuzzing and shrinking: running many scenarios to find failures, and reducing them until a person can
//! understand them.

pub mod fuzz;
pub mod museum;
pub mod saved_runs;
pub mod shrink;
pub mod swarm;
pub mod triage;
