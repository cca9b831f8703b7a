//! The `LinksFlow` invariant. The checkers excuse a request whose messages were late or lost under load, so
//! this oracle has to catch the delays and losses that a link causes itself:
//!
//! - A small message is sent about as early as it would be if there were only small messages.
//! - A queue drops no message for lack of space while it holds less than half its byte limit, not counting
//!   its largest value.

use cartwheel_check::{Peaks, Skip, ViolationKind};
use cartwheel_core::QueuedValues;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Siblings;
use cartwheel_link::{Limits, Priority};
use cartwheel_wire::{DeltaWriter, encode_message};

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::world::network::links::{LinkOracle, Turn};

/// The bytes that a small message can cost on top of its encoding: its frame, a probe, a report and an
/// acknowledgement.
const OVERHEAD_BYTES: u64 = 64;
/// The queueing delay that a link may always cause.
const DELAY_NS: u64 = 50_000_000;
/// The factor that allows for the socket's buffer, the current chunk, and the share of large messages.
const OVERSHOOT: u64 = 4;

impl LinkOracle {
    pub fn new(ends: (NodeIndex, NodeIndex), limits: Limits, bandwidth_kib: u64) -> Self {
        Self {
            ends,
            limits,
            bandwidth_kib,
            free_ns: 0,
            delays: Peaks::default(),
            released_ns: 0,
            may_be_resending: false,
            blocked_until_ns: u64::MAX,
            background_reads: Vec::new(),
        }
    }

    pub fn on_background_request(&mut self, message: &Message) {
        if let Message::Replica(ReplicaMessage::Read { op, .. }) = message {
            self.background_reads.push(*op);
        }
    }

    /// If `message` is small, returns when it would be sent on a link that carried only small messages.
    pub fn on_queued(&mut self, now_ns: u64, message: &Message, priority: Priority) -> Option<Turn> {
        // The reply to a background read is background traffic too.
        if let Message::Replica(ReplicaMessage::ReadReply { op, .. }) = message
            && let Some(index) = self.background_reads.iter().position(|read| read == op)
        {
            self.background_reads.swap_remove(index);
            return None;
        }
        if self.bandwidth_kib == 0 || priority == Priority::Background {
            return None;
        }

        // A delta of a large set may or may not count as small.
        let is_delta = DeltaWriter::may_use_delta(message);
        let bytes = if is_delta {
            self.limits.small_bytes_max
        } else {
            encode_message(message).len() as u64
        };
        if bytes > self.limits.small_bytes_max {
            return None;
        }

        let due_ns = self.free_ns.max(now_ns);
        self.free_ns = due_ns + self.time_ns(bytes + OVERHEAD_BYTES);
        self.on_delay(now_ns, self.free_ns - now_ns);

        // The link uses the size that counts towards a data type's limits, which can exceed its encoded size.
        let value_bytes = DeltaWriter::state_of(message).map_or(0, Siblings::value_bytes);
        let is_small = !is_delta && value_bytes <= self.limits.small_bytes_max;
        is_small.then_some(Turn {
            queued_ns: now_ns,
            due_ns,
        })
    }

    /// Records the network's latency for a write, or the backlog of small messages. Either excuses only the messages
    /// that wait at the time.
    pub fn on_delay(&mut self, now_ns: u64, delay_ns: u64) {
        if self.bandwidth_kib > 0 {
            self.delays.note(now_ns, delay_ns);
        }
    }

    pub fn on_obstacle(&mut self, until_ns: u64) {
        self.blocked_until_ns = self.blocked_until_ns.max(until_ns);
    }

    pub fn on_connected(&mut self, now_ns: u64) {
        self.blocked_until_ns = now_ns;
        self.may_be_resending = self.free_ns > 0;
    }

