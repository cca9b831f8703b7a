//! Passes what happens in a run to the program as it comes. Nothing in this module changes the run.

mod features;
pub(crate) mod meter;
pub(super) mod recorder;
pub(super) mod snapshot;
pub(super) mod states;

use std::borrow::Borrow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cartwheel_core::internal::{Input, Output};
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Boot, NodeConfig};

use self::recorder::Recorder;
use super::agenda::{Agenda, Event};
use super::faults::Faults;
use super::nodes::Nodes;
use super::streams::Streams;
use super::workload::Clients;
use super::workload::transcript::Transcript;
use crate::explanation::operations::OperationRow;
use crate::explanation::trace::Recording;
use crate::internal::Scenario;

/// The callbacks and flags through which a caller follows a run. None of them changes it.
#[derive(Default)]
#[non_exhaustive]
pub struct Observers<'a> {
    /// The run regularly stores its simulated time here, in nanoseconds.
    pub now_ns: Option<&'a AtomicU64>,
    /// The run ends soon after this has become true. Its report then says nothing.
    pub is_stopped: Option<&'a AtomicBool>,
    /// This gets each operation when it ends.
    pub on_operation: Option<&'a mut dyn FnMut(&OperationRow<'_>)>,
    /// This gets the recording in consecutive parts, for a [`TraceWriter`](crate::trace::TraceWriter).
    pub on_recording: Option<&'a mut dyn FnMut(Recording)>,
    /// The recording comes in one part at the end, as a page needs it. Its memory then grows with the run.
    pub wants_whole_recording: bool,
    /// This gets every start and every input of every node, with its outputs. That is enough to execute a node again, unless
    /// its read policy has state.
    pub on_node_step: Option<&'a mut dyn FnMut(NodeStep<'_>)>,
    /// This gets the [explicit scenario](Scenario::run_and_spell_out) at the end. Its memory grows with the run.
    pub on_explicit_scenario: Option<&'a mut dyn FnMut(Scenario)>,
    /// This gets all requests and responses at the end. Their memory grows with the run.
    pub on_transcript: Option<&'a mut dyn FnMut(&Transcript)>,
}

/// One call of a node's core.
#[derive(Clone, Copy, Debug)]
pub struct NodeStep<'a> {
    /// Nodes are counted from 0.
    pub node: u32,
    pub now: Now,
    pub cause: StepCause<'a>,
    pub outputs: &'a [Output],
    /// The node wants its next timeout at this time.
    pub next: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
pub enum StepCause<'a> {
    Start(&'a NodeConfig, &'a Boot),
    Input(&'a Input),
}

/// The observers of a run, with the recording that they have not got yet.
pub(crate) struct Audience<'a> {
    observers: Observers<'a>,
    recorder: Option<Box<Recorder>>,
}

impl<'a> Audience<'a> {
    pub fn new(observers: Observers<'a>, scenario: &Scenario, nodes: &Nodes, clients: &Clients) -> Self {
        let recorder = observers.on_recording.is_some().then(|| {
            let ring = nodes.latest_ring().with_founding_n(scenario.cluster.n);
            Box::new(Recorder::new(
                scenario,
                nodes.count() as u32,
                clients.clients() as u32,
                (ring, nodes.rings.n),
            ))
        });
        Self { observers, recorder }
    }

    pub fn recorder(&mut self) -> Option<&mut Recorder> {
        self.recorder.as_deref_mut()
    }

    pub fn wants_steps(&self) -> bool {
        self.observers.on_node_step.is_some()
    }

    pub fn pass_step_on(&mut self, step: NodeStep<'_>) {
        if let Some(on_step) = &mut self.observers.on_node_step {
            on_step(step);
        }
    }

    /// Returns whether the run goes on.
    pub fn note_progress(&self, now_ns: u64) -> bool {
        self.observers.now_ns.inspect(|it| it.store(now_ns, Ordering::Relaxed));
        !self.observers.is_stopped.is_some_and(|it| it.load(Ordering::Relaxed))
    }

    pub fn pass_operation_on<'r, R: Borrow<OperationRow<'r>>>(&mut self, row: impl FnOnce() -> R) {
        if let Some(on_operation) = &mut self.observers.on_operation {
            on_operation(row().borrow());
        }
    }

    /// Call this before the first event of a moment, so that no part ends within one.
    pub fn pass_recording_on(&mut self, now_ns: u64) {
        if let (Some(on_recording), Some(recorder)) = (&mut self.observers.on_recording, &mut self.recorder)
            && !self.observers.wants_whole_recording
        {
            on_recording(recorder.take_part(now_ns));
        }
    }

    pub fn pass_last_part_on(&mut self, agenda: &Agenda, end_ns: u64) {
        let recording = self.finish_recording(agenda, end_ns);
        if let Some(on_recording) = &mut self.observers.on_recording {
            on_recording(recording);
        }
    }

    pub fn finish_recording(&mut self, agenda: &Agenda, end_ns: u64) -> Recording {
        let Some(mut recorder) = self.recorder.take() else { return Recording::default() };
        for (due_ns, event) in agenda.iter() {
            match event {
                Event::Request { request, .. } => recorder.set_request_due(request.call, due_ns),
                Event::Response { call, .. } => recorder.set_response_due(*call, due_ns),
                _ => {}
            }
        }
        recorder.finish(end_ns)
    }

    pub fn pass_results_on(&mut self, scenario: &Scenario, seed: u64, clients: &Clients, faults: &Faults) {
        self.observers.pass_results_on(scenario, seed, clients, faults);
    }
}

impl Observers<'_> {
    /// Creates the clients of `scenario`. They remember only what these observers and the checks need.
    pub(super) fn clients(&self, scenario: &Scenario, streams: Streams) -> Clients {
        let mut clients = Clients::with_visits(scenario, streams);
        clients.forgets_visits = self.on_explicit_scenario.is_none();
        if scenario.checks_linearizability() || self.on_transcript.is_some() {
            clients.keep_transcript(self.on_transcript.is_some());
        }
        clients
    }

    /// Call this at the end of a run.
    pub(super) fn pass_results_on(
        &mut self,
        scenario: &Scenario,
        seed: u64,
        clients: &Clients,
        faults: &Faults,
    ) {
        if let Some((on_transcript, transcript)) = self.on_transcript.as_mut().zip(clients.transcript()) {
            on_transcript(transcript);
        }
        let Some(on_scenario) = &mut self.on_explicit_scenario else { return };
        let visit = clients.visits();
        let fault = faults.spelled_out(scenario);
        let mut explicit = Scenario { seed: Some(seed), visit, fault, nemesis: None, ..scenario.clone() };
        explicit.workload.requests.listed = clients.unusual_visits();
        on_scenario(explicit);
    }
}
