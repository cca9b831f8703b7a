//! Client support for a store without siblings, where a put after a read is a compare-and-set that is retried
//! on conflict.

use cartwheel_check::{Outcome, WriteId};
use cartwheel_core::Answer;
use cartwheel_core::version::Value;

use super::client::{Action, PendingWrite};
use super::clients::Clients;
use crate::scenario::{KindSpec, RequestSpec};
use crate::util::index::{ClientIndex, KeyIndex};

/// The maximum number of earlier writes to its key that a write's ground truth lists. Memory use would
/// otherwise be quadratic.
const KNOWN_WRITES_MAX: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Put {
    pub write: WriteId,
    pub value: Value,
    pub condition: PutCondition,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum PutCondition {
    Overwrites,
    /// The key must have the value of this write, or must never have been written.
    Replaces(Option<WriteId>),
}

impl PutCondition {
    pub fn admits(self, present: Option<WriteId>) -> bool {
        match self {
            Self::Overwrites => true,
            Self::Replaces(expected) => expected == present,
        }
    }
}

impl Clients {
    /// Switches to compare-and-set. A put without a read then overwrites the value, except for a cart or a
    /// counter, which would lose its items.
    pub(crate) fn expect_no_siblings(&mut self) {
        self.keeps_one_value = !matches!(self.spec.kind, KindSpec::Cart { .. } | KindSpec::Counters { .. });
        self.has_compare_and_set = true;
        self.truth.horizon = Some(KNOWN_WRITES_MAX);
    }

    /// Returns the key of the pending request of `client`, and its put unless it is a get.
    pub(crate) fn key_and_put(&self, client: ClientIndex) -> (KeyIndex, Option<Put>) {
        let pending = self.clients[client]
            .pending
            .as_ref()
            .expect("the client has a pending request");
        let Action::Writing(write) = &pending.action else {
            return (pending.key, None);
        };

        let put = Put {
            write: write.id,
            value: write.value.clone(),
            condition: self.condition(client, write),
        };
        (pending.key, Some(put))
    }

    pub(super) fn condition(&self, client: ClientIndex, write: &PendingWrite) -> PutCondition {
        let has_read = self.clients[client]
            .plan
            .as_ref()
            .is_some_and(|plan| self.reads_first(plan.does));
        if self.has_compare_and_set && (has_read || !self.keeps_one_value) {
            PutCondition::Replaces(write.seen.writes.first().copied())
        } else {
            PutCondition::Overwrites
        }
    }

    /// Replaces the put of `client` with one that applies its change to `present`. The metrics count both as
    /// attempts of one request.
    pub(crate) fn on_conflict(&mut self, client: ClientIndex, now_ns: u64, present: &Answer) {
        let refused = self.clients[client]
            .pending
            .take()
            .expect("the client has a pending request");
        self.statistics.record_conflict();
        self.transcribe_response(client, now_ns, Outcome::Refused, Some(&present.siblings));
        self.log.end_attempt(client, now_ns, Outcome::Refused);
        self.log.end_write(client);

        // Follow the plan without consuming random numbers, so that later visits are the same as in a run
        // without conflicts.
        let stream = self.clients[client].stream.clone();
        let was_scripted = std::mem::replace(&mut self.scripted, true);
        let action = Action::Writing(self.decide(client, refused.key, present));
        self.clients[client].stream = stream;
        self.scripted = was_scripted;

        let node = refused.node.number();
        let request = RequestSpec {
            node,
            strict: false,
            primary: false,
            crash: None,
        };
        self.start_request(client, refused.key, refused.began_ns, now_ns, action, request);

        let pending = self.clients[client]
            .pending
            .as_mut()
            .expect("the request has begun");
        pending.first_sent_ns = refused.first_sent_ns;
        pending.down_ns = refused.down_ns;
        pending.repetitions = refused.attempts + refused.repetitions;
    }
}
