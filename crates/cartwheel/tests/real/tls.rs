//! Tests peers that authenticate with certificates, and peers that cannot.

use std::net::SocketAddr;

use tempfile::TempDir;

use crate::cluster::{Node, free_address, wait_until};
use crate::https::{Authority, Client, client_tls_config, peer_tls_config};

/// Configures nodes of the cluster `test` with certificates, without starting them. Returns each node with
/// its HTTPS address.
fn configure_cluster(dir: &TempDir, authority: &Authority, names: &[&str]) -> Vec<(Node, SocketAddr)> {
    let nodes: Vec<Node> = names.iter().map(|name| Node::new(dir, name)).collect();
    let members: Vec<(&str, SocketAddr)> = nodes.iter().map(|node| (node.name.as_str(), node.peer)).collect();
    let configure = |node: &Node| {
        node.configure("test", &members);
        authority.certify(&node.name, node.dir());
        let https = free_address();
        let tables = peer_tls_config(authority, &node.name) + &client_tls_config(authority, node);
        node.configure_also(&format!("https = \"{https}\""), &tables);
        https
    };
    let addresses: Vec<SocketAddr> = nodes.iter().map(configure).collect();
    nodes.into_iter().zip(addresses).collect()
}

/// Configures a node that tries to join the cluster of `node`.
fn configure_node(dir: &TempDir, cluster: &str, name: &str, node: &Node, tables: &str) -> Node {
    let new_node = Node::new(dir, name);
    new_node.configure(cluster, &[(node.name.as_str(), node.peer)]);
    let text = std::fs::read_to_string(new_node.config())
        .expect("written")
        .replace("n = 1\n", "n = 3\n");
    std::fs::write(new_node.config(), text).expect("written");
    new_node.configure_also("", tables);
    new_node
}

#[test]
#[ignore = "second tier: slow"]
fn a_cluster_with_tls_rejects_unauthenticated_peers_and_both_sides_log_the_reason() {
    let dir = tempfile::tempdir().expect("a directory");
    let [ours, theirs] = ["ours", "theirs"].map(|name| Authority::new(&dir.path().join(name)));
    let mut cluster = configure_cluster(&dir, &ours, &["n1", "n2", "n3"]);
    cluster.iter_mut().for_each(|(node, _)| node.spawn());
    cluster.iter_mut().for_each(|(node, _)| node.wait_until_ready());
    let client = Client::new(&ours, None);
    let path = "/buckets/b/keys/k?w=all&timeout=20000";
    wait_until("all three accept a write", || {
        client
            .send(cluster[0].1, "PUT", path, None, "milk")
            .is_ok_and(|response| response.status == 204)
    });
    let read = client
        .send(cluster[2].1, "GET", "/buckets/b/keys/k", None, "")
        .expect("answered");
    assert_eq!(read.values(), ["milk"]);

    let n1 = &cluster[0].0;
    // Each of these nodes has its own directory with its certificate.
    let show = |name: &str, make: &dyn Fn(&std::path::Path)| {
        let at = dir.path().join(name);
        std::fs::create_dir_all(&at).expect("a directory");
        make(&at);
    };
    show("alien", &|at| theirs.certify("alien", at));
    show("late", &|at| ours.certify_expired("late", at));
    show("liar", &|at| ours.certify("n9", at));
    show("bank", &|at| ours.certify("bank", at));
    let tls_config = |shown: &str| peer_tls_config(&ours, shown);
    let strangers = [
        (
            configure_node(&dir, "test", "alien", n1, &tls_config("alien")),
            "certificate was issued by an untrusted authority",
            "does not trust the authority of our certificate",
        ),
        (
            configure_node(&dir, "test", "late", n1, &tls_config("late")),
            "certificate has expired",
            "our certificate has expired",
        ),
        (
            configure_node(&dir, "test", "liar", n1, &tls_config("n9")),
            "the caller has no certificate for \"liar\", but claims to be \"liar\"",
            "the caller has no certificate for \"liar\", but claims to be \"liar\"",
        ),
        (
            configure_node(&dir, "bank", "bank", n1, &tls_config("bank")),
            "cluster \"bank\" called cluster \"test\"",
            "cluster \"bank\" called cluster \"test\"",
        ),
        (
            configure_node(&dir, "test", "plain", n1, ""),
            "does not use TLS",
            "speaks TLS; there is no [tls]",
        ),
    ];
    for (mut stranger, here, there) in strangers {
        stranger.spawn();
        wait_until(
            &format!("n1 and {} have logged why the connection failed", stranger.name),
            || has_logged(n1, here) && has_logged(&stranger, there),
        );
    }
    assert!(client.read_first_byte(n1.peer, "n1").is_err());
    wait_until("n1 has logged the missing certificate", || {
        has_logged(n1, "presented no certificate")
    });
    assert!(
        n1.status()["strangers"]["peers_refused"]
            .as_u64()
            .is_some_and(|refused| refused >= 6)
    );
}

