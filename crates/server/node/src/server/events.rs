//! The log messages for the core's events.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::listing::{ListingError, Query};
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::ring::Token;
use cartwheel_core::version::SIBLINGS_MAX;
use cartwheel_core::{Event, Key};
use tokio::time::Instant;

use crate::error::REJOIN_ADVICE;
use crate::telemetry::rejections::RejectionCounter;
use cartwheel_runtime::printable::printable;

const FOREIGN_NODES_MAX: usize = 1_024;

/// The logger for the core's events. Per-request events are only logged at the `debug` and `trace` levels.
pub(crate) struct EventLog {
    me: NodeId,
    /// Nodes from other clusters that have already been logged. They keep sending messages, so each is only
    /// logged once.
    foreign_nodes: BTreeSet<NodeId>,
    large_keys: LargeKeys,
    failed_listings: RejectionCounter,
}

/// Keys with large siblings that have already been logged, so that they are not logged again on every put.
struct LargeKeys {
    tokens: BTreeSet<Token>,
    since: Instant,
}

impl LargeKeys {
    const TOKENS_MAX: usize = 10_000;
    /// How long until the set is cleared. A key can then be logged again, because its siblings may have been
    /// merged and grown back.
    const FORGOTTEN_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

    /// Remembers `key`, and returns whether it was not known yet.
    fn insert(&mut self, key: &Key, now: Instant) -> bool {
        if now - self.since >= Self::FORGOTTEN_AFTER || self.tokens.len() >= Self::TOKENS_MAX {
            *self = Self {
                tokens: BTreeSet::new(),
                since: now,
            };
        }
        self.tokens.insert(key.token())
    }
}

impl EventLog {
    pub fn new(me: NodeId) -> Self {
        Self {
            me,
            foreign_nodes: BTreeSet::new(),
            failed_listings: RejectionCounter::default(),
            large_keys: LargeKeys {
                tokens: BTreeSet::new(),
                since: Instant::now(),
            },
        }
    }

    pub fn log(&mut self, event: &Event, name: impl Fn(NodeId) -> String) {
        match event {
            Event::Suspected { node } => {
                tracing::warn!(
                    node = name(*node),
                    "suspected to be down: fallbacks take its place"
                );
            }
            Event::Alive { node } => tracing::info!(node = name(*node), "alive again"),
            Event::OldCopy { seen, number } => {
                tracing::error!(
                    seen,
                    number,
                    "this data directory lacks writes that peers know it had: it is a stale copy, or its \
                     disk lost data. The node serves no requests until it has asked them. A member keeps a \
                     copy that is newer than all reaped tombstones, and fetches the rest. It quarantines \
                     an older one once the other members can replace it"
                );
            }
            Event::MemberChanged { node, status } => self.log_member_change(*node, *status, &name),
            Event::RingChanged { version, phase } => {
                let phase = crate::admin::cluster::RingPhase::from(*phase).to_string();
                tracing::info!(ring = %version, phase, "the ring changed");
            }
            Event::RingSuperseded { lost, by } => {
                tracing::warn!(%lost, %by, "a concurrent commit replaced the ring of this node; review the plan");
            }
            Event::BackgroundThrottled { rate, p99 } => {
                tracing::info!(
                    rate,
                    ?p99,
                    "client requests are slow: background work is throttled"
                );
            }
            Event::BackgroundRecovered => tracing::info!("background work runs at its full rate again"),
            Event::PartitionRecovered { partition } => {
                tracing::info!(partition = partition.0, "partition recovered");
            }
            Event::RecordDamaged { key } => {
                tracing::error!(%key, "a record fails its checksum; the node fetches it from the other homes");
            }
            Event::RecordMended { key } => {
                tracing::warn!(%key, "a damaged record was rebuilt from the other homes");
            }
            Event::OldDataKept => {
                tracing::warn!(
                    "no complete copy on the other members is known to have all its writes, so this node \
                    keeps its old or damaged data, and fetches the rest. Keys that were deleted since \
                    may return"
                );
            }
            Event::MetadataChanged => tracing::info!("users and grants of the cluster changed"),
            Event::LastWriteWins { bucket } => {
                tracing::warn!(%bucket, "last_write_wins: concurrent writes are resolved by timestamp, \
                    so acknowledged ones are lost");
            }
            Event::SiblingsLarge { key, bytes } => self.log_large_siblings(key, *bytes),
            Event::Foreign { node } => self.log_foreign_node(*node, name),
            other => log_request(other, name),
        }
    }

