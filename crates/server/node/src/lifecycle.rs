//! Startup, shutdown, the tasks that run in between, and the periods in which a node has no open store.
//!
//! [`serve`] is the outermost loop. It [`start`]s a node, which is then [`running`], and is [`degraded`]
//! between two starts.

pub(crate) mod check;
mod data_directory;
mod degraded;
mod exposure;
mod file_budget;
mod monitor;
pub(crate) mod port;
pub(crate) mod restore;
pub(crate) mod running;
pub(crate) mod serve;
pub(crate) mod start;
pub(crate) mod start_error;
