//! Small building blocks that know nothing about the node.

pub(crate) mod connection_limiter;
pub(crate) mod printable;
pub(crate) mod socket;
pub(crate) mod stop;
