//! Puts that [start with a get](crate::machines::coordinator::ConditionalPut).

use alloc::boxed::Box;
use core::time::Duration;

use super::Machines;
use crate::env::cx::{Caller, Cx};
use crate::env::reports::Reports;
use crate::env::waiters::UpdateWaiter;
use crate::io::boundary::reply::ClientError;
use crate::io::boundary::{Quorum, QuorumKind, ReadOptions};
use crate::io::message::envelope::DotsMessage;
use crate::io::quorum::GetNeeds;
use crate::machines::coordinator::copy_checks::{CheckedCopy, CopyChecks};
use crate::machines::coordinator::history_checks::HistoryChecks;
use crate::machines::coordinator::retry_checks::CheckedRetry;
use crate::machines::coordinator::{ConditionalPut, GetCaller, GetResult, PutRequest, ReadPurpose};
use crate::model::datatype::Op;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::WriteContent;
use crate::model::time::Instant;
use crate::model::version::{Siblings, VersionVector};

impl Machines {
    /// Coordinates a put on this node. A data type operation reads the key first, because this node's copy
    /// may lack acknowledged writes.
    pub(super) fn coordinate(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        if self.may_have_forgotten(cx, &put) {
            let checked = self.retry_checks.start(cx, caller, put);
            return self.on_retry_checked(cx, checked);
        }
        if put.is_conditional() {
            return self.coordinate_conditional(cx, caller, put);
        }
        let WriteContent::Changed(mutation) = &put.write.value else {
            return self.puts.start(cx, caller, put);
        };
        if cx.has(Flaw::AssignmentIgnoresContext) && matches!(&mutation.op, Op::Map(op) if op.only_assigns())
        {
            return self.puts.start(cx, caller, put);
        }

        // With current reports, the read needs only the nearest homes.
        Reports::keep_current(cx);
        if self.puts.knows(&put) {
            self.puts.start(cx, caller, put);
        } else if !self.copy_checks.start(cx, caller, &put) {
            self.read_before_change(cx, caller, put);
        }
    }

    /// A data type needs no help, because it has the IDs of its requests.
    fn may_have_forgotten(&self, cx: &Cx, put: &PutRequest) -> bool {
        matches!(put.write.value, WriteContent::Value(_))
            && put.write.attempt() > 0
            && !put.has_asked_for_dot
            && !self.puts.knows(put)
            && self.puts.known_dot(cx, put.write.identity(), &put.key).is_none()
    }

    pub(super) fn on_retry_checked(&mut self, cx: &mut Cx, checked: CheckedRetry) {
        let Some((caller, put, dot)) = checked else { return };
        if let Some(dot) = dot {
            self.puts.record_dot(cx, &put, dot);
        }

        // The dot helps only if this node's copy covers it.
        if dot.is_some() && !put.is_conditional() {
            self.read_before_change(cx, caller, put);
        } else {
            self.coordinate(cx, caller, put);
        }
    }

    pub(super) fn on_dots(&mut self, cx: &mut Cx, from: NodeId, message: DotsMessage) {
        let is_trusted = cx.startup.is_serving() && self.gossip.ensure_compared_with(cx, from);
        match message {
            DotsMessage::Ask { op, key, is_durable } if is_durable => {
                HistoryChecks::on_ask(cx, from, op, key, is_trusted);
            }
            DotsMessage::Ask { op, key, .. } => CopyChecks::on_ask(cx, from, op, key, is_trusted),
            DotsMessage::Recall { op, key, identity } => {
                let dot = self.puts.known_dot(cx, identity, &key);
                CopyChecks::answer(cx, from, op, Some(dot.into_iter().collect()));
            }
            DotsMessage::Reply { op, dots } if self.retry_checks.contains(op) => {
                let checked = self.retry_checks.on_reply(cx, from, op, dots.as_ref());
                self.on_retry_checked(cx, checked);
            }
            DotsMessage::Reply { op, dots } => {
                let dots = if is_trusted { dots } else { None };
                if self.history_checks.contains(op) {
                    let checked = self.history_checks.on_reply(cx, from, op, dots);
                    self.on_history_checked(cx, checked);
                } else {
                    let checked = self.copy_checks.on_reply(cx, from, op, dots);
                    self.on_copy_checked(cx, checked);
                }
            }
        }
    }

