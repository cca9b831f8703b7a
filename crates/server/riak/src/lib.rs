//! Converts between Riak's wire formats and the core's requests and answers. This crate does no I/O: the node
//! provides the sockets, tasks and clocks.
//!
//! - [`content`]: the stored form of a value, for both APIs.
//! - [`index`]: secondary indexes.
//! - [`props`]: bucket properties, for both APIs.
//! - [`http`]: the HTTP API.
//! - [`pb`]: the protocol buffers API.
//! - [`ErrorCode`]: the kind of a failure, for both APIs.
//! - [`serve`]: the steps of a request for a key, on a real or simulated node.
//!
//! The text and layout of responses follow recordings of Riak KV 3.2.3 (in `lab/testkit`), because client
//! libraries depend on them.
//!
//! Where there is no recording, they follow Riak's source. `just riak-clients` runs the test suites of public
//! clients. These details are easy to break:
//!
//! - A write gets 406 only before it is applied, if the client asks for the object back but does not accept the
//!   content type that it sent. Siblings cause a 406 only on reads.
//! - A sibling tombstone that is requested by its tag has `X-Riak-Deleted: true`.
//! - For index queries and data types, a timeout of 0 means the default.
//! - In a change to a data type, an option of 0 means "not set", because the Go client sends that.
//! - A request may have 1,000 headers, because each metadata field is a header.

pub mod content;
pub mod datatype;
mod error_code;
mod estimate;
mod excerpt;
pub mod http;
pub mod index;
pub mod index_entry;
mod json_size;
mod json_text;
pub mod limits;
mod node_confirms;
pub mod pb;
pub mod props;
mod quorum;
pub mod serve;
mod term_filter;
mod vtag;

pub use cartwheel_wire::{decode_context, encode_context};
pub use error_code::ErrorCode;
pub use excerpt::shorten;
pub use json_size::JsonSize;
pub use pb::message::Fill;
pub use term_filter::TermFilter;

/// The Riak release that nodes are compatible with.
pub const RIAK_VERSION: &str = "3.2.3";
