//! Names what the code of an application can meet, so that a summary can say what it never has.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Met {
    TimedOut,
    QuorumUnmet,
    Unreachable,
    Broken,
    Overloaded,
    ConditionFailed,
    /// A write has failed, and may have been done. This comes in addition to the kind of its error.
    UnknownOutcome,
    Siblings,
    /// A read lacks a write that was acknowledged before it began.
    StaleRead,
    Crash,
}

impl Met {
    /// Each kind, with its name for programs and its words for a summary.
    pub const ALL: [(Self, &str, &str); 10] = [
        (Self::TimedOut, "timed_out", "timeout"),
        (Self::QuorumUnmet, "quorum_unmet", "unmet quorum"),
        (Self::Unreachable, "unreachable", "unreachable cluster"),
        (Self::Broken, "broken", "broken connection"),
        (Self::Overloaded, "overloaded", "overloaded node"),
        (Self::ConditionFailed, "condition_failed", "failed condition"),
        (Self::UnknownOutcome, "unknown_outcome", "unknown outcome"),
        (Self::Siblings, "siblings", "sibling read"),
        (Self::StaleRead, "stale_read", "stale read"),
        (Self::Crash, "crash", "crash"),
    ];
}
