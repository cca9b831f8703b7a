//! Reads and writes between nodes: requests go to the [`ReplicaServer`], and replies to the state machine
//! that asked.

use core::time::Duration;

use super::Machines;
use crate::env::cx::Cx;
use crate::env::missed_writes::MissedWrites;
use crate::env::peer_requests::Requester;
use crate::io::message::envelope::Message;
use crate::io::message::{ReplicaError, ReplicaMessage};
use crate::machines::replica::ReplicaServer;
use crate::model::flaw::UNFENCED;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::version::Siblings;

impl Machines {
    pub(super) fn on_replica(&mut self, cx: &mut Cx, from: NodeId, message: ReplicaMessage) {
        record_load(cx, from, &message);
        if !self.admit_replica_message(cx, from, &message) {
            return;
        }

        match message {
            ReplicaMessage::Read { op, key } => ReplicaServer::on_read(cx, from, op, key, None),
            ReplicaMessage::ReadDigest {
                op,
                key,
                digest_reply_bytes_min,
            } => {
                let sends_digests = cx.env.config.digest_reply_bytes_min.is_some();
                let bytes_min = sends_digests.then_some(digest_reply_bytes_min);
                ReplicaServer::on_read(cx, from, op, key, bytes_min);
            }
            ReplicaMessage::Write {
                op,
                key,
                siblings,
                hint_home,
                fence,
                is_conditional,
            } => {
                // The *fence* is a cluster-wide number that rises before tombstones are *reaped* (removed for
                // good). A write with a lower one could restore a deleted value.
                if ReplicaServer::reject_if_fenced(cx, from, op, &key, fence) {
                    return;
                }
                if fence != UNFENCED {
                    self.gossip.adopt_fence_of_request(cx, from, fence);
                }

                self.note_write(cx, from, &key, &siblings, hint_home);
                ReplicaServer::on_write(cx, from, op, key, siblings, hint_home, is_conditional);
            }
            ReplicaMessage::Confirm { op, key, digest } => {
                ReplicaServer::on_confirm(cx, from, op, key, digest);
            }
            ReplicaMessage::ReadReply {
                op,
                result,
                is_behind,
            } => {
                if is_behind {
                    self.gets.note_behind(from, op);
                }
                self.on_read_reply(cx, from, op, result);
            }
            ReplicaMessage::DigestReply { op, digest } => {
                // Some gets run for a put, for example to check its condition. Their result resumes that put.
                let checked = self.gets.on_digest_reply(cx, from, op, digest);
                self.on_get_result(cx, checked);
            }
            ReplicaMessage::WriteReply { op, result } => self.on_write_reply(cx, from, op, result),
            ReplicaMessage::Held { op, mark } => {
                // The *mark* counts the peer's commits, so that a restart that loses some is noticed.
                self.gossip.note_mark(from, mark);
                self.on_write_reply(cx, from, op, Ok(()));
            }
        }
    }

    /// Returns whether `message` may be handled, and replies with an error to a request that may not. It can
    /// also start a comparison of cluster states with `from`.
    fn admit_replica_message(&mut self, cx: &mut Cx, from: NodeId, message: &ReplicaMessage) -> bool {
        let is_serving = cx.startup.is_serving();
        match *message {
            // Until this node knows that its disk is not stale, its data must not count towards a quorum, and
            // new data could end up in quarantine. A stale disk, such as a restored snapshot, shows when the
            // node compares cluster states with a peer, and may then be set aside.
            ReplicaMessage::Read { op, .. } | ReplicaMessage::ReadDigest { op, .. } => {
                if !is_serving {
                    ReplicaServer::refuse_read(cx, from, op, cx.startup.reason_against_reads());
                    return false;
                }
                let has_compared = self.gossip.ensure_compared_with(cx, from);
                if !has_compared {
                    self.held_messages.hold(from, Message::Replica(message.clone()));
                }
                has_compared
            }
            ReplicaMessage::Write { op, ref key, .. } | ReplicaMessage::Confirm { op, ref key, .. }
                if !is_serving =>
            {
                MissedWrites::on_refusal(cx, key);
                ReplicaServer::write_reply(cx, from, op, Err(ReplicaError::Overloaded));
                false
            }
            // A get ignores a peer until the two have compared cluster states, and then asks it again. This
            // node's disk may be stale, with a value that has since been deleted and reaped. The peer's reply
            // would complete a quorum that returns that value.
            ReplicaMessage::ReadReply {
                op, result: Ok(_), ..
            }
            | ReplicaMessage::DigestReply { op, .. } => {
                let has_compared = self.gossip.ensure_compared_with(cx, from);
                has_compared || !self.gets.contains(op)
            }
            _ => true,
        }
    }

