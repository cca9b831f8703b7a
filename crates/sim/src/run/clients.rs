//! Delivery of client requests and listings to the nodes, and of their responses to the clients.

pub mod application;
pub(crate) mod calls;
mod failures;
pub(super) mod listings;
mod preload;

use cartwheel_core::id::CallId;
use cartwheel_core::listing::{ListingOp, ListingRequest, Query};
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientError, ClientOp, ClientRequest, Input, Quorum};

use self::application::CallEnd;
use self::calls::{Call, call_expires_ns};
use super::Simulator;
use crate::report::Feature;
use crate::scenario::Span;
use crate::scenario::counter::Counter;
use crate::util::index::{ClientIndex, NodeIndex};
use crate::workload::{AttemptFailure, NextStep, OutgoingRequest};
use crate::world::event_queue::Event;
use crate::world::event_queue::event_seeds::{EventPlace, Subject};

impl Simulator<'_> {
    pub fn begin_visit(&mut self, client: ClientIndex) {
        let now_ns = self.queue.now();
        let may_begin = self.queue.is_fault_phase() || self.clients.has_late_visit(client, now_ns);
        if self.host.is_some() {
            if may_begin {
                self.begin_application_visit(client);
            }
            return;
        }
        if !may_begin {
            self.clients
                .end_visits(client, now_ns, &mut |row| self.audience.emit_operation(|| row));
            return;
        }

        if self.clients.router.are_members_due(now_ns) {
            self.clients.learn_members(self.nodes.members());
        }
        if self.clients.router.is_ring_due(now_ns) {
            self.clients.learn_ring(&self.nodes.latest_ring());
        }
        let request = self.clients.begin(client, now_ns);
        self.send_request(client, request);
        self.add_needed_clients();
    }

    pub fn add_needed_clients(&mut self) {
        while let Some((client, next)) = self.clients.add_client(self.queue.now()) {
            self.record(|recorder, _| recorder.add_client());
            self.schedule_client(client, next);
        }
    }

    pub fn send_request(&mut self, client: ClientIndex, ask: OutgoingRequest) -> CallId {
        let call = self.calls.next_id();
        let node = ask.node;
        let seed = self
            .queue
            .seed(EventPlace::Request { node }, Subject::key(&ask.key));
        let arrives_ns = self.queue.now() + self.network.request_latency_ns(client, node, &mut seed.draws());

        // An application's client has its own timeouts.
        let from_ns = if self.host.is_some() {
            arrives_ns.max(self.scenario.duration.ns())
        } else {
            arrives_ns
        };
        let expires_ns = call_expires_ns(self.scenario, from_ns, ask.timeout);
        self.calls.insert(
            call,
            Call {
                client,
                node,
                key: ask.key.clone(),
                needs: None,
                ring: None,
                metadata: None,
                is_get: matches!(ask.op, ClientOp::Get(_)),
                is_delete: matches!(
                    ask.op,
                    ClientOp::Put {
                        value: Value::Tombstone,
                        ..
                    }
                ),
                sent_ns: self.queue.now(),
                concurrent: self.calls.count(),
                has_reached_node: false,
                is_not_applied: false,
                expires_ns,
                seed,
            },
        );

        let timeout = ask.timeout.map(Span::duration);
        let request = ClientRequest {
            call,
            request: ask.request,
            key: ask.key,
            op: ask.op,
            timeout,
        };
        self.record(|recorder, snapshot| recorder.record_request(snapshot, client, node, &request));
        if let Some(after) = ask.crash_after {
            self.queue.schedule(after.ns(), Event::ClientCrash { call });
        }
        self.carry_request(client, node, request, arrives_ns, expires_ns);
        call
    }

    fn carry_request(
        &mut self,
        client: ClientIndex,
        node: NodeIndex,
        request: ClientRequest,
        arrives_ns: u64,
        expires_ns: u64,
    ) {
        let call = request.call;
        let [is_request_lost, _] = self.network.cuts_off(client, node);
        if is_request_lost {
            self.lose_client_message(call, expires_ns);
            return;
        }
        self.queue.schedule_at(
            arrives_ns,
            Event::Request {
                node,
                request: Box::new(request),
            },
        );

        // A running node reports a timeout itself, but a paused one cannot.
        if self.nodes[node].downtime.paused_until_ns > self.queue.now() {
            self.queue.schedule_at(expires_ns, Event::ClientTimeout { call });
        }
    }

    pub fn on_request(&mut self, node: NodeIndex, request: ClientRequest) {
        if self.nodes[node].node.is_none() {
            self.break_connection(request.call);
            return;
        }

        // After a pause, a real node checks whether the client of a write has disconnected.
        let is_abandoned = self.nodes[node].downtime.paused_until_ns == self.queue.now()
            && self.calls.get(request.call).is_none()
            && !self.ledger.awaits(request.call);
        if is_abandoned && !matches!(request.op, ClientOp::Get(_)) {
            return;
        }

        if let Some(call) = self.calls.get_mut(request.call) {
            call.has_reached_node = true;
        }
        self.note_demand(node, &request);
        if let Some(status) = self.nodes[node].status() {
            self.meter.features.on_request(status, &request);
        }
        if self.clients.statistics.is_measuring(self.queue.now()) {
            self.nodes[node].client_requests += 1;
        }

        self.handle(node, Input::Client(request));
    }

    /// Sends the response to `call`. `None` breaks the connection instead, which also takes time to reach the
    /// client.
    pub fn respond(&mut self, call: CallId, result: Option<Result<Answer, ClientError>>) {
        let has_succeeded = matches!(result, Some(Ok(_)));
        self.meter.features.on_response(call, has_succeeded);
        if self.ledger.awaits(call) {
            self.ledger.on_response(call, result);
            return;
        }

        let Some(&Call {
            seed,
            client,
            node,
            expires_ns,
            ..
        }) = self.calls.get(call)
        else {
            // No client is waiting, but this may be one of the simulator's own reads.
            let now_ns = self.queue.now();
            self.standstill.on_response(now_ns, call, result.as_ref());
            self.rest.pace.on_response(now_ns, call, has_succeeded);
            self.rest
                .final_reads
                .on_response(now_ns, &mut self.clients, call, result);
            return;
        };

        let seed = self.queue.reply_seed(seed, u8::from(result.is_some()));
        let [_, is_response_lost] = self.network.cuts_off(client, node);
        if is_response_lost {
            self.lose_client_message(call, expires_ns);
            return;
        }
        let latency_ns = self.network.response_latency_ns(client, node, &mut seed.draws());
        self.queue.schedule(latency_ns, Event::Response { call, result });
    }

    /// Passes a response to its client, if that is still waiting. `None` is a broken connection.
    pub fn on_response(&mut self, id: CallId, result: Option<Result<Answer, ClientError>>) {
        self.record(|recorder, snapshot| recorder.record_response_arrival(snapshot, id, result.as_ref()));
        let Some(call) = self.calls.remove(id) else {
            return;
        };
        let client = call.client;
        let has_reached_node = call.has_reached_node;

        if self.host.is_some() {
            let result = AttemptFailure::of(result, has_reached_node);
            self.end_application_call(id, &call, CallEnd::Completed(result));
            return;
        }

        match &result {
            Some(Ok(_)) => self.note_success(&call),
            Some(Err(error)) => self.note_failure(&call, Some(error)),
            None if has_reached_node => {
                self.note_abandoned_attempt(client);
                self.note_failure(&call, None);
            }
            None => {}
        }
        if let (Some(Ok(_)), Some(began)) = (&result, self.clients.waiting_since(client)) {
            self.meter
                .timeline
                .record_request(self.queue.now(), self.queue.now() - began);
        }

        if call.is_not_applied && result.is_some() {
            self.clients.note_not_applied(client);
        }
        let next = self
            .clients
            .on_response(client, self.queue.now(), result, has_reached_node);
        self.schedule_client(client, next);
    }

    pub fn schedule_client(&mut self, client: ClientIndex, next: NextStep) {
        self.measure_finished_request();
        match next {
            NextStep::Ask(ask) => match self.clients.take_backoff_ns(client) {
                0 => _ = self.send_request(client, ask),
                pause => self.queue.schedule(pause, Event::ClientRestart { client }),
            },
            NextStep::Think(pause) => self.queue.schedule(pause, Event::Visit { client }),
            NextStep::Rest => {}
        }
    }

    /// Breaks the connection of `call`, whose node is down.
    pub fn break_connection(&mut self, call: CallId) {
        self.record(|recorder, snapshot| recorder.record_broken_connection(snapshot, call));
        self.respond(call, None);
    }

    /// Drops a message between a client and a node. The client does not notice, and waits for its attempt to
    /// time out. If that timeout is long, it fails one default timeout after all faults have ended, like a
    /// connection whose packets were lost.
    fn lose_client_message(&mut self, call: CallId, expires_ns: u64) {
        self.record(|recorder, _| recorder.record_lost_client_message(call));
        self.meter.count(Counter::ClientMessagesLost);
        let latest_ns = call_expires_ns(self.scenario, self.scenario.duration.ns(), None);
        self.queue.schedule_at(
            expires_ns.min(latest_ns).max(self.queue.now()),
            Event::ClientTimeout { call },
        );
    }

    /// Crashes the client of `call`, which retries the request after it restarts.
    pub fn crash_client(&mut self, call: CallId) {
        let Some(client) = self.abandon_call(call) else {
            return;
        };
        self.record(|recorder, snapshot| recorder.record_client_crash(snapshot, call));
        let downtime = self.clients.on_crash(client);
        self.queue.schedule(downtime, Event::ClientRestart { client });
    }

    /// Removes a call whose client has stopped waiting. Its node may still be working on it.
    fn abandon_call(&mut self, call: CallId) -> Option<ClientIndex> {
        let Call { client, .. } = self.calls.remove(call)?;
        self.note_abandoned_attempt(client);
        Some(client)
    }

    fn note_abandoned_attempt(&mut self, client: ClientIndex) {
        let timeout_ns = self.clients.ask(client).timeout.map_or(0, Span::ns);
        self.checkpoints.note_abandoned_attempt(timeout_ns);
    }

    /// Times out an attempt, unless the client has received the response. The node may still execute the
    /// request, but the client ignores the response.
    pub fn expire_call(&mut self, call: CallId) {
        if self.host.is_some() {
            let Some(running) = self.calls.remove(call) else {
                return;
            };
            self.record(|recorder, snapshot| recorder.record_client_timeout(snapshot, call));
            self.end_application_call(call, &running, CallEnd::Abandoned);
            return;
        }

        let Some(client) = self.abandon_call(call) else {
            return;
        };
        self.record(|recorder, snapshot| recorder.record_client_timeout(snapshot, call));
        let timeout = ClientError::Timeout { needed: 1, got: 0 };
        let next = self
            .clients
            .on_response(client, self.queue.now(), Some(Err(timeout)), true);
        self.schedule_client(client, next);
    }

    fn measure_finished_request(&mut self) {
        let Some(request) = self.clients.statistics.take_finished() else {
            return;
        };

        let staleness = self
            .meter
            .measure_request(&mut self.clients, &self.oracle, &request);
        let missed = staleness.and_then(|staleness| staleness.oldest);
        self.oracle.evidence.request_samples.add(
            &self.scenario.expect,
            &self.clients,
            (self.queue.now(), &request),
            missed,
        );

        self.audience
            .emit_operation(|| self.clients.row(self.queue.now(), &request, staleness));
    }

    /// Starts the next listing of the fault phase, and schedules the one after it.
    pub fn begin_regular_listing(&mut self) {
        let Some(spec) = self.scenario.listing else { return };
        if !self.queue.is_fault_phase() {
            return;
        }
        self.queue.schedule(spec.every.ns(), Event::BeginListing);

        // The nodes take turns, and the query changes once each node has had it.
        let number = self.calls.listings.begun();
        let members = self.clients.router.members();
        let nodes = members.len() as u64;
        let node = members[(number % nodes) as usize];
        let call = self.calls.next_id();
        let mut query = listings::query(self.scenario, number / nodes);
        if number % 7 >= 5 {
            query = listings::by_index(query);
        }
        self.begin_listing(call, node, query, spec.pr.map(Quorum::Count));
    }

    /// Requests the next part of a listing, unless the node has restarted.
    pub fn continue_listing(&mut self, node: NodeIndex, start: u32, call: CallId) {
        if self.nodes[node].starts == start {
            self.handle(
                node,
                Input::Listing(ListingRequest {
                    call,
                    op: ListingOp::Next,
                }),
            );
        }
    }

    /// Starts the next listing of the final round, if none is running. Returns whether the final round is
    /// complete.
    pub fn finish_listings(&mut self) -> bool {
        if self.scenario.listing.is_none() {
            return true;
        }
        let Some(number) = self.calls.listings.next_final(self.scenario) else {
            return self.calls.listings.are_complete();
        };

        let nodes = self.nodes.serving();
        if let Some(node) = nodes.get(number as usize % nodes.len().max(1)) {
            // The node may reply immediately, so register the call first.
            let call = self.calls.next_id();
            self.calls.listings.set_final_call(call);
            self.begin_listing(call, *node, listings::query(self.scenario, number), None);
        }
        false
    }

    pub fn begin_listing(&mut self, call: CallId, node: NodeIndex, query: Query, pr: Option<Quorum>) {
        if let Some(request) = self.calls.listings.begin(&self.nodes, call, node, query, pr) {
            self.meter.features.note(Feature::Listing);
            self.handle(node, Input::Listing(request));
        }
    }
}
