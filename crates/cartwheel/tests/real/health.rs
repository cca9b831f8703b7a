//! Tests that each node fault shows up everywhere that health is reported, and that it clears again.

use std::fs;
use std::process::Child;

use rustix::process::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, Node, cartwheel, command, free_address, wait_until, wait_until_ok};
use crate::fake_clock::{self, set_clock};
use crate::http::{get, put};
use crate::https::{Authority, client_tls_config};

pub fn page(node: &Node, path: &str) -> String {
    get(node.http, path)
        .map(|response| response.body)
        .unwrap_or_default()
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

/// Returns whether `check` has failed according to `health`, or `None` if its state is unknown.
fn has_failed(health: &Value, check: &str) -> Option<bool> {
    let found = health["checks"]
        .as_array()?
        .iter()
        .find(|found| found["name"] == check)?;
    (found["state"] != "unknown").then(|| found["state"] == "failed")
}

/// Returns the lines in which the log of `node` reports a change of `check`.
fn log_lines(node: &Node, check: &str) -> Vec<String> {
    let field = format!("check=\"{check}\"");
    node.log()
        .lines()
        .filter(|line| line.contains(&field))
        .map(str::to_owned)
        .collect()
}

/// Returns, for each place where a node reports its own health, whether `check` is shown as failing.
fn own_places(node: &Node, check: &str) -> Vec<(&'static str, Option<bool>)> {
    let series = format!("cartwheel_health_check_failed{{check=\"{check}\"}} ");
    let metrics = page(node, "/metrics");
    let sample = metrics.lines().find_map(|line| line.strip_prefix(&series));
    let is_logged = log_lines(node, check)
        .last()
        .is_some_and(|line| line.contains("health check fails"));
    vec![
        ("/health", Some(page(node, "/health").contains(check))),
        (
            "/health/checks",
            has_failed(&json(&page(node, "/health/checks")), check),
        ),
        ("/metrics", sample.map(|value| value == "1")),
        ("the log", Some(is_logged)),
    ]
}

/// Like [`own_places`], for the places where `asked` reports on `node`.
fn cluster_places(asked: &Node, node: &Node, check: &str) -> Vec<(&'static str, Option<bool>)> {
    let table = asked.cluster_command_output(&["status"]);
    let row = table.lines().find(|line| line.starts_with(&node.name));
    let status = json(&asked.cluster_command_output(&["status", "--json"]));
    let overview = json(&page(asked, "/status.json"));
    vec![
        ("cluster status", row.map(|row| row.contains(check))),
        (
            "cluster status --json",
            has_failed(&status["health"][&node.name], check),
        ),
        (
            "the status page",
            has_failed(&overview["nodes"][&node.name]["status"]["health"], check),
        ),
    ]
}

fn wait_until_all_show(is_failed: bool, places: impl Fn() -> Vec<(&'static str, Option<bool>)>) {
    wait_until_ok(
        if is_failed {
            "all places show the fault"
        } else {
            "no place shows the fault"
        },
        || {
            let places = places();
            if places.iter().all(|(_, shown)| *shown == Some(is_failed)) {
                Ok(())
            } else {
                Err(format!("{places:?}"))
            }
        },
    );
}

/// One check on one node, observed both there and through `asked`, which may be the same node.
pub struct Watched<'a> {
    pub node: &'a Node,
    pub asked: &'a Node,
    pub check: &'static str,
}

impl Watched<'_> {
    fn places(&self) -> Vec<(&'static str, Option<bool>)> {
        [
            own_places(self.node, self.check),
            cluster_places(self.asked, self.node, self.check),
        ]
        .concat()
    }

    /// Asserts that the fault from `inject` is shown until `remove` has run, with one log line per change.
    pub fn shows_and_clears<T>(&self, inject: impl FnOnce() -> T, remove: impl FnOnce(T)) {
        wait_until_all_show(false, || self.places());
        let earlier_lines = log_lines(self.node, self.check).len();
        let fault = inject();
        wait_until("the fault is logged without any query", || {
            log_lines(self.node, self.check).len() > earlier_lines
        });
        wait_until_all_show(true, || self.places());
        remove(fault);
        wait_until_all_show(false, || self.places());
        assert_eq!(log_lines(self.node, self.check).len(), earlier_lines + 2);
    }
}

fn status_of(node: &Node, path: &str) -> u16 {
    get(node.http, path).expect("answered").status
}

fn assert_serves_clients(node: &Node) {
    assert_eq!(
        ["/health", "/health/checks", "/ready"].map(|path| status_of(node, path)),
        [200; 3]
    );
    let path = "/buckets/carts/keys/alice";
    wait_until("a put succeeds", || {
        put(node.http, path, None, "milk").expect("answered").status == 204
    });
    assert!(get(node.http, path).expect("answered").body.contains("milk"));
}

