//! Tests changes of the configuration while a node runs.

use rustix::process::Signal;

use crate::cluster::{Cluster, wait_until};
use crate::data_commands::run;
use crate::http::{get, put};

#[test]
fn a_reload_applies_the_log_level_and_the_limits_and_names_the_other_changes() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];
    node.configure_also("log_level = 'debug'\nbackground_rate_max = 700\nw = 'all'", "");
    node.signal(Signal::HUP);

    wait_until("the core has the new limit", || {
        node.status()["background"]["rate"] == 700
    });
    node.wait_until_logged("needs a restart setting=\"w\"");
    let status = node.cluster_command_output(&["status"]);
    assert!(status.contains("\nn1 needs a restart for w"), "{status}");
    wait_until("the log has a debug line", || {
        put(node.http, "/buckets/b/keys/k", None, "a sibling").expect("answered");
        get(node.http, "/buckets/b/keys/k").expect("answered");
        node.log().contains("DEBUG")
    });

    // The recording has the change, or the replay would diverge.
    assert!(node.terminate().success());
    run(node, &["replay", "--flight", node.data().to_str().unwrap()], 0);
}

#[test]
#[ignore = "second tier: slow"]
fn an_invalid_file_fails_a_check_until_it_is_reloaded_again() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let health = || node.get("/health").expect("answered").body;

    node.configure_also("log_level = 'loud'", "");
    let (_, error) = run(node, &["cluster", "reload"], 1);
    assert!(
        error.contains("previous settings are still in use") && error.contains("log_level"),
        "{error}"
    );
    wait_until("the check fails", || health().contains("reload_failed"));

    node.reconfigure("'loud'", "'warn'");
    assert_eq!(run(node, &["cluster", "reload"], 0).0, "applied: log_level\n");
    wait_until("the check passes", || !health().contains("reload_failed"));
}
