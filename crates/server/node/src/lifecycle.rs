//! Startup, shutdown, the tasks that run in between, and the periods in which a node has no open store.

pub mod degraded;
mod file_budget;
pub(crate) mod monitor;
pub(crate) mod port;
pub(crate) mod restore;
pub(crate) mod start;
