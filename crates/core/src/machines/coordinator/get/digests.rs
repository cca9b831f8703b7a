//! Digest reads: a large value crosses the network only once if all replicas agree on it.
//!
//! The coordinator reads its own copy, or asks one home for its full state, and asks the others for a digest.
//! A digest counts as a reply as soon as some node has sent the matching state. If none has, the coordinator
//! requests the state from a node that sent the digest.

use alloc::vec::Vec;
use core::time::Duration;

use super::replica_read::ReplicaRead;
use super::{Get, GetResult, Gets};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::io::message::ReplicaMessage;
use crate::io::message::envelope::Message;
use crate::io::read_policy::ReadOutcome;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::time::Instant;
use crate::model::version::{Digest, Siblings};

/// The minimum time that a node has to send its state before another node with the same digest is asked.
const STATE_WAIT_MIN: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(super) struct Digests {
    /// The home that is asked for its full state. `None` if this node reads its own copy, or no home is
    /// available.
    pub source: Option<NodeId>,
    /// How long a node has to send its state: twice the latency of the slowest digest.
    pub state_wait: Duration,
    pub timer_at: Option<Instant>,
}

impl Digests {
    /// Chooses the source of the full state among `homes`.
    pub fn new(cx: &Cx, key: &Key, homes: impl Iterator<Item = NodeId> + Clone) -> Self {
        let reads_own_copy = homes.clone().any(|home| home == cx.me()) && cx.admits_read(key);
        let mut sources: Vec<NodeId> = homes
            .filter(|home| !reads_own_copy && *home != cx.me() && !cx.env.is_unavailable(*home))
            .collect();
        cx.sort_by_speed(&mut sources);
        let source = sources.first().copied();
        Self {
            source,
            state_wait: STATE_WAIT_MIN,
            timer_at: None,
        }
    }

    pub fn disarm(&self, cx: &mut Cx, op: OpId) {
        if let Some(timer_at) = self.timer_at {
            cx.disarm(timer_at, Timer::GetState(op));
        }
    }
}

/// Returns the request for a replica, which may answer with a digest unless `needs_state` is set.
pub(super) fn read_request(cx: &Cx, op: OpId, key: Key, needs_state: bool) -> ReplicaMessage {
    match cx.env.config.digest_reply_bytes_min {
        Some(digest_reply_bytes_min) if !needs_state => ReplicaMessage::ReadDigest {
            op,
            key,
            digest_reply_bytes_min,
        },
        _ => ReplicaMessage::Read { op, key },
    }
}

impl Gets {
    pub fn on_digest_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        digest: Digest,
    ) -> Option<GetResult> {
        if !self.contains(op) {
            self.on_late_reply(cx, from);
        }
        let get = self.running.get_mut(&op)?;

        let now = cx.time();
        if let Some(sent_at) = get.pending_since(from) {
            cx.foreground_access(from, sent_at);
            cx.env.read_planner.add_latency(from, Some(now.since(sent_at)));
        }

        let read = get
            .reads
            .iter_mut()
            .find(|read| read.node == from && read.is_pending())?;
        if read.needs_state {
            // A duplicate reply to the earlier request for a digest.
            return None;
        }

        cx.env.read_planner.end_read(now, op, from, ReadOutcome::Answered);
        read.digest = Some(digest);
        get.digests.state_wait = get.digests.state_wait.max(2 * cx.time().since(read.sent_at));
        self.advance(cx, op)
    }

    /// Asks another node with the same digest for its state, because the first has not sent it in time.
    pub fn on_late_state(&mut self, cx: &mut Cx, op: OpId) -> Option<GetResult> {
        self.running.get_mut(&op)?.digests.timer_at = None;
        self.advance(cx, op)
    }
}

impl Get {
    /// Counts the digests that match a known state as replies, and requests the states that are missing.
    pub(super) fn resolve_digests(&mut self, cx: &mut Cx, op: OpId) {
        if !self
            .reads
            .iter()
            .any(|read| read.digest.is_some() && read.reply.is_none())
        {
            return;
        }

        for index in 0..self.reads.len() {
            let node = self.reads[index].node;
            let digest = self.reads[index].digest;
            if self.reads[index].reply.is_none()
                && let Some(digest) = digest
                && let Some(state) = self.state_with(digest)
            {
                self.add_reply(cx, node, Ok(state));
            }
        }

        self.request_missing_states(cx, op);
    }

    fn request_missing_states(&mut self, cx: &mut Cx, op: OpId) {
        let now = cx.time();
        let state_wait = self.digests.state_wait;
        let expected = self.reads.iter().map(|read| read.expected(now, state_wait));
        if !expected
            .clone()
            .any(|expected| matches!(expected, ExpectedReply::DigestOnly(_)))
        {
            return;
        }

        for index in states_to_request(&Vec::from_iter(expected)) {
            let read = &mut self.reads[index];
            read.sent_at = now;
            read.is_overdue = false;
            read.needs_state = true;
            cx.env.read_planner.on_request(now, op, read.node);
            cx.send(
                read.node,
                Message::Replica(ReplicaMessage::Read {
                    op,
                    key: self.key.clone(),
                }),
            );
        }

        self.arm_state_timer(cx, op);
    }

