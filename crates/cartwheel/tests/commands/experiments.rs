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
#[ignore = "second tier: slow"]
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

const LOSS: &str = "duration = '600ms'
    cluster = { nodes = 3, n = 1, r = 1, w = 1, partitions = 8 }
    workload.registers = { keys = 20, rate = 60, read = 0 }
    fault.wipe_disk = { at = '500ms', lasts = '50ms', node = 1 }";

#[test]
#[ignore = "second tier: slow"]
fn the_swarm_takes_the_settings_of_a_fork_and_each_output_names_the_oracles_that_are_off() {
    let off = "--set oracles_off=[QuorumTruth,Regular]";
    let (status, text) = run(
        "",
        &format!("fuzz --seeds 1..2 {off} --junit /dev/stdout --github"),
    );
    assert_eq!(status, 0, "{text}");
    for expected in [
        "oracles off QuorumTruth, Regular",
        r#"name="oracles_off" value="QuorumTruth Regular""#,
        "::notice title=cartwheel fuzz::oracles off: QuorumTruth, Regular",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }

    // This shard has no seed to run.
    let (_, text) = run("", &format!("fuzz --seeds 1 --shard 2/2 {off} --json"));
    assert!(
        text.contains(r#""oracles_off": [ "QuorumTruth", "Regular" ]"#),
        "{text}"
    );

    let (_, text) = run("", &format!("sim swarm --seed 1 {off} --show"));
    assert!(
        text.contains(r#"oracles_off = ["QuorumTruth", "Regular"]"#),
        "{text}"
    );
}

#[test]
fn the_swarm_refuses_a_setting_that_it_draws_or_that_no_code_reads() {
    for command in ["fuzz", "shrink", "sim swarm --seed 1"] {
        for setting in ["w=1", "spare_copy=1", "experiment.phi=2", "oracles_off=[Kept]"] {
            let (status, text) = run("", &format!("{command} --set {setting}"));
            assert_eq!(status, 2, "{command} {setting}: {text}");
        }
    }
}

#[test]
fn a_failure_keeps_the_settings_of_a_fork_and_can_be_written_as_a_page() {
    let line = "fuzz s.toml --seeds 1 --set oracles_off=[Regular] --shrink 1ms --triage 0s";
    let (status, text) = run(LOSS, &format!("{line} --json --report /dev/stdout"));
    assert_eq!(status, 1, "{text}");
    for expected in [
        "cartwheel sim run s.toml --set 'expect.oracles_off=[Regular]' --seed 0",
        "# Oracles off: Regular.",
        "</html>",
    ] {
        assert!(text.contains(expected), "{expected}");
    }
}

#[test]
fn a_sweep_that_tested_nothing_fails() {
    for options in ["--seeds 1 --shard 2/2", "--seeds 2 --vary duration=1us,2us"] {
        let (status, text) = run(SMALL, &format!("sweep s.toml {options}"));
        assert!(status == 1 && text.contains("nothing was tested"), "{text}");
    }
    assert_eq!(run(SMALL, "sweep s.toml --seeds 1 --set clients=0").0, 1);
}

#[test]
fn gossip_can_be_studied_without_clients() {
    let scenario =
        format!("{SMALL}fault.set_props = {{ at = '100ms', node = 1, bucket = 0, node_confirms = 1 }}");
    for setting in ["clients=0", "rate=0"] {
        let (status, text) = run(
            &scenario,
            &format!("sweep s.toml --seeds 1 --set {setting} --json"),
        );
        assert_eq!(status, 0, "{text}");
        let row: serde_json::Value = serde_json::from_str(&text[..=text.rfind('}').unwrap()]).unwrap();
        assert_eq!(
            (&row["verdict"], &row["operations"]),
            (&"green".into(), &0.into())
        );
        assert!(row["spread_us"].as_u64() > Some(0), "{text}");
    }
}

#[test]
fn the_share_of_runs_that_lose_data_has_an_interval_and_a_time() {
    let line = "sweep s.toml --seeds 2 --column any_lost_writes,first_loss_us --over-time --plot a.svg";
    let (status, text) = run(LOSS, line);
    assert_eq!(status, 0, "{text}");
    assert!(text.contains("100 (34 to 100) 500 ± 0"), "{text}");
    assert!(
        text.contains("omits first_loss_us") && !text.contains("omits any"),
        "{text}"
    );
}
