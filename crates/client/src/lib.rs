//! An async client for Cartwheel and Riak KV, using the protocol buffers API.
//!
//! ```
//! use std::collections::BTreeSet;
//!
//! use cartwheel_client::{Client, Content, Error};
//!
//! # async fn run(nodes: Vec<String>) -> Result<(), Error> {
//! // `nodes` is a list of addresses, such as `["127.0.0.1:8087", "127.0.0.1:8097"]`.
//! let client = Client::connect(nodes).await?;
//! let carts = client.bucket("carts");
//!
//! // Write, read and delete. Pass the context of a read to replace the versions that it returned.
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
//! Start with a [`Client`]. It keeps connections to all the given nodes, spreads requests over them, and
//! fails over if one goes down. A [`Bucket`] creates requests. Each request is a builder with setters such as
//! `.r(2)` or `.timeout(..)`; `await` it to send it.
//!
//! - [`Counter`], [`Set`], [`Map`], [`GSet`] and [`Hll`] are handles for data types.
//! - [`Query`] and [`Listing`] find keys.
//! - [`Props`] contains the properties of a bucket.
//! - [`Tls`] is needed for nodes that authenticate their users.
#![cfg_attr(
    feature = "testing",
    doc = "- [`testing`] runs an in-process cluster of real nodes, for tests."
)]
#![cfg_attr(
    not(feature = "testing"),
    doc = "- The `testing` feature adds an in-process cluster of real nodes, for tests."
)]
//!
//! # Errors and retries
//!
//! The client retries failed requests with backoff, making up to [`Builder::attempts`] attempts within
//! [`Builder::timeout`]. Each write carries a [`RequestId`] that stays the same across attempts, so a node
//! that has already applied the write does not apply it again. [`Error::fate`] reports whether a failed write
//! may have been applied. For details and limitations, see `docs/use/client.md`.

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
mod get;
mod listing;
mod name;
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
mod touch;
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
pub use get::Get;
pub use listing::Listing;
pub use object::{Context, Object};
pub use props::Props;
pub use put::{Put, PutResponse};
pub use query::{Continuation, IndexEntry, Page, Query};
pub use quorum::Quorum;
pub use request_id::RequestId;
pub use tls::Tls;
pub use touch::Touch;
