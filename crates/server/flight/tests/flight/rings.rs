//! Disk space limits, and recordings with deleted segments.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cartwheel_core::Input;
use cartwheel_core::time::WallTime;
use cartwheel_flight::{Item, Limits, Origin, Outcome, Recorder, Segment, Values, find, re_execute};
use cartwheel_sim::swarm;

use crate::simulated::{UNLIMITED, record_simulation};

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(dir)
        .expect("a directory")
        .map(|entry| entry.expect("an entry").path())
        .collect();
    files.sort_unstable();
    files
}

fn outcomes(dir: &Path) -> Vec<(u64, Outcome)> {
    let found = find(&[dir.to_owned()]).expect("a recording");
    let again = |boot| re_execute(boot, None, &mut |_| ControlFlow::Continue(())).0;
    found.boots.iter().map(|boot| (boot.first, again(boot))).collect()
}

#[test]
fn the_oldest_segments_are_deleted_and_the_others_can_still_be_read() {
    const ROOM: u64 = 16 << 10;
    // Only a boot that starts shortly before the end of the run fits within the limit.
    let text = "
        name = ''
        about = ''
        duration = '10s'
        settle = '30s'
        cluster = { nodes = 3, partitions = 8 }
        workload.cart = { clients = 2, carts = 2, think.fixed.value = '100ms' }
        fault = [{ crash = { at = '9900ms', lasts = '90ms', node = 1 } }]";
    let scenario = text.parse().expect("the scenario is valid");
    let seed = 1;
    let run = record_simulation(
        &scenario,
        seed,
        Values::Whole,
        Limits {
            bytes_max: ROOM,
            free_min: 0,
            age_max: None,
        },
        &mut |_, _| None,
    );
    let mut cut = 0;
    let mut whole = 0;
    let mut read = 0;
    for node in files(run.dir.path()) {
        let dir = node.join("flight");
        let bytes: u64 = files(&dir)
            .iter()
            .map(|file| fs::metadata(file).expect("a file").len())
            .sum();
        assert!(bytes <= ROOM, "{}: {bytes} bytes", dir.display());
        for (first, outcome) in outcomes(&dir) {
            read += outcome.read;
            if first == 0 && outcome.is_equal() {
                whole += 1;
            } else {
                cut += 1;
                assert_eq!((outcome.executed, outcome.difference), (0, None));
                assert!(
                    outcome.notes[0].contains("its beginning was deleted"),
                    "{:?}",
                    outcome.notes
                );
            }
        }
    }
    assert!(read > 100 && read < run.inputs, "{read} of {}", run.inputs);
    assert!(
        cut > 0 && whole > 0,
        "{cut} boots are truncated, and {whole} are complete"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn inputs_after_a_missing_segment_are_read_but_not_executed() {
    let mut scenario = swarm::scenario(1);
    // Restarts would end each boot before it has three segments.
    scenario.nemesis = None;
    scenario.fault.clear();
    let run = record_simulation(
        &scenario,
        4,
        Values::Whole,
        Limits {
            bytes_max: 1 << 20,
            free_min: 0,
            age_max: None,
        },
        &mut |_, _| None,
    );
    let dir = run.dir.path().join("n1/flight");
    let segments = files(&dir);
    let place = |file: &PathBuf| Segment::open(file).expect("a segment").head.place;
    let is_middle = |pair: &&[PathBuf]| place(&pair[0]) > 0 && place(&pair[1]) == place(&pair[0]) + 1;
    let middle = &segments
        .windows(2)
        .find(is_middle)
        .expect("a boot of several segments")[0];
    let before: u64 = outcomes(&dir).iter().map(|(_, outcome)| outcome.read).sum();
    fs::remove_file(middle).expect("removed");
    let after = outcomes(&dir);
    let notes: Vec<&String> = after.iter().flat_map(|(_, outcome)| &outcome.notes).collect();
    let [note] = notes[..] else { panic!("{notes:?}") };
    assert!(note.contains("are missing"), "{note}");
    let incomplete = after
        .iter()
        .find(|(_, outcome)| !outcome.notes.is_empty())
        .map(|(_, outcome)| outcome);
    let incomplete = incomplete.expect("the boot is marked as incomplete");
    assert!(
        incomplete.difference.is_none() && 0 < incomplete.executed && incomplete.executed < incomplete.read,
        "{incomplete:?}"
    );
    let read: u64 = after.iter().map(|(_, outcome)| outcome.read).sum();
    assert!(read < before);
}

#[test]
#[ignore = "second tier: slow"]
fn segments_are_numbered_across_restarts() {
    let run = record_simulation(&swarm::scenario(1), 1, Values::Whole, UNLIMITED, &mut |_, _| None);
    for node in files(run.dir.path()) {
        let names: Vec<String> = files(&node.join("flight"))
            .iter()
            .map(|file| file.file_name().unwrap().display().to_string())
            .collect();
        let expected: Vec<String> = (0..names.len())
            .map(|number| format!("{number:06}.rec"))
            .collect();
        assert_eq!(names, expected);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_recorder_leaves_the_reserved_disk_space_to_the_store() {
    let several = Limits {
        bytes_max: 1 << 20,
        free_min: 0,
        age_max: None,
    };
    let run = record_simulation(&swarm::scenario(4), 4, Values::Whole, UNLIMITED, &mut |_, _| None);
    let dir = run.dir.path().join("n1/flight");
    let found = find(std::slice::from_ref(&dir)).expect("a recording");
    let boot = &found.boots[0];
    let origin = boot.origin.clone();
    let birth = boot
        .birth
        .clone()
        .expect("the boot is recorded from its beginning");
    let begin = |limits| Recorder::begin(&dir, limits, origin.clone(), birth.clone(), (&[], None));
    // Each boot begins a segment.
    for _ in 0..2 {
        drop(begin(several).expect("a recorder"));
    }
    let mut recorder = begin(several).expect("a recorder");
    assert!(files(&dir).len() > 2);

    recorder.keep_free(u64::MAX);
    recorder.record_input(birth.now, &Input::Timeout, None);
    drop(recorder);
    assert_eq!(
        files(&dir).len(),
        1,
        "the recorder has deleted its older segments"
    );
    let greedy = Limits {
        bytes_max: 1 << 40,
        free_min: u64::MAX,
        age_max: None,
    };
    let refused = begin(greedy).expect_err("the disk has less free space than the reserve");
    assert!(
        refused.to_string().contains("bytes are left on the disk"),
        "{refused}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn boots_keep_their_order_if_the_clock_was_set_back() {
    let run = record_simulation(&swarm::scenario(1), 1, Values::Whole, UNLIMITED, &mut |_, _| None);
    let found = find(&[run.dir.path().to_owned()]).expect("a recording");
    let boot = &found.boots[0];
    let dir = tempfile::tempdir().expect("a directory");
    for (number, wall) in [(1, 9_000), (2, 1_000), (3, 5_000)] {
        let origin = Origin {
            boot: number,
            ..boot.origin.clone()
        };
        let mut birth = boot
            .birth
            .clone()
            .expect("the boot is recorded from its beginning");
        birth.now.wall = WallTime(wall);
        drop(Recorder::begin(dir.path(), UNLIMITED, origin, birth, (&[], None)).expect("a recorder"));
    }
    let found = find(&[dir.path().to_owned()]).expect("a recording");
    let numbers: Vec<u64> = found.boots.iter().map(|boot| boot.origin.boot).collect();
    assert_eq!(numbers, [1, 2, 3]);
}

#[test]
fn segments_with_deltas_end_in_time_to_be_deleted() {
    const AGE_MAX: Duration = Duration::from_secs(32);
    let text = "
        name = ''
        about = ''
        duration = '8s'
        settle = '10s'
        cluster = { nodes = 3, partitions = 8 }
        workload.counters = { clients = 2, keys = 1, rate = 30 }";
    let scenario = text.parse().expect("the scenario is valid");
    let limits = Limits {
        age_max: Some(AGE_MAX),
        ..UNLIMITED
    };
    let run = record_simulation(&scenario, 1, Values::Whole, limits, &mut |_, _| None);

    for node in files(run.dir.path()) {
        let dir = node.join("flight");
        assert!(outcomes(&dir).iter().all(|(_, outcome)| outcome.is_equal()));
        for file in files(&dir) {
            let segment = Segment::open(&file).expect("a segment");
            let began = segment.head.since.monotonic;
            if let Some(Item::Input(_, last)) = segment.last() {
                let span = last.now.monotonic.since(began);
                assert!(span < AGE_MAX / 8, "{span:?}");
            }
        }
    }
}