/// Blocks all of a node's syncs until dropped.
struct HeldSyncs(Child);

impl HeldSyncs {
    fn of(node: &Node) -> Self {
        let strace = command("strace")
            .args([
                "-f",
                "-qq",
                "-o",
                "/dev/null",
                "-p",
                &node.pid().as_raw_nonzero().to_string(),
            ])
            .args([
                "-e",
                "trace=fsync,fdatasync",
                "-e",
                "inject=fsync,fdatasync:delay_enter=300s",
            ])
            .spawn();
        Self(strace.expect("this test needs strace; install it"))
    }
}

impl Drop for HeldSyncs {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

#[test]
#[ignore = "second tier: needs strace"]
fn a_hung_disk_shows_without_any_client() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[2];
    Watched {
        node,
        asked: &cluster.nodes[0],
        check: "disk_hung",
    }
    .shows_and_clears(
        || HeldSyncs::of(node),
        |held| {
            assert_serves_clients(node);
            drop(held);
        },
    );
}

#[test]
#[ignore = "second tier: needs user namespaces"]
fn a_full_disk_shows_without_any_client() {
    let mut cluster = Cluster::of_three();
    let node = &mut cluster.nodes[2];
    node.kill();
    node.configure_also("disk_reserve_bytes = 8000000", "");
    let mut on_small_disk = command("unshare");
    on_small_disk.args([
        "-rm",
        "sh",
        "-c",
        r#"mount -t tmpfs -o size=64m tmpfs "$0" && exec "$@""#,
    ]);
    on_small_disk.arg(node.data()).arg(cartwheel().get_program());
    node.spawn_with(on_small_disk);
    node.wait_until_ready();
    cluster.wait_until_drained();

    let node = &cluster.nodes[2];
    // Only the node's own namespace has the mount.
    let ballast = format!(
        "/proc/{}/root{}/ballast",
        node.pid().as_raw_nonzero(),
        node.data().display()
    );
    Watched {
        node,
        asked: &cluster.nodes[0],
        check: "disk_full",
    }
    .shows_and_clears(
        || fs::write(&ballast, vec![1; 64 << 20]).expect_err("the ballast fills the disk"),
        |_| {
            assert!(page(node, "/health").contains("disk_nearly_full"));
            assert_serves_clients(node);
            fs::remove_file(&ballast).expect("removed");
        },
    );
    assert_eq!(log_lines(node, "disk_failing"), [""; 0]);
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_that_reaches_no_quorum_turns_load_balancers_away_and_stays_ready() {
    let cluster = Cluster::of_three();
    let (node, peers) = cluster.nodes.split_first().expect("three nodes");
    Watched {
        node,
        asked: node,
        check: "no_quorum",
    }
    .shows_and_clears(
        || peers.iter().for_each(|peer| peer.signal(Signal::STOP)),
        |()| {
            assert_eq!(
                ["/health", "/health/checks", "/ready"].map(|path| status_of(node, path)),
                [200, 503, 200]
            );
            assert!(
                node.cluster_command_output(&["status"])
                    .contains("health of n2 is unknown")
            );
            peers.iter().for_each(|peer| peer.signal(Signal::CONT));
        },
    );
    assert_serves_clients(node);
}

#[test]
#[ignore = "second tier: needs libfaketime"]
fn a_wrong_clock_shows_only_on_its_own_node() {
    let mut cluster = Cluster::of_three();
    cluster.nodes[2].kill();
    set_clock(&cluster.nodes[2], "+0");
    fake_clock::start(&mut cluster.nodes[2], cartwheel());
    cluster.wait_until_drained();

    let asked = &cluster.nodes[0];
    let node = &cluster.nodes[2];
    Watched {
        node,
        asked,
        check: "clock_off",
    }
    .shows_and_clears(
        || set_clock(node, "+60"),
        |()| {
            wait_until("n1 has measured the wrong clock too", || {
                let status = asked.status();
                let mut peers = status["peers"].as_array().expect("a list").iter();
                peers.any(|peer| peer["clock"]["offset_us"].as_i64() > Some(50_000_000))
            });
            assert!(page(node, "/health").contains(" s ahead of n1"));
            assert_serves_clients(node);
            set_clock(node, "+0");
        },
    );
    assert_eq!(log_lines(asked, "clock_off"), [""; 0]);
}

#[test]
#[ignore = "second tier: slow"]
#[cfg(target_os = "linux")]
fn a_node_whose_store_fails_shows_it_while_it_is_degraded() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[2];
    node.limit_files(Some(0));
    assert_eq!(
        put(cluster.http(0), "/buckets/carts/keys/bob", None, "eggs")
            .expect("answered")
            .status,
        204
    );
    // The limit keeps the log from growing too.
    let without_log = |check| {
        own_places(node, check)
            .into_iter()
            .filter(|(place, _)| *place != "the log")
            .collect()
    };
    wait_until_all_show(true, || without_log("disk_failing"));
    wait_until("load balancers avoid it", || {
        get(node.http, "/health/checks").is_ok_and(|response| response.status == 503)
    });
    node.limit_files(None);
    wait_until_all_show(false, || without_log("disk_failing"));
    assert_serves_clients(node);
}

