//! The plan of each visit, chosen at random or listed in the scenario. Choices are recorded, so that the run
//! can be expanded into explicit steps.

use cartwheel_core::Answer;
use cartwheel_core::version::Siblings;

use super::clients::Clients;
use crate::scenario::{
    ArrivalSpec, ContextSpec, CrashSpec, Latency, Probability, RequestSpec, Span, UnusualVisit, VisitAction,
    VisitSpec,
};
use crate::streams::{Draws, Stream, mix};
use crate::util::index::{ClientIndex, KeyIndex, NodeIndex};

/// The delay between a request and the crash of its client, if it crashes.
const CRASH_AFTER: Latency = Latency::Exponential {
    min: Span::from_ns(0),
    mean: Span::from_ms(2),
};

impl Clients {
    /// Chooses the key and action of a visit. Choices that depend on the value are made after reading it.
    pub(super) fn draw_visit(&mut self, client: ClientIndex, now_ns: u64) -> VisitSpec {
        let stream = &mut self.clients[client].stream;
        let mut key = self.keyspace.choose(stream);
        if happens(stream, self.spec.requests.blind_delete) {
            self.clients[client].unusual.context = ContextSpec::None;
            return plain_visit(client, now_ns, key as u32, VisitAction::Delete);
        }

        let intent = self.spec.kind.intent(self.spec.delete, stream);
        if intent.inserts {
            key = self.keyspace.insert();
        }
        let reads = intent.reads.min((self.keyspace.existing() - key) as u32);
        VisitSpec {
            reads,
            ..plain_visit(client, now_ns, key as u32, intent.does)
        }
    }

    /// Returns the action of the visit of `client`: the one that the scenario lists, or else `drawn`.
    pub(super) fn choose_action(&mut self, client: ClientIndex, drawn: VisitAction) -> VisitAction {
        let is_blind_delete = self.is_blind_delete(client);
        let Some(plan) = &mut self.clients[client].plan else {
            return drawn;
        };
        if !self.scripted && plan.does.reads_first() && !is_blind_delete {
            plan.does = drawn;
        }
        plan.does
    }

    /// Returns the item that the visit of `client` removes: the one that the scenario lists, or else `drawn`.
    pub(super) fn choose_item(&mut self, client: ClientIndex, drawn: usize) -> usize {
        let Some(plan) = &mut self.clients[client].plan else {
            return drawn;
        };
        if !self.scripted {
            plan.item = if plan.does == VisitAction::Remove {
                drawn as u32
            } else {
                0
            };
            return drawn;
        }
        plan.item as usize
    }

    /// Returns how `client` sends its next request: as the scenario lists it, or else chosen at random.
    pub(super) fn choose_request(&mut self, client: ClientIndex, is_read: bool) -> RequestSpec {
        let plan = self.clients[client].plan.as_ref();
        if (self.scripted || self.clients[client].is_loading)
            && let Some(VisitSpec { read, write, .. }) = plan
            && let Some(listed) = if is_read { *read } else { write.or(*read) }
        {
            return listed;
        }

        // A scenario may list a delete with only a `read`, whose settings then also apply to its write.
        let is_listed_as_read =
            is_read || plan.is_some_and(|visit| visit.does.reads_first() && visit.read.is_none());
        let key = plan.map_or(KeyIndex::FIRST, |visit| KeyIndex::new(visit.cart));

        let bits = self.clients[client].stream.bits();
        let node = self.first_node(client, key, bits).number();
        let state = &mut self.clients[client];
        let strict = state.stream.happens(self.spec.strict.chance());
        let primary = state.stream.happens(self.spec.primary.chance());
        let crash = self.draw_crash(client, key);

        let state = &mut self.clients[client];
        let mix = &self.spec.requests;
        let timeout = mix
            .timeout
            .as_ref()
            .map(|timeout| Span::from_ns(timeout.sample(&mut state.stream)));
        if is_read {
            state.unusual.read_timeout = timeout;
        } else {
            state.unusual.write_timeout = timeout;
            state.unusual.reuse_id = happens(&mut state.stream, mix.reuse_id);
        }

        let drawn = RequestSpec {
            node,
            strict,
            primary,
            crash,
        };
        if let Some(plan) = &mut state.plan {
            if is_listed_as_read {
                plan.read = Some(drawn);
            } else {
                plan.write = Some(drawn);
            }
        }
        drawn
    }

