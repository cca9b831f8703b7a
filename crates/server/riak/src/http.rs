//! Converts the head of a request in Riak's HTTP API to a [`Call`], and the core's answer to a response.
//!
//! The node's HTTP server reads the head and calls [`Call::parse`], and reads the body only if the call needs
//! one. It then passes the call's operation to the core, and renders the result. Every invalid request
//! results in a [`Refusal`]: a client that asks for something unsupported always gets an error.

mod accept;
mod altered;
mod call;
mod condition;
mod datatype;
mod delete;
mod fields;
mod get;
mod header_name;
mod index;
mod link;
mod listing;
mod object;
mod props;
mod put;
mod query;
mod refusal;
mod resources;
mod response;
mod route;
mod siblings;
mod touch;

pub use call::{Call, Defaults, request_id};
pub use datatype::{BucketDataType, DataType};
pub use delete::Delete;
pub use fields::is_json;
pub use get::Get;
pub use header_name::spell_header_name;
pub use index::Index;
pub use listing::{ListRequest, ListTarget, ResponseForm};
pub use props::{BucketProps, PropsVerb};
pub use put::Put;
pub use refusal::Refusal;
pub use resources::Resources;
pub(crate) use response::not_utf8;
pub use response::{Response, failed, pong, refused};
pub use touch::Touch;
