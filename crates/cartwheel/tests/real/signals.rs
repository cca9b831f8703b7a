//! Tests signals that do not come from the operator.

use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::http::{get, put};

#[test]
fn a_node_ignores_sighup_and_still_stops_cleanly() {
    let mut cluster = Cluster::of_three();
    let path = "/buckets/b/keys/k";
    cluster.nodes[0].signal(Signal::HUP);
    cluster.nodes[0].wait_until_logged("SIGHUP is ignored");
    assert_eq!(
        put(cluster.http(0), &format!("{path}?w=all"), None, "milk")
            .expect("answered")
            .status,
        204
    );
    assert_eq!(get(cluster.http(0), path).expect("answered").values(), ["milk"]);
    assert!(cluster.nodes[0].terminate().success());
    let boot = std::fs::read_to_string(cluster.nodes[0].data().join("boot")).expect("a boot file");
    assert!(boot.contains("stop = clean"), "{boot}");
}
