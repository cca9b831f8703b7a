//! The [layouts](crate::codec::Layout) of the core's types, grouped like the files in `proto/`.

mod admin;
pub mod cluster;
pub mod common;
pub mod datatype;
mod fixed_expiry;
mod forward;
mod input;
mod listing;
mod message;
mod props;
pub mod record;
mod replica;
pub mod stamp;
mod startup;
pub mod storage;
