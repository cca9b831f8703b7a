//! The server task, which owns the [`Node`]. It feeds the node one input at a time, and executes its outputs.
//!
//! The task works in rounds. Each waits for an input, takes what else has queued up, and passes all of it to
//! the core: storage completions, then messages from peers, then calls from clients. The storage requests
//! that result are submitted together, so that they can share a sync.

mod admin;
pub(crate) mod current_defaults;
pub(crate) mod error;
pub(crate) mod events;
pub(crate) mod flight;
mod health;
pub(crate) mod hint_log;
pub(crate) mod hot_keys;
mod inquiries;
pub(crate) mod large_reads;
mod listings;
mod pause;
mod plans;
mod preference_list;
mod report;
pub(crate) mod stopped;
mod types;

use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::time::Duration;

pub(crate) use admin::{AdminCall, AdminSender, OperatorOp};
use bytes::Bytes;
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::import::Target;
use cartwheel_core::membership::Cluster;
use cartwheel_core::message::{LivenessMessage, Message};
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest};
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{
    BackgroundLimits, ClientError, ClientReply, ClientRequest, Event, Input, Key, Node, Outbox, Output,
    Overload,
};
use cartwheel_link::Priority;
use cartwheel_riak::pb::message::RpbBucketKeyPreflistItem;
use cartwheel_riak::props::{Owner, OwnerProps};
use cartwheel_riak::serve::{Failure, Reply, Step};
use cartwheel_store::StoreHandle;
use foldhash::HashMap;
use futures_util::FutureExt;
pub(crate) use listings::{ListingCall, ListingPart, RunningListing};
pub(crate) use pause::PauseDetector;
use tokio::sync::{mpsc, oneshot};

use self::events::EventLog;
use self::flight::{Discarding, Flight};
use self::hint_log::HintLog;
use self::hot_keys::{HotKeys, Window};
use self::large_reads::LargeReads;
use self::stopped::Stopped;
use crate::admin::cluster::ClusterReport;
use crate::admin::data::PropsLine;
use crate::admin::error::AdminError;
use crate::admin::replicas::KeyPlace;
use crate::admin::report::{NodeInfo, Report};
use crate::admin::types::TypeReport;
use crate::health::links::LinkWatch;
use crate::health::verdict::NodeFacts;
use crate::metrics::outcome;
use crate::peers::Peers;
use crate::peers::common_settings::CommonSettings;
use crate::peers::inquiry::Directory;
use crate::peers::listener::PeerInput;
use crate::planted_bugs::PlantedBug;
use crate::runtime::{Alarm, Clock};
use crate::security::SharedPolicy;
use crate::server::current_defaults::CurrentDefaults;
use crate::server::error::RunError;
use crate::tasks::Crash;
use crate::telemetry::Operation;
use crate::telemetry::counters::CounterHistory;
use crate::telemetry::slow_requests::SlowRequests;
use crate::util::socket::SocketView;
use crate::util::stop::StopSignal;

/// The name of the task in the log.
pub(crate) const TASK: &str = "server";
/// The maximum number of inputs taken from one channel before the others get a turn.
const BATCH_MAX: usize = 256;
/// A node that serves a single client receives at most this many inputs per round. After a larger round, the
/// task counts as busy, and yields once so that more inputs queue up for the next.
const QUIET_ROUND_MAX: usize = 2;
/// The capacity of the channel for peer messages. When it is full, the tasks that read from peers wait.
pub(crate) const MESSAGES_MAX: usize = 4096;
/// How long a stopping node waits for in-flight requests and storage operations.
const DRAIN_MAX: Duration = Duration::from_secs(3);

type ReplySender = oneshot::Sender<Result<Reply, Failure>>;

/// A client's read or write of one key, on its way to the server task.
#[derive(Debug)]
pub(crate) struct ClientCall {
    pub step: Step,
    pub socket: SocketView,
    pub received_at: tokio::time::Instant,
    pub answer: ReplySender,
}

