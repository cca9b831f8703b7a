//! Delivery of client requests to their routers, and of the responses to the clients.

use std::rc::Rc;

use cartwheel_core::id::{CallId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, ClientError};

use super::nodes::NodeInput;
use super::store::{Command, Outcome, Record, Request, Store};
use super::{Event, Run};
use crate::run::clients::calls::call_expires_ns;
use crate::scenario::Span;
use crate::scenario::counter::Counter;
use crate::util::index::{ClientIndex, NodeIndex};
use crate::workload::NextStep;
use crate::world::event_queue::event_seeds::{EventPlace, EventSeed, Subject};

/// One attempt of a request.
#[derive(Debug)]
pub struct Call {
    request: Rc<Request>,
    node: NodeIndex,
    has_reached_node: bool,
    seed: EventSeed,
}

#[derive(Debug)]
pub enum Response {
    Done(Outcome),
    /// The router or the client timed out.
    Timeout,
    /// The router is down.
    Broken,
}

impl Run<'_> {
    pub(super) fn continue_client(&mut self, client: ClientIndex, next: NextStep) {
        match next {
            NextStep::Ask(ask) => {
                let backoff_ns = self.clients.take_backoff_ns(client);
                let crash_after_ns = ask.crash_after.map(Span::ns);
                self.schedule(
                    backoff_ns,
                    Event::Attempt {
                        client,
                        crash_after_ns,
                    },
                );
            }
            NextStep::Think(pause_ns) => self.schedule(pause_ns, Event::Visit { client }),
            NextStep::Rest => {}
        }
    }

    pub(super) fn begin_visit(&mut self, client: ClientIndex) {
        if !self.is_fault_phase() && !self.clients.has_late_visit(client, self.now_ns) {
            self.clients.end_visits(client, self.now_ns, &mut |row| {
                if let Some(on_operation) = &mut self.observers.on_operation {
                    on_operation(row);
                }
            });
            return;
        }

        let ask = self.clients.begin(client, self.now_ns);
        self.begin_attempt(client, ask.crash_after.map(Span::ns));
        self.add_needed_clients();
    }

    pub(super) fn add_needed_clients(&mut self) {
        while let Some((client, next)) = self.clients.add_client(self.now_ns) {
            self.continue_client(client, next);
        }
    }

    /// Acknowledges the puts that load the keys, and returns them as the first entries of each group's log.
    pub(super) fn load_keys(&mut self) -> Vec<Vec<Command>> {
        let mut entries = vec![Vec::new(); self.groups.len()];
        while self.clients.has_key_to_load(ClientIndex::FIRST) {
            let ask = self.clients.begin(ClientIndex::FIRST, 0);
            let (key, put) = self.clients.key_and_put(ClientIndex::FIRST);
            let group = self.groups.of_key(&ask.key);
            let entry = Command::Request(Rc::new(Request {
                client: ClientIndex::FIRST,
                id: ask.request,
                key,
                group,
                put,
            }));

            let mut store = Store::default();
            store.apply(&entry);
            self.clients
                .on_response(ClientIndex::FIRST, 0, Some(Ok(answer(&store.read(key)))), true);
            entries[group].push(entry);
        }
        entries
    }

    pub(super) fn begin_attempt(&mut self, client: ClientIndex, crash_after_ns: Option<u64>) {
        let ask = self.clients.ask(client);
        let (key, put) = self.clients.key_and_put(client);
        let node = ask.node;
        let group = self.groups.of_key(&ask.key);
        let request = Rc::new(Request {
            client,
            id: ask.request,
            key,
            group,
            put,
        });

        self.calls_begun += 1;
        let call = CallId(self.calls_begun);
        let seed = self
            .seeds
            .seed(self.now_ns, EventPlace::Request { node }, Subject::key(&ask.key));
        self.calls.insert(
            call,
            Call {
                request: Rc::clone(&request),
                node,
                has_reached_node: false,
                seed,
            },
        );

        let latency_ns = self.network.request_latency_ns(client, node, &mut seed.draws());
        let expires_ns = self.attempt_expires_ns(self.now_ns + latency_ns, ask.timeout);
        self.queue.push(
            expires_ns,
            Event::Response {
                call,
                response: Response::Timeout,
            },
        );
        if let Some(after_ns) = crash_after_ns {
            self.schedule(after_ns, Event::ClientCrash { call });
        }

        let [is_request_lost, _] = self.network.cuts_off(client, node);
        if is_request_lost {
            self.meter.count(Counter::ClientMessagesLost);
            return;
        }
        let timeout_ns = ask.timeout.unwrap_or(self.scenario.cluster.request_timeout).ns();
        self.schedule(
            latency_ns,
            Event::Arrival {
                node,
                call,
                request,
                timeout_ns,
            },
        );
    }

    /// As in the leaderless design, a lost request with a long timeout fails soon after all faults have
    /// ended.
    fn attempt_expires_ns(&self, arrives_ns: u64, timeout: Option<Span>) -> u64 {
        let faults_end_ns = self.scenario.duration.ns();
        let latest_ns = call_expires_ns(self.scenario, faults_end_ns.max(arrives_ns), None);
        call_expires_ns(self.scenario, arrives_ns, timeout).min(latest_ns)
    }

    pub(super) fn on_arrival(
        &mut self,
        node: NodeIndex,
        call: CallId,
        request: Rc<Request>,
        timeout_ns: u64,
    ) {
        if !self.node(node).is_running {
            self.respond(call, Response::Broken);
            return;
        }

        if let Some(call) = self.calls.get_mut(&call) {
            call.has_reached_node = true;
        }
        if self.clients.statistics.is_measuring(self.now_ns) {
            self.node(node).client_requests += 1;
        }
        self.handle(
            node,
            NodeInput::Client {
                call,
                request,
                timeout_ns,
            },
        );
    }

    pub(super) fn respond(&mut self, call: CallId, response: Response) {
        let Some(&Call {
            ref request,
            node,
            seed,
            ..
        }) = self.calls.get(&call)
        else {
            return;
        };
        let [_, is_response_lost] = self.network.cuts_off(request.client, node);
        if is_response_lost {
            self.meter.count(Counter::ClientMessagesLost);
            return;
        }

        let mut draws = self.seeds.reply_seed(self.now_ns, seed, 1).draws();
        let latency_ns = self.network.response_latency_ns(request.client, node, &mut draws);
        self.schedule(latency_ns, Event::Response { call, response });
    }

    pub(super) fn break_connections(&mut self, node: NodeIndex) {
        let received = self
            .calls
            .iter()
            .filter(|(_, call)| call.node == node && call.has_reached_node);
        let received: Vec<CallId> = received.map(|(id, _)| *id).collect();
        for call in received {
            self.respond(call, Response::Broken);
        }
    }

    pub(super) fn on_response(&mut self, call: CallId, response: Response) {
        let Some(Call {
            request,
            has_reached_node,
            ..
        }) = self.calls.remove(&call)
        else {
            return;
        };
        let client = request.client;
        let now_ns = self.now_ns;

        if !matches!(response, Response::Done(_)) {
            let is_timeout = matches!(response, Response::Timeout);
            self.meter.add_to_digest(&[now_ns, call.0, is_timeout.into()]);
        }

        let result = match response {
            Response::Done(outcome) => {
                self.meter
                    .add_to_digest(&[now_ns, call.0, outcome.write().map_or(0, |write| write.0)]);
                let answer = answer(&outcome);
                if request.put.is_some() && !outcome.has_written {
                    self.clients.on_conflict(client, now_ns, &answer);
                    self.begin_attempt(client, None);
                    return;
                }

                if let Some(put) = &request.put
                    && put.value == Value::Tombstone
                {
                    self.meter.count(Counter::Deletes);
                }
                let began_ns = self.clients.waiting_since(client).unwrap_or(now_ns);
                self.meter.timeline.record_request(now_ns, now_ns - began_ns);
                Some(Ok(answer))
            }
            Response::Timeout => Some(Err(ClientError::Timeout { needed: 1, got: 0 })),
            Response::Broken => None,
        };

        let next = self.clients.on_response(client, now_ns, result, has_reached_node);
        if let Some(row) = self.clients.take_row(now_ns)
            && let Some(on_operation) = &mut self.observers.on_operation
        {
            on_operation(&row);
        }
        self.continue_client(client, next);
    }

    /// Crashes the client of `call`, which retries the request after it restarts.
    pub(super) fn crash_client(&mut self, call: CallId) {
        let Some(Call { request, .. }) = self.calls.remove(&call) else {
            return;
        };
        let downtime_ns = self.clients.on_crash(request.client);
        self.schedule(
            downtime_ns,
            Event::Attempt {
                client: request.client,
                crash_after_ns: None,
            },
        );
    }
}

/// Converts an outcome to a response of Cartwheel's core, the only kind that clients understand. A record
/// becomes a single sibling whose dot holds its version.
pub(super) fn answer(outcome: &Outcome) -> Answer {
    let actor = Actor {
        node: NodeIndex::FIRST.id(),
        store: StoreId(0),
        boot: 0,
        sequence: 0,
    };
    let version = |record: &Rc<Record>| Version {
        dot: Dot {
            actor,
            counter: record.version,
        },
        past: VersionVector::EMPTY,
        request: record.request,
        written_at: WallTime::default(),
        value: record.value.clone(),
        expiry: Expiry::default(),
        removed: Default::default(),
    };

    let siblings = Siblings::from_versions(outcome.record.iter().map(version).collect());
    Answer {
        siblings,
        seen: None,
        dot: None,
        by: Vec::new(),
    }
}