#[test]
fn a_node_that_does_not_serve_yet_turns_load_balancers_away() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = ["n1", "n2"].map(|name| Node::new(&dir, name));
    let members = [("n1", nodes[0].peer), ("n2", nodes[1].peer)];
    nodes.iter().for_each(|node| node.configure("shop", &members));
    nodes[0].start();
    assert_eq!(
        ["/health", "/health/checks"].map(|path| status_of(&nodes[0], path)),
        [200, 503]
    );
    wait_until_all_show(true, || own_places(&nodes[0], "not_serving"));
    nodes[1].start();
    wait_until_all_show(false, || {
        [
            own_places(&nodes[0], "not_serving"),
            cluster_places(&nodes[1], &nodes[0], "not_serving"),
        ]
        .concat()
    });
    assert_eq!(status_of(&nodes[0], "/health/checks"), 200);
}

/// Waits until `ok-to-stop` refuses to stop `name`, and gives `reason`.
fn wait_until_stop_is_refused(asked: &Node, name: &str, reason: &str) {
    wait_until_ok("the stop is refused", || {
        let output = asked.cluster_command(&["ok-to-stop", name]);
        let is_refused =
            output.status.code() == Some(1) && String::from_utf8_lossy(&output.stdout).contains(reason);
        if is_refused {
            Ok(())
        } else {
            Err(format!("{output:?}"))
        }
    });
}

#[test]
fn only_the_member_with_a_full_disk_may_stop() {
    let mut cluster = Cluster::of_three();
    cluster.nodes[2].terminate();
    cluster.nodes[2].configure_also("disk_reserve_bytes = 1000000000000000", "");
    cluster.nodes[2].start();
    let asked = &cluster.nodes[0];
    wait_until_stop_is_refused(asked, "n2", "disk_full on n3");
    wait_until("n3 may stop", || {
        asked.cluster_command(&["ok-to-stop", "n3"]).status.success()
    });
}

#[test]
#[ignore = "second tier: slow"]
fn an_expired_certificate_and_a_broken_renewal_show() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let mut node = Node::new(&dir, "n1");
    node.configure("test", &[("n1", node.peer)]);
    node.configure_also(
        &format!("https = \"{}\"", free_address()),
        &client_tls_config(&authority, &node),
    );
    authority.certify_expired("n1", node.dir());
    node.start();
    let watched = |check| Watched {
        node: &node,
        asked: &node,
        check,
    };
    wait_until_all_show(true, || watched("certificate_invalid").places());
    authority.certify("n1", dir.path());
    let install = |file| _ = fs::copy(dir.path().join(file), node.dir().join(file)).expect("copied");
    watched("reload_failed").shows_and_clears(
        || install("n1.pem"),
        |()| {
            wait_until_stop_is_refused(&node, "n1", "reload_failed on n1");
            install("n1.key");
        },
    );
    wait_until_all_show(false, || watched("certificate_invalid").places());
}

#[test]
#[ignore = "second tier: slow"]
fn members_that_differ_in_security_show_it() {
    let mut cluster = Cluster::of_three();
    let file = cluster.nodes[0].dir().join("security.toml");
    let write = |text| fs::write(&file, text).expect("written");
    write("");
    cluster.nodes[0].terminate();
    cluster.nodes[0].configure_also("security = \"security.toml\"", "");
    cluster.nodes[0].start();
    let open = &cluster.nodes[2];
    Watched {
        node: open,
        asked: open,
        check: "settings_differ",
    }
    .shows_and_clears(
        || write("enabled = true"),
        |()| {
            assert!(page(open, "/health").contains(r#"security is "off" here, but "on" on n1"#));
            wait_until("n1 does not tell strangers which member is open", || {
                page(&cluster.nodes[0], "/health").contains("settings_differ: see `cartwheel cluster status`")
            });
            write("");
        },
    );
}

#[test]
fn settings_are_compared_by_their_effect() {
    let cluster = Cluster::of_three_each(|index| ["", "w = 2", "riak_defaults = true"][index].to_owned());
    wait_until("only the real difference shows", || {
        page(&cluster.nodes[0], "/health")
            .contains("settings_differ: riak_defaults is false here, but true on n3\n")
    });
}
