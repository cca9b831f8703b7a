//! The protocol core of Cartwheel, an always-writable, leaderless key-value store modelled on Amazon's Dynamo
//! (SOSP 2007).
//!
//! A [`Node`] is a *sans-IO* state machine: it takes inputs, returns outputs, and does no I/O itself. A
//! *driver*, such as the simulator or the production server, connects it to a network, a disk and a clock.
//!
//! ```
//! use cartwheel_core::id::{CallId, NodeId, RequestId, StoreId};
//! use cartwheel_core::storage::{StorageOp, StorageRequest};
//! use cartwheel_core::{Boot, ClientOp, ClientRequest, Config, Input, Key, Node, Outbox, Output};
//! use cartwheel_core::{Quorum, ReadOptions, ring::Ring, time::Now};
//!
//! // The only node of a cluster starts on an empty disk.
//! let id = NodeId::from_name("n1");
//! let mut config = Config::new(id, Ring::new(&[id], 8, 1).expect("a valid ring"));
//! config.is_new_cluster = true;
//! config.n = 1;
//! config.r = Quorum::All;
//! config.w = Quorum::All;
//! let store = StoreId(1);
//! let boot = Boot { store, number: 1, continuous_since: 1, hint_totals: vec![], cluster: None, seed: [7; 32] };
//! let now = Now::default();
//! let mut out = Outbox::new();
//! let mut node = Node::start(config, boot, now, &mut out);
//!
//! // A client's get goes in, and a request for the disk comes out. The driver would execute it.
//! let key = Key::new(b"carts", b"alice");
//! let op = ClientOp::Get(ReadOptions::default());
//! let get = ClientRequest { call: CallId(1), request: RequestId(1), key, op, timeout: None };
//! node.handle(now, Input::Client(get), &mut out);
//! assert!(out.drain().any(|output| {
//!     matches!(output, Output::Storage(StorageRequest { op: StorageOp::Read { .. }, .. }))
//! }));
//! ```
//!
//! # Where to look
//!
//! | to | see |
//! |---|---|
//! | drive a node | [`Node`], [`Config`], [`Input`], [`Output`], [`storage`] |
//! | place keys by consistent hashing | [`ring`] |
//! | work with vector clocks and siblings | [`version`] |
//! | choose which replicas a get asks | [`read_policy`] |
//!
//! To read the protocol itself, start with `ARCHITECTURE.md` in the repository. Only [`read_policy`] and
//! [`NodeId`](id::NodeId) are stable. The rest serves Cartwheel's drivers, and can change in any release.
//!
//! # The contract
//!
//! The driver passes one [`Input`] and the current time to [`Node::handle`], and the node adds [`Output`]s to
//! an [`Outbox`]. The node never blocks or reads a clock. It takes all random numbers from the seed in its
//! [`Boot`], and never depends on the order of a hash table or on floating-point numbers. Therefore **within
//! one build, the same inputs at the same times give the same outputs on every platform.**
//!
//! The simulator and the flight recorder rely on this. `ci/lint/core-is-pure.sh` and this crate's `clippy.toml`
//! enforce it.
//!
//! The driver has three duties:
//!
//! 1. Carry out the outputs in order.
//! 2. Execute storage requests as [`storage`] describes.
//! 3. Call [`Node::handle`] with [`Input::Timeout`] at the time that [`Node::next_timeout`] returns.
//!
//! Messages may be lost, duplicated, delayed or reordered.
//!
//! # The guarantee
//!
//! An acknowledged put is never lost as long as fewer than W of the nodes that acknowledged it lose their
//! disks. A put is never rejected because a replica is down, as long as W nodes can be reached. Three rules
//! ensure this:
//!
//! - A version is dropped only if the writer of another version had seen it ([`version`]).
//! - No two writes ever get the same dot ([`Record`]).
//! - A coordinator stores a durable hint for every replica that has not acknowledged a write.

#![no_std]

extern crate alloc;
// If this crate were loaded only by a researcher's first use, that edit would invalidate all incremental results.
extern crate experiment;

mod env;
mod io;
mod machines;
mod model;
#[warn(missing_docs)]
mod node;

pub use env::background::BackgroundStatus;
pub use env::peer_requests::Purpose;
pub use env::swim::IgnoredSwimMessages;
pub use io::boundary::event::Event;
pub use io::boundary::input::{ClockReading, Input};
pub use io::boundary::output::{Outbox, Output};
pub use io::boundary::reply::{ClientError, ClientReply, Overload};
pub use io::boundary::{
    AdminOp, AdminReply, AdminRequest, Answer, ClientOp, ClientRequest, Condition, QuorumKind, ReadOptions,
    UnmetCondition, WriteOptions,
};
pub use io::config::{
    BackgroundLimits, Boot, Config, ConfigError, RepairMechanisms, Setting, TIME_MS, TIME_MS_OR_ZERO,
    UNLIMITED_RATE, VALUE_BYTES_MAX,
};
pub use io::queued_values::{Charge, QueuedValues};
pub use io::quorum::Needs;
pub use io::{boundary, import, message, read_policy, retry, storage};
pub use machines::coordinator::recent_puts::PUTS_MIN;
pub use machines::{anti_entropy, replica};
pub use model::bucket::quorum::{InvalidRequest, Quorum};
pub use model::key::Key;
pub use model::limits::{KeptIds, Limits, ReapLimits};
pub use model::record::{Change, Provenance, Record, Stamp, Update, Writer};
pub use model::{bucket, canonical, datatype, encodings, flaw, id, listing, membership, ring, time, version};
pub use node::{Node, Status};
