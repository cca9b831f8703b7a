//! Replaying a recorded boot must produce the same outputs.

use std::ops::ControlFlow;

use cartwheel_core::storage::{StorageCompletion, Ticket};
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{ClientOp, Input, ReadOptions};
use cartwheel_flight::{BootRecording, Item, Limits, Outcome, Segment, Values, find, re_execute, redact};
use cartwheel_sim::swarm;

use crate::simulated::{RecordedRun, UNLIMITED, record_simulation};

/// With the last seed, values expire, so the nodes also receive clock readings.
const SEEDS: [u64; 5] = [1, 2, 3, 4, 7];

fn execute_again(boot: &BootRecording) -> Outcome {
    re_execute(boot, None, &mut |_| ControlFlow::Continue(())).0
}

fn boots(run: &RecordedRun) -> Vec<BootRecording> {
    let found = find(&[run.dir.path().to_owned()]).expect("a recording");
    assert_eq!(found.unreadable, [""; 0]);
    found.boots
}

fn check_all_boots(values: Values) {
    let mut boots_seen = 0;
    for seed in SEEDS {
        let run = record_simulation(&swarm::scenario(seed), seed, values, UNLIMITED, &mut |_, _| None);
        let mut executed = 0;
        for boot in boots(&run) {
            let outcome = execute_again(&boot);
            assert!(
                outcome.is_equal() && outcome.notes.is_empty(),
                "swarm seed {seed}: {outcome:?}"
            );
            executed += outcome.executed;
            boots_seen += 1;
        }
        assert_eq!(executed, run.inputs, "swarm seed {seed}: every input was kept");
    }
    assert!(boots_seen > 20, "only {boots_seen} boots");
}

#[test]
#[ignore = "second tier: slow"]
fn every_boot_of_a_swarm_re_executes_with_equal_outputs() {
    check_all_boots(Values::Whole);
}

#[test]
#[ignore = "second tier: slow"]
fn every_boot_re_executes_with_equal_outputs_if_only_hashes_are_recorded() {
    check_all_boots(Values::Hashes);
}

#[test]
#[ignore = "second tier: slow"]
fn boots_with_large_data_types_re_execute() {
    for (seed, values) in [(0, Values::Whole), (1, Values::Whole), (2, Values::Hashes)] {
        let run = record_simulation(
            &swarm::large_data_types(seed),
            seed,
            values,
            UNLIMITED,
            &mut |_, _| None,
        );
        let outcomes: Vec<Outcome> = boots(&run).iter().map(execute_again).collect();
        assert!(
            outcomes
                .iter()
                .all(|outcome| outcome.is_equal() && outcome.notes.is_empty()),
            "seed {seed}: {outcomes:?}"
        );
        assert_eq!(
            outcomes.iter().map(|outcome| outcome.executed).sum::<u64>(),
            run.inputs
        );
    }
}

#[test]
fn each_segment_has_the_bases_of_its_deltas() {
    let limits = Limits {
        bytes_max: 256 << 10,
        free_min: 0,
        age_max: None,
    };
    let run = record_simulation(
        &swarm::large_data_types(0),
        0,
        Values::Whole,
        limits,
        &mut |_, _| None,
    );
    let mut large_values = 0;
    for entry in std::fs::read_dir(run.dir.path().join("n1/flight")).expect("listed") {
        let segment = Segment::open(&entry.expect("listed").path()).expect("a segment");
        let is_later = segment.head.place > 0;
        for item in segment {
            let Item::Input(_, recorded) = item else {
                panic!("{item:?}")
            };
            if let Some(Input::Peer { message, .. }) = &recorded.input {
                large_values += usize::from(is_later && cartwheel_wire::DeltaWriter::uses_delta(message));
            }
        }
    }
    assert!(large_values > 10, "{large_values}");
}

#[test]
#[ignore = "second tier: slow"]
fn a_recording_of_hashes_contains_no_values() {
    let mut written = Vec::new();
    let run = record_simulation(
        &swarm::scenario(1),
        1,
        Values::Hashes,
        UNLIMITED,
        &mut |_, input| {
            if let Input::Client(request) = input
                && let ClientOp::Put {
                    value: Value::Data(data),
                    ..
                } = &request.op
            {
                written.push(data.clone());
            }
            None
        },
    );
    assert!(written.len() > 20, "{}", written.len());
    let mut seen = 0;
    let mut check = |siblings: &Siblings| {
        for version in siblings.versions() {
            if let Value::Data(data) = &version.value {
                seen += 1;
                assert!(!written.contains(data), "a value was kept");
                assert!(
                    written.iter().any(|value| redact(value) == data),
                    "each recorded value is the redacted form of a written one"
                );
            }
        }
    };
    for boot in boots(&run) {
        re_execute(&boot, None, &mut |moment| {
            if let Some(Input::Storage(StorageCompletion::Applied {
                result: Ok(Ok(change)),
                ..
            })) = moment.input
            {
                check(&change.siblings);
            }
            ControlFlow::Continue(())
        });
    }
    assert!(seen > 20, "{seen}");
}

