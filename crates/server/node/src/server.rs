//! The node's part of the server task: what it observes of the core, and what operators and clients ask about it.

pub(crate) mod admin;
pub(crate) mod common_settings;
pub(crate) mod current_defaults;
mod events;
pub(crate) mod flight;
pub(crate) mod health;
mod hint_log;
pub(crate) mod hot_keys;
pub(crate) mod inquiries;
mod plans;
pub(crate) mod preference_list;
pub(crate) mod report;
pub(crate) mod types;

use std::sync::Arc;

pub(crate) use admin::OperatorOp;
use bytes::Bytes;
use cartwheel_core::id::CallId;
use cartwheel_core::listing::{ListingError, Query};
use cartwheel_core::membership::NotReadyReason;
use cartwheel_core::time::Instant;
use cartwheel_core::{Boot, Event, Input, Output};
pub(crate) use cartwheel_driver::{ClientCall, ListingCall, ListingPart};
use cartwheel_driver::{Observer, State};
use cartwheel_riak::serve::Step;

use self::current_defaults::CurrentDefaults;
use self::events::EventLog;
use self::flight::Flight;
use self::hint_log::HintLog;
use self::hot_keys::HotKeys;
use crate::admin::report::NodeInfo;
use crate::config::Settings;
use crate::health::links::LinkWatch;
use crate::metrics::outcome;
use crate::security::SharedPolicy;
use crate::telemetry::Operation;
use crate::telemetry::counters::CounterHistory;
use crate::telemetry::slow_requests::SlowRequests;
use cartwheel_runtime::tasks::Crash;

pub(crate) type Server = cartwheel_driver::Server<Observers>;
pub(crate) type Stopped = cartwheel_driver::Stopped<Observers>;
pub(crate) type NodeRequest = cartwheel_driver::Request<Observers>;

pub(crate) struct Observers {
    about: NodeInfo,
    counters: CounterHistory,
    events: EventLog,
    hint_log: HintLog,
    /// What the log last said that the node waits for.
    logged_wait: Option<NotReadyReason>,
    pub flight: Flight,
    slow: SlowRequests,
    pub hot_keys: HotKeys,
    links: LinkWatch,
    security: SharedPolicy,
    current_defaults: CurrentDefaults,
    /// Whether a message has arrived since the last health check.
    has_heard_peer: bool,
    /// Whether the node has started without a cluster state, and its configuration lists it.
    is_empty_founder: bool,
}

impl Observers {
    /// `outputs` are those of the core's start.
    pub fn new(
        settings: &Settings,
        boot: &Boot,
        state: &State,
        outputs: &[Output],
        security: SharedPolicy,
        current_defaults: CurrentDefaults,
    ) -> Self {
        // Publish users and grants before the node answers its first client.
        security.set_awaited(true);
        security.publish(state.node.status().cluster());

        let mut observers = Self {
            about: NodeInfo {
                cluster: settings.file.cluster.clone(),
                node: settings.file.node.clone(),
                node_id: format!("{:016x}", settings.core.node.0),
                store: format!("{:016x}", boot.store.0),
                boot: boot.number,
                continuous_since: boot.continuous_since,
            },
            counters: CounterHistory::new(Arc::clone(&settings.storage_failures)),
            events: EventLog::new(settings.core.node),
            hint_log: HintLog::default(),
            logged_wait: None,
            flight: Flight::begin(
                settings,
                boot.clone(),
                state.now,
                (outputs, state.node.next_timeout()),
            ),
            slow: SlowRequests::new(settings.file.slow_request_ms),
            hot_keys: HotKeys::default(),
            links: LinkWatch::new(settings.core.swim_interval),
            security,
            current_defaults,
            has_heard_peer: false,
            is_empty_founder: boot.cluster.is_none() && settings.core.founders.contains(&settings.core.node),
        };
        observers.follow(state, outputs);
        observers
    }

    fn follow(&mut self, state: &State, outputs: &[Output]) {
        let now = state.now.monotonic;
        self.current_defaults.follow(state.node.status());
        for output in outputs {
            match output {
                Output::Reply(reply) => {
                    if let Some(trace) = self.slow.traces.end(reply.call) {
                        let outcome = outcome(trace.operation, &reply.result);
                        self.slow
                            .on_end(&trace, outcome, state.now, |node| state.peers.name(node));
                    }
                }
                Output::Send { to, message } => self.slow.traces.on_send(*to, message, now),
                Output::Storage(request) => {
                    self.counters.count_storage(&request.op, now);
                    self.slow.traces.on_storage(request, now);
                }
                // These only qualify the reply that follows them.
                Output::Event(Event::NotApplied { .. } | Event::ListingPartial { .. }) => {}
                Output::Event(event) => self.on_event(state, event),
                Output::AdminReply(_)
                | Output::Listing(_)
                | Output::Contact { .. }
                | Output::StartOver { .. } => {}
            }
        }

        if self.security.is_awaited() && state.node.status().serves() {
            self.security.set_awaited(false);
        }
    }

    fn on_event(&mut self, state: &State, event: &Event) {
        self.counters.count_event(event, state.now.monotonic);
        match event {
            Event::Suspected { node } if state.peers.has_stopped(*node) => return,
            Event::HintDelivered { home, .. } => self.hint_log.on_delivered(*home),
            Event::MetadataChanged => self.security.publish(state.node.status().cluster()),
            _ => {}
        }
        self.events.log(event, |node| state.peers.name(node));
    }
}

impl Observer for Observers {
    fn on_client_calls(&mut self, calls: &[ClientCall]) {
        self.hot_keys.count(calls);
    }

    fn on_call_admitted(
        &mut self,
        state: &State,
        call: CallId,
        step: &Step,
        received_at: tokio::time::Instant,
    ) {
        if self.slow.is_on() {
            let received_at = state.peers.clock.monotonic(received_at);
            let operation = Operation::of(&step.op);
            self.slow.traces.begin(
                call,
                operation,
                step.key.clone(),
                received_at,
                state.now.monotonic,
            );
        }
    }

    fn on_input(&mut self, state: &State, input: &Input, bytes: Option<&Bytes>) {
        self.has_heard_peer |= matches!(input, Input::Peer { .. });
        self.flight.record_input(state.now, input, bytes);
        if input.is_traced() {
            self.slow.traces.on_input(input, state.now.monotonic);
        }
    }

    fn on_outputs(&mut self, state: &State, outputs: &[Output]) {
        self.flight.record_outputs(outputs, state.node.next_timeout());
        self.follow(state, outputs);
    }

    fn on_listing_failed(&mut self, query: &Query, error: &ListingError) {
        self.events.log_failed_listing(query, error);
    }

    fn finish_round(&mut self, state: &State) {
        self.flight
            .flush_if_due(state.now.monotonic, || state.store.free_min());
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.flight.due()
    }

    fn check(&self) -> Result<(), Crash> {
        if self.flight.has_lost_its_thread() {
            return Err(Crash::report("flight"));
        }
        Ok(())
    }
}
