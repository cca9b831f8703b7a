//! Startup, shutdown, and the periods in which a node has no open store.

pub mod degraded;
pub(crate) mod restore;
pub(crate) mod start;
pub(crate) mod stop;
