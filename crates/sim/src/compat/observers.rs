//! The public callbacks for observing a run.

use std::sync::atomic::{AtomicBool, AtomicU64};

use cartwheel_core::internal::Frozen;
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Boot, Config, Input, NodeConfig, NodeInput, Output};

use super::scenario::Scenario;
use crate::internal;
use crate::report::operations::OperationRow;
use crate::trace::Recording;

/// Callbacks and flags for observing a run. Observing never changes the course of a run. Start from
/// `default()`, and set the fields you need.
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
    /// Updated regularly with the simulated time, in nanoseconds.
    pub now_ns: Option<&'a AtomicU64>,
    /// Set this to `true` to abort the run. The report of an aborted run is meaningless.
    pub is_stopped: Option<&'a AtomicBool>,
    /// Called when each operation ends.
    pub on_operation: Option<&'a mut dyn FnMut(&OperationRow<'_>)>,
    /// Called with consecutive parts of the recording, for a [`TraceWriter`](crate::trace::TraceWriter).
    pub on_recording: Option<&'a mut dyn FnMut(Recording)>,
    /// Whether to deliver the recording in one part at the end, as the HTML report requires. Memory use then
    /// grows with the run.
    pub wants_whole_recording: bool,
    /// Called for every start and every input of every node, with the outputs. This is enough to replay a
    /// node.
    pub on_node_step: Option<&'a mut dyn FnMut(NodeStep<'_>)>,
    /// Like `on_node_step`, but only for the steps that [`Config`] and [`Input`] can express.
    pub on_node_event: Option<&'a mut dyn FnMut(NodeEvent<'_>)>,
    /// Called at the end with the [explicit scenario](crate::ScenarioFile::run_and_spell_out). Memory use
    /// then grows with the run.
    pub on_explicit_scenario: Option<&'a mut dyn FnMut(Scenario)>,
}

/// One call into a node's core.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct NodeStep<'a> {
    /// The node, numbered from 0.
    pub node: u32,
    /// The node's clocks at the time of the call.
    pub now: Now,
    /// What triggered the call.
    pub cause: StepCause<'a>,
    /// What the core returned.
    pub outputs: &'a [Output],
    /// When the node wants its next timeout.
    pub next: Option<Instant>,
}

/// What triggered a [`NodeStep`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum StepCause<'a> {
    /// The node started with this configuration and boot state.
    Start(&'a NodeConfig, &'a Boot),
    /// The node received this input.
    Input(&'a NodeInput),
}

/// An event at a node, with its time, its outputs, and the next timeout. Nodes are numbered from 0.
#[derive(Clone, Copy, Debug)]
pub enum NodeEvent<'a> {
    /// The node started. This is the first event after each start.
    Born {
        /// The node, numbered from 0.
        node: u32,
        /// The node's configuration.
        config: &'a Config,
        /// The state that the node booted from.
        boot: &'a Boot,
        /// The node's clocks.
        now: Now,
        /// What the core returned.
        outputs: &'a [Output],
        /// When the node wants its next timeout.
        next: Option<Instant>,
    },
    /// The node received an input: a message, a request, a storage result, or a timeout.
    Heard {
        /// The node, numbered from 0.
        node: u32,
        /// The node's clocks.
        now: Now,
        /// What the node received.
        input: &'a Input,
        /// What the core returned.
        outputs: &'a [Output],
        /// When the node wants its next timeout.
        next: Option<Instant>,
    },
}

type OnStep<'a> = Box<dyn FnMut(internal::NodeStep<'_>) + 'a>;
type OnScenario<'a> = Box<dyn FnMut(internal::Scenario) + 'a>;

/// Owns the closures that adapt the caller's [`Observers`] to the internal types, so that a run can borrow
/// them.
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
                if let Some(on_step) = &mut on_node_step {
                    on_step(step);
                }
                if let Some(on_event) = &mut on_node_event {
                    pass_event_on(step, on_event);
                }
            });
        });

        let on_scenario = observers
            .on_explicit_scenario
            .take()
            .map(|on_scenario| -> OnScenario<'a> {
                Box::new(move |scenario| on_scenario(Scenario::of(scenario)))
            });

        Self {
            observers,
            on_step: wants_steps.then_some(on_step),
            on_scenario,
        }
    }

    pub fn observers(&mut self) -> internal::Observers<'_> {
        internal::Observers {
            now_ns: self.observers.now_ns,
            is_stopped: self.observers.is_stopped,
            on_operation: self
                .observers
                .on_operation
                .as_deref_mut()
                .map(|callback| callback as _),
            on_recording: self
                .observers
                .on_recording
                .as_deref_mut()
                .map(|callback| callback as _),
            wants_whole_recording: self.observers.wants_whole_recording,
            on_node_step: self.on_step.as_deref_mut().map(|callback| callback as _),
            on_explicit_scenario: self.on_scenario.as_deref_mut().map(|callback| callback as _),
            on_transcript: None,
            on_progress: None,
        }
    }
}

/// Converts a step to its released form, omitting the inputs and outputs that have none.
fn with_released_step(step: internal::NodeStep<'_>, observe: impl FnOnce(NodeStep<'_>)) {
    let internal::NodeStep {
        node,
        now,
        cause,
        outputs,
        next,
    } = step;
    let outputs: Vec<Output> = outputs.iter().cloned().filter_map(Output::from_open).collect();
    let observe = |cause: StepCause<'_>| {
        observe(NodeStep {
            node,
            now,
            cause,
            outputs: &outputs,
            next,
        });
    };

    match cause {
        internal::StepCause::Start(config, boot) => observe(StepCause::Start(config, boot)),
        internal::StepCause::Input(input) => {
            if let Some(input) = NodeInput::from_open(input.clone()) {
                observe(StepCause::Input(&input));
            }
        }
    }
}

/// Passes `step` to `on_event`, unless [`Input`] cannot express its input.
fn pass_event_on(step: NodeStep<'_>, on_event: &mut dyn FnMut(NodeEvent<'_>)) {
    let NodeStep {
        node,
        now,
        cause,
        outputs,
        next,
    } = step;
    match cause {
        StepCause::Start(config, boot) => {
            on_event(NodeEvent::Born {
                node,
                config,
                boot,
                now,
                outputs,
                next,
            });
        }
        StepCause::Input(input) => {
            if let Some(input) = &input.to_base() {
                on_event(NodeEvent::Heard {
                    node,
                    now,
                    input,
                    outputs,
                    next,
                });
            }
        }
    }
}
