//! Carries the requests of clients to the nodes, and their responses back.

use cartwheel_core::id::CallId;
use cartwheel_core::ring::Ring;
use cartwheel_core::{Answer, ClientError, ClientOp, ClientRequest, Event as CoreEvent, Input, Key, Needs};

use super::event_seeds::{EventPlace, EventSeed, Subject};
use super::workload::{AttemptFailure, NextStep, OutgoingRequest};
use super::{Event, Simulator};
use crate::scenario::{Counter, Span};

#[derive(Clone, Debug)]
pub(super) struct Call {
    pub client: usize,
    pub node: u32,
    pub key: Key,
    /// A write needs this quorum, according to the properties that its node knew when it arrived.
    pub needs: Option<Needs>,
    /// The ring that the node knew when a write arrived.
    pub ring: Option<Ring>,
    /// The nodes that were asked to coordinate a write of the key meanwhile.
    pub offered_to: Vec<u32>,
    /// The nodes that have refused a hint for the key meanwhile.
    pub without_room: Vec<u32>,
    /// This is true if a node has refused a write of the key meanwhile, because of the size of its siblings.
    pub has_met_size_limit: bool,
    pub has_reached_node: bool,
    /// The client gives up at this time if the node is paused.
    pub expires_ns: u64,
    /// The random numbers of the response are derived from this seed of the request.
    pub seed: EventSeed,
}

