use std::path::Path;

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::page::Badge;
use serde_json::{Value, json};

use crate::{Error, Explorer, WhatIf};

fn explore(scenario: ScenarioFile) -> Explorer {
    let report = scenario.run(scenario.seed.unwrap_or(1));
    Explorer::new(scenario, report).unwrap()
}

fn built_in(name: &str) -> ScenarioFile {
    cartwheel_scenarios::load(Path::new(name)).unwrap()
}

fn what_if(explorer: &Explorer, changes: &[Value]) -> Result<WhatIf, Error> {
    explorer.what_if(&serde_json::from_value(json!({ "changes": changes })).unwrap())
}

fn set(setting: &str, value: &str) -> Value {
    json!({ "kind": "set", "setting": setting, "value": value })
}

/// Two writes on both sides of a partition, of which last-write-wins drops one, as the scenario expects.
fn losing_lesson() -> ScenarioFile {
    let mut scenario = built_in("lesson-versions");
    scenario.cluster.last_write_wins = true;
    scenario.expect.happened.clear();
    scenario.expect.lost_writes_min = 1;
    scenario
}

#[test]
fn a_saved_run_has_the_new_setting_and_not_the_expected_losses() {
    let explorer = explore(losing_lesson());
    assert_eq!(
        Badge::of_run(explorer.report()).label,
        "red, as the scenario expects"
    );

    for (change, label) in [
        (set("cluster.last_write_wins", "false"), "green"),
        (set("cluster.last_write_wins", ""), "green"),
        (set("clock.offset_max", "1ms"), "red"),
    ] {
        let changed = what_if(&explorer, &[change]).unwrap();
        let saved: ScenarioFile = changed.to_file("").parse().unwrap();
        let replayed = saved.run(saved.seed.unwrap());
        assert_eq!(replayed.trace_digest, changed.report.trace_digest);
        assert_eq!(Badge::of_run(&replayed).label, label);
    }
}

#[test]
fn every_listed_setting_takes_its_own_value_without_a_change_of_the_scenario() {
    for name in ["shopping-cart-lww", "lesson-hints", "ycsb-a", "map", "two-sites"] {
        let scenario = built_in(name);
        let values = scenario
            .settings()
            .into_iter()
            .map(|setting| (setting.path, setting.value));
        let same = scenario.with_settings(&values.collect()).unwrap();
        assert_eq!(same.to_file(), scenario.to_file(), "{name}");
    }
}

#[test]
fn a_later_change_of_a_fault_or_setting_replaces_an_earlier_one() {
    let explorer = explore(built_in("lesson-hints"));
    let changes = [
        json!({ "kind": "remove", "fault": 0 }),
        json!({ "kind": "quorums", "w": 3 }),
        json!({ "kind": "move", "fault": 0, "at_us": 500_000 }),
        set("cluster.r", "1"),
        json!({ "kind": "quorums", "n": 2 }),
    ];
    assert_eq!(
        what_if(&explorer, &changes).unwrap().descriptions,
        [
            "N = 2",
            "R = 1",
            "W = 2",
            "“n3 crashes” at 0.500 s instead of 0.900 s"
        ]
    );
}

#[test]
fn a_fault_after_the_end_extends_the_run() {
    let explorer = explore(built_in("lesson-hints"));
    let crash = json!({ "kind": "crash", "node": 2, "at_us": 5_500_000, "lasts_ms": 1000 });
    let changed = what_if(&explorer, &[crash]).unwrap();
    assert_eq!(changed.descriptions, ["n2 crashes at 5.500 s for 1s"]);
    assert!(changed.report.missed_faults.is_empty());
}

#[test]
fn an_invalid_setting_is_refused_by_its_name() {
    let explorer = explore(built_in("lesson-hints"));
    for (setting, value) in [
        ("cluster.nodes", "many"),
        ("cluster.w", "4"),
        ("network.loss", "{"),
        ("workload.file", "requests.csv"),
        ("expect.lost_writes_max", "9"),
    ] {
        let error = what_if(&explorer, &[set(setting, value)]).err().unwrap();
        assert!(error.to_string().contains(setting), "{error}");
    }
    assert!(matches!(
        what_if(&explorer, &[set("flaw", "none")]),
        Err(Error::NoSuchBug(_))
    ));
}