impl ClientCall {
    /// Creates the channel to the server task, with room for as many requests as the node may run
    /// concurrently. A smaller channel would reject part of a burst that the node could handle.
    pub fn channel(requests_max: u32) -> (mpsc::Sender<Self>, mpsc::Receiver<Self>) {
        mpsc::channel(requests_max as usize)
    }
}

/// Any other request to the server task, with the channel for its response.
#[derive(Debug)]
pub(crate) enum NodeRequest {
    Status(oneshot::Sender<Report>),
    /// Asks whether the cluster has lost data, and no operator has accepted that.
    HasLostData(oneshot::Sender<bool>),
    Health(CommonSettings, oneshot::Sender<NodeFacts>),
    Cluster(oneshot::Sender<ClusterReport>),
    Directory(oneshot::Sender<Directory>),
    Place(Key, oneshot::Sender<Result<KeyPlace, AdminError>>),
    /// Asks for the homes that gets read from, for each partition.
    Homes(oneshot::Sender<Result<Vec<Vec<NodeId>>, AdminError>>),
    CountKeys(oneshot::Sender<Window>),
    DiscardRecordings(oneshot::Sender<Option<Discarding>>),
    Admin(OperatorOp, AdminSender),
    PreferenceList(Key, oneshot::Sender<Vec<RpbBucketKeyPreflistItem>>),
    /// The response is `None` if clients cannot use the type.
    Props(Owner, oneshot::Sender<Result<Option<OwnerProps>, AdminError>>),
    State(oneshot::Sender<Cluster>),
    Types(oneshot::Sender<Result<Vec<TypeReport>, AdminError>>),
    OwnProps(oneshot::Sender<Vec<PropsLine>>),
    ImportTargets(Vec<Key>, oneshot::Sender<Vec<Target>>),
    List(ListingCall),
    SetLimits(BackgroundLimits, oneshot::Sender<()>),
}

pub(crate) struct Inputs {
    pub client_calls: mpsc::Receiver<ClientCall>,
    pub peer: mpsc::Receiver<PeerInput>,
    /// Unbounded, because the store must never block on the server task while the server task is waiting for
    /// the store. The core's `storage_inflight_max` bounds the number of completions.
    pub completions: mpsc::UnboundedReceiver<Vec<StorageCompletion>>,
    pub requests: mpsc::Receiver<NodeRequest>,
    pub stop: StopSignal,
}

/// The inputs of one round. The buffers are reused for the next.
#[derive(Default)]
struct Round {
    completions: Vec<Vec<StorageCompletion>>,
    peer_inputs: Vec<PeerInput>,
    client_calls: Vec<ClientCall>,
}

impl Round {
    /// Adds the inputs that are already queued, up to [`BATCH_MAX`] of each kind.
    fn fill(&mut self, inputs: &mut Inputs) {
        while self.completions.len() < BATCH_MAX
            && let Ok(completions) = inputs.completions.try_recv()
        {
            self.completions.push(completions);
        }
        take_queued(&mut inputs.peer, &mut self.peer_inputs);
        take_queued(&mut inputs.client_calls, &mut self.client_calls);
    }

    fn len(&self) -> usize {
        self.completions.len() + self.peer_inputs.len() + self.client_calls.len()
    }
}

