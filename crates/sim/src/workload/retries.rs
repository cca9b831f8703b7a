//! What a client does when an attempt fails, or when it crashes during one.

use cartwheel_check::Outcome;
use cartwheel_core::ClientError;

use super::AttemptFailure;
use super::client::{NextStep, PendingRequest};
use super::clients::Clients;
use crate::scenario::counter::Counter;
use crate::scenario::{Routing, Span};
use crate::util::index::{ClientIndex, NodeIndex};

/// Without `backoff_max`, the backoff limit grows to this multiple of its first value: five doublings.
const BACKOFF_GROWTH_MAX: u64 = 32;

impl Clients {
    /// Crashes `client`, which forgets everything except its request. Returns the time until it restarts, in
    /// nanoseconds.
    pub fn on_crash(&mut self, client: ClientIndex) -> u64 {
        let state = &mut self.clients[client];
        state.memory.clear();
        let Some(pending) = &mut state.pending else {
            return 0;
        };
        let Some(crash) = pending.crash.take() else {
            return 0;
        };

        pending.maybe_done = true;
        pending.attempt_number = None;
        pending.repetitions += 1;
        // The client's downtime does not count towards the request's latency.
        pending.down_ns += crash.lasts.ns();
        pending.node = NodeIndex::from_number(crash.node);
        pending.first_node = pending.node;
        pending.moves = 0;
        pending.sent_ns += crash.after.ns() + crash.lasts.ns();

        self.log.begin_attempt(client, pending.node, pending.sent_ns);
        self.statistics.on_sent(client, pending.key, pending.sent_ns);
        self.truth.mark_repeated(pending.request);
        self.statistics.count(Counter::ClientCrashes);
        crash.lasts.ns()
    }

    /// Records that the response which `client` is about to get rules out any effect of its attempt.
    pub(crate) fn note_not_applied(&mut self, client: ClientIndex) {
        if let Some(pending) = &mut self.clients[client].pending {
            pending.is_not_applied = true;
        }
    }

    /// Retries the request at the next node, or gives up.
    pub(super) fn on_failure(
        &mut self,
        client: ClientIndex,
        now_ns: u64,
        failure: &AttemptFailure,
    ) -> NextStep {
        // A delete without a context repeats its read with R = 1 if at least one node has responded.
        let may_be_lenient = self.is_blind_delete(client)
            && matches!(
                failure,
                AttemptFailure::Error(ClientError::QuorumUnmet { got: 1.., .. })
            );
        let Some(PendingRequest {
            first_node,
            moves,
            key,
            attempts,
            ..
        }) = self.clients[client].pending
        else {
            return NextStep::Rest;
        };
        let next_node = self
            .router
            .node_of_retry(client, self.key(key), first_node, moves + 1);
        let backoff_ns = self.draw_backoff_ns(client, attempts);

        let Some(pending) = &mut self.clients[client].pending else {
            return NextStep::Rest;
        };
        let is_not_applied = std::mem::take(&mut pending.is_not_applied);
        if may_be_lenient && !pending.is_lenient && pending.action.is_read() {
            pending.is_lenient = true;
            pending.repetitions += 1;
            return NextStep::Ask(self.ask(client));
        }

        let is_maybe_done = !is_not_applied && failure.is_maybe_done();
        pending.maybe_done |= is_maybe_done;
        let outcome = if is_maybe_done {
            Outcome::Unknown
        } else {
            Outcome::Refused
        };
        self.log.end_attempt(client, now_ns, outcome);

        // The run does not wait for a client that backs off far beyond `duration`.
        let is_too_late = backoff_ns > 0 && now_ns.saturating_add(backoff_ns) > self.schedule.last_start_ns();
        let has_unmet_condition = matches!(failure, AttemptFailure::Error(ClientError::Unfit(_)));
        if pending.attempts > self.spec.retries || is_too_late || has_unmet_condition {
            return self.end_request(client, now_ns, Err(failure));
        }

        if pending.maybe_done {
            self.truth.mark_repeated(pending.request);
        }

        // If a write may have been applied, Cartwheel's own clients retry it at the same node, which
        // recognizes the retry. If they number their attempts, they do so only once and then move on, because
        // that node may be cut off.
        let stays = self.spec.routing == Some(Routing::Client)
            && is_maybe_done
            && !pending.action.is_read()
            && pending.attempt_number.unwrap_or(0) == 0;
        if !stays {
            pending.node = next_node;
            pending.moves += 1;
        }

        if is_maybe_done && let Some(number) = &mut pending.attempt_number {
            *number += 1;
            // A numbered ID must serve only one write, so no later write may reuse it.
            if self.last_write_id == Some(pending.sent_id) {
                self.last_write_id = None;
            }
        }

        pending.attempts += 1;
        pending.sent_ns = now_ns.saturating_add(backoff_ns);
        self.log.begin_attempt(client, pending.node, pending.sent_ns);
        self.clients[client].backoff_ns = backoff_ns;
        NextStep::Ask(self.ask(client))
    }

    /// Samples the delay before retry number `retry` (from 1), using exponential backoff with full jitter.
    fn draw_backoff_ns(&self, client: ClientIndex, retry: u32) -> u64 {
        let Some(first_ns) = self.spec.backoff.map(Span::ns) else {
            return 0;
        };

        let max_ns = self
            .spec
            .backoff_max
            .map_or(first_ns.saturating_mul(BACKOFF_GROWTH_MAX), Span::ns);
        let limit_ns = first_ns
            .saturating_mul(2_u64.saturating_pow(retry - 1))
            .min(max_ns);
        self.draws_of_visit(client, retry.into()).between(0, limit_ns)
    }

    /// Returns how many nanoseconds `client` waits before sending the request that [`Self::on_response`] has
    /// just returned.
    pub fn take_backoff_ns(&mut self, client: ClientIndex) -> u64 {
        std::mem::take(&mut self.clients[client].backoff_ns)
    }
}
