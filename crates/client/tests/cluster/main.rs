//! Tests the client against an in-process cluster of real nodes.

mod datatypes;
mod expiry;
mod failover;
mod listings;
mod objects;
mod tls;
mod updates;
mod wipe;