    /// Adds the versions of `key` that this node may still send or store, although the disk has replaced them.
    pub(super) fn with_dots_in_requests(&self, key: &Key, mut dots: VersionVector) -> VersionVector {
        let of_requests = self.puts.states_of(key).chain(self.gets.states_of(key));
        let of_repairs = [self.handoff.state_of(key), self.rebuilder.state_of(key)];
        for state in of_requests.chain(of_repairs.into_iter().flatten()) {
            dots.join(&state.dots());
        }
        dots
    }

    /// Answers the history check `op` of `asker`, which may be this node.
    pub(super) fn on_durable_dots(
        &mut self,
        cx: &mut Cx,
        asker: NodeId,
        op: OpId,
        dots: Option<VersionVector>,
    ) {
        if asker == cx.me() {
            let checked = self.history_checks.on_reply(cx, asker, op, dots);
            self.on_history_checked(cx, checked);
        } else {
            CopyChecks::answer(cx, asker, op, dots);
        }
    }

    pub(super) fn on_history_checked(&mut self, cx: &mut Cx, checked: Option<(Caller, PutRequest)>) {
        if let Some((caller, put)) = checked {
            self.puts.start(cx, caller, put);
        }
    }

    pub(super) fn on_own_copy(&mut self, cx: &mut Cx, op: OpId, copy: Option<Siblings>) {
        let checked = self.copy_checks.on_copy(cx, op, copy);
        self.on_copy_checked(cx, checked);
    }

    pub(super) fn on_copy_checked(&mut self, cx: &mut Cx, checked: Option<CheckedCopy>) {
        match checked {
            Some(copy) if copy.is_current => self.puts.start(cx, copy.caller, copy.put),
            Some(copy) => self.read_before_change(cx, copy.caller, copy.put),
            None => {}
        }
    }

    /// Starts the get that updates this node's copy before `put`.
    fn read_before_change(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let give_up_at = cx.time() + time_for_read(cx, &put);
        let waiting = ConditionalPut::new(caller, ReadPurpose::CatchUp { began_at: cx.time() }, put.clone());
        if self.read_for_put(cx, waiting, give_up_at).is_err() {
            self.change_after_read(cx, caller, put, &Siblings::default());
        }
    }

    /// Reads R homes for an operation that removes something that this node has not found, and then tries the
    /// operation again.
    pub(super) fn read_for_refused_put(&mut self, cx: &mut Cx, caller: Caller, put: &PutRequest) {
        let waiting = ConditionalPut::new(caller, ReadPurpose::Refused, put.clone());
        if let Err(error) = self.read_for_put(cx, waiting, put.expires_at) {
            self.fail_unread_change(cx, caller, put, error);
        }
    }

    /// Fails an operation with the error of its get. "No such element" could be wrong, and the client would
    /// conclude that there is nothing to remove.
    pub(super) fn fail_unread_change(
        &self,
        cx: &mut Cx,
        caller: Caller,
        put: &PutRequest,
        error: ClientError,
    ) {
        let mut put = put.clone();
        put.may_be_applied = put.may_be_applied || self.puts.knows(&put);
        put.refuse(cx, caller, error);
    }

    /// Starts the get that must come before a put. It uses the default R, except for a condition.
    pub(super) fn read_for_put(
        &mut self,
        cx: &mut Cx,
        waiting: ConditionalPut,
        expires_at: Instant,
    ) -> Result<(), ClientError> {
        let key = waiting.put.key.clone();
        // While N is being raised, a get has fewer homes than a put.
        let n = waiting.put.needs.n.min(cx.props_of_get(&key).n);
        let mut options = ReadOptions {
            n: Some(n),
            // A fallback may have only the latest updates, so it cannot confirm that an element is missing.
            sloppy: !matches!(waiting.purpose, ReadPurpose::Refused),
            ..ReadOptions::default()
        };
        if matches!(waiting.purpose, ReadPurpose::Condition) {
            let at_most_majority = |count: u8| Quorum::Count(count.min(n / 2 + 1));
            let put = waiting.put.needs;
            options.r = at_most_majority(put.total.max(put.homes));
            options.pr = Some(at_most_majority(put.homes_min()));
            options.node_confirms = Some(0);
            options.notfound_ok = Some(true);
        }
        let needs = GetNeeds::of(&options, &cx.props_of_get(&key)).map_err(ClientError::Invalid)?;

        self.gets.admit(cx, &key, needs.needs)?;
        self.gets
            .start(cx, GetCaller::Put(Box::new(waiting)), key, needs, expires_at);
        Ok(())
    }

