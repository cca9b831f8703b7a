//! Tests how a campaign groups its failures, and the commands that it prints for each group.

use std::path::Path;

use serde_json::Value;

use super::{FILE, RED, cartwheel, directory, paste, test_cases, text};

/// With W = 1, a write that only n1 has is lost with its disk. Other seeds only miss an expected event.
const LOSSY: &str = "name = 'lossy'\nabout = ''\nduration = '600ms'\nsettle = '30s'\n\
                     cluster = { nodes = 3, w = 1, partitions = 8 }\n\
                     workload.cart = { clients = 3, carts = 2, think.exponential.mean = '150ms' }\n\
                     fault = [{ partition = { at = '100ms', lasts = '300ms', side = [1] } }, \
                     { wipe_disk = { at = '400ms', lasts = '100ms', node = 1 } }]\n\
                     expect.happened.disk_wipes = 1\nexpect.happened.sibling_reads = 1";

fn campaign(directory: &Path, args: &[&str]) -> Value {
    let output = cartwheel(directory, &[args, &["--json", "--why-seeds", "0"]].concat());
    assert_eq!(output.status.code(), Some(1), "{}", text(output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn lossy_directory() -> tempfile::TempDir {
    let directory = directory();
    std::fs::write(directory.path().join(FILE), LOSSY).unwrap();
    directory
}

/// Runs the printed retest command. It must fail with the planted bug, and its first seed must pass without
/// it.
fn assert_tests_the_fix(directory: &Path, group: &Value) {
    let command = group["retest"]["command"].as_str().unwrap();
    let red = format!("{command} --shrink 0s --triage 0s --failures again");
    assert_eq!(paste(directory, &red.into()), Some(1), "{command}");
    let (fixed, _) = command.split_once(" --flaw ").unwrap();
    assert_eq!(
        paste(directory, &format!("{fixed} --budget 0s --threads 1").into()),
        Some(0),
        "{command}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn each_group_has_its_own_explanation_in_every_output() {
    let directory = lossy_directory();
    let dir = directory.path();
    let args = [
        "fuzz",
        "--scenario",
        FILE,
        "--seeds",
        "12",
        "--keep-going",
        "--junit",
        "report.xml",
    ];
    let output = cartwheel(
        dir,
        &[&args[..], &["--github", "--json", "--why-seeds", "0"]].concat(),
    );
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let failures = list(&json["failures"]);
    let groups = list(&json["groups"]);
    assert!(
        1 < groups.len() && groups.len() < failures.len(),
        "{:#}",
        json["groups"]
    );
    for failure in failures {
        let group = &groups[failure["group"].as_u64().unwrap() as usize];
        assert!(list(&group["seeds"]).contains(&failure["seed"]));
        let is_shrunk = failure["seed"] == group["seeds"][0] && group["check"] == "NoLostAck";
        assert_eq!(failure["shrunk"].is_object(), is_shrunk, "{}", failure["seed"]);
    }

    let stderr = text(output.stderr);
    let annotations = Vec::from_iter(stderr.lines().filter(|line| line.starts_with("::error ")));
    assert_eq!(annotations.len(), groups.len(), "{stderr}");
    let cases = test_cases(&dir.join("report.xml"));
    assert_eq!(cases.len(), 1 + failures.len());
    for (group, annotation) in groups.iter().zip(annotations) {
        let name = format!("seed {}", group["seeds"][0]);
        let case = cases.iter().find(|case| case.name.as_str() == name).unwrap();
        let (_, description) = case.failure.as_ref().unwrap();
        let annotation = annotation.replace("%0A", "\n").replace("%25", "%");
        let parts = [
            &group["retest"]["command"],
            &group["shrunk"]["scenario"],
            &group["why"][0]["text"],
        ];
        for part in parts.into_iter().filter_map(Value::as_str) {
            assert!(
                description.as_str().contains(part) && annotation.contains(part),
                "{name} lacks {part}"
            );
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn the_recurrence_is_that_of_a_campaign_over_the_same_seeds() {
    let directory = lossy_directory();
    let args = ["fuzz", "--scenario", FILE, "--shrink", "0s", "--seeds"];
    let json = campaign(directory.path(), &[&args[..], &["100"]].concat());
    let group = &json["groups"][0];
    let seed = group["seeds"][0].as_u64().unwrap();
    let others = format!("{}..{}", seed + 1, seed + 41);
    let all = campaign(
        directory.path(),
        &[&args[..], &[&others, "--keep-going", "--triage", "0s"]].concat(),
    );
    let count = |field: &str| group["recurrence"][field].as_u64().unwrap() as usize;
    assert_eq!(count("seeds"), 40);
    assert!(count("failures") > 0);
    assert_eq!(
        count("failures") + count("other_failures"),
        list(&all["failures"]).len()
    );
}

#[test]
fn without_time_failures_are_grouped_by_check_and_only_the_first_is_explained() {
    let directory = lossy_directory();
    let args = [
        "fuzz",
        "--scenario",
        FILE,
        "--seeds",
        "12",
        "--keep-going",
        "--shrink",
        "0s",
        "--triage",
        "0s",
    ];
    let json = campaign(directory.path(), &args);
    let groups = list(&json["groups"]);
    assert_eq!(groups.len(), 2, "{:#}", json["groups"]);
    assert!(
        groups
            .iter()
            .all(|group| group["kind_of_cause"].is_null() && group["recurrence"].is_null())
    );
    assert!(groups[0]["retest"].is_object() && groups[1]["retest"].is_null());
}

#[test]
fn the_command_that_tests_a_fix_works_for_a_scenario_file() {
    let directory = directory();
    let json = campaign(
        directory.path(),
        &[&RED[..], &["--seeds", "1", "--shrink", "0s", "--triage", "0s"]].concat(),
    );
    assert_tests_the_fix(directory.path(), &json["groups"][0]);
}

#[test]
#[ignore = "second tier: slow"]
fn the_command_that_tests_a_fix_works_for_each_swarm() {
    for swarm in [&[][..], &["--data-types"], &["--large-data-types"]] {
        let directory = directory();
        let args = [
            "fuzz",
            "--flaw",
            "actor-from-clock",
            "--shrink",
            "0s",
            "--triage",
            "0s",
        ];
        let json = campaign(
            directory.path(),
            &[&args[..], swarm, &["--failures", "my failures"]].concat(),
        );
        let retest = &json["groups"][0]["retest"];
        let file = retest["file"].as_str().unwrap();
        assert_eq!(
            retest["scenario"],
            std::fs::read_to_string(directory.path().join(file)).unwrap()
        );
        let again = cartwheel(
            directory.path(),
            &["sim", "run", file, "--flaw", "actor-from-clock", "--json"],
        );
        let again: Value = serde_json::from_slice(&again.stdout).unwrap();
        assert_eq!(again["trace_digest"], json["failures"][0]["trace_digest"]);
        assert_tests_the_fix(directory.path(), &json["groups"][0]);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn failures_of_one_check_with_different_causes_are_in_different_groups() {
    let second_loss = ", { one_way = { at = '700ms', lasts = '300ms', from = [2], to = [1, 3] } }, \
        { wipe_disk = { at = '1s', lasts = '100ms', node = 2 } }]";
    let (scenario, _) = LOSSY.split_once("]\nexpect").unwrap();
    let directory = directory();
    std::fs::write(
        directory.path().join(FILE),
        scenario.replace("600ms", "1200ms") + second_loss,
    )
    .unwrap();
    let args = [
        "fuzz",
        "--scenario",
        FILE,
        "--seeds",
        "12",
        "--keep-going",
        "--shrink",
        "0s",
    ];
    let json = campaign(directory.path(), &args);
    let groups = list(&json["groups"]);
    assert!(groups.len() < list(&json["failures"]).len());
    assert!(groups.iter().all(|group| group["check"] == "NoLostAck"));
    let with = |fault| {
        groups
            .iter()
            .position(|group| group["kind_of_cause"].as_str().unwrap().contains(fault))
    };
    assert!(
        with("partition")
            .zip(with("one_way"))
            .is_some_and(|(a, b)| a != b),
        "{:#}",
        json["groups"]
    );
}
