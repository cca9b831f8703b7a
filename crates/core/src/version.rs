//! Defines the versions of one key, and the functions that decide which versions survive.
//!
//! Each version has a [`Dot`] and a causal past. The past is the paper's vector clock, and with the dot it is a dotted
//! version vector. A version is dropped only
//! because the past of another version *contains its dot*, and a past contains only what the writer's [`Context`]
//! contained. Clocks decide only in buckets whose [`Policy`] is last-write-wins, or shows one value. Such buckets lose
//! writes.

mod attempts;
mod context;
mod dot;
mod expiry;
pub(crate) mod lanes;
mod planted_bugs;
pub(crate) mod prune;
mod siblings;
mod undelete;
mod vector;

pub use context::Context;
pub use dot::{Actor, Dot};
pub use expiry::Expiry;
pub(crate) use lanes::CHANGE_LANE;
pub(crate) use planted_bugs::pruned_by_counter;
pub(crate) use prune::{pruned, with_newest_retries};
pub use siblings::{Digest, Policy, SIBLINGS_MAX, Siblings, Value, Version};
pub use vector::VersionVector;
