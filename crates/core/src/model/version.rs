//! The versions of one key, and the rules that decide which of them survive.
//!
//! Each [`Version`] has a [`Dot`], which identifies its write, and a causal history, which is the Dynamo
//! paper's vector clock. Together they form a dotted version vector. A version is dropped only when the
//! history of another version *contains its dot*, and a history contains only what was in the writer's
//! [`Context`]. Concurrent versions survive as [`Siblings`].
//!
//! Timestamps decide only in buckets whose [`Policy`] is last-write-wins, or shows one value. Such buckets
//! lose writes.

mod attempts;
mod context;
mod dot;
mod expiry;
pub(crate) mod lanes;
mod planted_bugs;
pub(crate) mod prune;
mod receipts;
mod siblings;
mod undelete;
mod vector;

pub use self::context::Context;
pub use self::dot::{Actor, Dot};
pub use self::expiry::Expiry;
pub(crate) use self::lanes::CHANGE_LANE;
pub use self::lanes::first_lane;
pub(crate) use self::planted_bugs::pruned_by_counter;
pub(crate) use self::prune::with_newest_retries;
pub use self::prune::{Pruning, RETRIES_MIN};
pub use self::receipts::{RECEIPTS_MAX, Receipt, Receipts, WriteHash};
pub use self::siblings::{Digest, Policy, SIBLINGS_MAX, Siblings, Value, Version};
pub use self::vector::VersionVector;
