//! Observers, which stream the events of a run to the caller. Nothing in this module affects the run.

mod features;
pub(crate) mod meter;
pub(crate) mod recorder;
pub(super) mod snapshot;
pub(crate) mod states;
mod totals;

use std::borrow::Borrow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Boot, Config, Input, Output};

use self::recorder::Recorder;
use self::recorder::parts::PendingParts;
pub use self::totals::Totals;
use super::faults::Faults;
use crate::report::operations::OperationRow;
use crate::scenario::file::ScenarioFile;
use crate::streams::Streams;
use crate::trace::Recording;
use crate::workload::Clients;
use crate::workload::transcript::Transcript;
use crate::world::event_queue::{Event, EventQueue};
use crate::world::nodes::Nodes;

/// The callbacks and flags through which a caller observes a run. None of them affects its course.
#[derive(Default)]
#[non_exhaustive]
pub struct Observers<'a> {
    /// Regularly updated with the simulated time, in nanoseconds.
    pub now_ns: Option<&'a AtomicU64>,
    /// Called regularly with the same time, for a caller that has no second thread.
    pub on_progress: Option<&'a dyn Fn(u64)>,
    /// Stops the run soon after it is set. The report is then meaningless.
    pub is_stopped: Option<&'a AtomicBool>,
    /// Called with each operation when it completes.
    pub on_operation: Option<&'a mut dyn FnMut(&OperationRow<'_>)>,
    /// Called before the first event and after the last. It returns the time, in nanoseconds, at which it wants
    /// the next call. A run with a leader never calls it.
    pub on_totals: Option<&'a mut dyn FnMut(Totals) -> u64>,
    /// Called with consecutive parts of the recording, for a [`TraceWriter`](crate::trace::TraceWriter).
    pub on_recording: Option<&'a mut dyn FnMut(Recording)>,
    /// Whether to deliver the recording in one piece at the end, as an HTML page needs. Memory use then grows
    /// with the run.
    pub wants_whole_recording: bool,
    /// Called with every start and input of every node, and the resulting outputs. That is enough to replay a
    /// node, unless its read policy is stateful.
    pub on_node_step: Option<&'a mut dyn FnMut(NodeStep<'_>)>,
    /// Called with the [explicit scenario](crate::ScenarioFile::run_and_spell_out) at the end. Memory use grows with the
    /// run.
    pub(crate) on_explicit_scenario: Option<&'a mut dyn FnMut(ScenarioFile)>,
    /// Called with all requests and responses at the end. Memory use grows with the run.
    pub on_transcript: Option<&'a mut dyn FnMut(&Transcript)>,
}

/// One call into a node's core.
#[derive(Clone, Copy, Debug)]
pub struct NodeStep<'a> {
    /// The zero-based index of the node.
    pub node: u32,
    pub now: Now,
    pub cause: StepCause<'a>,
    pub outputs: &'a [Output],
    /// The node's next timeout.
    pub next: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
pub enum StepCause<'a> {
    Start(&'a Config, &'a Boot),
    Input(&'a Input),
}

/// The observers of a run, with the part of the recording that they have not received yet.
pub(crate) struct Audience<'a> {
    observers: Observers<'a>,
    recorder: Option<Box<Recorder>>,
    parts: PendingParts,
    pub totals_due_ns: u64,
}

impl<'a> Audience<'a> {
    pub fn new(observers: Observers<'a>, scenario: &ScenarioFile, nodes: &Nodes, clients: &Clients) -> Self {
        let recorder = observers.on_recording.is_some().then(|| {
            let ring = nodes.latest_ring().with_founding_n(scenario.cluster.n);
            Box::new(Recorder::new(
                scenario,
                nodes.count() as u32,
                clients.clients() as u32,
                (ring, nodes.rings.n),
            ))
        });
        Self {
            totals_due_ns: if observers.on_totals.is_some() {
                0
            } else {
                u64::MAX
            },
            observers,
            recorder,
            parts: PendingParts::default(),
        }
    }

    pub fn recorder(&mut self) -> Option<&mut Recorder> {
        self.recorder.as_deref_mut()
    }

    pub fn wants_steps(&self) -> bool {
        self.observers.on_node_step.is_some()
    }