pub(crate) struct Server {
    pub node: Node,
    pub clock: Clock,
    /// When the current round of the main loop started. The core is given this time with every input in the
    /// round.
    pub now: Now,
    pub out: Outbox,
    pub store: StoreHandle,
    pub peers: Peers,
    pub about: NodeInfo,
    pub counters: CounterHistory,
    pub events: EventLog,
    pub hint_log: HintLog,
    pub flight: Flight,
    pub slow: SlowRequests,
    pub hot_keys: HotKeys,
    pub calls: HashMap<CallId, (Key, ReplySender)>,
    pub pauses: PauseDetector,
    pub admin_calls: BTreeMap<CallId, AdminCall>,
    pub listings: BTreeMap<CallId, RunningListing>,
    pub next_call: u64,
    /// The current round's storage requests, which are submitted together when it ends.
    pub storage_requests: Vec<StorageRequest>,
    /// The results of reads that were served without a store thread. The core receives them after the input
    /// that caused them.
    pub cached_reads: VecDeque<StorageCompletion>,
    pub large_reads: LargeReads,
    pub stop_reason: Option<RunError>,
    pub has_logged_ready: bool,
    /// Whether the disk has no cluster state, and the core has not yet asked to save one.
    pub awaits_first_save: bool,
    /// Whether a message has arrived since the last health check.
    pub has_heard_peer: bool,
    pub planted_bug: Option<PlantedBug>,
    pub security: SharedPolicy,
    pub links: LinkWatch,
    pub current_defaults: CurrentDefaults,
    /// Whether the node started with nothing that it would lose by joining as a new member.
    pub may_rejoin: bool,
    /// Whether the node has started without a cluster state, and its configuration lists it.
    pub is_empty_founder: bool,
}

impl Server {
    /// Runs until the stop signal, then drains in-flight requests for at most [`DRAIN_MAX`]. Returns the
    /// files for the caller to close, even after a panic.
    pub async fn run(mut self, inputs: Inputs) -> Stopped {
        let result = AssertUnwindSafe(self.run_rounds(inputs)).catch_unwind().await;
        Stopped {
            result: result.unwrap_or_else(|_| Err(Crash::report(TASK).into())),
            store: self.store,
            flight: self.flight,
        }
    }

    async fn run_rounds(&mut self, mut inputs: Inputs) -> Result<(), RunError> {
        self.execute_outputs();
        self.check_members();

        // The store's first completion reports how much data it holds. It must be the first input, because
        // the core checks peer messages against it.
        for completion in inputs.completions.try_recv().unwrap_or_default() {
            self.input(Input::Storage(completion));
        }

        let mut drain_deadline = None;
        let mut round = Round::default();
        let mut alarm = Alarm::new(self.clock);
        let mut was_busy = false;
        loop {
            self.finish_round();
            if drain_deadline.is_some_and(|at| self.is_drained(at)) {
                return Ok(());
            }

            self.pauses.note_running(self.clock.instant(self.now.monotonic));
            let wake = self.next_wakeup(drain_deadline);
            let mut node_request = None;
            tokio::select! {
                _ = inputs.completions.recv_many(&mut round.completions, BATCH_MAX) => {}
                _ = inputs.peer.recv_many(&mut round.peer_inputs, BATCH_MAX), if is_open(&inputs.peer) => {}
                _ = inputs.client_calls.recv_many(&mut round.client_calls, BATCH_MAX),
                    if is_open(&inputs.client_calls) => {}
                Some(request) = inputs.requests.recv() => node_request = Some(request),
                () = alarm.ring_by(wake) => {}
                () = inputs.stop.wait(), if drain_deadline.is_none() => {
                    drain_deadline = Some(self.clock.now().monotonic + DRAIN_MAX);
                }
            }
            if was_busy {
                // Let the other tasks read what has arrived in the meantime. Larger rounds need fewer system
                // calls per request.
                tokio::task::yield_now().await;
            }

            self.now = self.clock.now();
            if let Some(request) = node_request {
                self.on_node_request(request);
            }
            round.fill(&mut inputs);
            was_busy = round.len() > QUIET_ROUND_MAX || self.calls.len() > 1;
            self.handle_round(&mut round)?;
            if let Some(reason) = self.stop_reason.take() {
                return Err(reason);
            }
        }
    }

