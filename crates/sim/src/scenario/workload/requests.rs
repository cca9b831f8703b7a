//! Defines the unusual requests that clients of any workload may send.

use serde::{Deserialize, Serialize};

use crate::scenario::{Latency, Probability};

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
}

impl RequestMix {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
