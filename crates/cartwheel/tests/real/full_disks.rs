//! Tests nodes whose disks fill up. Each disk is a tmpfs in the node's own user and mount namespace.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use cartwheel_node::{AdminAnswer, DiskReport, Report};

use crate::cluster::{
    Cluster, Node, cartwheel, command, wait_until, wait_until_all_are_connected, wait_until_ok,
};
use crate::http::{delete, get, put, send};
use crate::membership::{check_placement, cluster_report, member_status};

const MIB: u64 = 1 << 20;
const VALUE_BYTES: usize = 64 << 10;
/// These values fit on four disks of [`DISK_BYTES`], but not on three.
const KEYS: usize = 1_000;
const DISK_BYTES: u64 = 78 * MIB;

fn start_on_small_disk(node: &mut Node, disk_bytes: u64, reserve_bytes: u64) {
    node.configure_also(
        &format!("disk_reserve_bytes = {reserve_bytes}\nflight_bytes_max = 0"),
        "",
    );
    fs::create_dir(node.data()).expect("a directory");
    let script = format!(r#"mount -t tmpfs -o size={disk_bytes} tmpfs "$0" && exec "$@""#);
    let mut program = command("unshare");
    program
        .args(["--map-root-user", "--mount", "sh", "-c", &script])
        .arg(node.data())
        .arg(cartwheel().get_program());
    node.spawn_with(program);
    node.wait_until_ready();
}

fn disk(node: &Node) -> DiskReport {
    let mut disk = None;
    wait_until("the node reports on its disk", || {
        disk = node.get_page::<Report>("status").disk;
        disk.is_some()
    });
    disk.expect("a report")
}

/// Returns text that LZ4 cannot compress.
fn noise(seed: usize, bytes: usize) -> String {
    let mut state = (seed as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut text = String::with_capacity(bytes + 16);
    while text.len() < bytes {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        write!(text, "{state:016x}").expect("written");
    }
    text
}

fn is_stored(node: &Node, path: &str, value: &str) -> bool {
    put(node.http, path, None, value).is_ok_and(|response| response.status == 204)
}

/// Returns five members, two of which are leaving although the others' disks are too small, and a sixth node
/// waiting to join.
fn stuck_cluster() -> Cluster {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Vec::from(["n1", "n2", "n3", "n4", "n5", "n6"].map(|name| Node::new(&dir, name)));
    let founders: Vec<_> = nodes[..5]
        .iter()
        .map(|node| (node.name.as_str(), node.peer))
        .collect();
    nodes.iter().for_each(|node| node.configure("test", &founders));
    nodes
        .iter_mut()
        .for_each(|node| start_on_small_disk(node, DISK_BYTES, 8 * MIB));
    wait_until_all_are_connected(&nodes[..5]);
    for key in 0..KEYS {
        let value = noise(key, VALUE_BYTES);
        let path = format!("/buckets/b/keys/{key}?w=all");
        wait_until("the value is stored", || {
            is_stored(&nodes[key % 5], &path, &value)
        });
    }
    let operator = &nodes[0];
    operator.cluster_command_output(&["leave", "n4"]);
    let shown = operator.cluster_command_output(&["leave", "n5"]);
    assert!(
        shown.contains("warning: the data will not fit on the disk of n2"),
        "{shown}"
    );
    let plan = operator
        .get_page::<AdminAnswer>("cluster/plan")
        .plan
        .expect("a plan");
    let expected = plan.space[0].estimate.expect("an estimate").after_bytes;
    let stored = (KEYS * VALUE_BYTES) as u64;
    assert!(
        expected.abs_diff(stored) < stored / 6,
        "{expected} bytes are expected, and {stored} stored"
    );

    let refused = operator.cluster_command(&["commit"]);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("will not fit on the disks of n1, n2, n3"));
    operator.cluster_command_output(&["commit", "--force"]);
    wait_until_ok("`transfers` names the full disks", || {
        let shown = operator.cluster_command_output(&["transfers"]);
        let is_full = |node: &Node| shown.contains(&format!("the disk of {} is full", node.name));
        if nodes[..3].iter().all(is_full) {
            Ok(())
        } else {
            Err(shown)
        }
    });
    Cluster { nodes, dir }
}

fn assert_recovers(cluster: &Cluster, statuses: [&str; 6]) {
    let operator = &cluster.nodes[0];
    // A node may have to wait for another node to free space.
    for (node, status) in cluster.nodes.iter().zip(statuses) {
        wait_until(&format!("{} has fetched its data", node.name), || {
            node.status()["fetches"] == 0
        });
        wait_until(&format!("{} is {status}", node.name), || {
            member_status(&cluster_report(operator), &node.name) == status
        });
    }
    wait_until_ok("only the homes hold the keys", || check_placement(cluster, KEYS));
    for key in 0..KEYS {
        let response = get(operator.http, &format!("/buckets/b/keys/{key}")).expect("answered");
        assert!(
            response.values().contains(&noise(key, VALUE_BYTES)),
            "key {key}: {}",
            response.status
        );
    }
}

fn assert_accepts_writes(cluster: &Cluster) {
    let operator = &cluster.nodes[0];
    for key in KEYS..KEYS + 10 {
        let path = format!("/buckets/b/keys/{key}?w=all&pw=all");
        wait_until("all homes accept writes", || {
            is_stored(operator, &path, &noise(key, VALUE_BYTES))
        });
    }
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn a_leave_that_does_not_fit_is_refused_and_can_be_cancelled_if_it_was_forced() {
    let cluster = stuck_cluster();
    cluster.nodes[0].cluster_command_output(&["cancel"]);
    assert_recovers(
        &cluster,
        ["member", "member", "member", "member", "member", "joining"],
    );
    assert_accepts_writes(&cluster);
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn a_leave_that_does_not_fit_ends_when_another_node_joins() {
    let mut cluster = stuck_cluster();
    cluster.nodes[0].cluster_command_output(&["join", "n6"]);
    let shown = cluster.nodes[0].cluster_command_output(&["commit"]);
    assert!(shown.contains("the change in progress restarts"), "{shown}");
    cluster.nodes.swap(3, 5);
    assert_recovers(&cluster, ["member", "member", "member", "member", "left", "left"]);
    assert_accepts_writes(&cluster);
}

#[test]
#[ignore = "second tier: needs unshare"]
fn compact_fails_until_there_is_space_for_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    node.configure("test", &[("n1", node.peer)]);
    start_on_small_disk(&mut node, DISK_BYTES, 8 * MIB);
    for key in 0..8 {
        let path = format!("/buckets/b/keys/{key}");
        wait_until("the value is stored", || {
            is_stored(&node, &path, &noise(key, VALUE_BYTES))
        });
    }
    let data = node.path_in_its_namespace(&node.data());
    let ballast = data.join("ballast");
    fs::write(&ballast, vec![0; free_bytes(&data) as usize - 2 * VALUE_BYTES]).expect("written");

    let output = node.cluster_command(&["compact"]);
    assert!(!output.status.success(), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("could not compact its store"),
        "{output:?}"
    );

    fs::remove_file(ballast).expect("removed");
    wait_until("the store is compacted", || {
        node.cluster_command(&["compact"]).status.success()
    });
}

#[test]
#[ignore = "second tier: needs unshare"]
fn the_first_refused_writer_learns_that_the_disk_is_full() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    node.configure("test", &[("n1", node.peer)]);
    start_on_small_disk(&mut node, DISK_BYTES, 8 * MIB);
    let data = node.path_in_its_namespace(&node.data());
    fs::write(data.join("ballast"), vec![0; (free_bytes(&data) - MIB) as usize]).expect("written");

    let message = "the disk of n1 is full; nothing was written";
    let refused = put(node.http, "/buckets/b/keys/k", None, "v").expect("a response");
    assert_eq!(refused.body.trim_end(), message);
    assert_eq!(refused.header("x-cartwheel-error"), Some(message));
    assert_eq!(refused.header("x-cartwheel-error-code"), Some("storage_failed"));
}

/// Fills a disk by calling `write` with successive numbers, then frees it. `write` returns the key's path on
/// success.
fn assert_reserve_holds(write: impl Fn(&Node, usize) -> Option<String>) {
    const RESERVE_BYTES: u64 = 16 * MIB;
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    node.configure("test", &[("n1", node.peer)]);
    // Long keys occupy space until they are reaped.
    node.configure_also("reap_after_ms = 5000\ntombstone_retention_ms = 0", "");
    start_on_small_disk(&mut node, 128 * MIB, RESERVE_BYTES);
    wait_until("it serves", || node.status()["serves"] == true);
    let check_reserve = || {
        let free_bytes = free_bytes(&node.path_in_its_namespace(&node.data()));
        assert!(
            free_bytes >= RESERVE_BYTES / 2,
            "only {free_bytes} bytes are free"
        );
    };
    let mut paths = Vec::new();
    let mut refusals = 0;
    while refusals < 20 {
        assert!(paths.len() < 50_000, "the disk does not fill up");
        if let Some(path) = write(&node, paths.len()) {
            paths.push(path);
            refusals = 0;
        } else {
            refusals += 1;
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        check_reserve();
    }
    wait_until_ok("the store knows its size", || {
        let disk = disk(&node);
        let used_bytes = disk.disk_bytes - disk.free_bytes;
        if used_bytes.abs_diff(disk.store_bytes) < used_bytes / 20 {
            Ok(())
        } else {
            Err(format!("{disk:?}"))
        }
    });
    for path in &paths {
        wait_until("the key is deleted", || {
            check_reserve();
            delete(node.http, path, None).is_ok_and(|response| [204, 404].contains(&response.status))
        });
    }
    wait_until("writes are accepted again", || {
        check_reserve();
        write(&node, paths.len()).is_some()
    });
    assert!(!node.log().contains("state cannot be saved"));
}

fn free_bytes(path: &Path) -> u64 {
    let disk = rustix::fs::statvfs(path).expect("a disk");
    disk.f_bavail * disk.f_frsize
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn long_keys_that_expire_leave_the_reserve_free() {
    assert_reserve_holds(|node, number| {
        let path = format!("/buckets/b/keys/{}", noise(number, 8_000));
        // If all keys expired, reaping could keep up with a slow writer, and the disk would never fill.
        let query = if number % 2 == 0 { "?ttl=1" } else { "" };
        is_stored(node, &format!("{path}{query}"), "v").then_some(path)
    });
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn keys_near_the_limit_that_compress_well_leave_the_reserve_free() {
    assert_reserve_holds(|node, number| {
        let path = format!("/buckets/b/keys/{}{number}", "k".repeat(30_000));
        is_stored(node, &path, "v").then_some(path)
    });
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn index_entries_of_long_keys_leave_the_reserve_free() {
    let names: Vec<String> = (0..40)
        .map(|number| format!("x-riak-index-field{number}_bin"))
        .collect();
    let mut headers: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "term")).collect();
    headers.push(("Content-Type", "text/plain"));
    assert_reserve_holds(|node, number| {
        let path = format!("/buckets/b/keys/{}", noise(number, 8_000));
        send(node.http, "PUT", &path, &headers, "v")
            .is_ok_and(|response| response.status == 204)
            .then_some(path)
    });
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn large_values_leave_the_reserve_free() {
    assert_reserve_holds(|node, number| {
        let path = format!("/buckets/b/keys/{number}");
        is_stored(node, &path, &noise(number, 7 << 20)).then_some(path)
    });
}