cartwheel_laws::laws! {
    fn a_redacted_value_keeps_its_length(value: Vec<u8>) -> bool {
        redact(&value).len() == value.len()
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_changed_input_is_found_and_named() {
    // One put is recorded as a get.
    let mut changed = None;
    let mut count = 0;
    let run = record_simulation(
        &swarm::scenario(3),
        3,
        Values::Whole,
        UNLIMITED,
        &mut |_, input| {
            let Input::Client(request) = input else {
                return None;
            };
            let ClientOp::Put { .. } = request.op else {
                return None;
            };
            count += 1;
            if count != 10 {
                return None;
            }
            let mut request = request.clone();
            request.op = ClientOp::Get(ReadOptions::default());
            changed = Some(request.call);
            Some(Input::Client(request))
        },
    );
    let changed = changed.expect("ten puts");
    let mut equal = 0;
    let mut named = Vec::new();
    for boot in boots(&run) {
        // Find the number of the changed input by reading the recording.
        let mut index = None;
        let mut number = 0;
        let reading = BootRecording {
            birth: None,
            ..boot.clone()
        };
        re_execute(&reading, None, &mut |moment| {
            if matches!(moment.input, Some(Input::Client(request)) if request.call == changed) {
                index = Some(number);
            }
            number += 1;
            ControlFlow::Continue(())
        });
        let outcome = execute_again(&boot);
        assert_eq!(
            outcome.read, number,
            "the inputs after a difference are read too: {:?}",
            outcome.notes
        );
        assert_eq!(
            outcome.difference.as_ref().map(|difference| difference.index),
            index.map(Some)
        );
        match outcome.difference {
            Some(difference) => named.push(difference.input),
            None => equal += 1,
        }
    }
    assert!(
        equal > 0 && named.len() == 1 && named[0].contains("Get"),
        "{named:?}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn changed_settings_cause_a_difference() {
    let run = record_simulation(&swarm::scenario(4), 4, Values::Whole, UNLIMITED, &mut |_, _| None);
    let mut boot = boots(&run).swap_remove(0);
    let equal = execute_again(&boot);
    assert!(equal.is_equal() && equal.read > 100, "{equal:?}");
    let birth = boot
        .birth
        .as_mut()
        .expect("the boot is recorded from its beginning");
    birth.config.gossip_interval *= 2;
    let outcome = execute_again(&boot);
    let difference = outcome
        .difference
        .as_ref()
        .expect("another gossip interval changes the outputs");
    assert!(!outcome.is_equal() && difference.outputs.len() < 100);
    assert_eq!(outcome.read, equal.read, "the rest is read");
}

#[test]
#[ignore = "second tier: slow"]
fn the_inputs_after_a_difference_are_executed() {
    let run = record_simulation(&swarm::scenario(4), 4, Values::Whole, UNLIMITED, &mut |_, _| None);
    let mut boot = boots(&run).swap_remove(0);
    boot.birth
        .as_mut()
        .expect("the boot is recorded from its beginning")
        .digest ^= 1;
    let mut outputs = 0;
    let (outcome, node) = re_execute(&boot, None, &mut |step| {
        outputs += step.outputs.len();
        ControlFlow::Continue(())
    });
    assert_eq!(
        outcome.difference.as_ref().map(|difference| difference.index),
        Some(None)
    );
    assert!(
        outcome.read > 100 && outcome.executed == outcome.read && outputs > 100,
        "{outcome:?}"
    );
    assert!(node.is_some() && !outcome.is_equal());
}

/// The core panics on a storage completion that it did not request.
#[test]
#[ignore = "second tier: slow"]
fn the_inputs_after_a_panic_are_read() {
    let unexpected = StorageCompletion::Saved {
        ticket: Ticket(u64::MAX),
        result: Ok(()),
    };
    let run = record_simulation(
        &swarm::scenario(1),
        1,
        Values::Whole,
        UNLIMITED,
        &mut |number, _| (number == 200).then(|| Input::Storage(unexpected.clone())),
    );
    let outcomes: Vec<Outcome> = boots(&run).iter().map(execute_again).collect();
    let panicked: Vec<&Outcome> = outcomes
        .iter()
        .filter(|outcome| outcome.panicked.is_some())
        .collect();
    let [outcome] = panicked[..] else {
        panic!("{panicked:?}")
    };
    assert_eq!(outcome.panicked, Some(outcome.executed));
    assert!(
        outcome.executed + 1 < outcome.read && !outcome.is_cut_short,
        "{outcome:?}"
    );
    assert_eq!(
        outcomes.iter().map(|outcome| outcome.read).sum::<u64>(),
        run.inputs
    );
}
