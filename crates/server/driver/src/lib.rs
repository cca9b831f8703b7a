//! The production driver, which connects the sans-IO core to a store, to peers and to a clock.
//!
//! One task owns the core, and feeds it one input at a time. Read it in this order:
//!
//! 1. `inputs.rs`: what arrives. Clients' calls, peers' messages, the store's completions, and functions to run.
//! 2. `server.rs`: the loop.
//! 3. `server/outputs.rs`: what the task does with each output.
//! 4. `peers.rs`: the links to other nodes, with their handshake.
//!
//! The driver knows no report, client port or user. `cartwheel-node` adds those: it watches the core as an [`Observer`],
//! and asks about it with [`Request::Run`].

mod error;
mod inputs;
mod observer;
pub mod peers;
mod planted_bugs;
mod server;

pub use error::RunError;
pub use inputs::{ClientCall, Inputs, MESSAGES_MAX, Request};
pub use observer::{Observer, State};
pub use planted_bugs::PlantedBug;
pub use server::{ListingCall, ListingPart, PauseDetector, Server, Stopped, TASK};