    /// Passes a round's inputs to the core. If the store has failed, stops before those of peers and clients.
    fn handle_round(&mut self, round: &mut Round) -> Result<(), RunError> {
        let mut has_sync_failed = false;
        for completion in round.completions.drain(..).flatten() {
            has_sync_failed |= completion == StorageCompletion::SyncFailed;
            self.storage_requests
                .extend(self.large_reads.on_completion(&completion));
            self.input(Input::Storage(completion));
        }
        if has_sync_failed || self.store.displaced_path().is_some() || self.store.has_lost_a_thread() {
            return Err(RunError::StoreFailed);
        }
        if self.flight.has_lost_its_thread() {
            return Err(Crash::report("flight").into());
        }

        for input in round.peer_inputs.drain(..) {
            self.on_peer_input(input);
        }
        self.hot_keys.count(&round.client_calls);
        for client_call in round.client_calls.drain(..) {
            self.on_client_call(client_call);
        }
        Ok(())
    }

    /// Does the work that is due before the task waits for more inputs.
    fn finish_round(&mut self) {
        self.now = self.clock.now();
        self.fire_if_due();
        if !self.storage_requests.is_empty() {
            self.store.submit_all(self.storage_requests.drain(..));
        }

        self.log_when_ready();
        self.peers.on_clock_jumps(self.node.status().clock_jumps());
        self.flight
            .flush_if_due(self.now.monotonic, || self.store.free_min());
    }

    /// Returns when the task must run again, even if no input arrives.
    fn next_wakeup(&self, drain_deadline: Option<Instant>) -> Option<Instant> {
        let pulse = Some(self.now.monotonic + pause::PULSE);
        let deadlines = [pulse, self.node.next_timeout(), self.flight.due(), drain_deadline];
        deadlines.into_iter().flatten().min()
    }

    fn is_drained(&self, deadline: Instant) -> bool {
        let status = self.node.status();
        let idle =
            status.requests_running() == 0 && status.storage_in_flight() == 0 && self.admin_calls.is_empty();
        // Without a cluster state, the next start could not serve until it had heard from its peers.
        let would_forget_cluster = self.awaits_first_save && status.serves();
        (idle && !would_forget_cluster) || self.clock.now().monotonic >= deadline
    }

    fn fire_if_due(&mut self) {
        if let Some(at) = self.node.next_timeout()
            && at <= self.now.monotonic
        {
            self.input(Input::Timeout);
        }
    }

    fn log_when_ready(&mut self) {
        if !self.has_logged_ready && self.node.status().serves() {
            self.has_logged_ready = true;
            self.may_rejoin = false;
            tracing::info!(node = self.about.node, "ready: takes client requests");
        }
    }

    fn on_peer_input(&mut self, input: PeerInput) {
        match input {
            PeerInput::Caller { caller, ip } => self.peers.on_caller(&caller, ip),
            PeerInput::Message {
                from,
                message,
                bytes,
                priority,
                slot: _slot,
            } => {
                self.has_heard_peer = true;
                if priority == Priority::Background {
                    self.peers.on_background_request(from, &message);
                }
                self.input_from(
                    Input::Peer {
                        from,
                        message: *message,
                    },
                    bytes.as_ref(),
                );
            }
            PeerInput::Stopping { node } => self.peers.on_stopping(node),
            PeerInput::Clock(reading) => self.input(Input::Clock(reading)),
            PeerInput::Contested { node } => {
                let ping = Message::Liveness(LivenessMessage::Ping);
                self.peers.send(node, Box::new(ping), Priority::Foreground);
            }
        }
    }

