//! The rule by which clients retry. The Rust client and the schedule search run this code, and
//! `conformance/retries.toml` holds the Python client to it.

use core::time::Duration;

/// The default number of attempts of one request.
pub const ATTEMPTS: u32 = 4;
/// How long a node may be silent by default, while another one is left to try.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// What happens if a request is executed twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryPolicy {
    /// Nothing, because it changes nothing.
    Read,
    /// The later attempt supersedes the earlier one.
    Numbered,
    /// Both attempts remain, unless the second node knows the request's ID.
    Named,
    /// It does harm.
    Never,
}

/// How an attempt has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The request would fail again.
    Permanent,
    /// The node was unreachable, or has said that it applied nothing.
    NotExecuted,
    /// The node has reported an unknown outcome, or the connection broke.
    MaybeExecuted,
    /// The node was silent, or did not respond like a node.
    NoResponse,
}

/// Where a client sends its next attempt, if anywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextAttempt {
    None,
    SameNode,
    OtherNode,
}

impl RetryPolicy {
    /// Returns where the next attempt goes, and counts the failed one in `in_doubt` if it may have been
    /// applied. That count is the next attempt's number.
    ///
    /// A node that may have applied a write recognizes its retry, so the retry goes there. But that node may
    /// be cut off from its peers, so a numbered write, which is safe anywhere, stays only once.
    pub fn after(self, failure: FailureKind, in_doubt: &mut u32) -> NextAttempt {
        match (self, failure) {
            (_, FailureKind::Permanent) => return NextAttempt::None,
            (Self::Read, _) | (_, FailureKind::NotExecuted) => return NextAttempt::OtherNode,
            _ => *in_doubt += 1,
        }

        match (self, failure) {
            (Self::Never, _) => NextAttempt::None,
            (Self::Named, FailureKind::MaybeExecuted) => NextAttempt::SameNode,
            (Self::Numbered, FailureKind::MaybeExecuted) if *in_doubt == 1 => NextAttempt::SameNode,
            _ => NextAttempt::OtherNode,
        }
    }
}
