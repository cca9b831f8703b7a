//! What a newcomer types: short scenario files, `--set`, and the replay of a sweep's row.

use std::process::Command;

use serde_json::Value;

use crate::{binary, messages, unwrapped};

/// Runs the command in a folder where `s.toml` has `text`. Returns its exit status and all that it printed.
fn attempt(text: &str, words: &str) -> (i32, String, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("s.toml");
    std::fs::write(&path, text).unwrap();
    let output = Command::new(binary())
        .args(words.split(' '))
        .current_dir(&directory)
        .output()
        .unwrap();
    assert_eq!(std::fs::read_to_string(path).unwrap(), text);
    (
        output.status.code().unwrap(),
        String::from_utf8(output.stdout).unwrap(),
        messages(&output.stderr),
    )
}

fn report(text: &str, options: &str) -> Value {
    let (_, out, errors) = attempt(text, format!("sim run s.toml --json {options}").trim());
    serde_json::from_str(&out).unwrap_or_else(|_| panic!("{errors}"))
}

fn rows(text: &str, options: &str) -> Vec<Value> {
    let (status, out, errors) = attempt(text, &format!("sweep s.toml --json {options}"));
    assert_eq!(status, 0, "{errors}");
    out.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[test]
fn a_file_with_only_a_fault_runs_until_after_that_fault() {
    let report = report("[[fault]]\njoin = { at = '11s', node = 'n6' }", "--set clients=1");
    assert_eq!(
        (&report["verdict"], &report["scenario"]),
        (&"green".into(), &"s".into())
    );
    assert_eq!(report["nodes"].as_array().unwrap().len(), 6);
    assert!(report["ring_change_us"].as_u64() > Some(0));
}

#[test]
fn abbreviations_and_settings_give_the_run_of_the_full_file() {
    let full =
        "name = 's'\nabout = ''\nduration = '2s'\nsettle = '1m'\nseed = 7\ncluster = { nodes = 5, w = 1 }
        workload.routing = 'sticky'
        workload.cart = { clients = 2, carts = 3, strict = 1, think.fixed.value = '50ms' }
        fault = [{ partition = { at = '1s', lasts = '2s', side = [2] } }]";
    let short = "duration = '2s'\nseed = 7\n[workload]\nclients = 9\nkeys = 3\nstrict = true\nrate = 4
        [workload.cart]\nrouting = 'sticky'\n[fault]\nkind = 'partition'\nside = ['n2']";
    let settings = "--set w=1 --set workload.cart.clients=2 --set think=50ms";
    assert_eq!(
        report(short, settings)["trace_digest"],
        report(full, "")["trace_digest"]
    );
}

#[test]
fn a_mistake_gets_one_short_line() {
    for (text, tip) in [
        (
            "[cluster]\npartitons = 8",
            "s.toml:2: cluster.partitons: unknown field `partitons`; did you mean `partitions`?",
        ),
        ("", "the file is empty"),
        ("[cluster]\nclients = 8", "it belongs in [workload]"),
        ("[cluster]\nduration = '1s'", "at the top of the file"),
        ("[cluster]\nreplication = 3", "the number of replicas is `n`"),
        ("[[fault]]\ncrsh = { node = 1 }", "did you mean `crash`?"),
        (
            "[[fault]]\ncrash = { node = 1, duration = '1s' }",
            "did you mean `lasts`?",
        ),
        ("[workload]\nkeys = 1\n[workload.cart]\ncarts = 2", "stated twice"),
    ] {
        let (status, _, errors) = attempt(text, "sim run s.toml");
        assert!(
            status == 2 && errors.contains(tip) && errors.len() < 160,
            "{errors}"
        );
    }
}

#[test]
fn an_impossible_value_has_status_2_and_a_failed_expectation_status_1() {
    for (text, key) in [
        ("[network]\nloss = 2.0", "loss"),
        ("[cluster]\nnodes = 5\nn = 6", "n"),
        ("duration = '-500us'", "duration"),
    ] {
        let (status, _, errors) = attempt(text, "sim run s.toml");
        assert!(
            status == 2 && errors.contains(key) && errors.lines().count() == 1,
            "{errors}"
        );
    }

    let strict = "duration = '200ms'\n[expect]\nlost_writes_min = 1";
    assert_eq!(attempt(strict, "sim run s.toml").0, 1);
}

#[test]
fn the_verdict_blames_settle_only_if_more_time_makes_the_run_green() {
    let text = "duration = '1s'\n[workload]\ndelete = 0.5";
    assert_eq!(report(text, "")["verdict"], "green");
    let (status, out, _) = attempt(text, "sim run s.toml --set settle=200ms");
    assert!(
        status == 1 && unwrapped(&out).starts_with("verdict red: only because `settle`"),
        "{out}"
    );
    let lossy =
        format!("{text}\n[cluster]\nn = 1\nnodes = 2\n[fault]\nwipe_disk = {{ at = '990ms', node = 1 }}");
    let report = report(&lossy, "--set settle=200ms");
    assert_eq!(
        (&report["verdict"], &report["settle_needed_us"]),
        (&"red".into(), &Value::Null)
    );
}

#[test]
fn a_sweep_gives_every_quorum_the_same_crashes_and_each_row_can_be_replayed() {
    let text = "duration = '6s'\ncluster.nodes = 3\nworkload.registers = { rate = 10, clients = 50, read = 0, retries = 0 }
        nemesis = { every = '1s', lasts = '3s', crash = 1 }";
    let rows = rows(text, "--vary w=1,3 --with r=3,1 --seeds 1");
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["r"])), [3, 1]);
    assert!(rows[0]["crashes"] == rows[1]["crashes"] && rows[0]["crashes"] != 0);
    assert!(rows[0]["availability"].as_f64() > rows[1]["availability"].as_f64());
    for row in rows {
        let options = row["replay"]
            .as_str()
            .unwrap()
            .strip_prefix("cartwheel sim run s.toml ")
            .unwrap();
        assert_eq!(report(text, options)["trace_digest"], row["trace_digest"]);
    }
    assert_eq!(report(text, "--set w=3")["counters"]["crashes"], Value::Null);
    assert!(report(text, "--set w=3 --set nemesis.budget=false")["counters"]["crashes"].as_u64() > Some(0));
}