impl Simulator<'_> {
    /// `None`: the connection breaks, which also takes a while to notice.
    pub(super) fn respond(&mut self, call: CallId, result: Option<Result<Answer, ClientError>>) {
        let Some(&Call { seed, client, node, expires_ns, .. }) = self.calls.get(&call) else {
            return self.on_final_read(call, result);
        };
        let seed = self.event_seeds.reply_seed(self.now, seed, u8::from(result.is_some()));
        if let [_, true] = self.network.cuts_off(client, node) {
            return self.lose_client_message(call, expires_ns);
        }
        let [_, distance] = self.network.sites.round_trip(client, node as usize);
        let at = self.now + self.scenario.network.client_latency().sample_with(distance, &mut seed.draws());
        self.queue.push(at, Event::Response { call, result });
    }

    pub(super) fn send_request(&mut self, client: usize, ask: OutgoingRequest) -> CallId {
        let call = self.next_call();
        let node = ask.node as u32;
        let seed = self.event_seeds.seed(self.now, EventPlace::Request { node }, Subject::key(&ask.key));
        let [distance, _] = self.network.sites.round_trip(client, ask.node);
        let arrives_ns =
            self.now + self.scenario.network.client_latency().sample_with(distance, &mut seed.draws());
        // The client of an application has its own timeouts.
        let from_ns =
            if self.host.is_some() { arrives_ns.max(self.scenario.duration.ns()) } else { arrives_ns };
        let expires_ns = self.call_expires_ns(from_ns, ask.timeout);
        self.calls.insert(
            call,
            Call {
                client,
                node,
                key: ask.key.clone(),
                needs: None,
                ring: None,
                offered_to: Vec::new(),
                without_room: Vec::new(),
                has_met_size_limit: false,
                has_reached_node: false,
                expires_ns,
                seed,
            },
        );
        let timeout = ask.timeout.map(Span::duration);
        let request = ClientRequest { call, request: ask.request, key: ask.key, op: ask.op, timeout };
        self.record(|recorder, snapshot| recorder.record_request(snapshot, client, node, &request));
        if let Some(after) = ask.crash_after {
            self.schedule(after.ns(), Event::ClientCrash { call });
        }
        if let [true, _] = self.network.cuts_off(client, node) {
            self.lose_client_message(call, expires_ns);
            return call;
        }
        self.queue.push(arrives_ns, Event::Request { node, request: Box::new(request) });
        if self.processes[node as usize].paused_until_ns > self.now {
            self.queue.push(expires_ns, Event::ClientTimeout { call });
        }
        call
    }

    /// The client notices nothing, and waits until its attempt expires. If its timeout is long, it gives up a usual timeout after
    /// all faults have ended, as a connection does that has lost its packets.
    fn lose_client_message(&mut self, call: CallId, expires_ns: u64) {
        self.record(|recorder, _| recorder.record_lost_client_message(call));
        self.count(Counter::ClientMessagesLost);
        let latest_ns = self.call_expires_ns(self.scenario.duration.ns(), None);
        self.queue.push(expires_ns.min(latest_ns).max(self.now), Event::ClientTimeout { call });
    }

    /// Removes a call whose client does not wait for the response. Its node may still work on it.
    pub(super) fn abandon_call(&mut self, call: CallId) -> Option<usize> {
        let Call { client, .. } = self.calls.remove(&call)?;
        self.note_abandoned_attempt(client);
        Some(client)
    }

    fn note_abandoned_attempt(&mut self, client: usize) {
        let timeout_ns = self.clients.ask(client).timeout.map_or(0, Span::ns);
        self.checkpoints.abandoned_ns_max = self.checkpoints.abandoned_ns_max.max(timeout_ns);
    }

    /// After its restart, the client repeats the request.
    pub(super) fn crash_client(&mut self, call: CallId) {
        let Some(client) = self.abandon_call(call) else { return };
        self.record(|recorder, snapshot| recorder.record_client_crash(snapshot, call));
        let downtime = self.clients.on_crash(client);
        self.schedule(downtime, Event::ClientRestart { client });
    }

    pub(super) fn on_request(&mut self, node: u32, request: ClientRequest) {
        if self.processes[node as usize].node.is_none() {
            return self.break_connection(request.call);
        }
        if let Some(call) = self.calls.get_mut(&request.call) {
            call.has_reached_node = true;
            if let ClientOp::Put { options, .. } | ClientOp::Update { options, .. } = &request.op
                && let Some(status) = self.processes[node as usize].status()
            {
                call.needs = Needs::of_write(options, &status.effective_props_of_key(&request.key)).ok();
                call.ring = Some(status.cluster().ring.clone());
            }
        }
        self.processes[node as usize].client_requests += 1;
        self.handle(node, Input::Client(request));
    }

    /// Notes for the running writes of a key which nodes deal with them.
    pub(super) fn observe_writes(&mut self, node: u32, event: &CoreEvent) {
        let (CoreEvent::Forwarded { key, .. }
        | CoreEvent::HintRefused { key, .. }
        | CoreEvent::SiblingRefused { key, .. }) = event
        else {
            return;
        };
        let is_write_of_key = |call: &&mut Call| call.needs.is_some() && call.key == *key;
        for call in self.calls.values_mut().filter(is_write_of_key) {
            match event {
                CoreEvent::Forwarded { to, .. } if call.node == node => call.offered_to.push(to.0 as u32),
                CoreEvent::HintRefused { .. } => call.without_room.push(node + 1),
                CoreEvent::SiblingRefused { .. } => call.has_met_size_limit = true,
                _ => {}
            }
        }
    }

    /// Call this if the node of `call` is down.
    pub(super) fn break_connection(&mut self, call: CallId) {
        self.record(|recorder, snapshot| recorder.record_broken_connection(snapshot, call));
        self.respond(call, None);
    }

    pub(super) fn on_response(&mut self, call: CallId, result: Option<Result<Answer, ClientError>>) {
        self.record(|recorder, snapshot| recorder.record_response(snapshot, call, result.as_ref()));
        let id = call;
        let Some(call @ Call { client, has_reached_node, .. }) = self.calls.remove(&id) else { return };
        if self.host.is_some() {
            return self.end_application_call(id, &call, AttemptFailure::of(result, has_reached_node), false);
        }
        match &result {
            Some(Err(error)) => self.explain_failure(&call, Some(error)),
            None if has_reached_node => {
                self.note_abandoned_attempt(client);
                self.explain_failure(&call, None);
            }
            _ => {}
        }
        if let (Some(Ok(_)), Some(began)) = (&result, self.clients.waiting_since(client)) {
            self.timeline.record_request(self.now, self.now - began);
        }
        let next = self.clients.on_response(client, self.now, result, has_reached_node);
        self.schedule_client(client, next);
    }

    pub(super) fn schedule_client(&mut self, client: usize, next: NextStep) {
        self.measure_finished_request();
        match next {
            NextStep::Ask(ask) => _ = self.send_request(client, ask),
            NextStep::Think(pause) => self.schedule(pause, Event::Visit { client }),
            NextStep::Rest => {}
        }
    }
}