    /// Called when the write containing the message starts crossing the network at `leaves_ns`.
    pub fn on_written(&mut self, turn: Turn, leaves_ns: u64, findings: &mut Findings) {
        if turn.queued_ns <= self.blocked_until_ns {
            findings.skip(Skip::Unreachable);
            // Later messages wait behind those that were held back.
            self.free_ns = self.free_ns.max(leaves_ns);
            self.released_ns = leaves_ns;
            return;
        }

        if std::mem::take(&mut self.may_be_resending) {
            self.released_ns = leaves_ns;
        }
        findings.count(Invariant::LinksFlow, 1);
        self.delays.forget_before(turn.queued_ns);
        let delay_ns = self.delays.since(turn.queued_ns);
        let allowed_ns = OVERSHOOT * (2 * delay_ns + DELAY_NS + self.time_ns(self.limits.small_bytes_max));
        let late_ns = leaves_ns.saturating_sub(turn.due_ns.max(self.released_ns));
        if late_ns <= allowed_ns && late_ns > allowed_ns - OVERSHOOT * 2 * delay_ns {
            // The network has held this one back, and later ones wait behind it.
            self.released_ns = leaves_ns;
        }
        if late_ns > allowed_ns {
            let (from, to) = self.ends;
            let facts = found(ViolationKind::Other, from.id(), turn.queued_ns).peer(to.number());
            findings.add(Invariant::LinksFlow, facts, || {
                let [queued, left, allowed] = [turn.queued_ns, leaves_ns, allowed_ns].map(seconds);
                format!(
                    "a small message from {from} to {to} waited behind large ones from {queued} to \
                     {left}: longer than {allowed}"
                )
            });
        }
    }

    /// Called when the link drops one of `queued` because of their total size.
    pub fn on_full_queue<'a>(
        &self,
        now_ns: u64,
        queued: impl Iterator<Item = &'a Message>,
        findings: &mut Findings,
    ) {
        findings.count(Invariant::LinksFlow, 1);

        let mut values = QueuedValues::by_memory();
        let mut largest = 0;
        for message in queued {
            let before = values.bytes();
            match DeltaWriter::state_of(message) {
                Some(state) => values.add_state(state),
                None => values.add_bytes(encode_message(message).len() as u64),
            };
            largest = largest.max(values.bytes().saturating_sub(before));
        }

        let bytes = values.bytes().saturating_sub(largest);
        let limit = self.limits.bytes_max;
        if 2 * bytes < limit {
            let (from, to) = self.ends;
            let facts = found(ViolationKind::Other, from.id(), now_ns).peer(to.number());
            findings.add(Invariant::LinksFlow, facts, || {
                let now = seconds(now_ns);
                format!(
                    "{from} dropped a message for {to} at {now}, although its queue held {bytes} of \
                     {limit} bytes, excluding the largest value"
                )
            });
        }
    }

    fn time_ns(&self, bytes: u64) -> u64 {
        bytes * 1_000_000_000 / (self.bandwidth_kib * 1_024)
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::OpId;

    use super::*;
    use crate::oracles::test_history::key;

    #[test]
    fn only_the_reply_to_a_background_read_may_wait() {
        let mut oracle = LinkOracle::new((NodeIndex::FIRST, NodeIndex::FIRST), Limits::default(), 100);
        oracle.on_background_request(&Message::Replica(ReplicaMessage::Read {
            op: OpId(1),
            key: key(),
        }));
        for (op, is_checked) in [(2, true), (1, false), (1, true)] {
            let reply = Message::Replica(ReplicaMessage::ReadReply {
                op: OpId(op),
                result: Ok(Siblings::default()),
                is_behind: false,
            });
            assert_eq!(
                oracle.on_queued(0, &reply, Priority::Foreground).is_some(),
                is_checked
            );
        }
    }

    #[test]
    fn a_delay_or_an_outage_excuses_no_wait_long_after_it() {
        const SECOND: u64 = 1_000_000_000;
        let is_late = |queued_ns, cause: fn(&mut LinkOracle)| {
            let mut oracle = LinkOracle::new((NodeIndex::FIRST, NodeIndex::FIRST), Limits::default(), 1_000);
            oracle.on_connected(0);
            cause(&mut oracle);
            let turn = Turn {
                queued_ns,
                due_ns: queued_ns,
            };
            let mut findings = Findings::default();
            oracle.on_written(turn, queued_ns + SECOND, &mut findings);
            findings.violations(Invariant::LinksFlow).count > 0
        };
        let delay = |oracle: &mut LinkOracle| oracle.on_delay(SECOND, SECOND);
        let outage = |oracle: &mut LinkOracle| {
            let held = Turn {
                queued_ns: 0,
                due_ns: 0,
            };
            oracle.on_written(held, 3 * SECOND, &mut Findings::default());
        };

        let short_delay = |oracle: &mut LinkOracle| oracle.on_delay(2 * SECOND, SECOND / 100);
        assert!(!is_late(SECOND, delay) && is_late(3 * SECOND, delay));
        assert!(is_late(SECOND, short_delay));
        assert!(!is_late(2 * SECOND, outage) && is_late(3 * SECOND, outage));
    }
}