/// Returns whether the node's log contains `what`, ignoring the escaping of quotes.
fn has_logged(node: &Node, what: &str) -> bool {
    node.log().replace('\\', "").contains(what)
}

#[test]
#[ignore = "second tier: slow"]
fn certificates_are_replaced_while_the_node_runs() {
    let dir = tempfile::tempdir().expect("a directory");
    let [old, new] = ["old", "new"].map(|name| Authority::new(&dir.path().join(name)));
    let mut cluster = configure_cluster(&dir, &old, &["n1"]);
    let (n1, https) = &mut cluster[0];
    n1.start();
    let [old_client, new_client] = [&old, &new].map(|authority| Client::new(authority, None));
    let ping = |client: &Client| client.send(*https, "GET", "/ping", None, "");
    assert_eq!(ping(&old_client).expect("answered").status, 200);
    assert!(ping(&new_client).is_err());

    // This key does not match the certificate, so the node keeps the old files.
    let other = dir.path().join("other");
    new.certify("n1", &other);
    std::fs::copy(other.join("n1.key"), n1.dir().join("n1.key")).expect("copied");
    wait_until("the error is logged", || {
        has_logged(n1, "n1.key: is not the key of the certificate in")
    });
    assert_eq!(ping(&old_client).expect("answered").status, 200);

    // The certificate would lock out clients and peers, until its authority is in their CA file.
    std::fs::copy(other.join("n1.pem"), n1.dir().join("n1.pem")).expect("copied");
    wait_until("the unknown authority is logged", || {
        has_logged(n1, "not a server certificate from an authority in `client_ca`")
    });
    assert_eq!(ping(&old_client).expect("answered").status, 200);

    let both = [&old, &new].map(|authority| std::fs::read(authority.ca()).expect("a certificate"));
    std::fs::write(old.ca(), both.concat()).expect("written");
    wait_until("the new certificate is presented", || {
        ping(&new_client).is_ok_and(|response| response.status == 200)
    });
    assert!(ping(&old_client).is_err());
    let shown_to =
        |status: &serde_json::Value, index: usize| status["certificates"][index]["shown_to"].clone();
    let status = n1.status();
    assert_eq!(
        (shown_to(&status, 0), shown_to(&status, 1)),
        ("peers".into(), "clients".into())
    );
    assert!(
        status["certificates"][0]["days_left"]
            .as_i64()
            .is_some_and(|days| days > 300)
    );
}

#[test]
fn config_check_refuses_a_certificate_that_peers_would_refuse() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let cluster = configure_cluster(&dir, &authority, &["n1"]);
    let (n1, _) = &cluster[0];
    let check = || {
        crate::cluster::cartwheel()
            .args(["config", "check"])
            .arg(n1.config())
            .output()
            .expect("the binary")
    };
    assert_eq!(check().status.code(), Some(0));
    let other = dir.path().join("other");
    authority.certify("n1.shop.example", &other);
    for end in ["pem", "key"] {
        let renewed = other.join(format!("n1.shop.example.{end}"));
        std::fs::copy(renewed, n1.dir().join(format!("n1.{end}"))).expect("copied");
    }
    let refused = check();
    assert_eq!(refused.status.code(), Some(2));
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        why.contains("n1.pem: peers will not accept it: \"n1\", the name of this node,"),
        "{why}"
    );
}

#[test]
fn a_start_without_a_valid_certificate_is_refused_with_file_and_reason() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let cluster = configure_cluster(&dir, &authority, &["n1"]);
    let (n1, _) = &cluster[0];
    std::fs::remove_file(n1.dir().join("n1.key")).expect("removed");
    let started = crate::cluster::cartwheel()
        .arg("serve")
        .arg("--config")
        .arg(n1.config())
        .output();
    let started = started.expect("the binary");
    assert_eq!(started.status.code(), Some(2));
    let why = String::from_utf8_lossy(&started.stderr).into_owned();
    assert!(
        why.contains("tls: ") && why.contains("n1.key: cannot be read"),
        "{why}"
    );
}
