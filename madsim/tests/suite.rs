//! Tests of the suite itself: it must be deterministic, pass, and find planted bugs.
//!
//! These tests never read a real clock, so the result of a seed does not depend on the load of the machine.

use std::process::{Command, Output};

use cartwheel_node::PlantedBug;

fn suite(options: &[&str]) -> Output {
    let command = env!("CARGO_BIN_EXE_cartwheel-madsim");
    Command::new(command)
        .args(options)
        .output()
        .expect("the command runs")
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn digests_are_reproducible_and_differ_between_seeds() {
    let run = || {
        let output = suite(&["--seeds", "0..4", "--twice", "2"]);
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        String::from_utf8(output.stdout).expect("text")
    };
    let once = run();
    let again = run();
    assert_eq!(once, again);
    let digests: std::collections::BTreeSet<&str> = once
        .lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(_, digest)| digest)
        .collect();
    assert_eq!(digests.len(), 4, "{once}");
}

/// Returns a part of the message that reports the planted bug.
fn symptom(sabotage: PlantedBug) -> &'static str {
    match sabotage {
        PlantedBug::LoneFrameUnflushed => "a healthy cluster",
        PlantedBug::RefusedPeerForgotten => "not settled after",
        PlantedBug::CallsRenumbered => "was asked for, and",
        PlantedBug::HintScanSkipped => "on its disk have hints for others",
        PlantedBug::DialAwaitedTwice => "resumed after completion",
    }
}

/// Searches the 200 seeds that CI runs without the bug. Some bugs show in only one seed of 40, and any change to
/// the node picks other ones.
fn is_found(sabotage: PlantedBug) {
    let finds_it = |first: u64| {
        let seeds = format!("{first}..{}", first + 4);
        let output = suite(&["--seeds", &seeds, "--twice", "0", "--sabotage", sabotage.name()]);
        output.status.code() == Some(1) && stderr(&output).contains(symptom(sabotage))
    };
    assert!((0..200).step_by(4).any(finds_it), "{sabotage} was not found");
}

#[test]
fn a_frame_that_is_not_flushed_is_found() {
    is_found(PlantedBug::LoneFrameUnflushed);
}

#[test]
fn a_peer_that_is_not_redialled_is_found() {
    is_found(PlantedBug::RefusedPeerForgotten);
}

#[test]
fn a_response_to_the_wrong_request_is_found() {
    is_found(PlantedBug::CallsRenumbered);
}

#[test]
fn a_start_that_does_not_look_for_hints_is_found() {
    is_found(PlantedBug::HintScanSkipped);
}

#[test]
fn a_dial_that_panics_is_found() {
    is_found(PlantedBug::DialAwaitedTwice);
}

#[test]
fn invalid_options_are_explained() {
    for (options, why) in [
        (["--seeds", "five"], "is not a range of seeds"),
        (
            ["--sabotage", "gremlins"],
            "is not a planted bug; allowed: lone-frame-unflushed,",
        ),
    ] {
        let output = suite(&options);
        assert_eq!(output.status.code(), Some(2));
        assert!(stderr(&output).contains(why), "{}", stderr(&output));
    }
}
