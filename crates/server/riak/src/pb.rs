//! Converts a frame of Riak's protocol-buffers API to a [`Request`], and the core's answer to messages.
//!
//! [`message`] defines the messages, [`frame`] their frames, and [`code`] their codes.
//!
//! The node's server reads frames from a connection, and decodes each with [`Request::read`]. It converts
//! requests for keys ([`Get`], [`Put`], [`Delete`], [`DtFetch`], [`DtUpdate`]) to operations for the core,
//! and the core's answer to a response. Every invalid request results in a [`Refusal`], which has Riak's
//! error text and determines whether the node then closes the connection, as Riak would.

pub mod code;
mod datatype;
mod delete;
mod erlang;
pub mod frame;
mod get;
mod index;
mod listing;
mod memory_cost;
pub mod message;
mod names;
mod preference_list;
pub mod props;
mod put;
mod quorum;
mod refusal;
mod request;
mod request_id;
mod touch;
mod versions;

pub use cartwheel_wire::encode_quorum as code_of;
pub(crate) use datatype::LegacyCounter;
pub use datatype::{DtFetch, DtUpdate, kind_of};
pub use delete::Delete;
pub use get::Get;
pub use index::Index;
pub(crate) use listing::listing_refusal;
pub use listing::{list_buckets, list_keys};
pub use memory_cost::list_memory;
pub use names::bucket_of;
pub(crate) use names::key_of;
pub use preference_list::preference_list;
pub use put::Put;
pub(crate) use quorum::quorum_of;
pub(crate) use quorum::within_n;
pub use refusal::Refusal;
pub use request::Request;
pub use request_id::request_id;
pub use touch::Touch;
