//! The settings of a changed protocol, which `CARTWHEEL_DRILL_SETTINGS` gives every drill.

use std::sync::{LazyLock, Mutex};

use cartwheel_sim::report::SettingsCoverage;
use cartwheel_sim::scenario::Fork;
use cartwheel_sim::{Report, ScenarioFile};

use crate::print;

const VARIABLE: &str = "CARTWHEEL_DRILL_SETTINGS";

static FORK: LazyLock<Fork> = LazyLock::new(|| {
    let text = std::env::var(VARIABLE).unwrap_or_default();
    Fork::parse(VARIABLE, &text).unwrap_or_else(|problem| panic!("{problem}"))
});

static COVERAGE: LazyLock<Mutex<SettingsCoverage>> = LazyLock::new(Mutex::default);

pub fn apply(scenario: ScenarioFile) -> ScenarioFile {
    FORK.apply(scenario)
}

/// Notes which settings a run has read.
pub fn note(scenario: &ScenarioFile, report: &Report) {
    COVERAGE.lock().unwrap().add(scenario, report);
}

pub fn run(scenario: ScenarioFile, seed: u64) -> Report {
    let scenario = apply(scenario);
    let report = scenario.run(seed);
    note(&scenario, &report);
    report
}

/// Returns the arguments of a `just` recipe that follow its seeds.
pub fn arguments(filter: &str) -> String {
    let settings = FORK.to_string();
    let words = match (filter, FORK.is_empty()) {
        ("", true) => vec![],
        (_, true) => vec![filter],
        (_, false) => vec![filter, &settings],
    };
    words
        .iter()
        .map(|word| format!(" {}", shlex::try_quote(word).unwrap()))
        .collect()
}

/// Calls `drills`. Refuses wrong settings before that, and fails afterwards if no drill has read one of them.
pub fn with_settings(drills: impl FnOnce()) {
    if !FORK.is_empty() {
        print(&format!("the drills run with {}", *FORK));
    }
    drills();

    let gap = COVERAGE.lock().unwrap().gap();
    assert!(gap.is_none(), "{}", gap.unwrap_or_default());
}
