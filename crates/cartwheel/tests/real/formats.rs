//! Tests that this version can open the data, a backup and a recording of each earlier release. `formats/make.sh` has written
//! those of format 1 with the binary of commit 3bf0cfc, and those of format 2 with that of commit 91872ac.

use std::path::Path;
use std::process::Command;

use crate::cluster::{Node, cartwheel, wait_until_ok};
use crate::flight::events_of;
use crate::http::get;

/// Configures n1, one of two members. In the data, the other member has an address where nothing listens.
fn node(dir: &tempfile::TempDir) -> Node {
    let node = Node::new(dir, "n1");
    node.configure("shop", &[("n1", node.peer), ("n2", ([127, 0, 0, 1], 2).into())]);
    node
}

pub fn unpack(archive: &str, to: &Path) {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/real/formats").join(archive);
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(to).status().expect("tar");
    assert!(unpacked.success());
}

fn assert_is_complete(node: &Node) {
    wait_until_ok("it serves", || match node.status()["serves"] == true {
        true => Ok(()),
        false => Err(node.log()),
    });
    let read = |path: &str| get(node.http, path).expect("answered");
    let keys = "/buckets/carts/keys";
    let mut siblings = read(&format!("{keys}/siblings?r=1")).values();
    siblings.sort();
    assert_eq!(siblings, ["one", "two"]);
    assert_eq!(read(&format!("{keys}/owed?r=1")).values(), ["owed"]);
    let deleted = read(&format!("{keys}/deleted?r=1"));
    assert!(deleted.status == 404 && deleted.vclock().is_some(), "a tombstone: {deleted:?}");
    let counter = read("/types/counters/buckets/b/datatypes/visits?r=1");
    assert!(counter.body.contains("\"value\":5"), "{counter:?}");
    wait_until_ok("the index is asked", || {
        let found = read("/buckets/carts/index/town_bin/Ulm");
        if found.body == r#"{"keys":["indexed"]}"# { Ok(()) } else { Err(format!("{found:?}")) }
    });
    assert!(node.hint_count() >= 1, "the hint for n2 is kept");
    assert!(!node.has_set_data_aside());
}

#[test]
fn format_1_opens_completely() {
    open_data("1");
    restore_backup("1");
    show_recording("1", 152);
}

#[test]
fn format_2_opens_completely() {
    open_data("2");
    restore_backup("2");
    show_recording("2", 124);
}

fn open_data(format: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = node(&dir);
    unpack(&format!("{format}/data.tar.gz"), node.dir());
    node.start();
    assert_is_complete(&node);
}

fn restore_backup(format: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = node(&dir);
    unpack(&format!("{format}/backup.tar.gz"), dir.path());
    let backup = dir.path().join("old");
    let restored = cartwheel().arg("restore").arg(backup).arg("--config").arg(node.config()).output();
    let restored = restored.expect("the binary");
    assert!(restored.status.success(), "{restored:?}");
    node.start();
    assert_is_complete(&node);
}

fn show_recording(format: &str, inputs: u64) {
    let dir = tempfile::tempdir().expect("a directory");
    unpack(&format!("{format}/data.tar.gz"), dir.path());
    let [page, trace] = ["page.html", "trace.jsonl"].map(|name| dir.path().join(name));
    let mut replay = cartwheel();
    replay.args(["replay", "--json", "--flight"]).arg(dir.path().join("data/flight"));
    let replayed = replay.arg("--report").arg(&page).arg("--trace").arg(&trace).output().expect("the binary");
    // The outputs of this release differ.
    assert_eq!(replayed.status.code(), Some(1), "{replayed:?}");
    let flight: serde_json::Value = serde_json::from_slice(&replayed.stdout).expect("JSON");
    assert_eq!(flight["boots"][0]["inputs_read"], inputs, "{flight}");
    let [page, trace] = [page, trace].map(|path| std::fs::read_to_string(path).expect("written"));
    for key in ["siblings", "indexed", "deleted", "owed"] {
        assert!(events_of(&page).contains(&format!("\"carts/{key}\"")), "{key}");
        let is_put =
            |line: &str| line.contains("\"says\":\"put\"") && line.contains(&format!("\"carts/{key}\""));
        assert!(trace.lines().any(is_put), "{key}: {trace}");
    }
}
