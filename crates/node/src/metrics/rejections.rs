//! Counts the peers and clients that this node has rejected, and limits the log lines about them, so that a flood of
//! unknown callers does not fill the log.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::sync::lock;

const LOG_BURST_MAX: u32 = 20;
/// Each interval allows one more log line.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// The counter also decides which rejections are logged.
#[derive(Debug, Default)]
pub(crate) struct RejectionCounter {
    total: AtomicU64,
    log: Mutex<Option<LogQuota>>,
}

#[derive(Debug)]
struct LogQuota {
    lines_left: u32,
    refilled_at: Instant,
    not_logged: u64,
}

impl RejectionCounter {
    /// If the caller may log this rejection, the function returns the number of rejections since the last log line
    /// that were not logged.
    pub fn count(&self) -> Option<u64> {
        self.total.fetch_add(1, Ordering::Relaxed);
        let mut log = lock(&self.log);
        let quota = log.get_or_insert_with(|| LogQuota {
            lines_left: LOG_BURST_MAX,
            refilled_at: Instant::now(),
            not_logged: 0,
        });
        let refill = quota.refilled_at.elapsed().as_secs() / LOG_INTERVAL.as_secs();
        if refill > 0 {
            quota.lines_left =
                LOG_BURST_MAX.min(quota.lines_left + u32::try_from(refill).unwrap_or(LOG_BURST_MAX));
            quota.refilled_at = Instant::now();
        }
        if quota.lines_left == 0 {
            quota.not_logged += 1;
            return None;
        }
        quota.lines_left -= 1;
        Some(std::mem::take(&mut quota.not_logged))
    }

    pub fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Rejections {
    /// Connections to the port for peers.
    pub peers: RejectionCounter,
    /// Connections and requests of clients.
    pub clients: RejectionCounter,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectionReport {
    /// Rejected connections to the port for peers. The caller was of another cluster, had no valid certificate, did not
    /// complete the handshake in time, or was evicted.
    pub peers_refused: u64,
    /// Rejected connections and requests of clients. The possible reasons are: no TLS where it is required, no valid
    /// HTTP, no valid credentials, a missing grant, no request in time, eviction, or a client that did not read its
    /// response.
    pub clients_refused: u64,
}

impl Rejections {
    pub fn report(&self) -> RejectionReport {
        RejectionReport { peers_refused: self.peers.total(), clients_refused: self.clients.total() }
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
        assert_eq!(rejections.count(), Some(980), "the count of unlogged rejections is returned");
        assert_eq!([rejections.count(), rejections.count(), rejections.count()], [Some(0), Some(0), None]);
        assert_eq!(rejections.total(), 1_004);
        tokio::time::advance(1_000 * LOG_INTERVAL).await;
        assert_eq!(
            (0..100).filter(|_| rejections.count().is_some()).count(),
            20,
            "a burst still has at most 20 log lines"
        );
    }
}
