//! Each error tells whether the request may have changed the data.

use std::io;
use std::time::Duration;

mod text;

pub(crate) use self::text::{ends_connection, parse_error};

/// The reason why a request failed. [`Error::fate`] tells whether a write may have been done anyway.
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
        /// The complete message, as the node worded it. The protocol has no error codes.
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

fn format_timeout(after: Option<Duration>) -> String {
    after.map(|after| format!(" after {} ms", after.as_millis())).unwrap_or_default()
}
