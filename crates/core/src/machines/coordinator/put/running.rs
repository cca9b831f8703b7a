//! The state of one put on its coordinator: who waits for it, and which nodes have the write.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::overlap::deletes_data_type;
use super::slots::Slots;
use super::timeouts::{Backoff, LocalWrite};
use super::{PutRequest, answer_caller};
use crate::env::cx::{Caller, Cx};
use crate::io::boundary::event::Event;
use crate::io::boundary::reply::ClientError;
use crate::io::boundary::{Answer, QuorumKind};
use crate::io::message::{Message, ReplicaMessage};
use crate::io::quorum::{HomeSet, Needs, Role, Shortfall, Tally};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId, RequestId};
use crate::model::record::Writer;
use crate::model::ring::{Placement, RingVersion};
use crate::model::time::Instant;
use crate::model::version::{Dot, Policy, Siblings};

#[derive(Debug)]
pub(super) struct Put {
    /// Kept so that another node can coordinate it if the local disk fails.
    pub request: PutRequest,
    /// The cached [`Write::identity`](crate::model::record::Write::identity).
    pub identity: RequestId,
    pub policy: Policy,
    /// The version of the ring that determined the homes.
    pub ring: RingVersion,
    /// The callers that still wait for a response: the client, and its retries.
    pub callers: Vec<WaitingCaller>,
    /// `None` until the local store has applied the write.
    pub new_state: Option<NewState>,
    pub slots: Slots,
    /// The durable copies that count towards W.
    pub tally: Tally,

    /// The dot of an earlier attempt of the same request.
    pub earlier_dot: Option<Dot>,
    pub local_write: LocalWrite,
    /// Whether the write removes something that a change on a stale replica would bring back.
    pub deletes_data_type: bool,
    /// Whether the put was restarted in order to assign a fallback to a different home.
    pub has_moved_fallback: bool,
    pub started_at: Instant,
    /// When W was met.
    pub met_at: Option<Instant>,
    /// When the state was last sent to other nodes.
    pub sent_at: Instant,
    pub resend: Backoff,
    pub timer_at: Instant,
    /// When the state was last known to be in transit to each node.
    pub in_transit_at: BTreeMap<NodeId, Instant>,
}

/// The state of the key after the write.
#[derive(Clone, Debug, Default)]
pub(super) struct NewState {
    pub siblings: Siblings,
    /// The dot of the write. `None` for an import.
    pub dot: Option<Dot>,
}

