//! The observers of a run, as programs set them.

use std::sync::atomic::{AtomicBool, AtomicU64};

use cartwheel_core::internal::Frozen;
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Boot, Config, Input, NodeConfig, NodeInput, Output};

use super::scenario::Scenario;
use crate::trace::Recording;
use crate::{OperationRow, internal};

/// No observer changes a run. Start with `default()`, and set the fields that you need.
///
/// ```
/// # let scenario = cartwheel_sim::ScenarioFile::parse("calm.toml", r#"
/// #     name = "calm"
/// #     about = "Nothing fails."
/// #     duration = "1s"
/// #     settle = "30s"
/// #     cluster = { nodes = 3 }
/// #     workload.cart = { clients = 2, carts = 2, think = { fixed = { value = "50ms" } } }
/// # "#).unwrap();
/// let mut operations = 0;
/// let mut count = |_: &cartwheel_sim::OperationRow| operations += 1;
/// let mut observers = cartwheel_sim::Observers::default();
/// observers.on_operation = Some(&mut count);
/// let report = scenario.run_observed(1, observers);
/// assert!(operations >= report.acked_writes);
/// assert_eq!(report.trace_digest, scenario.run(1).trace_digest);
/// ```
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
    /// This gets every start and every input of every node, with its outputs. That is enough to execute a node again.
    pub on_node_step: Option<&'a mut dyn FnMut(NodeStep<'_>)>,
    /// This gets the same steps, as far as [`Config`] and [`Input`] can express them.
    pub on_node_event: Option<&'a mut dyn FnMut(NodeEvent<'_>)>,
    /// This gets the [explicit scenario](crate::ScenarioFile::run_and_spell_out) at the end. Its memory grows with the run.
    pub on_explicit_scenario: Option<&'a mut dyn FnMut(Scenario)>,
}

/// One call of a node's core.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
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
#[non_exhaustive]
pub enum StepCause<'a> {
    Start(&'a NodeConfig, &'a Boot),
    Input(&'a NodeInput),
}

/// An event of a node, with its time, its outputs, and the next timeout. Nodes are counted from 0.
#[derive(Clone, Copy, Debug)]
pub enum NodeEvent<'a> {
    /// This is the first event after each start of the node.
    Born {
        node: u32,
        config: &'a Config,
        boot: &'a Boot,
        now: Now,
        outputs: &'a [Output],
        next: Option<Instant>,
    },
    /// The input can be a message, a request, a result of the store, or a timeout.
    Heard { node: u32, now: Now, input: &'a Input, outputs: &'a [Output], next: Option<Instant> },
}

type OnStep<'a> = Box<dyn FnMut(internal::NodeStep<'_>) + 'a>;
type OnScenario<'a> = Box<dyn FnMut(internal::Scenario) + 'a>;

/// Owns the callbacks that convert for a program's [`Observers`], while a run borrows them.
pub(super) struct Adapter<'a> {
    observers: Observers<'a>,
    on_step: Option<OnStep<'a>>,
    on_scenario: Option<OnScenario<'a>>,
}

impl<'a> Adapter<'a> {
    pub fn new(mut observers: Observers<'a>) -> Self {
        let mut on_node_step = observers.on_node_step.take();
        let mut on_node_event = observers.on_node_event.take();
        let wants_steps = on_node_step.is_some() || on_node_event.is_some();
        let on_step: OnStep<'a> = Box::new(move |step| {
            with_released_step(step, |step| {
                on_node_step.iter_mut().for_each(|on_step| on_step(step));
                on_node_event.iter_mut().for_each(|on_event| pass_event_on(step, on_event));
            });
        });
        let on_scenario = observers.on_explicit_scenario.take().map(|on_scenario| -> OnScenario<'a> {
            Box::new(move |scenario| on_scenario(Scenario::of(scenario)))
        });
        Self { observers, on_step: wants_steps.then_some(on_step), on_scenario }
    }

    pub fn observers(&mut self) -> internal::Observers<'_> {
        internal::Observers {
            now_ns: self.observers.now_ns,
            is_stopped: self.observers.is_stopped,
            on_operation: self.observers.on_operation.as_deref_mut().map(|callback| callback as _),
            on_recording: self.observers.on_recording.as_deref_mut().map(|callback| callback as _),
            wants_whole_recording: self.observers.wants_whole_recording,
            on_node_step: self.on_step.as_deref_mut().map(|callback| callback as _),
            on_explicit_scenario: self.on_scenario.as_deref_mut().map(|callback| callback as _),
            on_transcript: None,
        }
    }
}

/// Leaves out the inputs and outputs that have no released form.
fn with_released_step(step: internal::NodeStep<'_>, observe: impl FnOnce(NodeStep<'_>)) {
    let internal::NodeStep { node, now, cause, outputs, next } = step;
    let outputs: Vec<Output> = outputs.iter().cloned().filter_map(Output::from_open).collect();
    let observe = |cause: StepCause<'_>| observe(NodeStep { node, now, cause, outputs: &outputs, next });
    match cause {
        internal::StepCause::Start(config, boot) => observe(StepCause::Start(config, boot)),
        internal::StepCause::Input(input) => {
            if let Some(input) = NodeInput::from_open(input.clone()) {
                observe(StepCause::Input(&input));
            }
        }
    }
}

fn pass_event_on(step: NodeStep<'_>, on_event: &mut dyn FnMut(NodeEvent<'_>)) {
    let NodeStep { node, now, cause, outputs, next } = step;
    match cause {
        StepCause::Start(config, boot) => {
            on_event(NodeEvent::Born { node, config, boot, now, outputs, next });
        }
        StepCause::Input(input) => {
            if let Some(input) = &input.to_base() {
                on_event(NodeEvent::Heard { node, now, input, outputs, next });
            }
        }
    }
}
