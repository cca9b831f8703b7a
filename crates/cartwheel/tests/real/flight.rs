//! Tests that recordings of real nodes can be re-executed with the same outputs, even if the nodes were
//! killed.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Output;

use serde_json::Value;

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::formats::unpack;
use crate::http::{get, put};

const KEYS: usize = 20;
const WHOLE: &str = "flight_values = 'whole'";

fn path(key: usize) -> String {
    format!("/buckets/carts/keys/cart-{key}")
}

fn data(cluster: &Cluster) -> Vec<PathBuf> {
    cluster.nodes.iter().map(|node| node.data()).collect()
}

fn replay(dirs: &[PathBuf], words: &[&str]) -> Output {
    cartwheel()
        .args(["replay", "--flight"])
        .args(dirs)
        .args(words)
        .output()
        .expect("the binary")
}

fn successful_output(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned());
    assert!(output.status.success(), "{out}{err}");
    out
}

fn json(dirs: &[PathBuf], words: &[&str]) -> Value {
    serde_json::from_str(&successful_output(&replay(dirs, &[&["--json"], words].concat()))).expect("JSON")
}

/// Asserts that all recorded inputs were re-executed with the same outputs, and returns their number.
fn assert_all_equal(flight: &Value) -> u64 {
    let boots = flight["boots"].as_array().expect("a list");
    let number = |boot: &Value, what: &str| boot[what].as_u64().expect("a number");
    for boot in boots {
        assert_eq!(boot["outputs_equal"], true, "{boot}");
        assert_eq!(
            number(boot, "inputs_executed"),
            number(boot, "inputs_read"),
            "{boot}"
        );
    }
    boots.iter().map(|boot| number(boot, "inputs_executed")).sum()
}

/// Writes data, kills a node along the way, and finally kills all nodes.
fn run_incident(cluster: &mut Cluster) {
    for key in 0..KEYS {
        assert_eq!(
            put(cluster.http(key % 3), &path(key), None, "secret milk")
                .expect("answered")
                .status,
            204
        );
    }
    cluster.nodes[1].kill();
    for key in 0..KEYS {
        let current = get(cluster.http(0), &path(key)).expect("answered");
        let written = put(cluster.http(2), &path(key), current.vclock(), "secret butter").expect("answered");
        assert_eq!(written.status, 204);
    }
    let hints_for_n2 = |cluster: &Cluster| cluster.nodes[0].hint_count() + cluster.nodes[2].hint_count();
    wait_until("each missed write has a hint for n2", || {
        hints_for_n2(cluster) >= KEYS as u64
    });
    cluster.nodes[1].start();
    wait_until("n2 has caught up", || hints_for_n2(cluster) == 0);
    cluster.wait_until_drained();
    let recorded = |index: usize| cluster.nodes[index].status()["flight"]["recorded"].as_u64();
    let before = recorded(1);
    wait_until("the recorder makes progress", || recorded(1) > before);
    cluster.nodes.iter_mut().for_each(crate::cluster::Node::kill);
}

#[test]
#[ignore = "second tier: slow"]
fn replayed_recordings_of_killed_nodes_give_the_same_outputs() {
    let mut cluster = Cluster::of_three_with(&[WHOLE]);
    run_incident(&mut cluster);
    let dirs = data(&cluster);
    let flight = json(&dirs, &["--key", "carts/cart-1"]);
    assert_eq!(
        flight["boots"].as_array().map(Vec::len),
        Some(4),
        "n2 has two boots"
    );
    assert!(assert_all_equal(&flight) > 500, "{flight}");
    assert_eq!(flight["key"]["homes"].as_array().map(Vec::len), Some(3));
    for node in flight["nodes"].as_array().expect("a list") {
        let versions = node["record"]["siblings"]
            .as_array()
            .expect("the record has a list of siblings");
        let value = versions[0]["value"].as_str().expect("text");
        assert!(versions.len() == 1 && value.contains("secret butter"), "{node}");
    }

    for (option, name) in [("--report", "private.html"), ("--trace", "private.json")] {
        let file = cluster.dir.path().join(name);
        successful_output(&replay(&dirs, &[option, file.to_str().expect("a path")]));
        crate::backup::assert_private(&file);
    }

    // In the middle of the recording, n2 is down, and another node stores hints for it.
    let boots = flight["boots"].as_array().expect("a list");
    let second = boots
        .iter()
        .find(|boot| boot["node"] == "n2" && boot["boot"] == 2)
        .expect("a boot");
    let before = second["begins_ns"].as_u64().expect("a time") - 1_000_000;
    let until_time = format!("{}.{:09}s", before / 1_000_000_000, before % 1_000_000_000);
    let beyond = replay(&dirs, &["--until", "100000s"]);
    let why = String::from_utf8_lossy(&beyond.stderr).into_owned();
    assert!(
        beyond.status.code() == Some(2) && why.contains("--until: the recordings end at "),
        "{beyond:?}"
    );
    let text = successful_output(&replay(&dirs, &["--until", &until_time, "--key", "carts/cart-1"]));
    assert!(
        text.contains("outputs equal") && text.contains("hint      the key is still to be delivered to n2"),
        "{text}"
    );

    let page = cluster.dir.path().join("flight.html");
    successful_output(&replay(&dirs, &["--report", page.to_str().expect("a path")]));
    let page = fs::read_to_string(page).expect("a page");
    assert!(page.contains("Flight of n1 n2 n3") && events_of(&page).contains("secret butter"));
}

