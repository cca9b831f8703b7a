//! Hedged reads: a [read policy](crate::io::read_policy) asks some homes only after a delay, if the get has not
//! responded by then.

use alloc::vec::Vec;

use super::replica_read::ReplicaRead;
use super::{Get, Gets};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::read_plans;
use crate::io::quorum::{Needs, Role};
use crate::io::read_policy::{PlannedRead, ReadPolicy};
use crate::model::id::{NodeId, OpId};
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Hedging {
    /// The reads that have not been sent yet, earliest first.
    delayed: Vec<PlannedRead>,
    pub timer_at: Option<Instant>,
}

impl Hedging {
    pub fn plan(cx: &mut Cx, op: OpId, homes: &[NodeId], needs: Needs) -> Self {
        if cx.env.config.read_policy == ReadPolicy::AllAtOnce {
            return Self::default();
        }

        let mut delayed = read_plans::plan(cx, op, homes, needs);
        delayed.retain(|read| !read.after.is_zero());
        Self {
            delayed,
            timer_at: None,
        }
    }

    pub fn delays(&self, home: NodeId) -> bool {
        self.delayed.iter().any(|read| read.home == home)
    }

    pub fn disarm(&mut self, cx: &mut Cx, op: OpId) {
        if let Some(timer_at) = self.timer_at.take() {
            cx.disarm(timer_at, Timer::Hedge(op));
        }
    }
}

impl Gets {
    pub fn on_hedge(&mut self, cx: &mut Cx, op: OpId) {
        if let Some(get) = self.running.get_mut(&op) {
            get.send_delayed_reads(cx, op);
        }
    }
}

impl Get {
    /// Sends the delayed reads that are due, and as many others as the quorum needs. Sends none after the
    /// response.
    pub(super) fn send_delayed_reads(&mut self, cx: &mut Cx, op: OpId) {
        while self.caller.is_some()
            && let Some(&PlannedRead { home, after }) = self.hedging.delayed.first()
        {
            let due_at = self.timing.started_at + after;
            if cx.time() < due_at && self.has_asked_enough_homes(cx) {
                if self.hedging.timer_at != Some(due_at) {
                    cx.rearm(&mut self.hedging.timer_at, due_at, Timer::Hedge(op));
                }
                return;
            }

            self.hedging.delayed.remove(0);
            // The node that was asked for the full state may be the slow one.
            self.digests.source = Some(home);
            self.read_from_home(cx, op, home);
        }

        self.hedging.disarm(cx, op);
    }

    fn has_asked_enough_homes(&self, cx: &Cx) -> bool {
        let Needs { total, homes, .. } = self.tally.needs();
        let may_vote = |read: &&ReplicaRead| {
            read.role == Role::Home && (self.tally.by().contains(&read.node) || read.may_reply(cx))
        };
        self.reads.iter().filter(may_vote).count() >= total.max(homes).into()
            && !self.lacks_intact_homes(cx)
            && !self.must_search(cx)
    }
}
