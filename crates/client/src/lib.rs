//! Implements an async client for Cartwheel and Riak KV. It uses the protocol-buffers API.
//!
//! ```
//! use std::collections::BTreeSet;
//!
//! use cartwheel_client::{Client, Content, Error};
//!
//! # async fn run(nodes: Vec<String>) -> Result<(), Error> {
//! // The addresses of the nodes, for example `["127.0.0.1:8087", "127.0.0.1:8097"]`, are in `nodes`.
//! let client = Client::connect(nodes).await?;
//! let carts = client.bucket("carts");
//!
//! // Write, read and delete. A write replaces the versions that its writer has read: pass their context.
//! carts.put("alice", "milk").await?;
//! let cart = carts.get("alice").await?;
//! carts.put("alice", "milk, bread").context(cart.context).await?;
//! let cart = carts.get("alice").await?;
//! assert_eq!(cart.value()?.map(Content::to_text).as_deref(), Some("milk, bread"));
//! carts.delete("alice").context(cart.context).await?;
//!
//! // Read, change and write JSON. If two clients do this at the same time, both succeed, and the next update
//! // receives both carts.
//! let add = |item: &str| {
//!     let item = item.to_owned();
//!     move |carts: Vec<BTreeSet<String>>| carts.into_iter().flatten().chain([item]).collect()
//! };
//! carts.update_json("bob", add("eggs")).await?;
//! let cart: BTreeSet<String> = carts.update_json("bob", add("tea")).await?;
//! assert_eq!(cart, BTreeSet::from(["eggs".to_owned(), "tea".to_owned()]));
//! # Ok(())
//! # }
//! # #[tokio::main]
//! # async fn main() {
//! #     let cluster = cartwheel_client::testing::TestCluster::start(3).await.unwrap();
//! #     run(cluster.addresses().iter().map(ToString::to_string).collect()).await.unwrap();
//! # }
//! ```
//!
//! Start with a [`Client`]. It keeps connections to all given nodes, distributes requests over them, and uses the remaining
//! nodes if one fails. A [`Bucket`] creates the requests. Each request is a value with setters, such as `.r(2)` or
//! `.timeout(..)`; `await` it to send it.
//!
//! - [`Counter`], [`Set`], [`Map`], [`GSet`] and [`Hll`] are handles for data types.
//! - [`Query`] and [`Listing`] find keys.
//! - [`Props`] contains the properties of a bucket.
//! - [`Tls`] is needed for nodes that authenticate their users.
#![cfg_attr(
    feature = "testing",
    doc = "- [`testing`] runs a cluster of real nodes in the process, for tests."
)]
#![cfg_attr(
    not(feature = "testing"),
    doc = "- The feature `testing` adds a cluster of real nodes in the process, for tests."
)]
//!
//! # Errors and retries
//!
//! The client repeats failed requests with a pause in between, up to [`Builder::attempts`] times within [`Builder::timeout`].
//! Each write carries a [`RequestId`], which stays the same for all attempts, so a node that has already done the write does
//! not do it twice. [`Error::fate`] tells whether a failed write may have been done. For details and limitations, see
//! `docs/use/client.md`.

#![warn(missing_docs)]

mod bucket;
mod builder;
mod call;
mod client;
mod connection;
mod content;
mod datatype;
mod deadline;
mod delete;
mod error;
mod escapes;
mod former_names;
mod get;
mod listing;
mod node;
mod object;
mod options;
mod props;
mod put;
mod query;
mod quorum;
mod request_id;
#[doc(hidden)]
pub mod simulation;
#[cfg(feature = "testing")]
pub mod testing;
mod tls;
mod update;

pub use bucket::{Bucket, BucketType};
pub use builder::Builder;
pub use client::{Client, ServerInfo};
pub use content::{Content, Link};
pub use datatype::{
    Counter, CounterKind, CounterOps, DataType, ElementOps, FieldType, FlagOps, GSet, GSetKind, Hll, HllKind,
    Kind, Map, MapKind, MapOps, MapValue, RegisterOps, Set, SetKind, SetOps,
};
pub use delete::Delete;
pub use error::{Error, Fate, UnmetCondition};
#[doc(hidden)]
pub use former_names::*;
pub use get::Get;
pub use listing::Listing;
pub use object::{Context, Object};
pub use props::Props;
pub use put::{Put, PutResponse};
pub use query::{Continuation, IndexEntry, Page, Query};
pub use quorum::Quorum;
pub use request_id::RequestId;
pub use tls::Tls;