#[test]
#[ignore = "second tier: slow"]
fn a_rotated_recording_keeps_summaries_and_claims_no_equal_outputs() {
    let mut cluster = Cluster::of_three_with(&[WHOLE, "flight_bytes_max = 1048576"]);
    let http = cluster.http(0);
    assert_eq!(cluster.nodes[0].status()["flight"]["replayable"], true);
    let mut numbers = (0..u64::MAX).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_string());
    let mut put_large = |key| {
        let value: String = numbers.by_ref().take(2_000).collect();
        assert_eq!(put(http, &path(key), None, &value).expect("answered").status, 204);
    };
    // How many puts fit depends on how far the recorder's thread lags behind.
    let is_replayable = |node: &Node| node.status()["flight"]["replayable"] == true;
    let mut keys = 1_000..;
    let mut before_rotation = 0;
    wait_until("all have rotated", || {
        let key = keys.next().expect("endless");
        put_large(key);
        if is_replayable(&cluster.nodes[0]) {
            before_rotation = key;
        }
        !cluster.nodes.iter().any(is_replayable)
    });
    // If these values were recorded, they would displace all of the earlier ones.
    (140..200).for_each(put_large);
    cluster.nodes[1].kill();
    assert_eq!(put(http, &path(1), None, "secret").expect("answered").status, 204);
    assert_eq!(
        get(http, &format!("{}?pr=3&timeout=500", path(1)))
            .expect("answered")
            .status,
        503
    );
    cluster.nodes[0].wait_until_logged("suspected to be down");
    cluster.nodes[1].start();
    cluster.wait_until_drained();
    assert_eq!(get(cluster.http(1), &path(1)).expect("answered").status, 200);
    cluster.nodes.iter_mut().for_each(|node| _ = node.terminate());

    let dirs = data(&cluster);
    let n1 = &dirs[..1];
    assert_eq!(json(n1, &[])["boots"][0]["outputs_equal"], Value::Null);
    let text = successful_output(&replay(n1, &["--key", "carts/cart-1"]));
    for expected in [
        "nothing re-executed",
        "put in",
        "store in",
        "get FAILED",
        "suspects n2",
    ] {
        assert!(
            text.contains(expected) && !text.contains("outputs equal"),
            "{expected}: {text}"
        );
    }
    let text = successful_output(&replay(n1, &["--key", &format!("carts/cart-{before_rotation}")]));
    assert!(text.contains("put in"), "a put before the rotation: {text}");

    let page = cluster.dir.path().join("flight.html");
    let report = |dirs| {
        successful_output(&replay(dirs, &["--report", page.to_str().expect("a path")]));
        fs::read_to_string(&page).expect("a page")
    };
    let alone = report(n1);
    assert!(
        alone.contains("Latest failed requests (1 of 1)") && alone.contains(r#""verdict":"not checked""#)
    );
    assert!(events_of(&alone).contains("get FAILED") && !events_of(&alone).contains("secret"));
    // The second boot of n2 is re-executed, and sends messages that its peers have not recorded.
    assert!(events_of(&report(&dirs)).contains("whether it arrived is not known"));
}

pub fn events_of(page: &str) -> String {
    let (_, tag) = page.split_once("id=\"payload\"").expect("events");
    let packed = tag.split(['>', '<']).nth(1).expect("their text");
    let packed = base64::Engine::decode(&base64::prelude::BASE64_STANDARD, packed.trim()).expect("base64");
    String::from_utf8(miniz_oxide::inflate::decompress_to_vec_zlib(&packed).expect("zlib")).expect("text")
}

#[test]
#[ignore = "second tier: slow"]
fn recordings_with_hashes_can_be_replayed_and_contain_no_values() {
    let mut cluster = Cluster::of_three_with(&["flight_values = \"hashes\""]);
    run_incident(&mut cluster);
    let dirs = data(&cluster);
    let flight = json(&dirs, &["--key", "carts/cart-1"]);
    assert!(assert_all_equal(&flight) > 500, "{flight}");
    let homes = flight["nodes"].as_array().expect("a list");
    assert!(
        homes
            .iter()
            .all(|node| node["record"]["siblings"].as_array().map(Vec::len) == Some(1))
    );
    let trace = cluster.dir.path().join("flight.jsonl");
    successful_output(&replay(
        &dirs,
        &["--since", "0s", "--trace", trace.to_str().expect("a path")],
    ));
    let trace = fs::read_to_string(trace).expect("a trace");
    assert!(
        trace.contains("cart-1") && !trace.contains("secret"),
        "a value was kept"
    );
}

