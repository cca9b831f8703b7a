//! Tests users and grants that the cluster stores, which `cartwheel admin security` manages.

use std::net::SocketAddr;

use crate::cluster::{Node, cartwheel, wait_until};
use crate::http;
use crate::https::{Authority, Client, client_tls_config};

/// Starts three nodes, and returns each with its HTTPS address.
fn cluster(dir: &tempfile::TempDir, authority: &Authority) -> Vec<(Node, SocketAddr)> {
    let nodes: Vec<Node> = ["n1", "n2", "n3"].map(|name| Node::new(dir, name)).into();
    let members: Vec<(String, SocketAddr)> =
        nodes.iter().map(|node| (node.name.clone(), node.peer)).collect();
    let members: Vec<(&str, SocketAddr)> = members
        .iter()
        .map(|(name, peer)| (name.as_str(), *peer))
        .collect();
    let mut nodes: Vec<(Node, SocketAddr)> = nodes
        .into_iter()
        .map(|node| (node, crate::cluster::free_address()))
        .collect();
    for (node, https) in &mut nodes {
        node.configure("test", &members);
        authority.certify(&node.name, node.dir());
        node.configure_also(
            &format!("https = \"{https}\""),
            &client_tls_config(authority, node),
        );
        node.spawn();
    }
    nodes.iter_mut().for_each(|(node, _)| node.wait_until_ready());
    nodes
}

/// Runs `cartwheel admin security` over TLS as the user `oscar`. Returns whether it succeeded, and its
/// output.
fn as_oscar(https: SocketAddr, authority: &Authority, words: &[&str]) -> (bool, String) {
    let url = format!("https://{https}");
    let mut command = cartwheel();
    command
        .args(["admin", "security"])
        .args(words)
        .args(["--node", &url, "--user", "oscar", "--ca"]);
    let done = command
        .arg(authority.ca())
        .env("CARTWHEEL_PASSWORD", "anchovy")
        .output()
        .expect("the binary");
    (
        done.status.success(),
        String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned(),
    )
}

/// Panics if the command fails.
fn run_security(node: &Node, words: &[&str]) -> String {
    let (done, output) = node.admin(&[&["security"], words].concat());
    assert!(done, "{words:?}: {output}");
    output
}

/// Alice and Bob may use the carts, and Oscar has no permissions yet.
fn add_users(n1: &Node) {
    let run_security = |words: &[&str]| run_security(n1, words);
    assert_eq!(run_security(&["status"]), "Disabled\n");
    run_security(&["add-group", "shoppers"]);
    run_security(&["add-user", "alice", "password=milk", "groups=shoppers"]);
    run_security(&["add-user", "bob", "groups=shoppers"]);
    run_security(&["add-user", "oscar", "password=anchovy"]);
    run_security(&["add-source", "all", "127.0.0.0/8", "password"]);
    run_security(&["add-source", "bob", "127.0.0.1/32", "certificate"]);
    run_security(&[
        "grant",
        "riak_kv.get,riak_kv.put",
        "on",
        "default",
        "carts",
        "to",
        "shoppers",
    ]);
    let table = run_security(&["print-grants", "alice"]);
    assert!(
        table.contains("Inherited permissions (user/alice)") && table.contains("riak_kv.get, riak_kv.put"),
        "{table}"
    );
    assert!(!run_security(&["print-users"]).contains("pbkdf2"));
    let (done, output) = n1.admin(&["security", "grant", "riak_kv.fly", "on", "any", "to", "alice"]);
    assert!(
        !done && output.contains("Permission not recognized: riak_kv.fly"),
        "{output}"
    );
    let (done, output) = n1.admin(&["security", "add-user", "alice"]);
    assert!(
        !done && output.contains("This name is already in use"),
        "{output}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn users_are_shared_by_all_nodes_survive_restarts_and_a_lockout_can_be_undone() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let bob_certificate = authority.certify_user("bob");
    let mut nodes = cluster(&dir, &authority);
    let n1 = &nodes[0].0;
    let https = nodes[2].1;
    add_users(n1);
    run_security(n1, &["grant", "cartwheel.admin", "on", "any", "to", "oscar"]);
    let warned = run_security(n1, &["enable"]);
    assert!(
        warned.contains("refuse plain HTTP")
            && warned.contains("these users may administer the cluster: oscar"),
        "{warned}"
    );
    for (node, _) in &nodes {
        wait_until("the node enforces security", || {
            http::get(node.http, "/ping").is_ok_and(|response| response.status == 426)
        });
    }
    let anybody = Client::new(&authority, None);
    let bob = Client::new(&authority, Some(&bob_certificate));
    let status_of = |client: &Client, method: &str, path: &str, credentials: Option<&str>| {
        client
            .send(https, method, path, credentials, "bread")
            .expect("answered")
            .status
    };
    let path = "/buckets/carts/keys/k";
    assert_eq!(status_of(&anybody, "PUT", path, Some("alice:milk")), 204);
    assert_eq!(status_of(&bob, "GET", path, None), 200);
    assert_eq!(status_of(&anybody, "DELETE", path, Some("alice:milk")), 403);
    assert_eq!(status_of(&anybody, "GET", path, Some("alice:bread")), 401);
    assert_eq!(
        status_of(&anybody, "GET", "/types/default/props", Some("alice:milk")),
        403
    );

    let (done, output) = as_oscar(
        nodes[1].1,
        &authority,
        &[
            "revoke",
            "riak_kv.put",
            "on",
            "default",
            "carts",
            "from",
            "shoppers",
        ],
    );
    assert!(done, "{output}");
    wait_until("it is revoked", || {
        status_of(&anybody, "PUT", path, Some("alice:milk")) == 403
    });

    nodes[2].0.kill();
    nodes[2].0.spawn();
    wait_until("the node enforces security from its first response", || {
        http::get(nodes[2].0.http, "/ping").is_ok_and(|response| {
            assert_eq!(response.status, 426);
            true
        })
    });
    wait_until("alice can log in after the restart", || {
        status_of(&anybody, "GET", path, Some("alice:milk")) == 200
    });

    lock_out(&nodes, &authority);
    regain_access(&mut nodes);
}

fn lock_out(nodes: &[(Node, SocketAddr)], authority: &Authority) {
    let (done, output) = as_oscar(nodes[2].1, authority, &["del-user", "oscar"]);
    assert!(!done && output.contains("nobody could administer"), "{output}");
    let (done, output) = as_oscar(nodes[2].1, authority, &["del-user", "oscar", "--force"]);
    assert!(done, "{output}");
    wait_until("oscar is gone", || {
        !as_oscar(nodes[0].1, authority, &["status"]).0
    });
}

fn regain_access(nodes: &mut [(Node, SocketAddr)]) {
    // To regain access, the operator disables security in a file of one node.
    let n1 = &mut nodes[0].0;
    n1.terminate();
    n1.configure_also("security = \"security.toml\"", "");
    std::fs::write(n1.dir().join("security.toml"), "enabled = false\n").expect("written");
    n1.spawn();
    wait_until("n1 no longer enforces security", || {
        http::get(n1.http, "/ping").is_ok_and(|response| response.status == 200)
    });
    let (done, output) = n1.admin(&["security", "status"]);
    assert!(
        done && output.starts_with("Disabled\n")
            && output.contains("the security file in its configuration has priority"),
        "{output}"
    );
    wait_until("n1 is serving again", || n1.admin(&["security", "disable"]).0);
    for (node, _) in nodes {
        wait_until("the node no longer enforces security", || {
            http::get(node.http, "/ping").is_ok_and(|response| response.status == 200)
        });
    }
}