#[test]
fn figures_count_changes_of_data_types_but_no_load_phase() {
    let counter = &rows("duration = '1s'\n[workload.data_types]", "--seeds 1")[0];
    assert!(counter["acknowledged_writes"] == counter["puts_succeeded"] && counter["puts_succeeded"] != 0);
    let reads = &rows(
        "duration = '3s'\nworkload.ycsb = { mix = 'c', keys = 200, rate = 50 }",
        "--seeds 1",
    )[0];
    assert!(reads["bytes_puts"].as_u64() < Some(2_000), "{reads}");
    assert!(
        (35.0..65.0).contains(&reads["throughput_per_s"].as_f64().unwrap()),
        "{reads}"
    );
    assert!(reads["get_mean_us"].as_u64() > Some(0));
}

#[test]
fn commands_share_one_grammar() {
    let text = "duration = '100ms'";
    assert_eq!(attempt(text, "sim run --scenario s.toml").0, 0);
    assert_eq!(attempt(text, "shrink s.toml -o s.toml").0, 2);
    assert_eq!(attempt(text, "fuzz s.toml --data-types").0, 2);
    assert!(matches!(attempt(text, "sim run missing.toml"), (2, _, why) if why.contains("cannot read it")));
    assert_eq!(attempt(text, "sim run s.toml --set rate=1 --set think=1s").0, 2);
    assert_eq!(attempt(text, "fuzz --set w=1").0, 2);
    assert!(unwrapped(&attempt(text, "fuzz s.toml --seeds 2 --budget 1h").1).contains("--seeds fresh"));
    assert!(
        attempt(text, "fuzz s.toml --seeds fresh --budget 300ms")
            .1
            .contains("the time budget ended")
    );
}
