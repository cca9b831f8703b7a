//! The tests that simulate too much to run without optimization.

use std::path::Path;

use cartwheel_explorer::{Error, Explorer, WhatIf};
use cartwheel_scenarios::BUILT_IN;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::page::Badge;
use serde_json::{Value, json};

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

#[test]
#[ignore = "second tier: slow"]
fn a_setting_that_makes_the_run_endless_is_refused() {
    let explorer = explore(built_in("lesson-hints"));
    let endless = what_if(&explorer, &[set("duration", "300days")]);
    assert!(matches!(endless, Err(Error::ChangeTooLarge)));
}

/// Returns a built-in scenario with its planted bug, unless it is green or else fails the tests of scenarios.
fn if_it_may_fail(text: &str) -> Option<ScenarioFile> {
    let scenario: ScenarioFile = text.parse().unwrap();
    let flaw = scenario
        .museum
        .as_ref()
        .map(|museum| museum.flaw.parse().unwrap());
    let expect = &scenario.expect;
    let limits = [
        expect.lost_writes_min,
        expect.lost_writes_max.unwrap_or(0),
        expect.diverged_keys_max,
        expect.nonlinearizable_keys_max.unwrap_or(0),
    ];
    (flaw.is_some() || limits != [0; 4]).then(|| scenario.with_flaw(flaw))
}

/// Returns whether the run is green without its planted bug, or else with siblings, without its faults, or with
/// a single client.
fn can_be_made_green(scenario: &ScenarioFile, explorer: &Explorer) -> bool {
    let is_green_with = |changes: &[Value]| {
        let changes = [&[set("flaw", "")], changes].concat();
        what_if(explorer, &changes).is_ok_and(|changed| Badge::of_run(&changed.report).passes)
    };
    if scenario.flaw.is_some() && is_green_with(&[]) {
        return true;
    }

    let with_siblings = vec![set("cluster.last_write_wins", ""), set("cluster.allow_mult", "")];
    let faults = 0..scenario.with_listed_faults(explorer.report().seed).fault.len();
    let removals = faults.map(|fault| json!({ "kind": "remove", "fault": fault }));
    let without_faults = Vec::from_iter(removals.chain(with_siblings.clone()));
    let one_client = vec![set(
        &format!("workload.{}.clients", scenario.workload.kind.name()),
        "1",
    )];
    [with_siblings, without_faults, one_client]
        .iter()
        .any(|changes| is_green_with(changes))
}

#[test]
#[ignore = "second tier: slow"]
fn every_built_in_failure_can_be_made_green() {
    let mut failures = 0;
    let mut stay_red = Vec::new();
    for scenario in BUILT_IN
        .iter()
        .filter_map(|scenario| if_it_may_fail(scenario.text))
    {
        let explorer = explore(scenario.clone());
        if Badge::of_run(explorer.report()).passes {
            continue;
        }
        failures += 1;
        if !can_be_made_green(&scenario, &explorer) {
            stay_red.push(explorer.report().scenario.clone());
        }
    }
    assert!(failures >= 50, "{failures}");
    assert_eq!(stay_red, [""; 0]);
}
