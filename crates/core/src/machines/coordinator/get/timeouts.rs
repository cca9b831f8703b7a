//! Replicas that do not reply: a get pings them, resends its reads, turns to fallbacks, and finally times
//! out.

use alloc::vec::Vec;

use super::next_step::Step;
use super::{Get, GetCaller, GetResult, Gets};
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::io::message::envelope::Message;
use crate::io::message::{LivenessMessage, ReplicaMessage};
use crate::io::quorum::GetNeeds;
use crate::io::read_policy::ReadOutcome;
use crate::model::id::{NodeId, OpId};
use crate::model::time::Instant;

#[derive(Debug)]
pub(super) struct Timing {
    pub started_at: Instant,
    /// When overdue reads were last sent.
    resent_at: Instant,
    /// When R nodes had replied, whether or not they count.
    pub met_at: Option<Instant>,
    pub expires_at: Instant,
    pub timer_at: Instant,
}

impl Timing {
    pub fn new(cx: &Cx, expires_at: Instant) -> Self {
        let now = cx.time();
        let timer_at = expires_at.min(now + cx.env.config.replica_timeout);
        Self {
            started_at: now,
            resent_at: now,
            met_at: None,
            expires_at,
            timer_at,
        }
    }

    fn arm(&mut self, cx: &mut Cx, op: OpId) {
        self.timer_at = self.expires_at.min(cx.time() + cx.env.config.replica_timeout);
        cx.arm(self.timer_at, Timer::Get(op));
    }

    /// The pauses grow with the age of the get, because the nodes may only be busy.
    fn is_resend_due(&self, cx: &Cx) -> bool {
        let connected_at = self
            .started_at
            .max(cx.env.liveness.rejoined_at.unwrap_or_default());
        let pause = self
            .resent_at
            .since(connected_at)
            .min(cx.env.config.request_timeout);
        cx.time().since(self.resent_at) >= pause
    }
}

impl Gets {
    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> Option<GetResult> {
        let get = self.running.get_mut(&op)?;
        get.follow_policy(cx);
        let timeouts = get.record_timeouts(cx, op);

        if get.caller.is_none() {
            self.wait_for_repair(cx, op);
            return None;
        }
        if cx.time() >= get.timing.expires_at {
            if get.next_step(cx) == Step::CountEmptyNodes {
                get.count_empty_nodes(cx);
            }
            let result = get.result_at_timeout(cx);
            let checked = get.respond(cx, result);
            self.finish(cx, op);
            return checked;
        }

        // A get with a long timeout must not hold up a ring change, so it restarts on the new ring.
        let is_overdue = cx.time().since(get.timing.started_at) >= cx.env.config.request_timeout;
        if is_overdue && get.ring != cx.env.cluster.ring.version() {
            self.restart(cx, op);
            return None;
        }

        get.send_delayed_reads(cx, op);
        get.resend_reads(cx, op);
        for node in timeouts {
            if !get.tally.is_met() && (get.is_urgent(cx) || cx.may_replace(node)) {
                get.read_from_fallback(cx, op);
            }
        }

        get.timing.arm(cx, op);
        // The get may have been waiting only for the nodes that have just timed out.
        self.advance(cx, op)
    }

    fn restart(&mut self, cx: &mut Cx, op: OpId) {
        let Some(get) = self.running.get_mut(&op) else {
            return;
        };
        let Some(caller) = get.caller.take() else { return };
        let key = get.key.clone();
        let expires_at = get.timing.expires_at;
        let needs = GetNeeds {
            needs: get.tally.needs(),
            not_found: get.not_found,
        };

        self.finish(cx, op);
        self.start(cx, caller, key, needs, expires_at);
    }

    /// Keeps a get that has responded alive while more replies are likely. Otherwise a distant home, which
    /// always replies late, would never be repaired.
    fn wait_for_repair(&mut self, cx: &mut Cx, op: OpId) {
        // Waiting for distant homes is optional, so it may use only a small share of the limit on requests.
        let has_room = self.running.len() < cx.env.config.requests_max as usize / 8;
        let Some(get) = self.running.get_mut(&op) else {
            return;
        };

        let expects_reply = get.reads.iter().any(|read| {
            let late_at = self.late_at.get(&read.node);
            let was_recently_late =
                late_at.is_some_and(|at| cx.time().since(*at) < 4 * cx.env.config.request_timeout);
            let is_distant = was_recently_late && !cx.is_down(read.node);
            read.may_reply(cx) || (has_room && read.is_pending() && is_distant)
        });
        if cx.time() < get.timing.expires_at && expects_reply {
            get.timing.arm(cx, op);
        } else {
            self.finish(cx, op);
        }
    }