    /// Answers a request, ignoring callers that have stopped waiting.
    fn on_node_request(&mut self, request: NodeRequest) {
        match request {
            NodeRequest::Status(answer) => drop(answer.send(self.report())),
            NodeRequest::HasLostData(answer) => _ = answer.send(self.has_lost_data()),
            NodeRequest::Health(settings, answer) => drop(answer.send(self.health_facts(&settings))),
            NodeRequest::Cluster(answer) => {
                let report = ClusterReport::of(&self.about.cluster, &self.node, |node| self.peers.name(node));
                drop(answer.send(report));
            }
            NodeRequest::Directory(answer) => drop(answer.send(self.directory())),
            NodeRequest::Place(key, answer) => drop(answer.send(self.place_of(&key))),
            NodeRequest::Homes(answer) => drop(answer.send(self.homes_of_partitions())),
            NodeRequest::CountKeys(answer) => drop(answer.send(self.hot_keys.open())),
            NodeRequest::DiscardRecordings(answer) => drop(answer.send(self.flight.discard())),
            NodeRequest::Admin(op, answer) => self.on_operator_request(op, answer),
            NodeRequest::PreferenceList(key, answer) => drop(answer.send(self.preference_list_of(&key))),
            NodeRequest::Props(owner, answer) => drop(answer.send(self.props_of(&owner))),
            NodeRequest::State(answer) => drop(answer.send(self.node.status().cluster().clone())),
            NodeRequest::Types(answer) => drop(answer.send(self.type_reports())),
            NodeRequest::OwnProps(answer) => {
                let status = self.node.status();
                let defaults = status.effective_props_of_type(Key::DEFAULT_TYPE);
                drop(answer.send(crate::admin::data::own_props(status.cluster(), &defaults)));
            }
            NodeRequest::ImportTargets(keys, answer) => {
                let status = self.node.status();
                let targets = keys.iter().map(|key| status.import_target(key, self.now));
                drop(answer.send(targets.collect()));
            }
            NodeRequest::List(request) => self.on_listing_request(request),
            NodeRequest::SetLimits(limits, answer) => {
                self.input(Input::BackgroundLimits(limits));
                _ = answer.send(());
            }
        }
    }

    fn next_call(&mut self) -> CallId {
        self.next_call += 1;
        CallId(self.next_call)
    }

    fn on_client_call(&mut self, client_call: ClientCall) {
        let ClientCall {
            step,
            socket,
            received_at,
            answer,
        } = client_call;
        if answer.is_closed() {
            return;
        }

        // The node may have been paused since the round started.
        let now = tokio::time::Instant::now();
        let Some(step) = self.pauses.admit(step, &socket, received_at, now) else {
            let error = ClientError::Overloaded {
                limit: 0,
                cause: Overload::Waited,
            };
            drop(answer.send(Err(error.into())));
            return;
        };

        let Step {
            request,
            key,
            op,
            timeout,
            ..
        } = step;
        let call = self.next_call();
        self.calls.insert(call, (key.clone(), answer));
        if self.slow.is_on() {
            let received_at = self.clock.monotonic(received_at);
            self.slow.traces.begin(
                call,
                Operation::of(&op),
                key.clone(),
                received_at,
                self.now.monotonic,
            );
        }

        let request = ClientRequest {
            call,
            request,
            key,
            op,
            timeout,
        };
        self.input(Input::Client(request));
    }

    fn input(&mut self, input: Input) {
        self.input_from(input, None);
    }

    /// Passes an input to the core, followed by the cached reads that it causes. `bytes` is the encoded
    /// message, if the input came from a peer.
    fn input_from(&mut self, input: Input, bytes: Option<&Bytes>) {
        self.handle(input, bytes);
        while let Some(completion) = self.cached_reads.pop_front() {
            self.handle(Input::Storage(completion), None);
        }
    }

    fn handle(&mut self, input: Input, bytes: Option<&Bytes>) {
        self.flight.record_input(self.now, &input, bytes);
        if input.is_traced() {
            self.slow.traces.on_input(&input, self.now.monotonic);
        }

        self.node.handle(self.now, input, &mut self.out);
        self.flight
            .record_outputs(self.out.outputs(), self.node.next_timeout());
        self.execute_outputs();
    }

