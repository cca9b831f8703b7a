//! Runs many scenarios, to find failures and to make them small enough for a person to understand.

pub mod corpus;
pub mod fuzz;
pub mod museum;
mod read_back;
pub mod shrink;
pub mod swarm;
pub mod triage;
