//! Tests that a security command does all that it was given, or fails, and that it repeats no secret.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::{Node, free_address, wait_until};
use crate::data_commands::{JSON, command_at};
use crate::http;
use crate::https::{Authority, client_tls_config};

const SECRET: &str = "hunter2";
const USERS: &str = "user = [{ name = 'filed' }]\n\
                     grant = [{ to = ['all'], permissions = ['riak_kv.index'] }]";

fn configured_node(dir: &TempDir) -> Node {
    let node = Node::new(dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    fs::write(node.dir().join("users.toml"), USERS).expect("written");
    node.configure_also("security = 'users.toml'", "");
    node
}

fn start(node: &mut Node) {
    node.start();
    wait_until("the node serves", || node.is_connected());
}

fn security(node: &Node, line: &str) -> (bool, String) {
    node.admin(&Vec::from_iter(["security"].into_iter().chain(line.split(' '))))
}

fn succeeds(node: &Node, line: &str) -> String {
    let (is_done, output) = security(node, line);
    assert!(is_done, "{line}: {output}");
    output
}

fn fails_and_changes_nothing(node: &Node, cases: &[(&str, &str)]) {
    // A user whose grant is refused is removed again, which the cluster remembers.
    let in_force = || {
        let mut report: Value = node.get_page("security");
        report["removed"].take();
        report
    };
    let before = in_force();
    for (line, why) in cases {
        let (is_done, output) = security(node, line);
        assert!(
            !is_done && output.contains(why) && !output.contains(SECRET),
            "{line}: {output}"
        );
        assert_eq!(in_force(), before, "{line}");
    }
}

#[test]
fn words_that_would_be_ignored_or_empty_are_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = configured_node(&dir);
    start(&mut node);
    succeeds(&node, "add-user alice");
    succeeds(&node, "add-user bob");
    fails_and_changes_nothing(
        &node,
        &[
            ("del-user alice,bob", "one name"),
            ("del-user alice bob", "unexpected argument"),
            ("del-user alice password=hunter2", "unexpected argument"),
            ("del-user password=hunter2", "is a name missing"),
            ("alter-user alice,bob password=hunter2", "one name"),
            ("print-users --force", "only for commands"),
            ("alter-user alice", "nothing to change"),
            ("alter-user alice password=", "empty"),
            ("alter-user alice --password-file /dev/null", "no password"),
            ("alter-user alice password=hunter2 password=hunter2", "only one"),
            ("alter-user alice groups= groups=", "once"),
            ("add-user carol pasword=hunter2", "option 1"),
            ("add-user carol --password=hunter2", "'--password'"),
            ("add-user password=hunter2", "is a name missing"),
            ("add-user carol --grant riak_kv.get --on default/", "empty"),
            ("add-source alice ::/0 password=hunter2", "is a name missing"),
            ("grant riak_kv.get on any to alice,", "empty"),
            ("grant riak_kv.get on default/carts to alice", "on default carts"),
        ],
    );

    let empty = cartwheel_node::hash_password("").to_string();
    for (body, why) in [
        (
            json!({ "op": "alter-user", "name": "alice", "password_hash": empty }),
            "empty password",
        ),
        (
            json!({ "op": "alter-user", "name": "alice", "password_hash": 4711 }),
            "not a hash",
        ),
        (
            json!({ "op": "del-user", "name": "alice", "groups": [] }),
            "only a name",
        ),
        (
            json!({ "op": "del-source", "users": [], "cidr": "::/0" }),
            "empty",
        ),
        (json!({ "op": "disable", "node": "n1" }), "unknown field"),
        (json!({ "op": "enable" }), "no `https`"),
    ] {
        let response = http::send(
            node.http,
            "POST",
            "/cartwheel/security",
            &[JSON],
            &body.to_string(),
        );
        let response = response.expect("answered");
        assert!(
            response.status == 400 && response.body.contains(why),
            "{body}: {response:?}"
        );
    }
}

