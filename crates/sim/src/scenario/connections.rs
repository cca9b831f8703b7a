//! The `[network]` keys that route messages through the same link layer as real nodes.

use cartwheel_link::Limits;

use super::NetworkSpec;
use super::checks::check_range;
use super::key_error::{KeyError, invalid};
use crate::scenario::file::ScenarioFile;

impl NetworkSpec {
    pub(crate) fn link_limits(&self) -> Limits {
        let mut limits = Limits::default();
        if let Some(max) = self.peer_queue_max {
            limits.messages_max = max as usize;
        }
        if let Some(max) = self.peer_queue_bytes_max {
            limits.bytes_max = max.into();
        }
        if let Some(max) = self.small_message_bytes_max {
            limits.small_bytes_max = max.into();
        }
        limits.bases_bytes_max = limits.bases_bytes_max.min(limits.bytes_max);
        limits
    }
}

impl ScenarioFile {
    pub(crate) fn has_connections(&self) -> bool {
        self.network.connections == Some(true)
    }

    pub(super) fn check_connections(&self) -> Result<(), KeyError> {
        if self.has_connections() {
            self.reject_per_message_keys()?;
        }

        let keys = &self.network;
        let real = Limits::default();
        let numbers = [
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

        for (key, value, range) in numbers {
            let Some(value) = value else { continue };
            self.require_connections(key)?;
            check_range(key, value, range, None)?;
        }
        if keys.reset.is_some() {
            self.require_connections("network.reset")?;
        }
        Ok(())
    }

    fn require_connections(&self, key: &str) -> Result<(), KeyError> {
        if !self.has_connections() {
            return invalid(key, "allowed: only with `connections = true`");
        }
        Ok(())
    }

    /// Rejects the keys that treat messages individually. A byte stream is ordered, has a single latency, and
    /// never delivers duplicates.
    fn reject_per_message_keys(&self) -> Result<(), KeyError> {
        let network = &self.network;
        let keys = [
            ("network.ordered", network.ordered == Some(false)),
            ("network.published", network.published.is_some()),
            ("network.write", network.write.is_some()),
            ("network.ack", network.ack.is_some()),
            ("network.read", network.read.is_some()),
            ("network.response", network.response.is_some()),
            ("network.duplication", network.duplication.value() > 0.0),
        ];
        let Some((key, _)) = keys.into_iter().find(|(_, is_set)| *is_set) else {
            return Ok(());
        };

        let mut message = "allowed: only without `connections = true`".to_owned();
        if self.has_real_defaults() {
            message += ", which `defaults = \"real\"` implies";
        }
        invalid(key, message)
    }
}
