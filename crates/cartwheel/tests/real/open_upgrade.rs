//! Upgrades a cluster without users or TLS from the last release, and goes back. Run by
//! `ci/real/upgrade.sh`, which provides the old binary and the address.

use std::net::IpAddr;
use std::process::Command;
use std::time::Duration;

use crate::cart_workload::CartWorkload;
use crate::cluster::{Cluster, Node, cartwheel, command, wait_until, wait_until_ok};

/// Stands for the machines' addresses.
const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

fn old_release() -> Command {
    command(std::env::var_os("OLD_BINARY").expect("OLD_BINARY is set"))
}

fn start_old_cluster() -> Cluster {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Vec::from(["n1", "n2", "n3"].map(|name| Node::new(&dir, name)));
    for node in &mut nodes {
        node.http.set_ip(ADDRESS);
        node.peer.set_ip(ADDRESS);
    }

    let members = [
        ("n1", nodes[0].peer),
        ("n2", nodes[1].peer),
        ("n3", nodes[2].peer),
    ];
    for node in &mut nodes {
        node.configure("test", &members);
        node.configure_also("insecure = true", "");
        node.spawn_with(old_release());
    }
    let cluster = Cluster { nodes, dir };
    cluster.wait_until_drained();
    cluster
}

fn restart(cluster: &mut Cluster, index: usize, binary: fn() -> Command, workload: &CartWorkload) {
    let node = &mut cluster.nodes[index];
    let checked = binary().args(["config", "check"]).arg(node.config()).output();
    let checked = checked.expect("the binary");
    assert!(checked.status.success(), "{checked:?}");
    wait_until_ok("the node may be stopped", || {
        let answer = node.cluster_command(&["ok-to-stop"]);
        answer.status.success().then_some(()).ok_or(format!("{answer:?}"))
    });

    let serve_clients = || {
        let before = workload.acknowledged_count();
        wait_until("clients are served", || {
            workload.acknowledged_count() >= before + 20
        });
    };
    assert!(node.terminate().success());
    serve_clients();
    node.spawn_with(binary());
    cluster.wait_until_drained();
    serve_clients();
}

#[test]
#[ignore = "it needs the binary and the network of ci/real/upgrade.sh"]
fn an_open_cluster_is_upgraded_and_goes_back_without_a_failed_request() {
    let mut cluster = start_old_cluster();
    let addresses = cluster.nodes.iter().map(|node| node.http).collect();
    let workload = CartWorkload::new(addresses, 3, Duration::from_millis(20));

    std::thread::scope(|scope| {
        let _guard = workload.start();
        for client in 0..2 {
            let workload = &workload;
            scope.spawn(move || workload.run_client(client));
        }

        for binary in [cartwheel, old_release] {
            for index in 0..3 {
                restart(&mut cluster, index, binary, &workload);
            }
        }
    });

    assert_eq!(workload.failed_requests(), Vec::<Vec<String>>::new());
    assert!(workload.assert_no_write_lost(&Vec::from_iter(&cluster.nodes)) >= 240);
}
