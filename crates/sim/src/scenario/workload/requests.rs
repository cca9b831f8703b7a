//! The unusual requests that clients of any workload may send.

use serde::{Deserialize, Serialize};

use crate::scenario::{Latency, Probability, Span, VisitSpec};

/// The `requests` table of a workload. By default, clients send no unusual requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RequestMix {
    /// The distribution of per-request timeouts, or `None` to use the nodes' `request_timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Latency>,
    /// The probability that a plain put reuses the request ID of the previous write, whatever its client and
    /// key.
    pub reuse_id: Probability,
    /// The probability that a write after a read uses the context of an earlier read of its key instead.
    pub stale_context: Probability,
    /// The probability that a write after a read uses the context of another key instead.
    pub foreign_context: Probability,
    /// The probability that a visit deletes a plain value without a context, so that the node reads the key
    /// itself.
    pub blind_delete: Probability,
    /// The unusual visits of a scenario that lists its visits. In such a scenario, the settings above do not
    /// apply.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listed: Vec<UnusualVisit>,
}

/// What is unusual about the listed visit with this time and client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnusualVisit {
    /// When the visit is due.
    pub at: Span,
    /// The client, numbered from 1.
    pub client: u32,
    /// The context that the write uses. Defaults to `read`.
    #[serde(default, skip_serializing_if = "ContextSpec::is_read")]
    pub context: ContextSpec,
    /// The read's timeout. Defaults to the nodes' `request_timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_timeout: Option<Span>,
    /// The write's timeout. Defaults to the nodes' `request_timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_timeout: Option<Span>,
    /// Whether a plain put reuses the request ID of the previous write by any client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reuse_id: bool,
}

impl UnusualVisit {
    /// Returns an entry for `visit` in which nothing is unusual.
    pub(crate) fn of(visit: &VisitSpec) -> Self {
        Self {
            at: visit.at,
            client: visit.client,
            ..Self::default()
        }
    }

    pub(crate) fn is_usual(&self) -> bool {
        let usual = Self {
            at: self.at,
            client: self.client,
            ..Self::default()
        };
        *self == usual
    }
}

/// The context that a write after a read carries. Written in snake case in scenario files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContextSpec {
    /// The context of the visit's own read.
    #[default]
    Read,
    /// The context of the client's earlier visit to this key, if there was one.
    Stale,
    /// The context of the client's earlier visit to a lower-numbered key, if there was one.
    Foreign,
    /// Mimics how a node handles a delete without a context. If the read cannot meet R, the visit reads again
    /// with R = 1. It writes at the same node, and only if it found the key.
    None,
}

impl ContextSpec {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
    fn is_read(&self) -> bool {
        *self == Self::Read
    }
}

impl RequestMix {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
