//! Runs the full node on simulated machines.
//!
//! The code is the same as in `cartwheel serve`: HTTP connections, peer queues, handshakes and frames, the
//! server loop, and the store with its committer on real files. madsim simulates task scheduling, time,
//! randomness, the network, and the duration of the store's work.
//!
//! Machines are killed, stopped, paused, moved and restarted. Links are blocked in one or both directions,
//! slow, or lossy. Lookups and disks fail. Clients fill carts over HTTP. Then all faults are healed, one of
//! the [`drills`] follows, and `cartwheel-check` verifies the data on the disks.
//!
//! A run is a function of its seed, and runs in a separate process ([`apart`]).

pub mod apart;
pub mod cluster;
pub mod disks;
pub mod drills;
pub mod finale;
pub mod http;
pub mod judges;
pub mod names;
pub mod operator;
pub mod plan;
pub mod random;
pub mod run;
pub mod shop;
pub mod trace;