    fn execute_outputs(&mut self) {
        self.current_defaults.follow(self.node.status());

        let mut out = std::mem::take(&mut self.out);
        let mut not_applied = None;
        let mut partial = None;
        for output in out.drain() {
            match output {
                Output::Reply(reply) => self.on_client_reply(reply, not_applied),
                Output::AdminReply(reply) => self.on_admin_reply(reply),
                Output::Listing(reply) => self.on_listing_part(reply, partial),
                Output::Contact { node, contact } => self.peers.on_contact(node, &contact),
                Output::Send { to, message } => {
                    let message = Box::new(message);
                    self.slow.traces.on_send(to, &message, self.now.monotonic);
                    let priority = Priority::of(&message, |op| self.node.status().purpose_of(op));
                    self.peers.send(to, message, priority);
                }
                Output::Storage(request) => self.on_storage_request(request),
                // The reply to this call is the next output.
                Output::Event(Event::NotApplied { call }) => not_applied = Some(call),
                Output::Event(Event::ListingPartial { call }) => partial = Some(call),
                Output::Event(event) => self.on_event(&event),
                Output::StartOver { seen, number } => {
                    self.stop_reason = Some(RunError::Outdated { seen, number });
                }
            }
        }
        self.out = out;

        if self.security.is_awaited() && self.node.status().serves() {
            self.security.set_awaited(false);
        }
    }

    /// Sends a reply to its client. `not_applied` is a call whose write is known to have had no effect.
    fn on_client_reply(&mut self, reply: ClientReply, not_applied: Option<CallId>) {
        if let Some(trace) = self.slow.traces.end(reply.call) {
            let outcome = outcome(trace.operation, &reply.result);
            self.slow
                .on_end(&trace, outcome, self.now, |node| self.peers.name(node));
        }

        let Some((key, client)) = self.calls.remove(&reply.call) else {
            return;
        };
        let result = match reply.result {
            Ok(answer) => Ok(Reply {
                homes: self.node.status().homes_among(&key, &answer.by),
                answer,
            }),
            Err(error) => Err(Failure {
                error,
                is_not_applied: not_applied == Some(reply.call),
            }),
        };
        // The client may have disconnected.
        drop(client.send(result));
    }

    /// Serves a read from the cache if possible, and otherwise queues the request until the round ends.
    fn on_storage_request(&mut self, request: StorageRequest) {
        if let StorageOp::SaveCluster { cluster } = &request.op {
            self.awaits_first_save = false;
            self.peers.on_cluster_saved(cluster);
        }
        self.counters.count_storage(&request.op, self.now.monotonic);
        self.slow.traces.on_storage(&request, self.now.monotonic);

        match self.store.read_cached(&request) {
            Some(completion) => self.cached_reads.push_back(completion),
            None if self.store.may_read_large(&request) => {
                self.storage_requests.extend(self.large_reads.admit(request));
            }
            None => self.storage_requests.push(request),
        }
    }

    fn on_event(&mut self, event: &Event) {
        self.counters.count_event(event, self.now.monotonic);

        match event {
            Event::Suspected { .. } => self.on_suspected(),
            Event::Alive { node } => self.peers.retry_now(*node),
            Event::MemberChanged { node, status } => {
                self.peers.on_status(*node, *status);
                self.check_members();
            }
            Event::HintDelivered { home, .. } => self.hint_log.on_delivered(*home),
            Event::StoreStalled { ticket } => self.store.cancel(*ticket),
            Event::MetadataChanged => self.security.publish(self.node.status().cluster()),
            _ => {}
        }

        let is_expected = matches!(event, Event::Suspected { node } if self.peers.has_stopped(*node));
        if !is_expected {
            self.events.log(event, |node| self.peers.name(node));
        }
    }

    fn on_suspected(&mut self) {
        if self.planted_bug == Some(PlantedBug::CallsRenumbered)
            && let Some(oldest) = self.calls.keys().min()
        {
            self.next_call = oldest.0 - 1;
        }
    }
}

fn take_queued<T>(channel: &mut mpsc::Receiver<T>, batch: &mut Vec<T>) {
    // Polling an empty channel would replace the task's waker.
    if !channel.is_empty() {
        channel.recv_many(batch, BATCH_MAX - batch.len()).now_or_never();
    }
}

/// Returns whether the channel can still deliver inputs. The main loop must not poll a closed, empty channel,
/// which is always ready and would make it spin.
fn is_open<T>(channel: &mpsc::Receiver<T>) -> bool {
    !(channel.is_closed() && channel.is_empty())
}
