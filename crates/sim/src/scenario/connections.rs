//! The `[network]` keys that route messages through the same link layer as real nodes.

use cartwheel_link::{Limits, VERSIONS};
use serde::{Deserialize, Serialize};

use super::Probability;
use super::checks::check_range;
use crate::scenario::file::Scenario;

/// The additional keys of the `[network]` section.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherNetworkKeys {
    /// Whether nodes queue and encode messages as real ones do, and send them over ordered byte streams.
    /// Required for the peer protocol keys below.
    pub connections: Option<bool>,
    /// Whether messages on a link arrive in order. Applies with or without a leader, and does not require
    /// `connections`.
    pub ordered: Option<bool>,
    /// The peer protocol version. Defaults to the latest.
    pub connection_version: Option<u32>,
    /// The probability that a write breaks its connection.
    pub reset: Option<Probability>,
    /// The maximum number of messages queued for one peer. Defaults to that of a real node.
    pub peer_queue_max: Option<u32>,
    /// The maximum bytes of values queued for one peer. Cannot exceed a real node's limit.
    pub peer_queue_bytes_max: Option<u32>,
    /// The size above which messages are split into chunks. Cannot exceed a real node's limit.
    pub small_message_bytes_max: Option<u32>,
}

impl FurtherNetworkKeys {
    pub(crate) fn limits(&self) -> Limits {
        let mut limits = Limits::default();
        limits.messages_max = self
            .peer_queue_max
            .map_or(limits.messages_max, |max| max as usize);
        limits.bytes_max = self.peer_queue_bytes_max.map_or(limits.bytes_max, u64::from);
        limits.small_bytes_max = self
            .small_message_bytes_max
            .map_or(limits.small_bytes_max, u64::from);
        limits.bases_bytes_max = limits.bases_bytes_max.min(limits.bytes_max);
        limits
    }
}

impl Scenario {
    pub(crate) fn has_connections(&self) -> bool {
        self.further.network.connections == Some(true)
    }

    pub(super) fn check_connections(&self) -> Result<(), (String, String)> {
        let keys = &self.further.network;
        let real = Limits::default();
        let numbers = [
            ("network.connection_version", keys.connection_version, VERSIONS),
            ("network.peer_queue_max", keys.peer_queue_max, 1..=1 << 24),
            (
                "network.peer_queue_bytes_max",
                keys.peer_queue_bytes_max,
                1_024..=real.bytes_max as u32,
            ),
            (
                "network.small_message_bytes_max",
                keys.small_message_bytes_max,
                256..=real.small_bytes_max as u32,
            ),
        ];
        let implied = if self.has_real_defaults() && self.has_connections() {
            ", which `defaults = \"real\"` implies"
        } else {
            ""
        };
        let refuse = |key: &str, allowed: &str| {
            Err((
                key.to_owned(),
                format!("allowed: only {allowed} `connections = true`{implied}"),
            ))
        };
        if !self.has_connections() {
            let set = numbers.iter().find_map(|(key, value, _)| value.map(|_| *key));
            return set
                .or(keys.reset.map(|_| "network.reset"))
                .map_or(Ok(()), |key| refuse(key, "with"));
        }
        // A byte stream has a single latency, and never delivers duplicates.
        let network = &self.network;
        let of_single_messages = [
            ("network.ordered", keys.ordered == Some(false)),
            ("network.published", network.published.is_some()),
            ("network.write", network.write.is_some()),
            ("network.ack", network.ack.is_some()),
            ("network.read", network.read.is_some()),
            ("network.response", network.response.is_some()),
            ("network.duplication", network.duplication.value() > 0.0),
        ];
        if let Some((key, _)) = of_single_messages.into_iter().find(|(_, is_set)| *is_set) {
            return refuse(key, "without");
        }
        numbers.into_iter().try_for_each(|(key, value, range)| {
            value.map_or(Ok(()), |value| check_range(key, value, range, None))
        })
    }
}
