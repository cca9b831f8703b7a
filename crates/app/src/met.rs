//! The conditions that application code can encounter, so that a summary can list those it never did.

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
    pub const ALL: [Self; 10] = [
        Self::TimedOut,
        Self::QuorumUnmet,
        Self::Unreachable,
        Self::Broken,
        Self::Overloaded,
        Self::ConditionFailed,
        Self::UnknownOutcome,
        Self::Siblings,
        Self::StaleRead,
        Self::Crash,
    ];

    /// Returns whether a client reports this error when it stops retrying. An unknown outcome only qualifies
    /// another error, and a failed condition can follow a successful read.
    pub fn ends_retries(self) -> bool {
        !matches!(self, Self::UnknownOutcome | Self::ConditionFailed)
    }

    /// Returns the machine-readable name.
    pub fn key(self) -> &'static str {
        match self {
            Self::TimedOut => "timed_out",
            Self::QuorumUnmet => "quorum_unmet",
            Self::Unreachable => "unreachable",
            Self::Broken => "broken",
            Self::Overloaded => "overloaded",
            Self::ConditionFailed => "condition_failed",
            Self::UnknownOutcome => "unknown_outcome",
            Self::Siblings => "siblings",
            Self::StaleRead => "stale_read",
            Self::Crash => "crash",
        }
    }

    /// Returns the name in a printed summary.
    pub fn label(self) -> &'static str {
        match self {
            Self::TimedOut => "timeout",
            Self::QuorumUnmet => "unmet quorum",
            Self::Unreachable => "unreachable cluster",
            Self::Broken => "broken connection",
            Self::Overloaded => "overloaded node",
            Self::ConditionFailed => "failed condition",
            Self::UnknownOutcome => "unknown outcome",
            Self::Siblings => "sibling read",
            Self::StaleRead => "stale read",
            Self::Crash => "crash",
        }
    }

    /// Classifies an error response.
    #[cfg(feature = "command")]
    pub fn of(code: cartwheel_riak::ErrorCode) -> Option<Self> {
        use cartwheel_riak::ErrorCode as Code;
        match code {
            Code::Timeout => Some(Self::TimedOut),
            Code::QuorumUnmet | Code::Uncovered => Some(Self::QuorumUnmet),
            Code::Overloaded | Code::Starting | Code::NotServing | Code::StorageFailed => {
                Some(Self::Overloaded)
            }
            Code::PreconditionFailed | Code::KeyExists | Code::KeyMissing | Code::KeyModified => {
                Some(Self::ConditionFailed)
            }
            _ => None,
        }
    }
}