#[test]
fn a_change_that_leaves_a_way_in_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = configured_node(&dir);
    start(&mut node);
    for line in [
        "add-group staff",
        "add-user alice groups=staff --from 10.1.0.0/16",
        "add-source all 10.0.0.0/8 trust",
        "grant riak_kv.get on any to staff",
        "grant riak_kv.put on any to alice",
        "grant riak_kv.get,riak_kv.put,riak_kv.delete,riak_kv.index on default carts to alice",
        "add-user filed --force",
    ] {
        succeeds(&node, line);
    }

    fails_and_changes_nothing(
        &node,
        &[
            (
                "revoke riak_kv.get on default carts from alice",
                "riak_kv.get on any to staff",
            ),
            (
                "revoke riak_kv.put on default carts from alice",
                "riak_kv.put on any to alice",
            ),
            (
                "revoke riak_kv.put on any from alice",
                "riak_kv.put on default carts to alice",
            ),
            (
                "revoke riak_kv.index on default carts from alice",
                "to all in the `security` file",
            ),
            (
                "revoke riak_kv.delete on default/carts from alice",
                "riak_kv.delete on default carts to alice",
            ),
            (
                "revoke riak_kv.delete,riak_kv.list_keys on default carts from alice",
                "No grant matched",
            ),
            ("revoke all on maps from alice --force", "No grant matched"),
            ("del-source alice 10.1.0.0/16", "all 10.0.0.0/8 trust"),
            ("del-user filed", "takes precedence"),
            ("alter-user filed groups=staff", "takes precedence"),
        ],
    );

    succeeds(&node, "revoke riak_kv.delete on default carts from alice");
    succeeds(&node, "revoke riak_kv.put on any from alice --force");
    succeeds(&node, "revoke riak_kv.put on default carts from alice");
    let grants = succeeds(&node, "print-grants alice");
    assert!(
        !grants.contains("riak_kv.put") && !grants.contains("riak_kv.delete"),
        "{grants}"
    );
    succeeds(&node, "del-user filed --force");
    fails_and_changes_nothing(&node, &[("del-user filed", "make the change there")]);
    assert!(succeeds(&node, "print-user filed").contains("[file]"));
}

#[test]
fn security_is_enabled_only_with_an_administrator_and_closed_peer_ports() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let mut node = configured_node(&dir);
    authority.certify("n1", node.dir());
    node.configure_also(
        &format!("https = '{}'", free_address()),
        &client_tls_config(&authority, &node),
    );
    let own = format!("name = \"n1\"\npeer = \"{}\"", node.peer);
    let remote = own.replace("127.0.0.1", "n1.invalid");
    node.reconfigure(&own, &remote);
    start(&mut node);
    fails_and_changes_nothing(&node, &[("enable", "add [tls]")]);

    assert!(node.terminate().success());
    node.reconfigure(&remote, &own);
    start(&mut node);
    let output = succeeds(&node, "add-user shop --grant riak_kv.get --on carts");
    assert!(output.contains("all buckets of the type carts"), "{output}");
    succeeds(&node, "add-user oscar --grant cartwheel.admin --on any");
    fails_and_changes_nothing(&node, &[("enable", "nobody could administer")]);
    succeeds(&node, "add-source oscar 127.0.0.1/32 certificate");
    succeeds(&node, "enable");
}

#[test]
fn neither_errors_nor_help_repeat_a_secret() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = configured_node(&dir);
    let url = format!("https://oscar:{SECRET}@{}", node.http);
    let key = format!("-----BEGIN PRIVATE KEY-----{SECRET}");
    let check = format!("config check {}", node.config().display());
    for (line, variable, value) in [
        ("security hash hunter2", "CARTWHEEL_PASSWORD", SECRET),
        ("admin security password=hunter2", "CARTWHEEL_PASSWORD", SECRET),
        ("get --help", "CARTWHEEL_PASSWORD", SECRET),
        ("get --help", "CARTWHEEL_NODE", &url),
        ("get --help", "CARTWHEEL_CERTIFICATE_KEY", &key),
        ("get b k", "CARTWHEEL_NODE", &url),
        ("get b k", "CARTWHEEL_NODE", &url.replace('@', ",@")),
        ("get b k", "CARTWHEEL_USER", "oscar:hunter2"),
        (
            "get b k --certificate c.pem --ca ca.pem",
            "CARTWHEEL_CERTIFICATE_KEY",
            &key,
        ),
        (&format!("get b k --node={url}"), "CARTWHEEL_PASSWORD", SECRET),
        (&format!("bench {url}"), "CARTWHEEL_PASSWORD", SECRET),
        ("bench", "CARTWHEEL_NODE", &url),
        (&check, "CARTWHEEL_SET_PASSWORD", SECRET),
    ] {
        let words = Vec::from_iter(line.split(' '));
        let output = command_at(&node, &words)
            .env(variable, value)
            .output()
            .expect("the binary");
        assert_eq!(
            output.status.success(),
            line.ends_with("--help"),
            "{line}: {output:?}"
        );
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(!text.contains(SECRET), "{line}: {text}");
    }
}
