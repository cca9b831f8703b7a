//! Shrinking of settings. It removes keys from the scenario's file, so it covers every setting without
//! knowing any.

use toml::{Table, Value};

use super::Search;
use super::ddmin::remove_parts;
use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;
use crate::scenario::latency::Latency;

/// The tables whose keys are removed one by one, besides that of the workload's kind.
const SECTIONS: [&str; 6] = ["cluster", "network", "disk", "clock", "workload", "requests"];

/// The keys that are never removed, because they define the failure or other steps shrink them. They are
/// grouped by where they appear: at the top level, in the cluster or the network, and in the workload.
const KEPT: [&[&str]; 3] = [
    &[
        "name",
        "about",
        "duration",
        "settle",
        "expect",
        "experiment",
        "visit",
        "app_visit",
        "fault",
    ],
    &["nodes", "spares", "partitions", "n", "r", "w", "latency"],
    &[
        "clients", "carts", "keys", "of", "mix", "think", "rate", "retries", "file",
    ],
];

/// The sections that lead to a key, followed by the key.
type Path = Vec<String>;

/// Resets every setting that the failure does not need.
pub fn remove_settings(search: &mut Search<'_>) {
    // These two have simpler values than their defaults.
    let mut candidate = search.best.clone();
    candidate.network.latency = Latency::Fixed {
        value: Span::from_ms(1),
    };
    search.try_some_seeds(&candidate);

    let mut candidate = search.best.clone();
    candidate.workload.retries = 0;
    search.try_some_seeds(&candidate);

    // Some keys can be removed only after those that depend on them, so repeat until a pass removes none.
    let mut before = usize::MAX;
    loop {
        let mut keys = removable_keys(&file_of(&search.best), search.best.workload.kind.name());
        if keys.len() >= before || !(search.may_continue)() {
            return;
        }
        before = keys.len();

        remove_parts(keys.len(), 1, |part| {
            let Some(candidate) = without(&search.best, &keys[part.clone()]) else {
                return false;
            };
            let succeeded = search.try_some_seeds(&candidate);
            if succeeded {
                keys.drain(part);
            }
            succeeded
        });
    }
}

fn file_of(scenario: &ScenarioFile) -> Table {
    // A TOML table cannot hold a seed of 2^63 or more.
    let scenario = ScenarioFile {
        seed: None,
        ..scenario.clone()
    }
    .into_variant();

    let text = if scenario.app_visit.is_empty() {
        scenario.to_file()
    } else {
        scenario.to_file_for_application()
    };
    text.parse().expect("a scenario is written as TOML")
}

fn removable_keys(table: &Table, workload: &str) -> Vec<Path> {
    let mut paths = Vec::new();
    for (key, value) in table {
        match value {
            Value::Table(inner) if SECTIONS.contains(&key.as_str()) || key == workload => {
                let inner = removable_keys(inner, workload).into_iter();
                paths.extend(inner.map(|path| [vec![key.clone()], path].concat()));
            }
            _ if KEPT.iter().any(|kept| kept.contains(&key.as_str())) => {}
            _ => paths.push(vec![key.clone()]),
        }
    }
    paths
}

/// Returns `scenario` without `keys`, or `None` if that is invalid.
fn without(scenario: &ScenarioFile, keys: &[Path]) -> Option<ScenarioFile> {
    let mut file = file_of(scenario);
    for (key, sections) in keys.iter().filter_map(|path| path.split_last()) {
        let mut table = &mut file;
        for name in sections {
            table = table.get_mut(name)?.as_table_mut()?;
        }
        table.remove(key);
    }

    let parse = if scenario.app_visit.is_empty() {
        ScenarioFile::parse
    } else {
        ScenarioFile::parse_for_application
    };
    let mut candidate = parse("", &file.to_string()).ok()?.with_flaw(scenario.flaw);

    // Restore what the file does not contain.
    candidate.seed = scenario.seed;
    candidate.custom_read_policy = scenario.custom_read_policy;
    candidate
        .workload
        .request_file
        .clone_from(&scenario.workload.request_file);
    Some(candidate)
}