    pub fn log_failed_listing(&self, query: &Query, error: &ListingError) {
        const NAME_CHARS_MAX: usize = 200;

        let of = match query {
            Query::Keys { bucket, .. } => format!("the keys of {bucket}"),
            Query::Index { bucket, .. } => format!("an index of {bucket}"),
            Query::Buckets { bucket_type } => {
                format!("the buckets of {}", printable(bucket_type, NAME_CHARS_MAX))
            }
        };
        if let Some(unsaid) = self.failed_listings.count_kind(&of) {
            tracing::warn!(of, %error, unsaid, "a listing has failed");
        }
    }

    fn log_large_siblings(&mut self, key: &Key, bytes: u64) {
        if self.large_keys.insert(key, Instant::now()) {
            tracing::warn!(
                %key,
                bytes,
                "siblings pile up: clients write without the context of a read; at \
                 siblings_bytes_max or {SIBLINGS_MAX} siblings, such writes are refused"
            );
        }
    }

    fn log_foreign_node(&mut self, node: NodeId, name: impl Fn(NodeId) -> String) {
        if self.foreign_nodes.len() >= FOREIGN_NODES_MAX {
            return;
        }
        if self.foreign_nodes.insert(node) {
            tracing::warn!(
                node = name(node),
                "ignoring a node of a cluster that was bootstrapped differently"
            );
        }
    }

    fn log_member_change(&self, node: NodeId, status: MemberStatus, name: impl Fn(NodeId) -> String) {
        let member = name(node);
        let status_text = status.to_string();
        match status {
            _ if node != self.me => tracing::info!(member, status = status_text, "a member changed"),
            MemberStatus::Removed => {
                tracing::warn!("this node was removed from the cluster: it refuses clients; {REJOIN_ADVICE}");
            }
            MemberStatus::Left => {
                tracing::info!("this node has handed over its data and left the cluster; it may be stopped");
            }
            _ => tracing::info!(member, status = status_text, "this node changed"),
        }
    }
}

fn log_request(event: &Event, name: impl Fn(NodeId) -> String) {
    let name = |node: &NodeId| name(*node);
    match event {
        Event::SloppyWrite { key } => tracing::debug!(%key, "sloppy write"),
        Event::HintStored { home, key } => tracing::debug!(home = name(home), %key, "hint stored"),
        Event::HintRefused { home, key } => {
            tracing::debug!(home = name(home), %key, "hint refused: hint_bytes_max is reached");
        }
        Event::HintDelivered { home, key } => tracing::debug!(home = name(home), %key, "hint delivered"),
        Event::HintRedirected { home, key } => tracing::debug!(home = name(home), %key, "hint redirected"),
        Event::SiblingsRead { key, count } => tracing::debug!(%key, count, "siblings read"),
        Event::ReadRepair { key, node } => tracing::debug!(node = name(node), %key, "read repair"),
        Event::AntiEntropyRepair { key, peer } => {
            tracing::debug!(peer = name(peer), %key, "anti-entropy repair");
        }
        Event::Forwarded { key, to } => tracing::trace!(to = name(to), %key, "forwarded"),
        Event::RequestRepeated { request } => {
            tracing::debug!(request = format!("{:032x}", request.0), "request repeated");
        }
        Event::PartitionReceived { partition } => {
            tracing::debug!(partition = partition.0, "partition received");
        }
        Event::SiblingRefused { key, bytes } => tracing::debug!(%key, bytes, "sibling refused"),
        Event::HandedOver { key } => tracing::debug!(%key, "handed over"),
        Event::StorageFailed => tracing::debug!("the store refused or failed an update"),
        Event::StoreStalled { .. } => tracing::debug!("put withdrawn from the stalled store"),
        Event::Reaped { key } => tracing::debug!(%key, "reaped"),
        other => tracing::info!(?other, "event"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_with_large_siblings_is_logged_once_a_day() {
        let now = Instant::now();
        let mut large_keys = LargeKeys {
            tokens: BTreeSet::new(),
            since: now,
        };
        let [cart, other] = [b"cart", b"kart"].map(|key| Key::new(b"carts", key));
        assert!(large_keys.insert(&cart, now) && large_keys.insert(&other, now));
        assert!(!large_keys.insert(&cart, now + Duration::from_secs(3_600)));
        assert!(large_keys.insert(&cart, now + LargeKeys::FORGOTTEN_AFTER));
    }
}
