//! Each error tells whether the request may have changed the data.

use std::io;
use std::time::Duration;

use cartwheel_riak::ErrorCode;
use cartwheel_riak::pb::message::RpbErrorResp;

/// The reason why a request failed. [`Error::fate`] tells whether a write may have been done anyway.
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
    /// A setting of the client is invalid. The client has sent nothing.
    #[error("{0}")]
    Setup(String),
    /// The client could not reach any node. Nothing was done.
    #[error("no node can be reached; the last one tried, {node}: {why}")]
    Unreachable {
        /// The last node that the client tried, as it was given to the client.
        node: String,
        /// The reason why that node could not be reached.
        why: String,
    },
    /// The node rejects this client, because of its TLS settings, user or password. Nothing was done.
    #[error("{node} does not let this client in: {why}")]
    NotLetIn {
        /// The address of the node, as it was given to the client.
        node: String,
        /// The node's message, or the problem with its certificate.
        why: String,
    },
    /// The user has no permission for this request. Nothing was done.
    #[error("{0}")]
    Denied(String),
    /// The node considers the request invalid, for example because of a quorum above N, an empty key, or an index
    /// without a type. Nothing was done.
    #[error("refused: {0}")]
    Refused(String),
    /// The bucket type does not exist. Nothing was done.
    #[error("no such bucket type: {0}")]
    NoSuchType(String),
    /// The bucket type has another data type. Nothing was done.
    #[error("wrong data type: {0}")]
    WrongType(String),
    /// The operation removes something from a set or a map that does not contain it. No part of the operation was done.
    #[error("cannot be removed, it is not there: {0}")]
    NotPresent(String),
    /// The condition of a write did not hold. Nothing was written.
    #[error("the condition does not hold: {0}")]
    Condition(UnmetCondition),
    /// The nodes are overloaded. Nothing was done.
    #[error("overloaded: {0}")]
    Overloaded(String),
    /// The nodes do not accept requests, because they are not yet, or no longer, members of the cluster. Nothing was
    /// done.
    #[error("takes no requests: {0}")]
    NotServing(String),
    /// Fewer replicas responded than the request required. If the request was a write, some replicas may have stored
    /// it. It then spreads from them to the others.
    #[error("{quorum} not met: {got} of {needed}")]
    QuorumUnmet {
        /// The name of the quorum: `r`, `pr`, `w`, `pw`, `dw` or `node_confirms`.
        quorum: String,
        /// The required number of replicas.
        needed: u32,
        /// The number of replicas that responded.
        got: u32,
        /// This field tells whether the request may have changed the data.
        fate: Fate,
    },
    /// The time limit of the client or of the node passed before the request was completed.
    #[error("timed out{}", format_timeout(*.after))]
    TimedOut {
        /// The time limit of this client. `None`: the node reported the timeout.
        after: Option<Duration>,
        /// This field tells whether the request may have changed the data.
        fate: Fate,
    },
    /// The connection to a node failed before the response arrived, and further attempts did not succeed either.
    #[error("{node} hung up: {source}")]
    Broken {
        /// The address of the node, as it was given to the client.
        node: String,
        /// The I/O failure that interrupted the request.
        source: io::Error,
        /// This field tells whether the request may have changed the data.
        fate: Fate,
    },
    /// The update of a data type was done, and must not be repeated. But the node cannot return the value, because a counter
    /// in it is beyond the range of `i64`. Its fate is [`Fate::Unknown`], like that of every write that is not safe to repeat.
    #[error("{0}")]
    CounterTooLarge(String),
    /// The node reported an error that this client does not know.
    #[error("{text}")]
    Failed {
        /// The complete message, as the node worded it.
        text: String,
        /// This field tells whether the request may have changed the data.
        fate: Fate,
    },
    /// The response violates the protocol.
    #[error("the response is invalid: {what}")]
    Protocol {
        /// An explanation for people, such as the reason why a message could not be decoded.
        what: String,
        /// This field tells whether the request may have changed the data.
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
    /// The key has several values, but the caller expects at most one. Nothing was done.
    #[error(
        "{count} siblings were found instead of one value; merge them, and write the result with their context"
    )]
    Siblings {
        /// The number of siblings, without tombstones. It is at least 2.
        count: usize,
    },
}

/// Tells whether a failed request may have changed the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The data is unchanged, so it is safe to send the request again.
    NotDone,
    /// The write may have been done, on some or all replicas, or may still be done later. If the client sends the write
    /// again with the same [`RequestId`](crate::RequestId), a node that has done the write does not do it again, as
    /// long as the node remembers the id.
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
    #[error("it was changed in the meantime")]
    Modified,
}

impl Error {
    /// If the code of `message` leaves open whether a write was done, the error gets `fate`.
    pub(crate) fn of_message(message: &RpbErrorResp, fate: Fate) -> Self {
        let text = message.text();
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
            ErrorCode::QuorumUnmet if let Some((quorum, needed, got)) = unmet_quorum(&text) => {
                Self::QuorumUnmet { quorum, needed, got, fate }
            }
            _ => Self::Failed { text, fate },
        }
    }

    /// Tells whether the failed request may have changed the data. For reads, the result is always [`Fate::NotDone`].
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

    /// Returns this error with [`Fate::Unknown`], because an earlier attempt may have been executed. The error of a
    /// later attempt cannot prove that nothing was done.
    pub(crate) fn with_unknown_fate(mut self) -> Self {
        match &mut self {
            Self::QuorumUnmet { fate, .. }
            | Self::TimedOut { fate, .. }
            | Self::Broken { fate, .. }
            | Self::Failed { fate, .. }
            | Self::Protocol { fate, .. } => *fate = Fate::Unknown,
            Self::CounterTooLarge(_) => {}
            other => return Self::Failed { text: other.to_string(), fate: Fate::Unknown },
        }
        self
    }
}

/// Splits an Erlang term such as `{pr_val_unsatisfied,2,1}` into the quorum, the required number and the actual number.
fn unmet_quorum(term: &str) -> Option<(String, u32, u32)> {
    let (name, numbers) = term.strip_prefix('{')?.strip_suffix('}')?.split_once("_val_unsatisfied,")?;
    let (needed, got) = numbers.split_once(',')?;
    Some((name.to_owned(), needed.trim().parse().ok()?, got.trim().parse().ok()?))
}

fn format_timeout(after: Option<Duration>) -> String {
    after.map(|after| format!(" after {} ms", after.as_millis())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use strum::VariantArray;

    use super::*;

    fn error(code: ErrorCode, text: &'static str) -> Error {
        let message =
            RpbErrorResp { errmsg: text.into(), code: Some(code.name().into()), ..Default::default() };
        Error::of_message(&message, Fate::Unknown)
    }

    #[test]
    fn an_unmet_quorum_has_its_numbers_and_an_unknown_fate() {
        let error = error(ErrorCode::QuorumUnmet, "{pw_val_unsatisfied,2,1}");
        let Error::QuorumUnmet { quorum, needed: 2, got: 1, fate: Fate::Unknown } = error else {
            panic!("{error:?}")
        };
        assert_eq!(quorum, "pw");
    }

    #[test]
    fn no_words_make_a_write_in_doubt_look_refused() {
        for code in ErrorCode::VARIANTS.iter().filter(|code| code.may_be_done()) {
            assert_eq!(error(*code, "overload; nothing was done").fate(), Fate::Unknown, "{code:?}");
        }
        assert_eq!(error(ErrorCode::Invalid, "timeout").fate(), Fate::NotDone);
    }
}