    pub(super) fn on_get_result(&mut self, cx: &mut Cx, checked: Option<GetResult>) {
        let (conditional, result, replies) = match checked {
            Some(GetResult::Put(conditional, result, replies)) => (conditional, result, replies),
            Some(GetResult::Listing(op, result, bytes)) => {
                return self.listings.on_read(cx, op, result, bytes);
            }
            None => return,
        };
        let ConditionalPut {
            caller,
            purpose,
            mut put,
        } = *conditional;

        // Even a get that has failed may have heard the one home that has the key.
        if matches!(purpose, ReadPurpose::Refused | ReadPurpose::CatchUp { .. }) {
            self.merge_replies(cx, &put.key, &replies);
        }

        match (purpose, result) {
            (ReadPurpose::Condition, Ok(_)) => self.put_if(cx, caller, put, &replies),
            (ReadPurpose::Touch(expiry), Ok(read)) => self.renew(cx, caller, put, read, &replies, expiry),
            (ReadPurpose::Condition | ReadPurpose::Touch(_), Err(error)) => {
                self.fail_unread_change(cx, caller, &put, error);
            }
            (ReadPurpose::Refused, Err(error)) => self.fail_unread_change(cx, caller, &put, error),
            // The read failed while this node was cut off. Its copy is probably stale and the homes are about
            // to be reachable again, so repeat the read. But only once: over a one-way link,
            // the node always seems to have just reconnected, and the reads would leave no time to write.
            (ReadPurpose::CatchUp { began_at }, Err(_))
                if cx.env.liveness.rejoined_at > Some(began_at) && !put.has_repeated_read =>
            {
                put.has_repeated_read = true;
                self.coordinate(cx, caller, put);
            }
            (_, Err(_)) if let Some(error) = too_few_nodes(cx, &put) => put.refuse(cx, caller, error),
            _ => self.change_after_read(cx, caller, put, &replies),
        }
    }

    pub(super) fn merge_replies(&mut self, cx: &mut Cx, key: &Key, replies: &Siblings) {
        if replies.is_empty() {
            return;
        }
        cx.merge(key.clone(), replies.clone(), None, UpdateWaiter::Ignored);
        if !cx.is_home(key) {
            // If the operation is rejected, this copy gets no hint.
            self.schedule_handoff(cx, key);
        }
    }

    /// Applies an operation to this node's copy, into which the `replies` to a get have been merged.
    pub(super) fn change_after_read(
        &mut self,
        cx: &mut Cx,
        caller: Caller,
        mut put: PutRequest,
        replies: &Siblings,
    ) {
        // The store rejects the removal of a missing element, but would silently leave a flag as it is.
        if let WriteContent::Changed(mutation) = &put.write.value
            && !put.has_read
            && mutation.disables_unseen_flag(replies)
            && !put.write.was_applied_to(replies)
        {
            put.has_read = true;
            self.read_for_refused_put(cx, caller, &put);
        } else {
            self.puts.start(cx, caller, put);
        }
    }
}

/// Returns an error if too few nodes are up for W. The client would retry the operation elsewhere, and the other
/// nodes would not learn for a long time that this one has applied it too, to a copy that may be stale.
fn too_few_nodes(cx: &Cx, put: &PutRequest) -> Option<ClientError> {
    let needed = put.needs.total;
    let up = cx.env.cluster.active().filter(|member| !cx.is_down(*member));
    let got = up.take(needed.into()).count() as u8;
    let quorum = QuorumKind::W;
    (got < needed).then_some(ClientError::QuorumUnmet { quorum, needed, got })
}

/// Returns how long the read before a change may take. The put can continue without it, so it keeps at least
/// half of the time.
fn time_for_read(cx: &Cx, put: &PutRequest) -> Duration {
    let left = put.expires_at.since(cx.time());
    if cx.is_home(&put.key) {
        return left / 2;
    }

    // The write will wait once more for each node that has ignored the offer of this put.
    let silent_peers = cx.env.liveness.silent_peers();
    let for_write = cx.env.config.replica_timeout.saturating_mul(silent_peers);
    match left.checked_sub(for_write) {
        Some(spare) => (spare * 3 / 4).min(left / 2),
        None => left / 2,
    }
}
