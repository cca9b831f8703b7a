//! Defines the unusual requests that clients of any workload may send.

use serde::{Deserialize, Serialize};

use crate::scenario::{Latency, Probability, Span, VisitSpec};

/// The table `requests` of a workload. By default, clients send none of these.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RequestMix {
    /// Each request draws a timeout of its own from this distribution. `None`: the `request_timeout` of the nodes applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Latency>,
    /// The probability that a put of a plain value takes the request id of the previous write, whatever its client and key.
    pub reuse_id: Probability,
    /// The probability that a write after a read has the context of an earlier read of its key instead.
    pub stale_context: Probability,
    /// The probability that a write after a read has the context of another key instead.
    pub foreign_context: Probability,
    /// The probability that a visit deletes a plain value without a context, so that the node reads the key itself.
    pub blind_delete: Probability,
    /// If the scenario lists its visits, the settings above do not apply. Only the visits that are named here are unusual.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listed: Vec<UnusualVisit>,
}

/// What is unusual about the listed visit with this time and client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnusualVisit {
    /// The time at which the visit is due.
    pub at: Span,
    /// Clients are counted from 1.
    pub client: u32,
    /// The default is `read`.
    #[serde(default, skip_serializing_if = "ContextSpec::is_read")]
    pub context: ContextSpec,
    /// The default is the `request_timeout` of the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_timeout: Option<Span>,
    /// The default is the `request_timeout` of the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_timeout: Option<Span>,
    /// If `true`, a put of a plain value takes the request id of the previous write of any client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reuse_id: bool,
}

impl UnusualVisit {
    /// Returns an entry for `visit` in which nothing is unusual.
    pub(crate) fn of(visit: &VisitSpec) -> Self {
        Self { at: visit.at, client: visit.client, ..Self::default() }
    }

    pub(crate) fn is_usual(&self) -> bool {
        *self == Self { at: self.at, client: self.client, ..Self::default() }
    }
}

/// The context that a write after a read carries. Scenario files write this in snake case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContextSpec {
    /// The context is that of the visit's read.
    #[default]
    Read,
    /// The context is that of an earlier visit of the client to this key, if there was one.
    Stale,
    /// The context is that of an earlier visit of the client to a key with a lower number, if there was one.
    Foreign,
    /// The visit does what a node does for a delete without a context. If its read cannot meet R, it reads again with
    /// R = 1. It writes at the same node, and only if it has found the key.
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