    pub fn on_late_reply(&mut self, cx: &Cx, from: NodeId) {
        self.late_at.insert(from, cx.time());
    }

    /// Resends the pending reads of `node`, whose replies were ignored until cluster states were compared.
    pub fn read_again_from(&self, cx: &mut Cx, node: NodeId) {
        for (&op, get) in self.running.iter() {
            if get
                .reads
                .iter()
                .any(|read| read.node == node && read.is_pending())
            {
                cx.send(
                    node,
                    Message::Replica(ReplicaMessage::Read {
                        op,
                        key: get.key.clone(),
                    }),
                );
            }
        }
    }

    /// Lets a get wait for a state that is [in transit](crate::env::transit).
    pub fn on_in_transit(&mut self, cx: &mut Cx, node: NodeId, op: OpId) {
        let Some(get) = self.running.get_mut(&op) else {
            return;
        };
        let Some(read) = get
            .reads
            .iter_mut()
            .find(|read| read.node == node && read.is_pending())
        else {
            return;
        };

        read.sent_at = cx.time();
        read.is_overdue = false;
        // Another node would send the same state no faster.
        get.digests.state_wait = get.digests.state_wait.max(cx.env.config.replica_timeout);

        get.extend_for_transit(cx);
    }
}

impl Get {
    /// Returns whether the get has used half of its time, after which the budget for extra reads is ignored.
    pub(super) fn is_urgent(&self, cx: &Cx) -> bool {
        cx.is_urgent(self.timing.started_at, self.timing.expires_at)
    }

    fn extend_for_transit(&mut self, cx: &mut Cx) {
        let caller = match &self.caller {
            Some(GetCaller::Client { call, .. }) => Caller::Client(*call),
            Some(GetCaller::Put(waiting)) => waiting.caller,
            Some(GetCaller::Repair | GetCaller::Listing(_)) | None => return,
        };
        let Some(granted_until) = cx.grant_time_for_transit(caller, self.timing.started_at) else {
            return;
        };

        let expires_at = if let Some(GetCaller::Put(waiting)) = &mut self.caller {
            waiting.put.expires_at = waiting.put.expires_at.max(granted_until);
            // Leave half of the time for the put.
            cx.time() + granted_until.since(cx.time()) / 2
        } else {
            granted_until
        };
        self.timing.expires_at = self.timing.expires_at.max(expires_at);
    }

    /// Reports the nodes that have newly timed out to the failure detector, and returns them.
    fn record_timeouts(&mut self, cx: &mut Cx, op: OpId) -> Vec<NodeId> {
        let now = cx.time();
        let me = cx.me();
        let timeout_ns = cx.env.config.replica_timeout.as_nanos() as u64;
        let sent_before = now.0.saturating_sub(timeout_ns);

        let mut timeouts = Vec::new();
        for read in &mut self.reads {
            if read.is_pending() && !read.is_overdue && read.sent_at.0 <= sent_before && read.node != me {
                read.is_overdue = true;
                timeouts.push(read.node);
                cx.env.read_planner.add_latency(read.node, None);
                cx.env
                    .read_planner
                    .end_read(now, op, read.node, ReadOutcome::Unanswered);
                cx.foreground_silence(read.node, read.sent_at);
                cx.record_missed_reply(read.node, read.sent_at);
            }
        }
        timeouts
    }

    /// Pings the nodes whose reads are overdue, and resends the read to those that answer.
    fn resend_reads(&mut self, cx: &mut Cx, op: OpId) {
        let now = cx.time();
        let interval = cx.env.config.replica_timeout;
        let is_due = self.timing.is_resend_due(cx);

        for read in &self.reads {
            let is_overdue = read.is_pending() && now.since(read.sent_at) >= interval;
            if !is_overdue || read.node == cx.me() || read.is_suspected(cx) {
                continue;
            }

            let is_long_overdue = now.since(read.sent_at) >= 2 * interval;
            let heard_at = cx.env.liveness.last_heard(read.node);
            let is_silent = heard_at <= read.sent_at || now.since(heard_at) > interval;
            if is_silent {
                if is_long_overdue {
                    cx.record_missed_reply(read.node, now);
                }
                cx.send(read.node, Message::Liveness(LivenessMessage::Ping));
            } else if is_long_overdue && is_due && (self.is_urgent(cx) || cx.try_spend_retry_budget()) {
                cx.send(
                    read.node,
                    Message::Replica(ReplicaMessage::Read {
                        op,
                        key: self.key.clone(),
                    }),
                );
                self.timing.resent_at = now;
            }
        }
    }
}
