//! A record of the gets and puts in a run, used to explain failures.

use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, Listing, Query};
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientOp, Key};
use cartwheel_sim::application::{AttemptFailure, Ticket, operation_in_words};

use super::{ANONYMOUS, NO_RESPONSE, answer_in_words, entries_in_words, failure_in_words, query_in_words};
use crate::gateway::Position;

/// One attempt of a get or a put.
#[derive(Clone, Debug)]
pub struct Access {
    /// The label of the visit.
    pub who: String,
    pub ticket: Ticket,
    pub position: Position,
    pub at_ns: u64,
    /// When the attempt ended, or `u64::MAX` while it is in flight.
    pub ended_ns: u64,
    pub request: RequestId,
    pub key: Key,
    pub op: ClientOp,
    /// The value of a put, in words that tell it from the key's previous values.
    pub value_in_words: String,
    /// `None` if the client got no response.
    pub result: Option<Result<Answer, AttemptFailure>>,
    /// Whether a disk was found to hold this write, although it was not acknowledged.
    pub is_stored: bool,
    /// Whether the key's bucket keeps a single value instead of siblings.
    pub keeps_one_value: bool,
    /// The data type updates that the answer reflects.
    pub updates: Vec<RequestId>,
}

/// One attempt of a listing or an index query.
#[derive(Clone, Debug)]
pub struct Listed {
    pub who: String,
    pub ticket: Ticket,
    pub position: Position,
    pub at_ns: u64,
    pub ended_ns: u64,
    pub listing: Listing,
    pub entries: Vec<Entry>,
}

/// The crash of a visit.
#[derive(Debug)]
pub struct Crash {
    pub who: String,
    pub at_ns: u64,
    /// The write that it was about to send, if that is known.
    pub next: Option<Access>,
}

impl Listed {
    pub fn in_words(&self) -> String {
        format!(
            "{}, and got {}",
            self.request_in_words(),
            entries_in_words(&self.entries)
        )
    }

    pub fn request_in_words(&self) -> String {
        let verb = if let Query::Index { .. } = self.listing.query {
            "queried"
        } else {
            "listed"
        };
        let query = query_in_words(&self.listing.query);
        let at = self.at_ns as f64 / 1e9;
        format!("{} {verb} {query} at {at:.4} s", self.who)
    }
}

impl Access {
    pub fn is_read(&self) -> bool {
        matches!(self.op, ClientOp::Get(_))
    }

    pub fn has_same_sender(&self, other: &Self) -> bool {
        self.who == other.who && self.who != ANONYMOUS
    }

    pub fn answer(&self) -> Option<&Answer> {
        self.result.as_ref()?.as_ref().ok()
    }

    /// Describes why this attempt has no answer.
    pub fn error_in_words(&self) -> String {
        match &self.result {
            Some(Err(failure)) => failure_in_words(failure),
            _ => NO_RESPONSE.into(),
        }
    }

    /// Returns the value of a put, which may be a tombstone.
    pub fn value(&self) -> Option<&Value> {
        if let ClientOp::Put { value, .. } = &self.op {
            Some(value)
        } else {
            None
        }
    }

    /// Returns a phrase such as `writes [1] to carts/alice`.
    pub fn action_in_words(&self) -> String {
        let key = &self.key;
        match &self.op {
            ClientOp::Get(_) => format!("reads {key}"),
            ClientOp::Touch(_) => format!("renews {key}"),
            ClientOp::Merge { .. } => format!("imports {key}"),
            ClientOp::Put {
                value: Value::Tombstone,
                ..
            } => format!("deletes {key}"),
            ClientOp::Put { .. } => format!("writes {} to {key}", self.value_in_words),
            ClientOp::Update { op, .. } => format!("changes {key} by {}", operation_in_words(op, None)),
        }
    }

    /// Returns a clause such as `add #2 wrote [1] to carts/alice at 0.1040 s`.
    pub fn in_words(&self) -> String {
        let Self { who, key, .. } = self;
        let at = format!("at {:.4} s", self.at_ns as f64 / 1e9);
        match &self.op {
            ClientOp::Get(_) => {
                let found = self
                    .answer()
                    .map(|answer| format!(", and got {}", answer_in_words(answer)));
                format!("{who} read {key} {at}{}", found.unwrap_or_default())
            }
            ClientOp::Put {
                value: Value::Tombstone,
                ..
            } => format!("{who} deleted {key} {at}"),
            ClientOp::Put { .. } => format!("{who} wrote {} to {key} {at}", self.value_in_words),
            ClientOp::Update { op, .. } => {
                format!("{who} changed {key} by {} {at}", operation_in_words(op, None))
            }
            ClientOp::Touch(_) => format!("{who} renewed {key} {at}"),
            ClientOp::Merge { .. } => format!("{who} imported {key} {at}"),
        }
    }
}
