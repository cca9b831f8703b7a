//! Counts of rejected peers and clients, with rate-limited logging so that a flood of unauthenticated callers
//! cannot fill the log.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hash};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cartwheel_riak::ErrorCode;
use parking_lot::Mutex;
use prometheus_client::encoding::text::encode_registry;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3DefaultBuilder;

use super::challenges::Challenges;
use super::recent_refusals::RecentRefusals;
use super::{Labels, PREFIX};

const LOG_BURST_MAX: u32 = 20;
/// Each interval allows one more log line.
const LOG_INTERVAL: Duration = Duration::from_secs(1);
/// One kind of rejection is logged at most this often. A misconfigured probe repeats its own all day.
const REPEAT_INTERVAL: Duration = Duration::from_mins(1);

/// A counter that also decides which rejections are logged.
#[derive(Debug, Default)]
pub(crate) struct RejectionCounter {
    total: AtomicU64,
    log: Mutex<Option<LogQuota>>,
}

/// A token bucket of log lines.
#[derive(Debug)]
struct LogQuota {
    lines_left: u32,
    refilled_at: Instant,
    not_logged: u64,
    /// The hashes of the kinds that were logged lately. The quota limits their number.
    logged_at: BTreeMap<u64, Instant>,
}

impl RejectionCounter {
    /// Counts a rejection. If it should be logged, returns the number of rejections suppressed since the last
    /// log line.
    pub fn count(&self) -> Option<u64> {
        self.count_hash(None)
    }

    /// Like [`count`](Self::count), but suppresses repetitions of `kind`, such as a caller and a reason.
    pub fn count_kind(&self, kind: &impl Hash) -> Option<u64> {
        self.count_hash(Some(Xxh3DefaultBuilder.hash_one(kind)))
    }

    fn count_hash(&self, kind: Option<u64>) -> Option<u64> {
        self.total.fetch_add(1, Ordering::Relaxed);

        let mut log = self.log.lock();
        let quota = log.get_or_insert_with(|| LogQuota {
            lines_left: LOG_BURST_MAX,
            refilled_at: Instant::now(),
            not_logged: 0,
            logged_at: BTreeMap::new(),
        });
        let refill = quota.refilled_at.elapsed().as_secs() / LOG_INTERVAL.as_secs();
        if refill > 0 {
            quota.lines_left =
                LOG_BURST_MAX.min(quota.lines_left + u32::try_from(refill).unwrap_or(LOG_BURST_MAX));
            quota.refilled_at = Instant::now();
            quota.logged_at.retain(|_, at| at.elapsed() < REPEAT_INTERVAL);
        }

        if quota.lines_left == 0 || kind.is_some_and(|kind| quota.logged_at.contains_key(&kind)) {
            quota.not_logged += 1;
            return None;
        }
        quota.lines_left -= 1;
        quota.logged_at.extend(kind.map(|kind| (kind, Instant::now())));
        Some(std::mem::take(&mut quota.not_logged))
    }

    pub fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Rejections {
    /// Connections to the peer port.
    pub peers: RejectionCounter,
    /// Client connections and requests.
    pub clients: RejectionCounter,
    pub recent: RecentRefusals,
    pub challenges: Challenges,
    requests: Family<Labels<1>, Counter>,
    connections: Family<Labels<1>, Counter>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectionReport {
    /// Rejected connections to the peer port: the caller belonged to another cluster, had no valid
    /// certificate, did not complete the handshake in time, or was evicted.
    pub peers_refused: u64,
    /// Rejected client connections and requests: required TLS was missing, the HTTP or the credentials were
    /// invalid, a grant was missing, no request arrived in time, the connection was evicted, or the client
    /// did not read its response.
    pub clients_refused: u64,
}

impl Rejections {
    pub fn count_request(&self, code: ErrorCode) {
        self.requests.get_or_create(&[("reason", code.name())]).inc();
    }

    pub fn count_unanswered_challenges(&self) {
        while let Some(challenge) = self.challenges.take_unanswered() {
            self.count_request(ErrorCode::Denied);
            if challenge.is_about_data {
                self.recent.count(ErrorCode::Denied);
            }
        }
    }

    pub fn count_connection(&self, reason: &'static str) {
        self.connections.get_or_create(&[("reason", reason)]).inc();
    }

    /// Returns the counts in the OpenMetrics text format, without the end marker.
    pub fn metrics_text(&self) -> String {
        let mut registry = Registry::with_prefix(PREFIX);
        registry.register(
            "requests_refused",
            "Error responses, by error code",
            self.requests.clone(),
        );
        registry.register(
            "connections_refused",
            "Connections turned away, by reason",
            self.connections.clone(),
        );

        let mut text = String::new();
        // Writing to a string cannot fail.
        _ = encode_registry(&mut text, &registry);
        text
    }

    pub fn report(&self) -> RejectionReport {
        RejectionReport {
            peers_refused: self.peers.total(),
            clients_refused: self.clients.total(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_is_counted_but_only_a_few_lines_are_logged() {
        let rejections = RejectionCounter::default();
        let logged = (0..1_000).filter(|_| rejections.count().is_some()).count();
        assert_eq!(logged, 20);
        tokio::time::advance(3 * LOG_INTERVAL).await;
        assert_eq!(
            rejections.count(),
            Some(980),
            "the count of unlogged rejections is returned"
        );
        assert_eq!(
            [rejections.count(), rejections.count(), rejections.count()],
            [Some(0), Some(0), None]
        );
        assert_eq!(rejections.total(), 1_004);
        tokio::time::advance(1_000 * LOG_INTERVAL).await;
        assert_eq!(
            (0..100).filter(|_| rejections.count().is_some()).count(),
            20,
            "a burst still has at most 20 log lines"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_repeated_kind_is_logged_once_a_minute_and_hides_no_other() {
        let rejections = RejectionCounter::default();
        let mut logged = Vec::new();
        for _ in 0..90 {
            logged.extend(rejections.count_kind(&"a probe"));
            tokio::time::advance(Duration::from_secs(1)).await;
        }

        assert_eq!(logged, [0, 59]);
        assert_eq!(rejections.count_kind(&"a wrong password"), Some(29));
    }
}
