//! The identity and the outcome of a write.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Identifies one logical write within a history. Retries keep the same ID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WriteId(pub u64);

impl WriteId {
    /// Stands for the writer of a value that no client has written. Real IDs start at 1.
    pub const UNKNOWN: Self = Self(0);
}

impl fmt::Display for WriteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "w{}", self.0)
    }
}

/// The result of a write, as seen by its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The client was told that the write succeeded, so it must never be lost.
    Acked,
    /// The write was definitely not applied.
    Refused,
    /// The request timed out, its connection broke, or it missed its quorum. The write may or may not
    /// survive.
    Unknown,
}
