//! The server task, which owns the [`Node`]. It feeds the node one input at a time, and executes its outputs.
//!
//! The task works in rounds. Each waits for an input, takes what else has queued up, and passes all of it to
//! the core: storage completions, then messages from peers, then calls from clients. The storage requests
//! that result are submitted together, so that they can share a sync.

mod large_reads;
mod listings;
mod outputs;
mod pause;
mod stopped;

use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::id::CallId;
use cartwheel_core::membership::{Cluster, MemberStatus, NotReadyReason};
use cartwheel_core::message::{LivenessMessage, Message};
use cartwheel_core::storage::{StorageCompletion, StorageRequest};
use cartwheel_core::time::Instant;
use cartwheel_core::{
    AdminOp, AdminReply, AdminRequest, Boot, ClientError, ClientRequest, Input, Key, Outbox, Overload,
};
use cartwheel_link::Priority;
use cartwheel_riak::serve::Step;
use foldhash::HashMap;
use futures_util::FutureExt;
pub use listings::{ListingCall, ListingPart};
pub use pause::PauseDetector;
pub use stopped::Stopped;

use self::large_reads::LargeReads;
use self::listings::RunningListing;
use crate::error::RunError;
use crate::inputs::{BATCH_MAX, ClientCall, Inputs, ReplySender, Request, Round, is_open};
use crate::observer::{Observer, State};
use crate::peers::addresses::Addresses;
use crate::peers::listener::PeerInput;
use cartwheel_runtime::Alarm;
use cartwheel_runtime::tasks::Crash;

/// The name of the task in the log.
pub const TASK: &str = "server";
/// A node that serves a single client receives at most this many inputs per round. After a larger round, the
/// task counts as busy, and yields once so that more inputs queue up for the next.
const QUIET_ROUND_MAX: usize = 2;
/// How long a stopping node waits for in-flight requests and storage operations.
const DRAIN_MAX: Duration = Duration::from_secs(3);

type AdminCaller = Box<dyn FnOnce(&State, AdminReply) + Send>;

pub struct Server<O> {
    pub state: State,
    pub observer: O,
    out: Outbox,
    calls: HashMap<CallId, (Key, ReplySender)>,
    admin_calls: BTreeMap<CallId, AdminCaller>,
    listings: BTreeMap<CallId, RunningListing>,
    next_call: u64,
    pauses: PauseDetector,
    /// The current round's storage requests, which are submitted together when it ends.
    storage_requests: Vec<StorageRequest>,
    /// The results of reads that were served without a store thread. The core receives them after the input
    /// that caused them.
    cached_reads: VecDeque<StorageCompletion>,
    large_reads: LargeReads,
    stop_reason: Option<RunError>,
    has_logged_ready: bool,
    /// Whether the disk has no cluster state, and the core has not yet asked to save one.
    awaits_first_save: bool,
    /// Whether the node started with nothing that it would lose by joining as a new member.
    may_rejoin: bool,
}

impl<O: Observer> Server<O> {
    /// `out` has the outputs of the core's start from `boot`, which `observer` has seen.
    pub fn new(state: State, boot: &Boot, out: Outbox, pauses: PauseDetector, observer: O) -> Self {
        let me = state.node.status().node();
        let has_left = |cluster: &Cluster| cluster.status(me) == Some(MemberStatus::Left);
        Self {
            state,
            observer,
            out,
            calls: HashMap::default(),
            admin_calls: BTreeMap::new(),
            listings: BTreeMap::new(),
            next_call: 0,
            pauses,
            storage_requests: Vec::new(),
            cached_reads: VecDeque::new(),
            large_reads: LargeReads::default(),
            stop_reason: None,
            has_logged_ready: false,
            awaits_first_save: boot.cluster.is_none(),
            may_rejoin: boot.cluster.as_deref().is_none_or(has_left),
        }
    }

    /// Runs until the stop signal, then drains in-flight requests for at most [`DRAIN_MAX`]. Returns the
    /// files for the caller to close, even after a panic.
    pub async fn run(mut self, inputs: Inputs<O>) -> Stopped<O> {
        let result = AssertUnwindSafe(self.run_rounds(inputs)).catch_unwind().await;
        Stopped {
            result: result.unwrap_or_else(|_| Err(Crash::report(TASK).into())),
            store: self.state.store,
            observer: self.observer,
        }
    }

    async fn run_rounds(&mut self, mut inputs: Inputs<O>) -> Result<(), RunError> {
        self.execute_outputs();
        self.check_members();

        // The store's first completion reports how much data it holds. It must be the first input, because
        // the core checks peer messages against it.
        for completion in inputs.completions.try_recv().unwrap_or_default() {
            self.input(Input::Storage(completion));
        }

        let mut drain_deadline = None;
        let mut round = Round::default();
        let mut alarm = Alarm::new(self.state.peers.clock);
        let mut was_busy = false;
        loop {
            self.finish_round();
            if drain_deadline.is_some_and(|at| self.is_drained(at)) {
                return Ok(());
            }

            self.pauses
                .note_running(self.state.peers.clock.instant(self.state.now.monotonic));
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
                    drain_deadline = Some(self.state.peers.clock.now().monotonic + DRAIN_MAX);
                }
            }
            if was_busy {
                // Let the other tasks read what has arrived in the meantime. Larger rounds need fewer system
                // calls per request.
                tokio::task::yield_now().await;
            }

