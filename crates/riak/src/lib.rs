//! Converts between Riak's wire formats and the requests and answers of the core. This crate does no I/O: it has no sockets,
//! tasks or clocks. The node provides them.
//!
//! - [`content`] is the stored form of a value, for both APIs.
//! - [`index`] contains secondary indexes.
//! - [`props`] contains the properties of buckets, for both APIs.
//! - [`http`] is the HTTP API.
//! - [`pb`] is the protocol-buffers API.
//! - [`ErrorCode`] names the kind of a failure, for both APIs.
//! - [`serve`] runs the steps of a request for a key on any node.
//!
//! The texts and the layout of responses follow recorded responses of Riak KV 3.2.3 (`tests/golden/`), because client libraries
//! compare them.

pub mod content;
mod datatype;
mod error_code;
mod estimate;
pub mod http;
pub mod index;
mod index_entry;
mod json_text;
pub mod limits;
pub mod pb;
pub mod props;
mod quorum;
pub mod serve;
mod term_filter;
mod vtag;

pub use cartwheel_wire::ContextFormat;
pub use error_code::ErrorCode;
pub use pb::message::Fill;
pub use term_filter::TermFilter;