    fn first_node(&self, client: ClientIndex, key: KeyIndex, bits: u64) -> NodeIndex {
        self.router
            .first_node(client, self.key(key), self.clients[client].last_node, bits)
    }

    /// Returns random numbers that depend only on the current visit, so that a scenario that lists it gets
    /// the same ones.
    pub(super) fn draws_of_visit(&self, client: ClientIndex, purpose: u64) -> Draws {
        let state = &self.clients[client];
        let (at_ns, key) = state
            .plan
            .as_ref()
            .map_or((0, 0), |visit| (visit.at.ns(), visit.cart));
        let is_for_any_client = state.is_loading || matches!(self.spec.arrivals, ArrivalSpec::Open { .. });
        let subject = if is_for_any_client {
            key.into()
        } else {
            u64::from(client.index())
        };
        Draws::from([subject, at_ns, purpose].into_iter().fold(self.seed, mix))
    }

    /// Decides whether `client` crashes during its next request, and at which node it retries afterwards.
    fn draw_crash(&mut self, client: ClientIndex, key: KeyIndex) -> Option<CrashSpec> {
        let outages = &mut self.clients[client].outages;
        if !outages.happens(self.spec.crash.chance()) {
            return None;
        }

        let after = Span::from_ns(CRASH_AFTER.sample(outages));
        let lasts = Span::from_ns(self.spec.restart_after.sample(outages));
        let bits = outages.bits();
        let node = self.first_node(client, key, bits).number();
        Some(CrashSpec { after, lasts, node })
    }

    /// Returns all visits that the clients have started, in the form in which a scenario lists them.
    pub fn visits(&self) -> Vec<VisitSpec> {
        self.visit_log.visits(&self.clients)
    }

    /// Returns what was unusual about [these visits](Self::visits).
    pub(crate) fn unusual_visits(&self) -> Vec<UnusualVisit> {
        self.visit_log.unusual_visits(&self.clients)
    }

    /// Returns whether the current visit of `client` is a delete without a context.
    pub(super) fn is_blind_delete(&self, client: ClientIndex) -> bool {
        self.clients[client].unusual.context == ContextSpec::None
    }
}

pub(super) fn plain_visit(client: ClientIndex, now_ns: u64, key: u32, does: VisitAction) -> VisitSpec {
    let at = Span::from_ns(now_ns);
    let client = client.number();
    VisitSpec {
        at,
        client,
        cart: key,
        does,
        item: 0,
        reads: 1,
        read: None,
        write: None,
    }
}

/// The choice of the read whose context a write carries: that of its own visit, an earlier one, or one of
/// another key.
impl Clients {
    /// Returns the read that `client` uses instead of `read`, with its time, if the visit has a stale or
    /// foreign context.
    pub(super) fn choose_other_read(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        read: &Answer,
        read_ns: u64,
    ) -> Option<(Answer, u64)> {
        let state = &mut self.clients[client];
        let mix = &self.spec.requests;
        let visit = &mut state.unusual;
        if !self.scripted && visit.context == ContextSpec::Read {
            if happens(&mut state.stream, mix.stale_context) {
                visit.context = ContextSpec::Stale;
            } else if happens(&mut state.stream, mix.foreign_context) {
                visit.context = ContextSpec::Foreign;
            }
        }

        let other = match visit.context {
            ContextSpec::Read | ContextSpec::None => None,
            ContextSpec::Stale => state.earlier_reads.remove(&key),
            // Contexts pass only to keys with higher numbers. If one came back to its own key inside another
            // context, it would legitimately supersede versions that its client never saw.
            ContextSpec::Foreign => {
                // `extract_if` is lazy, so this removes only the read of the lowest key.
                let lowest = state.earlier_reads.extract_if(..key, |_, _| true).next();
                lowest.map(|(_, (other, at_ns))| (without_versions(other), at_ns))
            }
        };

        if self.scripted || mix.stale_context.value() + mix.foreign_context.value() > 0.0 {
            state
                .earlier_reads
                .entry(key)
                .or_insert_with(|| (read.clone(), read_ns));
        }
        other
    }
}

/// Removes the versions from `answer`, but keeps its context.
fn without_versions(answer: Answer) -> Answer {
    Answer {
        siblings: Siblings::default(),
        seen: Some(answer.context()),
        ..answer
    }
}

/// Consumes no random number if the probability is 0, so that a disabled setting does not change the run of a
/// seed.
pub(super) fn happens(stream: &mut Stream, probability: Probability) -> bool {
    probability.value() > 0.0 && stream.happens(probability.chance())
}
