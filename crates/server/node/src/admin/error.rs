//! The errors of the admin API.

use cartwheel_core::membership::PlanError;
use serde::{Deserialize, Serialize};

/// The body of an error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminError {
    #[serde(rename = "error")]
    pub kind: AdminErrorKind,
    /// A one-line, human-readable description.
    pub message: String,
    /// The original error, which the Riak APIs translate into Riak's wording.
    #[serde(skip)]
    pub(crate) why: Option<Box<PlanError>>,
}

impl AdminError {
    pub(crate) fn new(kind: AdminErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            why: None,
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(AdminErrorKind::Invalid, message)
    }

    pub(crate) fn stopping() -> Self {
        Self::new(AdminErrorKind::Stopping, "the node is stopping")
    }
}

/// The machine-readable part of an [`AdminError`]. The names of the variants are part of the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminErrorKind {
    /// The request is malformed, or has a value that is out of range.
    Invalid,
    InvalidProps,
    /// The default bucket type cannot be changed.
    DefaultType,
    /// The page or the bucket type does not exist.
    NotFound,
    UnknownNode,
    /// The bucket type has not been created.
    Undefined,
    MethodNotAllowed,
    /// The request is meant for another node.
    Misdirected,
    /// An active bucket type cannot be created again.
    AlreadyActive,
    /// The bucket type has to be activated first.
    NotActive,
    /// The change does not apply to a node with this membership status.
    Status,
    /// The plan would leave fewer members than N.
    TooFewMembers,
    /// The plan would change nothing.
    NothingToDo,
    /// The plan or the loss is not the one that the operator saw.
    Changed,
    /// The change would wait for an unreachable node.
    Stopped,
    /// There is no ring change that can be cancelled.
    NotCancellable,
    /// The plan would not fit on a node's disk.
    NoRoom,
    /// The plan may remove the last copy of some data.
    LastCopy,
    /// The change would declare a running member dead.
    Alive,
    /// The change needs a majority of the members, and fewer answer.
    NoMajority,
    /// A node's configuration must list more members before the cluster grows.
    TooFewFounders,
    /// The change could not be saved.
    NotKept,
    /// The store could not be read or written.
    StorageFailed,
    /// A ring change is in progress.
    Moving,
    /// The node may lack some of its data.
    Incomplete,
    /// The node is not serving.
    NotAMember,
    /// The node has too many requests.
    Overloaded,
    Stopping,
    /// The change was not confirmed in time, but may still take effect.
    Timeout,
    /// A read or write has failed, and may succeed later.
    Unavailable,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    Unknown(String),
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn known_and_unknown_kinds_keep_their_json() {
        for (name, kind) in [
            ("not_a_member", AdminErrorKind::NotAMember),
            ("too_hot", AdminErrorKind::Unknown("too_hot".into())),
        ] {
            let body = json!({ "error": name, "message": "why" });
            let error: AdminError = serde_json::from_value(body.clone()).expect("valid");
            assert_eq!(error.kind, kind);
            assert_eq!(json!(error), body);
        }
    }
}
