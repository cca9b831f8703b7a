//! Recordings of simulated nodes, with disk failures, message loss and membership changes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::Ordering;

use cartwheel_core::Input;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_flight::{BootStart, Limits, Origin, RecordOutcome, Recorder, Values};
use cartwheel_sim::scenario::Span;
use cartwheel_sim::{NodeStep, Observers, ScenarioFile, StepCause};
use tempfile::TempDir;

pub const UNLIMITED: Limits = Limits {
    bytes_max: 1 << 40,
    free_min: 0,
    age_max: None,
};

pub fn origin(node: u32, store: StoreId, boot: u64, values: Values) -> Origin {
    Origin {
        cluster: "swarm".into(),
        name: format!("n{}", node + 1),
        node: NodeId(u64::from(node) + 1),
        store,
        boot,
        values,
        software: "test".into(),
    }
}

/// The recordings of a simulation, in one subdirectory per node.
pub struct RecordedRun {
    pub dir: TempDir,
    /// The total number of inputs across all nodes.
    pub inputs: u64,
}

/// Runs and records a simulation. If `replace` returns an input, it is recorded instead of the real one.
pub fn record_simulation(
    scenario: &ScenarioFile,
    seed: u64,
    values: Values,
    limits: Limits,
    replace: &mut dyn FnMut(u64, &Input) -> Option<Input>,
) -> RecordedRun {
    let dir = tempfile::tempdir().expect("a directory");
    let mut recorders: BTreeMap<u32, Recorder> = BTreeMap::new();
    let mut inputs = 0;
    let mut record = |NodeStep {
                          node,
                          now,
                          cause,
                          outputs,
                          next,
                          ..
                      }: NodeStep<'_>| match cause {
        StepCause::Start(config, boot) => {
            // Dropping the recorder of the previous boot writes its remaining inputs.
            recorders.remove(&node);
            let origin = origin(node, boot.store, boot.number, values);
            let birth = BootStart {
                config: config.clone(),
                boot: boot.clone(),
                now,
                digest: 0,
            };
            let recorder = Recorder::begin(
                &node_directory(&dir, node),
                limits,
                origin,
                birth,
                (outputs, next),
            );
            recorders.insert(node, recorder.expect("a recorder"));
        }
        StepCause::Input(input) => {
            let recorder = recorders.get_mut(&node).expect("the node has a recorder");
            let replacement = input.is_traced().then(|| replace(inputs, input)).flatten();
            let input = replacement.as_ref().unwrap_or(input);
            // A real node also passes the bytes of its peers' messages.
            let bytes = match input {
                Input::Peer { message, .. } => Some(cartwheel_wire::encode_message(message)),
                _ => None,
            };
            recorder.record_input(now, input, bytes.as_ref());
            recorder.record_outputs(outputs, next);
            inputs += 1;
            if inputs % 100 == 0 {
                recorders.values_mut().for_each(write_out);
            }
        }
    };
    let mut observers = Observers::default();
    observers.on_node_step = Some(&mut record);
    // These limits are not configurable on real nodes, so the recording format has no fields for them.
    let mut scenario = scenario.clone();
    scenario.cluster.reap_batch_max = None;
    scenario.cluster.reap_candidates_max = None;
    scenario.cluster.reap_waiting_drops_max = None;
    // Without a retention, the simulator tells a node that its disk cannot be old. No real node knows that.
    scenario
        .cluster
        .tombstone_retention
        .get_or_insert(Span::from_ms(604_800_000));
    scenario.run_observed(seed, observers);
    drop(recorders);
    RecordedRun { dir, inputs }
}

/// Flushes and waits for the writer, so that frame and segment boundaries are the same in every run.
fn write_out(recorder: &mut Recorder) {
    if recorder.due().is_none() {
        return;
    }
    let before = recorder.gauges().recorded.load(Ordering::Relaxed);
    assert_eq!(recorder.flush(), RecordOutcome::Yes);
    while recorder.gauges().recorded.load(Ordering::Relaxed) == before {
        assert_eq!(recorder.gauges().failed.get(), None);
        std::thread::yield_now();
    }
}

fn node_directory(dir: &TempDir, node: u32) -> std::path::PathBuf {
    Path::new(dir.path()).join(format!("n{}/flight", node + 1))
}
