//! Tests the linearizability checker and the histories exported for Jepsen.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_sim::cause::Effort;
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::shrink::Failure;
use cartwheel_sim::workload::Transcript;
use cartwheel_sim::{Observers, Report, ScenarioFile};
use regex::Regex;

fn scenario(rest: &str) -> ScenarioFile {
    format!("name = 'a'\nabout = ''\nduration = '1s'\nsettle = '30s'\n{rest}")
        .parse()
        .unwrap()
}

/// For a while, only n1 has the put. The first get includes n1's reply, and the second does not.
const UNFINISHED_PUT: &str = "
    cluster = { nodes = 3, last_write_wins = true, replica_timeout = '500ms', read_repair = false }
    network = { latency.fixed.value = '1ms', write.fixed.value = '200ms' }
    workload.registers = { clients = 2, keys = 1, rate = 1 }
    expect.nonlinearizable_keys_max = 0
    fault = [{ one_way = { at = '90ms', lasts = '50ms', from = [2], to = [1] } }]
    visit = [
        { at = '0s', client = 1, key = 0, does = 'add_blindly', write = { node = 1 } },
        { at = '50ms', client = 2, key = 0, does = 'read', read = { node = 1 } },
        { at = '100ms', client = 2, key = 0, does = 'read', read = { node = 2 } },
    ]";

#[test]
fn overlapping_quorums_are_not_linearizable() {
    let scenario = scenario(UNFINISHED_PUT);
    let report = scenario.run(1);
    assert_eq!(report.count(Counter::StaleReads), 0, "{report}");
    assert_eq!(Failure::of(&report), Some(Failure::NotLinearizable), "{report}");
    let effort = Effort {
        seeds: Some(0),
        threads: 1,
        may_continue: &|| true,
    };
    let cause = scenario.explain(&report, &effort).unwrap().to_string();
    assert!(
        cause.contains("client 2 found no value") && cause.contains("R + W > N does not help"),
        "{cause}"
    );
}

#[test]
fn one_client_alone_sees_a_register_even_with_deletes() {
    let report = scenario(
        "judge_every = '100ms'
        cluster = { nodes = 3, last_write_wins = true, reap_after = '5ms' }
        workload.registers = { clients = 1, keys = 1, delete = 0.2, think.exponential.mean = '20ms' }
        expect = { nonlinearizable_keys_max = 0, lost_writes_max = 5 }",
    )
    .run(1);
    assert!(
        report.has_checked(Report::LINEARIZABLE) && report.expectations_hold,
        "{report}"
    );
    assert!(report.count(Counter::Deletes) > 0, "{report}");
}

struct Line {
    kind: String,
    process: u64,
    f: String,
    key: String,
    value: String,
    is_final: bool,
}

/// Runs the scenario and parses its history. Also checks that each process has one operation at a time, and
/// none after an unknown outcome.
fn history(scenario: &ScenarioFile) -> (Report, Vec<Line>) {
    let mut edn = Vec::new();
    let mut write = |transcript: &Transcript| _ = transcript.write_jepsen(&mut edn).unwrap();
    let mut observers = Observers::default();
    observers.on_transcript = Some(&mut write);
    let report = scenario.run_observed(1, observers);
    let pattern = r#"^\{:index \d+, :time \d+, :type :(\w+), :process (\d+), :f :(\w+), :value \["([^"]+)" (.+)\](, :final\? true)?\}$"#;
    let pattern = Regex::new(pattern).unwrap();
    let parse = |text: &str| {
        let parts = pattern.captures(text).expect(text);
        let [kind, f, key, value] = [1, 3, 4, 5].map(|group| parts[group].to_owned());
        Line {
            kind,
            process: parts[2].parse().unwrap(),
            f,
            key,
            value,
            is_final: parts.get(6).is_some(),
        }
    };
    let lines: Vec<Line> = String::from_utf8(edn).unwrap().lines().map(parse).collect();
    let mut last_kinds = BTreeMap::new();
    for line in &lines {
        let last = last_kinds.insert(line.process, line.kind.as_str());
        assert!(last != Some("info") && (last == Some("invoke")) != (line.kind == "invoke"));
    }
    assert!(last_kinds.values().all(|kind| *kind != "invoke"));
    (report, lines)
}

#[test]
fn a_history_shows_the_lost_writes_of_its_report() {
    let (report, lines) = history(&scenario(
        "cluster = { nodes = 3, last_write_wins = true, request_timeout = '100ms' }
        workload.counters = { clients = 6, keys = 2, retries = 0, think.exponential.mean = '20ms' }
        fault = [{ partition = { at = '200ms', lasts = '400ms', side = [1] } }]",
    ));
    let is_final_read = |line: &&Line| line.is_final && line.kind == "ok";
    let kept: BTreeSet<&str> = lines
        .iter()
        .filter(is_final_read)
        .flat_map(|line| line.value.trim_matches(['#', '{', '}']).split(' '))
        .collect();
    let lost = lines
        .iter()
        .filter(|line| line.kind == "ok" && line.f == "add" && !kept.contains(&*line.value));
    assert!(
        report.lost_writes > 0 && lines.iter().any(|line| line.kind == "info"),
        "{report}"
    );
    assert_eq!(lost.count() as u64, report.lost_writes);
}

#[test]
fn each_field_of_a_map_is_a_key_and_a_leader_compares_and_sets() {
    let (_, lines) = history(&scenario(
        "cluster.nodes = 3\nworkload.data_types = { of = 'map', clients = 2, keys = 1, rate = 50 }",
    ));
    let keys: BTreeSet<&str> = lines
        .iter()
        .filter(|line| line.is_final)
        .map(|line| line.key.as_str())
        .collect();
    assert!(
        keys.len() > 2 && lines.iter().all(|line| keys.contains(&*line.key)),
        "{keys:?}"
    );
    let (report, lines) = history(&scenario(
        "cluster = { nodes = 3, replication = 'leader' }\nworkload.ycsb = \
         { mix = 'f', clients = 5, keys = 1, rate = 200 }",
    ));
    let conflicts = lines
        .iter()
        .filter(|line| line.f == "cas" && line.kind == "fail")
        .count() as u64;
    assert!(
        conflicts > 0 && conflicts == report.measurements.conflicts,
        "{report}"
    );
}