    fn arm_state_timer(&mut self, cx: &mut Cx, op: OpId) {
        let now = cx.time();
        let state_wait = self.digests.state_wait;
        let is_expected =
            |read: &&ReplicaRead| matches!(read.expected(now, state_wait), ExpectedReply::State(_));
        let awaited = self.reads.iter().filter(is_expected);
        if let Some(first) = awaited.map(|read| read.sent_at).min() {
            cx.rearm(
                &mut self.digests.timer_at,
                first + state_wait,
                Timer::GetState(op),
            );
        }
    }

    fn state_with(&self, digest: Digest) -> Option<Siblings> {
        let mut states = self.reads.iter().filter_map(ReplicaRead::state);
        states.find(|state| state.digest() == digest).cloned()
    }

    /// Returns whether a digest proves that the key exists, so that "not found" would be wrong.
    pub(super) fn has_digest(&self) -> bool {
        self.reads.iter().any(|read| read.digest.is_some())
    }

    /// Returns whether the key is only known from a digest, whose state can still arrive.
    pub(super) fn awaits_state_of_digest(&self, cx: &Cx) -> bool {
        self.merged.is_empty()
            && self
                .reads
                .iter()
                .any(|read| read.digest.is_some() && read.may_reply(cx))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedReply {
    /// The node was asked for its state, and may send it soon. Contains the digest, if the node has sent one.
    State(Option<Digest>),
    /// The node has only sent this digest, and no node has sent the matching state.
    DigestOnly(Digest),
    /// The node has replied, failed, or is too slow.
    Nothing,
}

impl ReplicaRead {
    /// Returns what the get can expect from this node, if a state counts as late after `state_wait`.
    fn expected(&self, now: Instant, state_wait: Duration) -> ExpectedReply {
        if self.reply.is_some() {
            return ExpectedReply::Nothing;
        }
        if !self.needs_state {
            return self
                .digest
                .map_or(ExpectedReply::Nothing, ExpectedReply::DigestOnly);
        }

        if now.since(self.sent_at) < state_wait {
            ExpectedReply::State(self.digest)
        } else {
            ExpectedReply::Nothing
        }
    }
}

/// Returns the indexes of the nodes to ask for their states: one for each digest whose state is not already
/// expected.
fn states_to_request(nodes: &[ExpectedReply]) -> Vec<usize> {
    let mut requested: Vec<(usize, Digest)> = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let ExpectedReply::DigestOnly(missing) = *node else {
            continue;
        };
        // A node that has sent no digest may have any state, including the missing one.
        let may_send = |node: &ExpectedReply| match node {
            ExpectedReply::State(digest) => digest.is_none_or(|digest| digest == missing),
            ExpectedReply::DigestOnly(_) | ExpectedReply::Nothing => false,
        };
        if !nodes.iter().any(may_send) && requested.iter().all(|(_, digest)| *digest != missing) {
            requested.push((index, missing));
        }
    }
    requested.into_iter().map(|(index, _)| index).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    /// A node of the model: its state, what the get knows about it, and whether it sends its state when it is
    /// asked.
    #[derive(Clone, Copy)]
    struct Home {
        digest: Digest,
        expected: ExpectedReply,
        is_slow: bool,
    }

    /// Simulates a get, and returns the digests of all states that were sent, in order. The first home is
    /// asked for its state, and all others send digests. A slow home never sends its state.
    fn states_sent(homes: &[(u8, bool)]) -> Vec<Digest> {
        let mut sent: Vec<Digest> = Vec::new();
        let mut homes: Vec<Home> = homes
            .iter()
            .enumerate()
            .map(|(index, &(state, is_slow))| {
                let digest = Digest(u128::from(state % 3));
                let expected = if index == 0 {
                    ExpectedReply::State(None)
                } else {
                    ExpectedReply::DigestOnly(digest)
                };
                Home {
                    digest,
                    expected,
                    is_slow,
                }
            })
            .collect();
        loop {
            let expected: Vec<ExpectedReply> = homes.iter().map(|home| home.expected).collect();
            for index in states_to_request(&expected) {
                assert!(
                    matches!(homes[index].expected, ExpectedReply::DigestOnly(_)),
                    "each node is asked once"
                );
                homes[index].expected = ExpectedReply::State(Some(homes[index].digest));
            }
            let Some(asked) = homes
                .iter_mut()
                .find(|home| matches!(home.expected, ExpectedReply::State(_)))
            else {
                return sent;
            };
            asked.expected = ExpectedReply::Nothing;
            if !asked.is_slow {
                sent.push(asked.digest);
            }
            for home in &mut homes {
                if matches!(home.expected, ExpectedReply::DigestOnly(digest) if sent.contains(&digest)) {
                    home.expected = ExpectedReply::Nothing;
                }
            }
        }
    }

    cartwheel_laws::laws! {
        fn each_state_is_sent_exactly_once_if_any_of_its_nodes_sends_it(homes: Vec<(u8, bool)>) -> bool {
            let sent = states_sent(&homes);
            let distinct: BTreeSet<Digest> = sent.iter().copied().collect();
            let available = homes.iter().filter(|(_, is_slow)| !is_slow);
            distinct == available.map(|(state, _)| Digest(u128::from(state % 3))).collect()
                && distinct.len() == sent.len()
        }

        fn nothing_is_requested_while_the_first_state_may_arrive(digests: Vec<u8>) -> bool {
            let mut nodes: Vec<ExpectedReply> =
                digests.iter().map(|&digest| ExpectedReply::DigestOnly(Digest(digest.into()))).collect();
            nodes.push(ExpectedReply::State(None));
            states_to_request(&nodes).is_empty()
        }
    }
}
