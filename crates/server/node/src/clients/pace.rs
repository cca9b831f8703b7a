//! A minimum sending rate for clients. A slow link gets as long as it needs, but a client cannot hold on to a
//! connection and its request's memory by trickling bytes.

use std::time::Duration;

use tokio::time::{Instant, timeout};

/// The timeout restarts each time the client has sent this many bytes.
pub(crate) const STEP_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("neither its end nor {STEP_BYTES} more bytes arrived within {} ms (body_timeout_ms)", .0.as_millis())]
pub(crate) struct TooSlow(pub Duration);

pub(crate) struct Pace {
    timeout: Duration,
    step_began: Instant,
    step_bytes: usize,
}

impl Pace {
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            step_began: Instant::now(),
            step_bytes: 0,
        }
    }

    /// Waits for `read`, but only for what remains of the timeout.
    pub async fn wait<T>(&self, read: impl Future<Output = T>) -> Result<T, TooSlow> {
        let time_left = self.timeout.saturating_sub(self.step_began.elapsed());
        timeout(time_left, read).await.map_err(|_| TooSlow(self.timeout))
    }

    /// Waits for `work`, during which the node reads nothing, so that time does not count.
    pub async fn pause<T>(&mut self, work: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let result = work.await;
        self.step_began += began.elapsed();
        result
    }

    /// Counts received bytes towards the next restart of the timeout.
    pub fn count(&mut self, bytes: usize) {
        self.step_bytes += bytes;
        if self.step_bytes >= STEP_BYTES {
            *self = Self::new(self.timeout);
        }
    }
}
