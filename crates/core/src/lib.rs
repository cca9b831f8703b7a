//! Implements the protocol core of Cartwheel: an always-writable, leaderless key-value store modelled on
//! Amazon's Dynamo (SOSP 2007). The core is a single *sans-IO* state machine: it does no I/O itself.
//!
//! ```
//! use cartwheel_core::id::{CallId, NodeId, RequestId, StoreId};
//! use cartwheel_core::storage::StorageOp;
//! use cartwheel_core::{Boot, ClientOp, ClientRequest, Config, Input, Key, Node, Outbox, Output};
//! use cartwheel_core::{Quorum, ReadOptions, ring::Ring, time::Now};
//!
//! // The only node of a cluster starts on an empty disk.
//! let (id, now, mut out) = (NodeId::from_name("n1"), Now::default(), Outbox::new());
//! let mut config = Config::new(id, Ring::new(&[id], 8, 1).expect("a valid ring"));
//! (config.n, config.r, config.w) = (1, Quorum::All, Quorum::All);
//! let store = StoreId(1);
//! let boot = Boot { store, number: 1, continuous_since: 1, owed: vec![], cluster: None, seed: [7; 32] };
//! let mut node = Node::start(config.into(), boot, now, &mut out);
//!
//! // A client's get goes in, and a request for the disk comes out. The driver would execute it.
//! let (key, op) = (Key::new(b"carts", b"alice"), ClientOp::Get(ReadOptions::default()));
//! let get = ClientRequest { call: CallId(1), request: RequestId(1), key, op, timeout: None };
//! node.handle(now, Input::Client(get), &mut out);
//! assert!(out.drain().any(|it| matches!(it, Output::Storage(it) if matches!(it.op, StorageOp::Read { .. }))));
//! ```
//!
//! # The paper's techniques
//!
//! | technique | where |
//! |---|---|
//! | consistent hashing | [`ring`] |
//! | vector clocks, reconciled by readers | [`version`] |
//! | sloppy quorums and hinted handoff | `coordinator/quorum.rs`, `coordinator/put/slots.rs`, `replica/hint_delivery.rs` |
//! | anti-entropy with Merkle trees | [`anti_entropy`] |
//! | gossip and failure detection | [`membership`] |
//!
//! # The contract
//!
//! The driver passes one [`Input`] and the current time to [`Node::handle`], and the node adds [`Output`]s to
//! the caller's [`Outbox`]. The node never blocks and never reads a clock. It draws all random numbers from
//! the seed in its [`Boot`], and it never depends on the order of a hash table or on floating-point numbers.
//! Therefore **the same inputs at the same times give the same outputs, bit for bit, on every platform.** The
//! list of inputs is a complete trace of the node. Replay in the simulator and the flight recorder depend on
//! this.
//!
//! The driver has three duties:
//!
//! 1. It carries out the outputs in the order in which the node added them.
//! 2. It executes storage requests as described in [`storage`].
//! 3. It calls [`Node::handle`] with [`Input::Timeout`] when the time returned by [`Node::next_timeout`] has
//!    come.
//!
//! Messages may be lost, repeated, delayed or reordered.
//!
//! # The promise
//!
//! A put that was answered with success is never lost while fewer than W of the nodes that acknowledged it
//! lose their disks. A put is never refused because a replica is down, as long as W nodes can be reached.
//!
//! Three parts of the code keep this promise:
//!
//! - [`version`] drops a version only if the writer of another version had seen it.
//! - [`replica::Record`] ensures that a dot identifies one write for ever.
//! - The coordinators store a durable hint for every home that did not acknowledge a write.

#![no_std]

extern crate alloc;

pub mod anti_entropy;
mod background;
pub mod boundary;
pub mod bucket;
pub mod canonical;
mod client_view;
#[warn(missing_docs)]
mod clocks;
mod compat;
#[warn(missing_docs)]
mod config;
mod coordinator;
mod cx;
pub mod datatype;
mod deadlines;
mod deque_map;
pub mod flaw;
pub mod id;
pub mod import;
#[doc(hidden)]
pub mod internal;
mod invariants;
mod key;
mod limits;
pub mod listing;
pub mod membership;
pub mod message;
#[warn(missing_docs)]
mod node;
#[warn(missing_docs)]
mod node_config;
mod node_map;
mod order;
mod overload;
mod peer_requests;
mod pending_storage;
mod queued_values;
#[warn(missing_docs)]
pub mod read_policy;
pub mod replica;
pub mod ring;
mod startup;
pub mod storage;
pub mod time;
mod transit;
pub mod version;

pub use background::BackgroundStatus;
pub use boundary::{
    AdminOp, AdminReply, AdminRequest, Answer, ClientError, ClientOp, ClientReply, ClientRequest, Condition,
    Event, Input, InvalidRequest, NodeInput, Outbox, Output, Quorum, QuorumKind, ReadOptions, UnmetCondition,
    WriteOptions,
};
pub use clocks::ClockReading;
#[expect(deprecated, reason = "programs for earlier releases use the old names")]
#[doc(hidden)]
pub use compat::former_names::{Healing, Invalid, Unfit, coverage};
pub use compat::node::Node;
pub use config::{Boot, Config, ConfigError, RepairMechanisms};
pub use coordinator::quorum::Needs;
pub use key::Key;
pub use node::Status;
pub use node_config::NodeConfig;
pub use peer_requests::Purpose;
