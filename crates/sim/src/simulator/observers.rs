//! Runs a scenario, and passes what happens to the program as it comes.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::Simulator;
use crate::scenario::Scenario;
use crate::views::operations::OperationRow;
use crate::views::report::Report;
use crate::views::trace::Recording;

/// No observer changes a run. Start with `default()`, and set the fields that you need.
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
}

impl Observers<'_> {
    /// Returns whether the run goes on.
    pub(super) fn note_progress(&self, now_ns: u64) -> bool {
        self.now_ns.inspect(|it| it.store(now_ns, Ordering::Relaxed));
        !self.is_stopped.is_some_and(|it| it.load(Ordering::Relaxed))
    }
}

/// Runs `scenario` like [`run`](super::run), and calls the observers.
pub fn run_observed<'a>(scenario: &'a Scenario, seed: u64, observers: Observers<'a>) -> Report {
    let mut simulator = Simulator::observed(scenario, seed, observers).run();
    simulator.pass_last_part_on();
    simulator.report()
}

impl<'a> Simulator<'a> {
    pub(super) fn observed(scenario: &'a Scenario, seed: u64, observers: Observers<'a>) -> Self {
        let is_recorded = observers.on_recording.is_some();
        let simulator = Self { observers, ..Self::new(scenario, seed) };
        if is_recorded { simulator.recorded() } else { simulator }
    }

    pub(super) fn pass_last_part_on(&mut self) {
        let recording = self.finish_recording();
        if let Some(on_recording) = &mut self.observers.on_recording {
            on_recording(recording);
        }
    }

    /// Call this before the first event of a moment, so that no part ends within one.
    pub(super) fn pass_recording_on(&mut self) {
        if let (Some(on_recording), Some(recorder)) = (&mut self.observers.on_recording, &mut self.recorder)
            && !self.observers.wants_whole_recording
        {
            on_recording(recorder.take_part(self.now));
        }
    }
}