fn recording_contains(node: &Node, text: &str) -> bool {
    let segments = fs::read_dir(node.data().join("flight")).expect("a directory");
    let mut segments = segments.filter_map(|entry| fs::read(entry.ok()?.path()).ok());
    segments.any(|bytes| bytes.windows(text.len()).any(|window| window == text.as_bytes()))
}

#[test]
fn a_node_records_only_summaries_by_default_and_a_compaction_deletes_earlier_values() {
    let [earlier, later] = ["card-4929-1f0c2a9e", "token-5acc1b66-a754"];
    let mut cluster = Cluster::of_size(1, |_| WHOLE.to_owned());
    let node = &mut cluster.nodes[0];
    assert_eq!(
        put(node.http, &path(0), None, earlier).expect("answered").status,
        204
    );
    assert!(node.terminate().success());
    assert!(recording_contains(node, earlier));

    node.reconfigure(WHOLE, "");
    node.start();
    assert_eq!(
        put(node.http, &path(1), None, later).expect("answered").status,
        204
    );
    assert_eq!(node.status()["flight"]["replayable"], false);
    node.cluster_command_output(&["compact"]);
    assert!(node.terminate().success());

    assert!(!recording_contains(node, earlier) && !recording_contains(node, later));
    let text = successful_output(&replay(&[node.data()], &["--key", "carts/cart-1"]));
    assert!(
        text.contains("put in") && text.contains("`flight_values`"),
        "{text}"
    );
}

#[test]
fn summaries_last_no_longer_than_tombstones() {
    let key = "session-1f0c2a9e77b1";
    let cluster = Cluster::of_size(1, |_| "tombstone_retention_ms = 2000".to_owned());
    let node = &cluster.nodes[0];
    let stored = put(node.http, &format!("/buckets/b/keys/{key}"), None, "milk");
    assert_eq!(stored.expect("answered").status, 204);

    wait_until("the put is recorded", || recording_contains(node, key));
    wait_until("its summary is deleted", || !recording_contains(node, key));
}

#[test]
fn a_node_without_a_flight_recorder_records_nothing() {
    let mut cluster = Cluster::of_three_with(&["flight_bytes_max = 0"]);
    assert_eq!(
        put(cluster.http(0), &path(0), None, "milk")
            .expect("answered")
            .status,
        204
    );
    assert_eq!(cluster.nodes[0].status()["flight"], Value::Null);
    cluster.nodes.iter_mut().for_each(crate::cluster::Node::kill);
    let output = replay(&data(&cluster)[..1], &[]);
    let complaint = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(
        (output.status.code(), complaint.lines().count()),
        (Some(2), 1),
        "{complaint}"
    );
    assert!(complaint.contains("no flight recording is here"), "{complaint}");
}

/// The second boot has the same wall-clock time as the first, as if the clock had been set back in between.
#[test]
fn a_boot_begins_after_the_previous_one_of_its_node() {
    let dir = tempfile::tempdir().expect("a directory");
    unpack("1/data.tar.gz", dir.path());
    let segments = dir.path().join("data/flight");
    fs::copy(segments.join("000000.rec"), segments.join("000001.rec")).expect("copied");
    let flight = replay(&[segments], &["--json"]);
    let flight: Value = serde_json::from_slice(&flight.stdout).expect("JSON");
    let [first, second] = [0, 1].map(|index| &flight["boots"][index]);
    assert!(first["ends_ns"].as_u64() > Some(12_000_000_000), "{first}");
    assert_eq!(first["ends_ns"], second["begins_ns"]);
}

#[test]
fn a_directory_without_any_readable_recording_is_an_error() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("000000.rec"), "no recording").expect("written");
    let output = replay(&[dir.path().to_owned()], &[]);
    let complaint = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(2), "{complaint}");
    assert!(
        complaint.contains("000000.rec: no flight recording of format"),
        "{complaint}"
    );
    assert!(
        complaint.contains("none of the recordings can be read"),
        "{complaint}"
    );
}

#[test]
fn an_unreadable_subdirectory_does_not_stop_the_replay() {
    let dir = tempfile::tempdir().expect("a directory");
    unpack("1/data.tar.gz", dir.path());
    let unreadable = dir.path().join("data/lost+found");
    fs::create_dir(&unreadable).expect("created");
    fs::set_permissions(&unreadable, Permissions::from_mode(0o000)).expect("closed");
    let replay = |path: PathBuf| {
        let mut replay = cartwheel();
        // Nothing is unreadable for root.
        if fs::metadata(dir.path()).expect("a directory").uid() == 0 {
            fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).expect("opened");
            replay.uid(65_534).gid(65_534);
        }
        let output = replay
            .args(["replay", "--flight"])
            .arg(path)
            .output()
            .expect("the binary");
        [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned())
    };
    let [shown, notes] = replay(dir.path().join("data"));
    assert!(
        shown.contains("n1 boot 1") && notes.contains("lost+found: cannot be read"),
        "{shown}{notes}"
    );
    let [shown, notes] = replay(unreadable.clone());
    assert!(
        shown.is_empty() && notes.contains("lost+found: cannot be read"),
        "{shown}{notes}"
    );
    fs::set_permissions(&unreadable, Permissions::from_mode(0o700)).expect("opened");
}
