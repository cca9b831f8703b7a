//! Keeps a node from beginning requests that nobody waits for any more.
//!
//! While a node stands still, its operating system accepts connections and requests. Their clients give up, repeat their writes at
//! other nodes, and go on to replace or delete the values. The first attempts would undo that. TCP does not tell such a client from
//! one that has only closed its sending side, so the node looks at sockets only after it has stood still.

use std::time::Duration;

use cartwheel_core::ClientOp;
use cartwheel_riak::serve::Step;
use tokio::time::Instant;

use crate::clients::socket::SocketView;

/// The server task runs at least this often.
pub(super) const PULSE: Duration = Duration::from_millis(200);
/// If it has not run for this long, the node has stood still.
const STANDSTILL_MIN: Duration = Duration::from_millis(500);
/// The node gets as long to read its backlog as it has stood still, up to this time.
const BACKLOG_TIME_MAX: Duration = Duration::from_secs(5);

pub(crate) struct Standstills {
    request_timeout: Duration,
    ran_at: Instant,
    /// Requests that the node has read before this time may have waited through a standstill.
    backlog_until: Option<Instant>,
}

impl Standstills {
    /// Create this when the ports are bound, because requests also wait while the store opens.
    pub fn new(request_timeout: Duration) -> Self {
        Self { request_timeout, ran_at: Instant::now(), backlog_until: None }
    }

    pub fn note_running(&mut self, now: Instant) {
        let gap = now.duration_since(std::mem::replace(&mut self.ran_at, now));
        if gap >= STANDSTILL_MIN {
            self.backlog_until = self.backlog_until.max(Some(now + gap.min(BACKLOG_TIME_MAX)));
        }
    }

    /// Returns `step` with the rest of its timeout, or `None` if the node must not begin it.
    pub fn admit(
        &mut self,
        mut step: Step,
        socket: &SocketView,
        received_at: Instant,
        now: Instant,
    ) -> Option<Step> {
        self.note_running(now);
        let waited = now.duration_since(received_at);
        // Timeouts have no finer unit than a millisecond. Only a request without one gets more time for a large value, so an ordinary
        // wait must not give it one.
        let notable = if step.timeout.is_some() { Duration::from_millis(1) } else { STANDSTILL_MIN };
        if waited >= notable.min(self.request_timeout) {
            step.timeout = Some(step.timeout.unwrap_or(self.request_timeout).checked_sub(waited)?);
        }
        let is_harmless = matches!(step.op, ClientOp::Get(_)) && !step.is_get_for_write;
        let is_abandoned =
            || self.backlog_until.is_some_and(|until| socket.is_abandoned_with_input_before(until));
        (is_harmless || !is_abandoned()).then_some(step)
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
        let mut standstills = Standstills::new(5 * SECOND);
        let began = standstills.ran_at;
        let mut left = |timeout, waited| {
            standstills
                .admit(Step { timeout, ..get() }, &SocketView::default(), began, began + waited)?
                .timeout
        };
        assert_eq!(left(None, 2 * SECOND), Some(3 * SECOND));
        assert_eq!(left(None, 6 * SECOND), None);
        assert_eq!(left(Some(10 * SECOND), 6 * SECOND), Some(4 * SECOND));
    }

    #[test]
    fn a_standstill_between_the_read_and_the_write_of_an_abandoned_delete_ends_it() {
        let write = step(ClientOp::Put {
            context: Context::EMPTY,
            value: Value::Tombstone,
            options: WriteOptions::default(),
        });
        let mut standstills = Standstills::new(5 * SECOND);
        let began = standstills.ran_at;
        let mut begins =
            |step, after| standstills.admit(step, &SocketView::default(), began, began + after).is_some();
        assert!(begins(get().unfilled(), PULSE) && begins(write.clone(), 2 * PULSE));
        assert!(!begins(write, 2 * SECOND) && !begins(get().unfilled(), 2 * SECOND));
        assert!(begins(get(), 2 * SECOND));
    }
}
