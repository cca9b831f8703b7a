//! Tests that `cartwheel config check` fails for whatever would stop a node or lock its clients out.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use crate::cluster::{Cluster, Node, cartwheel, free_address};
use crate::data_commands::run;
use crate::https::{Authority, client_tls_config};

/// Returns the messages of a check that must exit with `status`.
fn check(node: &Node, status: i32) -> String {
    run(
        node,
        &["config", "check", node.config().to_str().unwrap()],
        status,
    )
    .1
}

fn assert_fails_with(node: &Node, old: &str, new: &str, words: &str) {
    node.reconfigure(old, new);
    let error = check(node, 2);
    assert!(error.contains(words), "{new}: {error}");
    node.reconfigure(new, old);
}

#[test]
fn the_check_fails_for_what_would_stop_the_node() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];
    assert_eq!(check(node, 0), "", "the node itself has the ports");
    assert!(node.terminate().success());
    assert_eq!(check(node, 0), "");

    let http = format!("http = \"{}\"", node.http);
    for (old, new, words) in [
        ("\"test\"", "\"test \"", "surrounding spaces"),
        ("\"test\"", "\"other\"", "belongs to the cluster \"test\""),
        ("partitions = 16", "partitions = 32", "cannot change"),
        (
            "data = \"data\"",
            "data = \"node.toml/data\"",
            "is not a directory",
        ),
        (
            "data = \"data\"",
            "data = \".\"",
            "not a Cartwheel data directory",
        ),
        (
            &http,
            "insecure = true\nhttp = \"192.0.2.99:8098\"",
            "cannot listen",
        ),
    ] {
        assert_fails_with(node, old, new, words);
    }

    symlink("unmounted/data", node.dir().join("link")).expect("linked");
    assert_fails_with(node, "data = \"data\"", "data = 'link'", "is not a directory");

    for (name, later_format) in [("cluster", "\x7f later format"), ("boot", "format = 99\n")] {
        let path = node.data().join(name);
        let content = fs::read(&path).expect("read");
        fs::write(&path, later_format).expect("written");
        let error = check(node, 2);
        assert!(error.contains("format"), "{name}: {error}");
        fs::write(&path, content).expect("written");
    }

    let marker = node.data().join("secured");
    fs::write(&marker, "").expect("written");
    assert!(check(node, 2).contains("clients need TLS"));
    fs::remove_file(marker).expect("removed");

    let _other_program = TcpListener::bind(node.peer).expect("bound");
    assert!(check(node, 2).contains("cannot listen"));
    node.lose_disk();
    assert!(
        check(node, 0).contains("warning"),
        "without data, this may be another machine"
    );
}

#[test]
fn the_check_fails_for_what_would_lock_clients_out() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    let users = "enabled = true\nuser = [{ name = 'oscar' }]\n\
                 source = [{ users = ['oscar'], cidr = '::/0', method = 'certificate' }]";
    let write_users = |text: &str| fs::write(node.dir().join("users.toml"), text).expect("written");
    write_users(users);
    node.configure_also("security = 'users.toml'", "");
    assert!(check(&node, 2).contains("clients need TLS"));

    authority.certify("n1", node.dir());
    authority.certify_user("oscar");
    let https = format!("https = '{}'", free_address());
    node.configure_also(&https, &client_tls_config(&authority, &node));
    assert_eq!(check(&node, 0), "");

    let own = "certificate = \"n1.pem\"\nkey = \"n1.key\"";
    let of_user = "certificate = '../ca/oscar.pem'\nkey = '../ca/oscar.key'";
    assert_fails_with(&node, &https, "https = '127.0.0.2:1'", "--host 127.0.0.2");
    assert_fails_with(&node, own, of_user, "not valid for a server");
    assert_fails_with(&node, "\nclient_ca", "\n# client_ca", "has no `client_ca`");
    write_users(&users.replace("certificate", "password"));
    assert!(check(&node, 2).contains("has none"));
}

#[test]
fn a_self_signed_certificate_passes_only_if_commands_accept_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    let https = free_address();
    let tls = "[client_tls]\ncertificate = 'own.pem'\nkey = 'own.key'\n";
    node.configure_also(&format!("https = '{https}'"), tls);
    let ca = node.dir().join("own.pem");
    let key = KeyPair::generate().expect("a key");
    fs::write(node.dir().join("own.key"), key.serialize_pem()).expect("written");

    let url = format!("https://{https}");
    let marked = IsCa::Ca(BasicConstraints::Unconstrained);
    for (is_ca, status) in [(IsCa::ExplicitNoCa, 0), (marked, 2)] {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("a host");
        params.is_ca = is_ca;
        fs::write(&ca, params.self_signed(&key).expect("signed").pem()).expect("written");
        assert_eq!(check(&node, status).contains("CA:FALSE"), status != 0);

        node.start();
        let mut command = cartwheel();
        command.args(["cluster", "status", "--node", &url, "--ca"]);
        let output = command.arg(&ca).output().expect("the binary");
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), status == 0, "{error}");
        assert_eq!(error.contains("CA:FALSE"), status != 0, "{error}");
        assert!(node.terminate().success());
    }

    assert_fails_with(&node, "https =", "pb =", "CA:FALSE");
}