            self.state.now = self.state.peers.clock.now();
            match node_request {
                Some(Request::Run(work)) => work(self),
                Some(Request::List(call)) => self.on_listing_request(call),
                None => {}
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
        if has_sync_failed
            || self.state.store.displaced_path().is_some()
            || self.state.store.has_lost_a_thread()
        {
            return Err(RunError::StoreFailed);
        }
        self.observer.check()?;

        for input in round.peer_inputs.drain(..) {
            self.on_peer_input(input);
        }
        self.observer.on_client_calls(&round.client_calls);
        for client_call in round.client_calls.drain(..) {
            self.on_client_call(client_call);
        }
        Ok(())
    }

    /// Does the work that is due before the task waits for more inputs.
    fn finish_round(&mut self) {
        self.state.now = self.state.peers.clock.now();
        self.fire_if_due();
        if !self.storage_requests.is_empty() {
            self.state.store.submit_all(self.storage_requests.drain(..));
        }

        self.log_when_ready();
        self.state
            .peers
            .on_clock_jumps(self.state.node.status().clock_jumps());
        self.observer.finish_round(&self.state);
    }

    /// Returns when the task must run again, even if no input arrives.
    fn next_wakeup(&self, drain_deadline: Option<Instant>) -> Option<Instant> {
        let pulse = Some(self.state.now.monotonic + pause::PULSE);
        let deadlines = [
            pulse,
            self.state.node.next_timeout(),
            self.observer.next_wakeup(),
            drain_deadline,
        ];
        deadlines.into_iter().flatten().min()
    }

    fn is_drained(&self, deadline: Instant) -> bool {
        let status = self.state.node.status();
        let idle =
            status.requests_running() == 0 && status.storage_in_flight() == 0 && self.admin_calls.is_empty();
        // Without a cluster state, the next start could not serve until it had heard from its peers.
        let would_forget_cluster = self.awaits_first_save && status.serves();
        (idle && !would_forget_cluster) || self.state.peers.clock.now().monotonic >= deadline
    }

    fn fire_if_due(&mut self) {
        if let Some(at) = self.state.node.next_timeout()
            && at <= self.state.now.monotonic
        {
            self.input(Input::Timeout);
        }
    }

    fn log_when_ready(&mut self) {
        if !self.has_logged_ready && self.state.node.status().serves() {
            self.has_logged_ready = true;
            self.may_rejoin = false;
            let node = self.state.peers.name(self.state.node.status().node());
            tracing::info!(node, "ready: takes client requests");
        }
    }

    /// Stops the server if this node is gone from the cluster and may rejoin under a new name.
    fn check_members(&mut self) {
        let status = self.state.node.status();
        let cluster = status.cluster();

        // A node with a stale copy may still have writes to hand off. The core decides when its data can be
        // quarantined.
        let has_stale_copy = matches!(
            status.held_back(self.state.now.monotonic),
            Some(NotReadyReason::OldCopy { .. })
        );
        if self.may_rejoin && cluster.is_gone(status.node()) && !has_stale_copy {
            let contacts = cluster.active().map(|node| &cluster.members[&node].contact.value);
            let members = contacts.filter_map(|contact| {
                let addresses = Addresses::parse(&contact.address)?;
                Some((contact.name.clone(), addresses.peer))
            });
            let name = cluster.next_name(&self.state.peers.name(status.node()));
            self.stop_reason = Some(RunError::Gone {
                name,
                members: members.collect(),
            });
        }
    }

    fn on_peer_input(&mut self, input: PeerInput) {
        match input {
            PeerInput::Caller { caller, ip } => self.state.peers.on_caller(&caller, ip),
            PeerInput::Message {
                from,
                message,
                bytes,
                priority,
                slot: _slot,
            } => {
                if priority == Priority::Background {
                    self.state.peers.on_background_request(from, &message);
                }
                self.input_from(
                    Input::Peer {
                        from,
                        message: *message,
                    },
                    bytes.as_ref(),
                );
            }
            PeerInput::Stopping { node } => self.state.peers.on_stopping(node),
            PeerInput::Clock(reading) => self.input(Input::Clock(reading)),
            PeerInput::Contested { node } => {
                let ping = Message::Liveness(LivenessMessage::Ping);
                self.state.peers.send(node, Box::new(ping), Priority::Foreground);
            }
        }
    }

    /// Passes an operator's request to the core, and later its reply to `caller`.
    pub fn administer(&mut self, op: AdminOp, caller: impl FnOnce(&State, AdminReply) + Send + 'static) {
        let call = self.next_call();
        self.admin_calls.insert(call, Box::new(caller));
        self.input(Input::Admin(AdminRequest { call, op }));
    }

    pub fn admin_calls_running(&self) -> usize {
        self.admin_calls.len()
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

        let call = self.next_call();
        self.observer
            .on_call_admitted(&self.state, call, &step, received_at);
        let Step {
            request,
            key,
            op,
            timeout,
            ..
        } = step;
        self.calls.insert(call, (key.clone(), answer));

        let request = ClientRequest {
            call,
            request,
            key,
            op,
            timeout,
        };
        self.input(Input::Client(request));
    }

    pub fn input(&mut self, input: Input) {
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
        self.observer.on_input(&self.state, &input, bytes);
        self.state.node.handle(self.state.now, input, &mut self.out);
        self.observer.on_outputs(&self.state, self.out.outputs());
        self.execute_outputs();
    }
}
