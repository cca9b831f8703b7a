//! Protection against starting requests that nobody is waiting for any more.
//!
//! While a node is paused, its operating system keeps accepting connections and requests. Their clients time
//! out, retry their writes on other nodes, and then go on to replace or delete the values. Running the
//! original attempts would undo that. TCP cannot distinguish such a client from one that has merely
//! half-closed its connection, so the node only inspects sockets after a pause.

use std::time::Duration;

use cartwheel_core::ClientOp;
use cartwheel_riak::serve::Step;
use tokio::time::Instant;

use cartwheel_runtime::socket::SocketView;

/// The server task runs at least this often.
pub(super) const PULSE: Duration = Duration::from_millis(200);
/// A gap this long between two runs of the server task counts as a pause.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// After a pause, the node gets as long as the pause lasted to read its backlog, up to this limit.
const BACKLOG_TIME_MAX: Duration = Duration::from_secs(5);

pub struct PauseDetector {
    request_timeout: Duration,
    ran_at: Instant,
    /// Requests read before this time may have been waiting during a pause.
    backlog_until: Option<Instant>,
}

impl PauseDetector {
    /// Call this as soon as the ports are bound, because requests also queue up while the store opens.
    pub fn new(request_timeout: Duration) -> Self {
        Self {
            request_timeout,
            ran_at: Instant::now(),
            backlog_until: None,
        }
    }

    /// Records that the server task is running, and detects whether a pause has just ended.
    pub fn note_running(&mut self, now: Instant) {
        let gap = now.duration_since(self.ran_at);
        self.ran_at = now;
        if gap >= PAUSE_MIN {
            self.backlog_until = self.backlog_until.max(Some(now + gap.min(BACKLOG_TIME_MAX)));
        }
    }

    /// Returns `step` with its remaining timeout, or `None` if the node must not start it.
    pub fn admit(
        &mut self,
        mut step: Step,
        socket: &SocketView,
        received_at: Instant,
        now: Instant,
    ) -> Option<Step> {
        self.note_running(now);

        let waited = now.duration_since(received_at);
        // The time spent in the queue is deducted from the timeout, in which anything under a millisecond is
        // negligible. If the client set no timeout, only a wait as long as a pause is deducted: deducting
        // sets a timeout, and a request that has one gets no extra time for a large value.
        let deducted_wait_min = if step.timeout.is_some() {
            Duration::from_millis(1)
        } else {
            PAUSE_MIN
        };
        if waited >= deducted_wait_min.min(self.request_timeout) {
            let timeout = step.timeout.unwrap_or(self.request_timeout);
            if waited > timeout {
                return None;
            }
            step.timeout = Some(timeout.saturating_sub(waited));
        }

        let is_harmless = matches!(&step.op, ClientOp::Get(options) if !options.is_for_write);
        if !is_harmless && self.is_abandoned(socket) {
            return None;
        }
        Some(step)
    }

    /// Returns whether the client has hung up on a request that may have waited during a pause.
    fn is_abandoned(&self, socket: &SocketView) -> bool {
        self.backlog_until
            .is_some_and(|until| socket.is_abandoned_with_input_before(until))
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::RequestId;
    use cartwheel_core::version::{Context, Value};
    use cartwheel_core::{Key, ReadOptions, WriteOptions};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn step(op: ClientOp) -> Step {
        Step::new(RequestId(1), &Key::new(b"b", b"k"), op, None)
    }

    fn get() -> Step {
        step(ClientOp::Get(ReadOptions::default()))
    }

    #[test]
    fn the_time_in_the_channel_counts_against_the_timeout() {
        let mut pauses = PauseDetector::new(5 * SECOND);
        let began = pauses.ran_at;
        let mut left = |timeout, waited| {
            pauses
                .admit(
                    Step { timeout, ..get() },
                    &SocketView::default(),
                    began,
                    began + waited,
                )?
                .timeout
        };
        assert_eq!(left(None, 2 * SECOND), Some(3 * SECOND));
        assert_eq!(left(None, 6 * SECOND), None);
        assert_eq!(left(Some(10 * SECOND), 6 * SECOND), Some(4 * SECOND));
    }

    #[test]
    fn a_pause_between_the_read_and_the_write_of_an_abandoned_delete_ends_it() {
        let write = step(ClientOp::Put {
            context: Context::EMPTY,
            value: Value::Tombstone,
            options: WriteOptions::default(),
        });
        let mut pauses = PauseDetector::new(5 * SECOND);
        let began = pauses.ran_at;
        let mut admits = |step, after| {
            pauses
                .admit(step, &SocketView::default(), began, began + after)
                .is_some()
        };
        assert!(admits(get().without_sloppy_read(), PULSE) && admits(write.clone(), 2 * PULSE));
        assert!(!admits(write, 2 * SECOND) && !admits(get().without_sloppy_read(), 2 * SECOND));
        assert!(admits(get(), 2 * SECOND));
    }
}
