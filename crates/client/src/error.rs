//! The client's errors. Each one reports whether the request may have changed the data.

use std::io;
use std::time::Duration;

use cartwheel_riak::ErrorCode;
use cartwheel_riak::pb::message::RpbErrorResp;

/// The reason why a request failed. [`Error::fate`] reports whether a write may have been applied anyway.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = cartwheel_client::testing::TestCluster::start(1).await?;
/// # let client = cluster.client();
/// use cartwheel_client::{Error, Fate, UnmetCondition};
///
/// let users = client.bucket("users");
/// users.put("alice", "first").await?;
/// let error = users.put("alice", "second").if_none_match().await.unwrap_err();
/// assert!(matches!(error, Error::Condition(UnmetCondition::Found)));
/// assert_eq!(error.fate(), Fate::NotDone);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A client setting is invalid. No request was sent.
    #[error("{0}")]
    Setup(String),
    /// The client could not reach any node. The request had no effect.
    #[error("no node can be reached; last tried {node}: {why}")]
    Unreachable {
        /// The last node that the client tried, as it was given to the client.
        node: String,
        /// The reason why that node could not be reached.
        why: String,
    },
    /// The node rejected this client's TLS settings, user or password. The request had no effect.
    #[error("{node} rejected this client: {why}")]
    NotLetIn {
        /// The address of the node, as it was given to the client.
        node: String,
        /// The node's message, or the problem with its certificate.
        why: String,
    },
    /// The user does not have permission for this request. The request had no effect.
    #[error("{0}")]
    Denied(String),
    /// The node rejected the request as invalid, for example because of a quorum above N, an empty key, or an
    /// index without a type. The request had no effect.
    #[error("refused: {0}")]
    Refused(String),
    /// The bucket type does not exist. The request had no effect.
    #[error("no such bucket type: {0}")]
    NoSuchType(String),
    /// The bucket type has a different data type. The request had no effect.
    #[error("wrong data type: {0}")]
    WrongType(String),
    /// The operation removes something that the set or map does not contain. No part of the operation was
    /// applied.
    #[error("cannot remove what is not present: {0}")]
    NotPresent(String),
    /// The condition of a write did not hold. Nothing was written.
    #[error("the condition does not hold: {0}")]
    Condition(UnmetCondition),
    /// The nodes are overloaded. The request had no effect.
    #[error("overloaded: {0}")]
    Overloaded(String),
    /// The nodes are not serving requests, because they are not yet, or no longer, members of the cluster.
    /// The request had no effect.
    #[error("not serving requests: {0}")]
    NotServing(String),
    /// Fewer replicas responded than the request required. A write may still have reached some replicas, from
    /// which it will spread to the others.
    #[error("{quorum} not met: {got} of {needed}")]
    QuorumUnmet {
        /// The name of the quorum: `r`, `pr`, `w`, `pw`, `dw` or `node_confirms`.
        quorum: String,
        /// The required number of replicas.
        needed: u32,
        /// The number of replicas that responded.
        got: u32,
        /// Whether the request may have changed the data.
        fate: Fate,
    },
    /// The request timed out, on either the client or the node.
    #[error("timed out{}", format_timeout(*.after))]
    TimedOut {
        /// The client's timeout, or `None` if the node reported the timeout.
        after: Option<Duration>,
        /// Whether the request may have changed the data.
        fate: Fate,
    },
    /// The connection to a node failed before the response arrived, and no retry succeeded.
    #[error("{node} hung up: {source}")]
    Broken {
        /// The address of the node, as it was given to the client.
        node: String,
        /// The I/O failure that interrupted the request.
        source: io::Error,
        /// Whether the request may have changed the data.
        fate: Fate,
    },
    /// A data type update was applied, but the node cannot return the value because a counter in it overflows
    /// `i64`. The update must not be retried, so its fate is [`Fate::Unknown`], as for every write that is
    /// not safe to retry.
    #[error("{0}")]
    CounterTooLarge(String),
    /// The node reported an error that this client does not recognize.
    #[error("{text}")]
    Failed {
        /// The node's full error message.
        text: String,
        /// Whether the request may have changed the data.
        fate: Fate,
    },
    /// The response violates the protocol.
    #[error("the response is invalid: {what}")]
    Protocol {
        /// A human-readable explanation, such as why a message could not be decoded.
        what: String,
        /// Whether the request may have changed the data.
        fate: Fate,
    },
    /// A value could not be encoded as JSON, or decoded from it. Nothing was written.
    #[error("value: {0}")]
    Value(#[from] serde_json::Error),
    /// Other clients changed the value during each attempt of
    /// [`update_if_unchanged`](crate::Bucket::update_if_unchanged). Nothing was written.
    #[error("other clients changed the value during all {attempts} attempts")]
    Overtaken {
        /// The number of times that the client read the value and tried to write it.
        attempts: u32,
    },
    /// The key has several values, but the caller expected at most one. Nothing was written.
    #[error(
        "{count} siblings were found instead of one value; merge them, and write the result with their \
         context"
    )]
    Siblings {
        /// The number of siblings, not counting tombstones. Always at least 2.
        count: usize,
    },
    /// An update cannot keep the metadata of all siblings. Nothing was written.
    #[error(
        "the siblings disagree on {what}, so nothing was written; use `update` and return a `Content` that \
         sets it, or drop their metadata with `keep_metadata(false)`"
    )]
    SiblingsDisagree {
        /// The field that differs, in words.
        what: String,
    },
    /// The result of an update's function would destroy the value, or make it unreadable. Nothing was written.
    #[error("{0}. Nothing was written")]
    InvalidUpdate(String),
}

