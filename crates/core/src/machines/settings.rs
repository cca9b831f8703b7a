//! Changes bucket properties, bucket types and the drivers' metadata, so that an acknowledged change is in force and
//! stays so.
//!
//! This is CASPaxos, with the cluster state as its value and gossip's merge as its acceptor:
//!
//! 1. The node takes a [turn](crate::model::membership::Turn), and sends its state to all members. Each merges it,
//!    saves the result, and sends that back as its receipt. After a quorum of receipts, this node has every change
//!    that was acknowledged, and no earlier turn can get another quorum.
//! 2. The node applies all waiting changes, and collects a quorum of receipts again. Every later turn builds on them.
//! 3. It ends its turn, and answers once each other member has the changes too, or is unreachable.
//!
//! A node that learns of a later turn before the end of step 2 starts again. To make that rare, nodes wait for the end
//! of another's turn. Refusals take the same steps, because they too must rest on a state that lasts.

mod call;
mod round;

use alloc::vec::Vec;

use self::call::Call;
use self::round::Round;
use super::gossip::{Gossip, send_state};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::io::boundary::AdminOp;
use crate::io::message::Receipt;
use crate::model::id::{CallId, NodeId};
use crate::model::membership::{Cluster, PlanError};
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct SettingChanges {
    /// The calls that have no quorum yet, in the order of their arrival.
    calls: Vec<Call>,
    stage: Stage,
    /// How often a later turn has superseded this node's since its last quorum.
    lost_turns: u32,
    /// The calls in step 3.
    decided: Vec<(Round, Vec<Call>)>,
    timer: Option<Instant>,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Idle,
    Reading(Round),
    Writing(Round),
}

impl SettingChanges {
    pub fn is_idle(&self) -> bool {
        self.calls.is_empty() && self.decided.is_empty() && self.timer.is_none()
    }

    pub fn start(&mut self, cx: &mut Cx, gossip: &mut Gossip, id: CallId, op: AdminOp) {
        let mut call = Call::new(cx, id, op);
        if matches!(call.op, AdminOp::SetMetadata { base: None, .. }) {
            let me = cx.me();
            gossip.change(cx, |cluster| call.apply(cluster, me));
            self.decided.push((Round::start(cx, gossip), Vec::from([call])));
        } else {
            self.calls.push(call);
        }
    }

    pub fn on_state(&mut self, from: NodeId, theirs: &Cluster, ready: bool, receipt: Receipt) {
        if let Stage::Reading(round) | Stage::Writing(round) = &mut self.stage {
            round.on_state(from, theirs, ready, receipt);
        }
        for (round, _) in &mut self.decided {
            round.on_state(from, theirs, ready, receipt);
        }
    }

    pub fn on_timer(&mut self, cx: &mut Cx, gossip: &Gossip) {
        self.timer = None;
        if let Stage::Reading(round) | Stage::Writing(round) = &mut self.stage {
            round.ask_again(cx, gossip, Round::lacks_vote_of);
        }
        for (round, _) in &mut self.decided {
            round.ask_again(cx, gossip, Round::awaits);
        }
    }

    /// Takes the steps that the last input allows.
    pub fn follow_up(&mut self, cx: &mut Cx, gossip: &mut Gossip) {
        if gossip.serves(cx.env, cx.startup) {
            self.advance(cx, gossip);
            self.fail_hopeless_calls(cx, gossip);
            self.take_turn_if_free(cx, gossip);
            self.answer_decided_calls(cx, gossip);
        } else {
            self.stage = Stage::Idle;
            let decided = self.decided.drain(..).flat_map(|(_, calls)| calls);
            for call in decided.chain(self.calls.drain(..)) {
                call.fail(cx, PlanError::NotAMember);
            }
        }
        self.rearm(cx, gossip);
    }

