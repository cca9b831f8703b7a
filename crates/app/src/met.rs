//! The conditions that application code can encounter, so that a summary can list those it never did.

use cartwheel_core::ClientError;
use cartwheel_sim::internal::application::AttemptFailure;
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
    /// A write failed but may have been applied. Counted in addition to the error itself.
    UnknownOutcome,
    Siblings,
    /// A read missed a write that was acknowledged before the read started.
    StaleRead,
    Crash,
}

impl Met {
    /// Each condition, with its machine-readable name and its label in a summary.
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

    /// Classifies a failed attempt. An unreachable node is no error yet, because there are others.
    pub fn of(failure: &AttemptFailure) -> Option<Self> {
        use ClientError::{NotAMember, Overloaded, QuorumUnmet, StorageFailed, Timeout, Unfit};
        match failure {
            AttemptFailure::Error(Timeout { .. }) => Some(Self::TimedOut),
            AttemptFailure::Error(QuorumUnmet { .. }) => Some(Self::QuorumUnmet),
            AttemptFailure::Error(Overloaded { .. } | NotAMember | StorageFailed) => Some(Self::Overloaded),
            AttemptFailure::Error(Unfit(_)) => Some(Self::ConditionFailed),
            AttemptFailure::Disconnected => Some(Self::Broken),
            AttemptFailure::Error(_) | AttemptFailure::Unreachable => None,
        }
    }
}