    /// Tells the other state machines of a write that has passed the fence.
    fn note_write(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        key: &Key,
        siblings: &Siblings,
        hint_home: Option<NodeId>,
    ) {
        // `ReplicaServer::on_write` discards a hint for this node itself.
        let gets_no_hint = hint_home.is_none_or(|home| home == cx.me());
        if gets_no_hint && !cx.is_home(key) {
            // No hint will take this write to the homes, so ownership handoff has to.
            self.schedule_handoff(cx, key);
        } else if hint_home.is_none() && cx.env.config.repair.read_repair {
            // This node is a home, and was addressed as one. It has the key repaired if the sender fails.
            self.recent_writes.record(cx, from, key);
        }

        self.puts.record_remote(cx, key, siblings);
    }

    fn on_read_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<Siblings, ReplicaError>) {
        match cx.env.peer_requests.on_reply(op) {
            Some(Requester::Gets) => {
                let checked = self.gets.on_read_reply(cx, from, op, result);
                self.on_get_result(cx, checked);
            }
            Some(Requester::Forwards) => {
                let Ok(state) = result else { return };
                if let Some(orphan) = self.forwards.on_read_reply(cx, from, op, state) {
                    self.puts
                        .adopt(cx, orphan.caller, orphan.put, orphan.state, orphan.dot);
                }
            }
            Some(Requester::Exchange(exchange)) => self.exchanges.on_read_reply(cx, exchange, op, result),
            Some(Requester::Rebuilder) => self.rebuilder.on_read_reply(cx, from, op, result),
            None => self.gets.on_late_reply(cx, from),
            _ => {}
        }
    }

    fn on_write_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<(), ReplicaError>) {
        if let Err(ReplicaError::Fenced(fence)) = result {
            self.gossip.adopt_fence(cx, from, fence);
        }

        match cx.env.peer_requests.on_reply(op) {
            Some(Requester::Puts) => self.puts.on_write_reply(cx, from, op, result),
            Some(Requester::Hints(home)) => self.hints.on_write_reply(cx, home, op, result),
            Some(Requester::Exchange(exchange)) => self.exchanges.on_write_reply(cx, exchange, op, result),
            Some(Requester::Handoff) => self.handoff.on_write_reply(cx, from, op, result),
            Some(Requester::Rescue) if result.is_ok() => self.on_write_rescued(cx, op),
            _ => {}
        }
    }
}

/// Tells the throttle and the retry budget what `message` shows about the load of the cluster.
fn record_load(cx: &mut Cx, from: NodeId, message: &ReplicaMessage) {
    match message {
        // Anti-entropy sends `Read`, and handoff sends `Confirm`. A client's write cannot be distinguished
        // from a hint or a repair.
        ReplicaMessage::ReadDigest { .. } | ReplicaMessage::Write { .. } => {
            cx.foreground_request();
            // A node that others avoid as a coordinator must notice when it is fast again.
            cx.watch(from, Duration::ZERO);
        }
        ReplicaMessage::ReadReply {
            result: Err(ReplicaError::Overloaded),
            ..
        }
        | ReplicaMessage::WriteReply {
            result: Err(ReplicaError::Overloaded),
            ..
        } => {
            let wait_max = cx.env.config.storage_wait_max;
            cx.env.retry_budget.on_refusal(cx.now.monotonic, wait_max);
        }
        _ => {}
    }
}
