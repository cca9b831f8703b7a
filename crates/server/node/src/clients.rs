//! Code shared by the HTTP and protocol buffers servers: connections, and the channel to the server task.

pub(crate) mod access_watch;
pub(crate) mod admission;
pub(crate) mod api;
pub(crate) mod audit;
pub(crate) mod connection;
pub(crate) mod linger;
pub(crate) mod listing;
pub(crate) mod memory;
pub(crate) mod pace;
pub(crate) mod write_timeout;