    pub fn emit_step(&mut self, step: NodeStep<'_>) {
        if let Some(on_step) = &mut self.observers.on_node_step {
            on_step(step);
        }
    }

    pub fn note_progress(&self, now_ns: u64) {
        self.observers.publish_time(now_ns);
        self.observers.report_progress(now_ns);
    }

    pub fn is_stopped(&self) -> bool {
        self.observers.wants_stop()
    }

    pub fn emit_operation<'r, R: Borrow<OperationRow<'r>>>(&mut self, row: impl FnOnce() -> R) {
        if let Some(on_operation) = &mut self.observers.on_operation {
            on_operation(row().borrow());
        }
    }

    /// Emits the next part of the recording. Call this before the first event at `now_ns`, so that
    /// simultaneous events are not split across parts.
    pub fn emit_recording(&mut self, now_ns: u64) {
        if let (Some(on_recording), Some(recorder)) = (&mut self.observers.on_recording, &mut self.recorder)
            && !self.observers.wants_whole_recording
        {
            self.parts.push(recorder.take_part(now_ns));
            while let Some(part) = self.parts.pop(now_ns) {
                on_recording(part);
            }
        }
    }

    pub fn emit_last_part(&mut self, queue: &EventQueue, end_ns: u64) {
        let recording = self.finish_recording(queue, end_ns);
        if let Some(on_recording) = &mut self.observers.on_recording {
            self.parts.push(recording);
            while let Some(part) = self.parts.pop(u64::MAX) {
                on_recording(part);
            }
        }
    }

    /// Ends the recording, and adds when the clients' messages still in flight will arrive.
    pub fn finish_recording(&mut self, queue: &EventQueue, end_ns: u64) -> Recording {
        let Some(mut recorder) = self.recorder.take() else {
            return Recording::default();
        };

        for (due_ns, event) in queue.iter() {
            match event {
                Event::Request { request, .. } => recorder.set_request_due(request.call, due_ns),
                Event::Response { call, .. } => recorder.set_response_due(*call, due_ns),
                _ => {}
            }
        }
        recorder.finish(end_ns)
    }

    pub fn emit_results(&mut self, scenario: &ScenarioFile, seed: u64, clients: &Clients, faults: &Faults) {
        self.observers.emit_results(scenario, seed, clients, faults);
    }
}

impl Observers<'_> {
    pub(super) fn publish_time(&self, now_ns: u64) {
        if let Some(clock) = self.now_ns {
            clock.store(now_ns, Ordering::Relaxed);
        }
    }

    pub(super) fn report_progress(&self, now_ns: u64) {
        if let Some(on_progress) = self.on_progress {
            on_progress(now_ns);
        }
    }

    pub(super) fn wants_stop(&self) -> bool {
        self.is_stopped.is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    /// Creates the clients of `scenario`, which retain only what these observers and the checkers need.
    pub(super) fn clients(&self, scenario: &ScenarioFile, streams: Streams) -> Clients {
        let mut clients = Clients::with_visits(scenario, streams);
        if self.on_explicit_scenario.is_none() {
            clients.visit_log.discard_finished();
        }
        if scenario.checks_linearizability() || self.on_transcript.is_some() {
            clients.keep_transcript(self.on_transcript.is_some());
        }
        clients
    }

    /// Emits the transcript and the explicit scenario at the end of a run.
    pub(super) fn emit_results(
        &mut self,
        scenario: &ScenarioFile,
        seed: u64,
        clients: &Clients,
        faults: &Faults,
    ) {
        if let Some(on_transcript) = &mut self.on_transcript
            && let Some(transcript) = clients.transcript()
        {
            on_transcript(transcript);
        }

        let Some(on_scenario) = &mut self.on_explicit_scenario else {
            return;
        };
        let visit = clients.visits();
        let fault = faults.spelled_out(scenario);
        let mut explicit = ScenarioFile {
            seed: Some(seed),
            visit,
            fault,
            nemesis: None,
            ..scenario.clone()
        };
        explicit.workload.requests.listed = clients.unusual_visits();
        explicit.workload.clients = clients.clients() as u32;
        explicit.workload.clients_max = None;
        explicit.workload.preload = Some(scenario.preloaded_keys()).filter(|keys| *keys > 0);
        on_scenario(explicit);
    }
}