    fn advance(&mut self, cx: &mut Cx, gossip: &mut Gossip) {
        let me = cx.me();
        self.stage = match core::mem::take(&mut self.stage) {
            Stage::Reading(round) | Stage::Writing(round) if round.is_superseded(cx) => {
                self.lost_turns += 1;
                for call in &mut self.calls {
                    call.result = None;
                }
                Stage::Idle
            }
            Stage::Reading(round) if round.has_quorum(cx, gossip) => {
                gossip.change(cx, |cluster| {
                    for call in &mut self.calls {
                        call.apply(cluster, me);
                    }
                });
                Stage::Writing(Round::start(cx, gossip))
            }
            stage => stage,
        };

        match core::mem::take(&mut self.stage) {
            Stage::Writing(round) if round.has_quorum(cx, gossip) => {
                let calls = self.calls.extract_if(.., |call| call.result.is_some());
                self.decided.push((round, calls.collect()));
                self.lost_turns = 0;
                end_turn(cx, gossip);
            }
            stage => self.stage = stage,
        }

        // The last save may have started before the last change.
        if !gossip.has_saved_settings() && !gossip.has_failed_to_save() {
            gossip.save(cx);
        }
    }

    fn take_turn_if_free(&mut self, cx: &mut Cx, gossip: &mut Gossip) {
        if !matches!(self.stage, Stage::Idle) || self.calls.is_empty() || busy_until(cx, gossip).is_some() {
            return;
        }

        // All waiting nodes take a turn at once. The lead lets one win that is far away, or has a low ID.
        let lead = 4_u64.pow(self.lost_turns.min(6));
        let me = cx.me();
        let now = cx.now.wall;
        gossip.change(cx, |cluster| cluster.take_turn(me, lead, now));
        self.stage = Stage::Reading(Round::start(cx, gossip));
    }

    fn fail_hopeless_calls(&mut self, cx: &mut Cx, gossip: &mut Gossip) {
        if self.calls.is_empty() {
            return;
        }

        // The turn's save tells whether the disk works now.
        let cannot_save =
            !matches!(self.stage, Stage::Idle) && !gossip.has_saved_settings() && gossip.has_failed_to_save();
        let is_hopeless = cannot_save || !Round::may_get_quorum(cx);
        let error = if cannot_save {
            PlanError::CannotSave
        } else {
            PlanError::NoMajority
        };
        let now = cx.time();
        for call in self
            .calls
            .extract_if(.., |call| is_hopeless || now >= call.deadline)
        {
            call.fail(cx, error.clone());
        }

        if self.calls.is_empty() && !matches!(core::mem::take(&mut self.stage), Stage::Idle) {
            end_turn(cx, gossip);
        }
    }

    fn answer_decided_calls(&mut self, cx: &mut Cx, gossip: &Gossip) {
        let finished = self
            .decided
            .extract_if(.., |(round, _)| round.is_finished(cx, gossip));
        for (round, calls) in Vec::from_iter(finished) {
            for call in calls {
                if round.is_saved_here(gossip) {
                    call.answer(cx, round.unreached(cx).collect());
                } else {
                    call.fail(cx, PlanError::CannotSave);
                }
            }
        }
    }

    fn rearm(&mut self, cx: &mut Cx, gossip: &Gossip) {
        let of_stage = match &self.stage {
            Stage::Idle if self.calls.is_empty() => None,
            Stage::Idle => busy_until(cx, gossip),
            Stage::Reading(round) | Stage::Writing(round) => Some(round.next_ask_at(cx)),
        };
        let of_decided = self.decided.iter().map(|(round, _)| round.next_ask_at(cx));
        let of_calls = self.calls.first().map(|call| call.deadline);

        match of_decided.chain(of_stage).chain(of_calls).min() {
            Some(at) if self.timer != Some(at) => cx.rearm(&mut self.timer, at, Timer::Settings),
            Some(_) => {}
            None => {
                if let Some(at) = self.timer.take() {
                    cx.disarm(at, Timer::Settings);
                }
            }
        }
    }
}

/// Returns until when this node waits for the end of another's turn, or `None` if it need not.
fn busy_until(cx: &Cx, gossip: &Gossip) -> Option<Instant> {
    let owner = cx.env.cluster.turn().by;
    let until = gossip.turn_seen_at() + cx.env.config.request_timeout / 2;
    let is_busy = cx.env.cluster.is_turn_open() && owner != cx.me() && !cx.is_down(owner);
    (is_busy && cx.time() < until).then_some(until)
}

fn end_turn(cx: &mut Cx, gossip: &mut Gossip) {
    gossip.change(cx, Cluster::end_turn);
    for node in Vec::from_iter(cx.active_peers()) {
        send_state(cx, node);
    }
}
