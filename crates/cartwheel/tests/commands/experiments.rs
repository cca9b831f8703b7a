//! Tests that an experiment's verdict and figures do not mislead. `ci/sim/forks.py` tests changed code.

use std::process::Command;

use crate::{binary, unwrapped};

const SMALL: &str = "duration = '1s'\ncluster.nodes = 3\n";

/// Runs a command in a folder whose `s.toml` has `scenario`, and returns its status and all its output.
fn run(scenario: &str, line: &str) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("s.toml"), scenario).unwrap();
    let words = line.split(' ').map(|word| word.replace("BINARY", &binary()));
    let output = Command::new(binary())
        .current_dir(&dir)
        .args(words)
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), unwrapped(&text))
}

#[test]
fn no_fault_excuses_a_run_in_which_every_put_fails() {
    let too_large = "disk.record_bytes_max = 1000
        workload.registers = { keys = 5, value_bytes = 5000, delete = 0.2 }
        fault.crash = { at = '500ms', lasts = '100ms', node = 2 }";
    let outage = "cluster.replication = 'leader'
        workload.registers = { read = 0, retries = 0 }
        fault.crash = { at = '0s', lasts = '1s', nodes = [1, 2, 3] }";

    for case in [too_large, &outage.replace("leader", "leaderless"), outage] {
        let scenario = format!("{SMALL}{case}");
        let (status, text) = run(&scenario, "sim run s.toml --why-seeds 2");
        assert!(status == 1 && text.starts_with("verdict red"), "{text}");
        assert!(text.contains("all_may_fail"), "{text}");
        assert_eq!(run(&scenario, "sim run s.toml --set all_may_fail=true").0, 0);
    }

    let (status, text) = run(
        &format!("{SMALL}{too_large}"),
        "shrink s.toml --seed 1 -o small.toml",
    );
    assert_eq!(status, 0, "{text}");
}

#[test]
fn a_file_or_a_run_without_work_is_not_green() {
    assert_eq!(run("name = 'a'\n[cluster]", "sim run s.toml").0, 2);
    let (status, text) = run("duration = '1us'", "sim run s.toml");
    assert!(status == 1 && text.contains("had no request"), "{text}");

    let idle = "duration = '2s'\nworkload.rate = 0.001\nfault.crash = { node = 1, lasts = 'forever' }";
    assert_eq!(run(idle, "sim run s.toml").0, 1);
    assert_eq!(run(idle, "sim run s.toml --set all_may_fail=true").0, 0);
}

#[test]
fn one_node_stands_for_a_list_of_one() {
    let digest = |link| {
        let (status, text) = run(
            &format!("duration = '1s'\nfault.late_link = {{ at = '0s', {link}, by = '9ms' }}"),
            "sim run s.toml",
        );
        assert_eq!(status, 0, "{text}");
        text.lines()
            .find(|line| line.contains("digest"))
            .unwrap()
            .to_owned()
    };
    assert_eq!(digest("from = 1, to = 'n2'"), digest("from = [1], to = [2]"));
}

#[test]
fn the_report_has_the_times_of_the_faults() {
    let faults = "fault = [{ crash = { at = '100ms', lasts = '250ms', node = 2 } }]";
    let (_, text) = run(&format!("{SMALL}{faults}"), "sim run s.toml");
    assert!(text.contains("0.1 s to 0.35 s: n2 crashes"), "{text}");
}

#[test]
fn only_the_named_oracle_is_turned_off_and_the_verdict_says_so() {
    let line = "sim run errors-are-votes --flaw errors-are-votes --why-seeds 0 --details";
    assert!(run("", line).1.contains("QuorumTruth ("));

    let (_, text) = run("", &format!("{line} --set oracles_off=['QuorumTruth']"));
    assert!(text.contains("(oracles off: QuorumTruth):"), "{text}");
    assert!(text.contains("QuorumTruth: the scenario turns it off"), "{text}");

    let line = "sim run amnesia-reuses-actor --flaw amnesia-reuses-actor --why-seeds 0 --set oracles_off=";
    assert_eq!(run("", &format!("{line}['DotUnique']")).0, 1);
    for check in ["Kept", "NoLostAck", "Nothing"] {
        assert_eq!(run("", &format!("{line}['{check}']")).0, 2);
    }
}

#[test]
fn a_setting_that_no_code_reads_is_refused() {
    let (status, text) = run("experiment.phi = 8", "sim run s.toml");
    assert!(
        status == 2 && text.contains("s.toml:1: experiment.phi: no code"),
        "{text}"
    );
}

#[test]
fn a_build_does_not_differ_from_itself_as_a_baseline() {
    let line = "sweep s.toml --vary r=1,2 --seeds 2 --column messages_sent,detect_all_us --baseline";
    let (status, text) = run(SMALL, &format!("{line} BINARY"));
    assert_eq!(status, 0, "{text}");
    assert!(text.contains("1 changed +0 ± 0 - 2 changed +0 ± 0 -"), "{text}");
    assert!(
        text.contains("no value detect_all_us, in 8 of 8 runs: no node was stopped"),
        "{text}"
    );

    let (status, text) = run(SMALL, &format!("{line} ./missing"));
    assert!(status == 2 && text.contains("cannot run it"), "{text}");
}