impl NewState {
    pub fn writer(&self, cx: &Cx) -> Writer {
        Writer {
            has_imported: self.dot.is_none(),
            ..cx.writer()
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingCaller {
    pub caller: Caller,
    pub expires_at: Instant,
    pub offered_until: Option<Instant>,
    /// A retry can need a different quorum than the put, for example if the bucket's properties have changed.
    pub needs: Needs,
}

impl WaitingCaller {
    pub fn new(caller: Caller, request: &PutRequest) -> Self {
        Self {
            caller,
            expires_at: request.expires_at,
            offered_until: request.offered_until,
            needs: request.needs,
        }
    }
}

impl Put {
    /// Chooses the nodes that must store the write, treating `silent_nodes` as suspected. If this node is a
    /// fallback, also returns the home for which it must store a hint.
    pub fn new(
        cx: &Cx,
        request: PutRequest,
        identity: RequestId,
        callers: Vec<WaitingCaller>,
        earlier_dot: Option<Dot>,
        silent_nodes: &[NodeId],
    ) -> (Self, Option<NodeId>) {
        let needs = request.needs;
        let now = cx.time();
        let (placement, tally) = placement_and_tally(cx, &request);
        let needed = suspects_needed_for_pw(cx, &placement, needs);
        let (slots, hint_home) = Slots::choose(cx.me(), &placement, needs.sloppy, |node| {
            (cx.env.is_unavailable(node) && !needed.contains(&node)) || silent_nodes.contains(&node)
        });
        assert!(
            hint_home.is_some() || slots.is_home(cx.me()),
            "a fallback coordinates without a hint"
        );

        let policy = cx.policy(&request.key);
        let put = Self {
            identity,
            policy,
            deletes_data_type: deletes_data_type(cx, &request.write, &request.key, policy),
            ring: cx.env.cluster.ring.version(),
            callers,
            tally,
            slots,
            earlier_dot,
            local_write: LocalWrite::default(),
            has_moved_fallback: !silent_nodes.is_empty(),
            new_state: None,
            started_at: now,
            met_at: None,
            sent_at: now,
            resend: Backoff::due_at(now),
            timer_at: now,
            in_transit_at: BTreeMap::new(),
            request,
        };
        (put, hint_home)
    }

    pub fn send_state(&mut self, cx: &mut Cx, op: OpId, state: NewState) {
        self.resend = Backoff::after_sending(cx, &state.siblings);
        self.new_state = Some(state);
        self.sent_at = cx.time();

        for (node, hint_home) in self.slots.writes_to_send(cx.me()) {
            if cx.has(Flaw::ForwardRawPut) && self.slots.is_in_second_set_only(node) {
                self.forward_write(cx, op, node);
            }
            self.send(cx, op, node, hint_home);
        }

        self.replace_unavailable_homes(cx, op);
        self.replace_homes_if_late(cx, op);
        self.rearm(cx, op, cx.time() + cx.env.config.replica_timeout);
    }

    pub fn send(&self, cx: &mut Cx, op: OpId, to: NodeId, hint_home: Option<NodeId>) {
        let Some(state) = &self.new_state else {
            return;
        };
        assert!(
            hint_home.is_some() || self.slots.may_omit_hint(to),
            "a fallback gets no hint"
        );
        let write = ReplicaMessage::Write {
            op,
            key: self.request.key.clone(),
            siblings: state.siblings.clone(),
            hint_home,
            fence: cx.env.cluster.fence,
            is_conditional: self.request.is_conditional(),
        };
        cx.send(to, Message::Replica(write));
    }

    /// Counts the durable copy on `node` towards W.
    pub fn count_copy(&mut self, me: NodeId, node: NodeId) {
        let role = if self.slots.is_home(node) {
            Role::Home
        } else {
            Role::Fallback
        };
        if let Some((replaced, sets)) = self.slots.assign_vote(node) {
            if let Some(fallback) = replaced {
                self.tally.withdraw_vote(fallback);
            }
            self.tally.add_vote_in(node, role, sets);
            // Each home's slot counts one copy (its *vote*) towards W. If this node stood in for a home that
            // has now replied, its copy can count for another home for which it has a hint.
            self.count_hinted_copy(me);
        }
    }

    /// Returns whether W is met. While ownership moves, it must be met among both the old and the new homes.
    pub fn is_met(&self) -> bool {
        if !self.request.needs.sloppy {
            return self.tally.is_met();
        }

        let [first, second] =
            [HomeSet::First, HomeSet::Second].map(|set| self.slots.votes_from_other_set(set));
        self.tally.is_met_with(first, second)
    }

    /// The response has the state that this write produced, because its client has not seen later writes.
    pub fn response(&self) -> Answer {
        let NewState { siblings, dot } = self.new_state.clone().unwrap_or_default();
        Answer::new(&siblings, self.policy, dot, self.tally.by().to_vec())
    }

    pub fn report_if_sloppy(&self, cx: &mut Cx, answer: &Answer) {
        if answer.by.iter().any(|&node| !self.slots.is_home(node)) {
            cx.event(Event::SloppyWrite {
                key: self.request.key.clone(),
            });
        }
    }

    /// Acknowledges the write. Callers that need a stronger quorum keep waiting.
    pub fn acknowledge(&mut self, cx: &mut Cx, answer: &Answer) {
        if answer.by == [cx.me()] {
            cx.startup.note_lone_write();
        }

        // During a ring change, each set of homes has its own quorum.
        let has_one_quorum = !self.tally.is_joint() && !cx.has(Flaw::WCountsPartitions);
        let homes = self.homes_with_copy();
        for waiting in self
            .callers
            .extract_if(.., |waiting| self.request.needs.implies(waiting.needs))
        {
            if has_one_quorum {
                assert!(
                    answer.by.len() >= waiting.needs.total.into(),
                    "a put succeeds without W copies"
                );
                assert!(
                    homes >= waiting.needs.homes_min().into(),
                    "a put succeeds with too few homes"
                );
            }
            answer_caller(cx, waiting.caller, Ok(answer.clone()));
        }
    }

    /// Fails the put. Callers that need a different quorum keep waiting.
    pub fn report_unmet_quorum(&mut self, cx: &mut Cx) {
        let Shortfall { quorum, needed, got } = self.tally.missed(QuorumKind::W, QuorumKind::Pw);
        for waiting in self
            .callers
            .extract_if(.., |waiting| waiting.needs == self.request.needs)
        {
            answer_caller(
                cx,
                waiting.caller,
                Err(ClientError::QuorumUnmet { quorum, needed, got }),
            );
        }
    }
}

fn placement_and_tally(cx: &Cx, request: &PutRequest) -> (Placement, Tally) {
    let needs = request.needs;
    let mut placement = cx.placement(&request.key, needs.n);
    let mut n_of_sets = cx.env.cluster.ring.n_of_read_and_joint();

    // During a ring change, `placement.joint` is a second set of homes that also needs a quorum. This
    // `if` handles another case: an increase of N was cancelled after the put began, so W exceeds today's
    // N. The first `needs.n` nodes of the preference list then form the second set, provided that at most
    // N of the copies must be on homes.
    if needs.total > cx.n() && needs.homes_min() <= cx.n() && placement.joint.is_none() {
        placement.joint = Some(placement.list.with_homes(needs.n));
        n_of_sets = [cx.n(), needs.n];
    }

    // One set must have the whole quorum, even if that can fail the put after a cancelled increase.
    let needed = needs.total.max(needs.homes);
    if n_of_sets.iter().all(|n| *n < needed) {
        n_of_sets[1] = needs.n;
    }

    let tally = if placement.joint.is_some() {
        Tally::joint(needs).within(n_of_sets)
    } else {
        Tally::new(needs)
    };
    (placement, tally)
}

/// Returns the suspected homes of each set that cannot meet PW without them. Fallbacks do not count towards
/// PW, so the put can only succeed if a suspicion is wrong.
fn suspects_needed_for_pw(cx: &Cx, placement: &Placement, needs: Needs) -> Vec<NodeId> {
    let mut needed = Vec::new();
    for list in [&placement.list].into_iter().chain(&placement.joint) {
        let suspects = list.homes().iter().filter(|home| cx.env.is_unavailable(**home));
        if list.homes().len() - suspects.clone().count() < usize::from(needs.homes) {
            needed.extend(suspects);
        }
    }
    needed
}
