//! Starts and stops a node, and covers the times in which it has no open store.

pub mod degraded;
pub(crate) mod restore;
pub(crate) mod start;
pub(crate) mod stop;
