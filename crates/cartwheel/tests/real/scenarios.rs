//! Tests `cartwheel real` against the simulator.

use std::collections::BTreeSet;
use std::path::Path;

use crate::cluster::cartwheel;

/// Two nodes are down and fallbacks do not count, so the ring alone determines which requests fail.
const TWO_DOWN: &str = r#"
    name = "two-down"
    about = "Two of five nodes are down."
    duration = "5s"
    settle = "1m"
    cluster = { nodes = 5, partitions = 8, request_timeout = "2s", replica_timeout = "500ms" }
    disk.update_bytes = 9
    workload.registers = { clients = 200, keys = 40, rate = 20, read = 1, retries = 0, strict = 1 }
    fault = [{ kill = { at = "100ms", lasts = "5s", node = 2 } }, { kill = { at = "100ms", lasts = "5s", node = 3 } }]
"#;

/// Returns the columns that do not depend on the speed of the machine, for the requests that begin and end
/// while both nodes are down.
fn rows(path: &Path) -> BTreeSet<Vec<String>> {
    let text = std::fs::read_to_string(path).expect("a table");
    // On a busy machine, a client can time out before its node's error arrives.
    let text = text.replace(",timeout,", ",quorum_unmet,");
    let mut lines = text.lines().map(|line| Vec::from_iter(line.split(',')));
    let header = lines.next().expect("a header");
    let columns = ["start_us", "client", "node", "key", "kind", "outcome"].map(|name| {
        header
            .iter()
            .position(|column| *column == name)
            .expect("a column")
    });
    let rows = lines.map(|cells| Vec::from(columns.map(|column| cells[column].to_owned())));
    rows.filter(|row| (1_000_000..2_800_000).contains(&row[0].parse::<u64>().expect("a time")))
        .collect()
}

#[test]
#[ignore = "second tier: slow"]
fn the_same_requests_fail_on_real_nodes_and_in_the_simulator() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("two-down.toml"), TWO_DOWN).expect("written");
    let run = |words: &str| {
        let output = cartwheel()
            .current_dir(&dir)
            .args(words.split(' '))
            .output()
            .expect("it runs");
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<serde_json::Value>(&output.stdout).expect("JSON")
    };
    let simulated = run("sim run two-down.toml --json --operations simulated.csv");
    let real = run("real two-down.toml --loopback --dir nodes --compare --json --operations real.csv");
    let expected = rows(&dir.path().join("simulated.csv"));
    let outcomes = BTreeSet::from_iter(expected.iter().map(|row| &row[5][..]));
    assert_eq!(outcomes, ["ok", "quorum_unmet", "unreachable"].into());
    assert_eq!(rows(&dir.path().join("real.csv")), expected);
    assert!(
        real["gets"]["failed"]["quorum_unmet"].as_u64() > Some(0),
        "{real}"
    );
    let both = serde_json::json!({ "simulated": simulated["availability"], "real": real["availability"] });
    assert_eq!(real["comparison"]["availability"], both);
    assert_eq!(real["visits"], simulated["visits"]);
    assert!(real["ignored"]["disk.update_bytes"].is_string(), "{real}");
}

#[test]
#[ignore = "second tier: slow"]
fn the_verdict_comes_first() {
    let words = ["real", "split-carts", "--loopback", "--duration=2s"];
    let output = cartwheel().args(words).output().expect("it runs");
    assert!(output.stdout.starts_with(b"verdict       green: "), "{output:?}");
}