/// Whether a failed request may have changed the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The data is unchanged, so it is safe to retry the request.
    NotDone,
    /// The write may have been applied on some or all replicas, or may still be applied later. If it is
    /// retried with the same [`RequestId`](crate::RequestId), a node that has already applied it does not
    /// apply it again, as long as that node remembers the ID.
    Unknown,
}

/// The state of the key that made a conditional write fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnmetCondition {
    /// The key exists, but the condition requires that it does not.
    #[error("the key exists")]
    Found,
    /// The key does not exist, but the condition requires that it does.
    #[error("the key does not exist")]
    NotFound,
    /// The key has changed since the client read it.
    #[error("the key has changed since it was read")]
    Modified,
}

impl Error {
    /// Converts an error response. The error gets `fate` if the node leaves open whether a write was applied.
    pub(crate) fn of_message(message: &RpbErrorResp, fate: Fate) -> Self {
        let text = message.text();
        let fate = if message.may_be_done() {
            fate
        } else {
            Fate::NotDone
        };

        match message.error_code() {
            ErrorCode::Invalid | ErrorCode::TooManySiblings => Self::Refused(text),
            ErrorCode::Denied => Self::Denied(text),
            ErrorCode::NoSuchType => Self::NoSuchType(text),
            ErrorCode::WrongType => Self::WrongType(text),
            ErrorCode::NotPresent => Self::NotPresent(text),
            ErrorCode::KeyExists => Self::Condition(UnmetCondition::Found),
            ErrorCode::KeyMissing => Self::Condition(UnmetCondition::NotFound),
            ErrorCode::KeyModified => Self::Condition(UnmetCondition::Modified),
            ErrorCode::Overloaded => Self::Overloaded(text),
            ErrorCode::NotServing | ErrorCode::Starting => Self::NotServing(text),
            ErrorCode::CounterTooLarge => Self::CounterTooLarge(text),
            ErrorCode::Timeout => Self::TimedOut { after: None, fate },
            ErrorCode::QuorumUnmet if let Some(error) = parse_unmet_quorum(&text, fate) => error,
            _ => Self::Failed { text, fate },
        }
    }

    /// Returns whether the failed request may have changed the data. Always [`Fate::NotDone`] for reads.
    pub fn fate(&self) -> Fate {
        match self {
            Self::QuorumUnmet { fate, .. }
            | Self::TimedOut { fate, .. }
            | Self::Broken { fate, .. }
            | Self::Failed { fate, .. }
            | Self::Protocol { fate, .. } => *fate,
            Self::CounterTooLarge(_) => Fate::Unknown,
            _ => Fate::NotDone,
        }
    }

    /// Returns this error with [`Fate::Unknown`], because an earlier attempt may have been applied. A later
    /// attempt's error cannot rule that out.
    pub(crate) fn with_unknown_fate(mut self) -> Self {
        match &mut self {
            Self::QuorumUnmet { fate, .. }
            | Self::TimedOut { fate, .. }
            | Self::Broken { fate, .. }
            | Self::Failed { fate, .. }
            | Self::Protocol { fate, .. } => *fate = Fate::Unknown,
            Self::CounterTooLarge(_) => {}
            other => {
                return Self::Failed {
                    text: other.to_string(),
                    fate: Fate::Unknown,
                };
            }
        }
        self
    }
}

/// Converts an Erlang term such as `{pr_val_unsatisfied,2,1}` to an [`Error::QuorumUnmet`].
fn parse_unmet_quorum(term: &str, fate: Fate) -> Option<Error> {
    let (name, numbers) = term
        .strip_prefix('{')?
        .strip_suffix('}')?
        .split_once("_val_unsatisfied,")?;
    let (needed, got) = numbers.split_once(',')?;
    Some(Error::QuorumUnmet {
        quorum: name.to_owned(),
        needed: needed.trim().parse().ok()?,
        got: got.trim().parse().ok()?,
        fate,
    })
}

fn format_timeout(after: Option<Duration>) -> String {
    after
        .map(|after| format!(" after {} ms", after.as_millis()))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use strum::VariantArray;

    use super::*;

    fn error(code: ErrorCode, text: &'static str) -> Error {
        let message = RpbErrorResp {
            errmsg: text.into(),
            code: Some(code.name().into()),
            ..Default::default()
        };
        Error::of_message(&message, Fate::Unknown)
    }

    #[test]
    fn an_unmet_quorum_has_its_numbers_and_an_unknown_fate() {
        let error = error(ErrorCode::QuorumUnmet, "{pw_val_unsatisfied,2,1}");
        let Error::QuorumUnmet {
            quorum,
            needed: 2,
            got: 1,
            fate: Fate::Unknown,
        } = error
        else {
            panic!("{error:?}")
        };
        assert_eq!(quorum, "pw");
    }

    #[test]
    fn the_error_text_never_makes_a_write_in_doubt_look_rejected() {
        for code in ErrorCode::VARIANTS.iter().filter(|code| code.may_be_done()) {
            assert_eq!(
                error(*code, "overload; nothing was done").fate(),
                Fate::Unknown,
                "{code:?}"
            );
        }
        assert_eq!(error(ErrorCode::Invalid, "timeout").fate(), Fate::NotDone);
    }
}
