//! Tests the key and bucket commands as an operator would run them.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Output};

use cartwheel_riak::content::Pair;
use cartwheel_riak::pb::message::RpbPutResp;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, cartwheel, free_address, wait_until};
use crate::http::{self, send};
use crate::pb;

pub const JSON: (&str, &str) = ("Content-Type", "application/json");

pub fn command_at(node: &Node, words: &[&str]) -> Command {
    let mut command = cartwheel();
    command
        .args(words)
        .env("CARTWHEEL_NODE", format!("http://{}", node.http));
    command
}

/// Runs a command that must exit with `status`, and returns its standard output and standard error.
pub fn run(node: &Node, words: &[&str], status: i32) -> (String, String) {
    let Output {
        status: ended,
        stdout,
        stderr,
    } = command_at(node, words).output().expect("the binary");
    let [out, error] = [stdout, stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert_eq!(ended.code(), Some(status), "{words:?}: {out}{error}");
    (out, error)
}

pub fn run_json(node: &Node, words: &[&str], status: i32) -> Value {
    serde_json::from_str(&run(node, &[words, &["--json"]].concat(), status).0).expect("JSON")
}

pub fn create_type(cluster: &Cluster, name: &str, props: &Value) {
    let props = json!({ "props": props }).to_string();
    run(
        &cluster.nodes[0],
        &["admin", "bucket-type", "create", name, &props],
        0,
    );
    run(
        &cluster.nodes[0],
        &["admin", "bucket-type", "activate", name, "--wait"],
        0,
    );
    assert!(all_know_type(cluster, name));
}

pub fn wait_for_type(cluster: &Cluster, name: &str) {
    wait_until("every node knows the type", || all_know_type(cluster, name));
}

fn all_know_type(cluster: &Cluster, name: &str) -> bool {
    let path = format!("/types/{name}/props");
    let knows = |node: &Node| http::get(node.http, &path).expect("answered").status == 200;
    cluster.nodes.iter().all(knows)
}

pub fn set_props(node: &Node, bucket: &str, props: &Value) {
    let body = json!({ "props": props }).to_string();
    let response = send(
        node.http,
        "PUT",
        &format!("/buckets/{bucket}/props"),
        &[JSON],
        &body,
    );
    assert_eq!(response.expect("answered").status, 204);
}

pub fn props(node: &Node, bucket: &str) -> Value {
    let response = http::get(node.http, &format!("/buckets/{bucket}/props")).expect("answered");
    serde_json::from_str::<Value>(&response.body).expect("JSON")["props"].take()
}

#[test]
fn a_key_is_written_read_and_deleted() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    let key = "a b+c/ä?%";
    assert!(run(node, &["get", "carts", key], 3).1.contains("has no value"));
    run(
        node,
        &[
            "put",
            "carts",
            key,
            "milk",
            "--index",
            "owner_bin=alice",
            "--meta",
            "shop=7",
            "-w",
            "all",
        ],
        0,
    );
    assert_eq!(run(node, &["get", "carts", key], 0).0, "milk");
    let first = run_json(node, &["get", "carts", key], 0);
    assert_eq!(first["values"][0]["indexes"], json!({ "owner_bin": "alice" }));
    assert_eq!(first["values"][0]["meta"], json!({ "shop": "7" }));
    run(
        node,
        &["put", "carts", key, "eggs\x1b[2J", "--blind", "-w", "all"],
        0,
    );
    let shown = run(node, &["get", "carts", key], 4).0;
    assert!(
        shown.contains("\nmilk\n") && shown.contains("\neggs\\x1b[2J\n"),
        "{shown}"
    );
    let size = run_json(node, &["bucket", "size", "carts"], 0);
    assert_eq!(
        [&size["keys"], &size["keys_with_siblings"], &size["bytes"]],
        [1, 1, 12]
    );
    let vtag = first["values"][0]["vtag"].as_str().expect("a tag");
    assert_eq!(run(node, &["get", "carts", key, "--vtag", vtag], 0).0, "milk");
    run(
        node,
        &[
            "delete",
            "carts",
            key,
            "--vclock",
            first["vclock"].as_str().expect("a vclock"),
        ],
        0,
    );
    assert!(
        run(node, &["get", "carts", key], 4).0.contains("eggs"),
        "the delete has not seen it"
    );
    assert_eq!(run_json(node, &["put", "carts", key, "rice"], 0)["replaced"], 2);
    assert_eq!(run(node, &["get", "carts", key], 0).0, "rice");
    let fields: Vec<String> = (0..200).map(|number| format!("--meta=m{number}=x")).collect();
    let words = ["put", "carts", key, "wide"]
        .into_iter()
        .chain(fields.iter().map(String::as_str));
    run(node, &Vec::from_iter(words), 0);
    run(node, &["delete", "carts", key], 0);
    run(node, &["delete", "carts", key], 3);
    assert!(
        run(node, &["get", "carts", key, "--type", "none"], 1)
            .1
            .contains("none")
    );
    run(node, &["delete", "carts", ""], 2);
}

#[test]
fn bytes_and_data_types_come_back_as_they_are() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    assert_binary_keys_and_values_round_trip(&cluster, node);

    create_type(&cluster, "sets", &json!({ "datatype": "set" }));
    send(
        node.http,
        "POST",
        "/types/sets/buckets/b/datatypes/k",
        &[JSON],
        r#"{"add":"milk"}"#,
    )
    .expect("answered");
    assert_eq!(
        run_json(node, &["get", "b", "k", "-t", "sets"], 0)["value"],
        json!(["milk"])
    );
    assert!(
        run(node, &["put", "b", "new", "x", "-t", "sets"], 1)
            .1
            .contains("is a set")
    );
    create_type(&cluster, "plain", &json!({}));
    for (bucket_type, value) in [
        ("default", "one"),
        ("default", "two"),
        ("plain", "one"),
        ("plain", "two"),
    ] {
        run(
            node,
            &[
                "put",
                "b",
                "k",
                value,
                "-t",
                bucket_type,
                "--content-type",
                "application/riak_counter",
            ],
            0,
        );
        assert_eq!(run(node, &["get", "b", "k", "-t", bucket_type], 0).0, value);
    }
    send(node.http, "POST", "/buckets/b/counters/count", &[], "1").expect("answered");
    assert!(
        run(node, &["put", "b", "count", "x"], 1)
            .1
            .contains("is a counter")
    );
}

fn assert_binary_keys_and_values_round_trip(cluster: &Cluster, node: &Node) {
    let file = cluster.dir.path().join("value");
    let key = OsStr::from_bytes(b"\xff\n");
    std::fs::write(&file, b"\x00\xfe").expect("written");
    let put = command_at(node, &["put", "-w", "all", "files"])
        .arg(key)
        .arg("--file")
        .arg(&file)
        .output();
    assert!(put.expect("the binary").status.success());
    assert_eq!(
        command_at(node, &["get", "files"])
            .arg(key)
            .output()
            .expect("the binary")
            .stdout,
        b"\x00\xfe"
    );
    assert_eq!(run(node, &["keys", "files"], 0).0, "\\xff\\n\n");
    assert_eq!(
        run_json(node, &["keys", "files"], 0),
        json!([{ "base64": "/wo=" }])
    );
    assert_eq!(
        command_at(node, &["keys", "files", "-0"])
            .output()
            .expect("the binary")
            .stdout,
        b"\xff\n\0"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_bucket_of_several_pages_is_listed_counted_and_deleted() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    set_props(node, "old", &json!({ "w": "all", "team": "shop" }));
    node.wait_until_logged("stored, but ignored");
    let keys: Vec<String> = (0..600).map(|number| format!("k{number:03}")).collect();
    for key in &keys {
        assert_eq!(
            http::put(node.http, &format!("/buckets/old/keys/{key}"), None, "abc")
                .expect("answered")
                .status,
            204
        );
    }
    run(node, &["put", "other", "k", "stays", "-w", "all"], 0);
    assert_eq!(run_json(node, &["keys", "old"], 0), json!(keys));
    assert_eq!(
        run_json(node, &["keys", "old", "--prefix", "k05"], 0),
        json!(keys[50..60])
    );
    assert_eq!(run(node, &["bucket", "list"], 0).0, "old\nother\n");
    assert_eq!(run_json(node, &["bucket", "size", "old"], 0)["bytes"], 1_800);
    assert!(run(node, &["bucket", "delete", "old"], 2).1.contains("--yes"));
    assert_eq!(
        run_json(node, &["bucket", "delete", "old", "--yes"], 0)["keys"],
        600
    );
    assert_eq!(run_json(node, &["bucket", "size", "old"], 0)["keys"], 0);
    assert_eq!(props(node, "old")["team"], Value::Null);
    assert_eq!(run(node, &["get", "other", "k"], 0).0, "stays");
}

#[test]
fn a_put_drops_metadata_only_on_request() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let run = |line: &str, status| run(node, &Vec::from_iter(line.split(' ')), status);
    let read = || run_json(node, &["get", "b", "k"], 0);
    for value in ["1", "2"] {
        let options = "--index=town_bin=Ulm --meta=shop=7 --ttl=1h --content-type=application/json";
        run(&format!("put b k {value} {options}"), 0);
    }
    let before = read();

    for option in [
        String::new(),
        format!(" --vclock={}", before["vclock"].as_str().unwrap()),
    ] {
        let (_, error) = run(&format!("put b k 3{option}"), 1);
        let lost = "the content type, the index town_bin, the metadata field shop, the expiry";
        assert!(error.contains(lost), "{error}");
    }
    assert_eq!(read(), before);

    run("put b k 3 --keep-metadata", 0);
    for field in ["content_type", "expires", "indexes", "meta"] {
        assert_eq!(read()["values"][0][field], before["values"][0][field], "{field}");
    }
    run(
        "put b k 4 --blind --meta=shop=8 --content-type=application/json",
        0,
    );
    assert!(
        run("put b k 5 --keep-metadata", 1)
            .1
            .contains("disagree on the metadata field shop")
    );
    run("put b k 5 --drop-metadata", 0);
    assert_eq!(read()["values"][0]["indexes"], json!({}));

    // Each write to this bucket gets an expiry.
    set_props(node, "b", &json!({ "ttl": 3600 }));
    run("put b k 6", 0);
    run("put b k 7", 0);
}

#[test]
fn a_name_with_two_readings_is_not_guessed() {
    let mut cluster = Cluster::of_three();
    create_type(&cluster, "app", &json!({}));
    let put = ["put", "app/new", "k", "v"];
    assert!(
        run(&cluster.nodes[0], &put, 1)
            .1
            .contains("--names literal to create")
    );
    run(&cluster.nodes[0], &[&put[..], &["--names=printed"]].concat(), 0);

    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let (_, error) = run(&cluster.nodes[0], &["put", "b", r"k\n", "v", "--blind", "-w1"], 1);
    assert!(error.contains("the lookup failed"), "{error}");
}

#[test]
fn a_bucket_is_found_by_its_printed_name_and_an_unknown_one_replaces_no_export() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let [file, link] = ["file", "link"].map(|name| cluster.dir.path().join(name));
    std::os::unix::fs::symlink("file", &link).expect("linked");
    let link = link.to_str().expect("text");
    create_type(&cluster, "app", &json!({}));
    run(node, &["put", "-t", "app", "orders", "o1", "v"], 0);
    assert_eq!(
        run_json(node, &["export", link, "--bucket", "app/orders"], 0)["keys"],
        1
    );
    assert!(
        run(node, &["export", link, "--bucket", "orders"], 1)
            .1
            .contains("no bucket orders")
    );
    assert!(
        std::fs::read_to_string(file)
            .expect("exported")
            .contains("\"o1\"")
    );
    assert!(run(node, &["keys", "orders"], 0).1.contains("no bucket orders"));
    run(node, &["bucket", "delete", "app/orders", "--yes"], 1);
    assert_eq!(run(node, &["keys", "app/orders"], 0).0, "o1\n");
    run(
        node,
        &["put", "app/orders", "untyped", "v", "--type", "default"],
        0,
    );
    assert_eq!(run(node, &["keys", "app/orders"], 0).0, "untyped\n");
    assert!(!run(node, &["import", "\x1b[31m"], 2).1.contains('\x1b'));
}

#[test]
#[ignore = "second tier: slow"]
fn a_printed_name_is_accepted_unless_the_literal_one_exists() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    let run = |line: &str, status| run(node, &Vec::from_iter(line.split(' ')), status);
    create_type(&cluster, "app", &json!({}));
    assert_eq!(run(r"put app/b\xff k\\n\x00 one --names printed", 0).1, "");
    assert_eq!(run("bucket list -t app", 0).0.trim(), r"b\xff");
    assert_eq!(run(r"keys app/b\xff --prefix k\\n", 0).0.trim(), r"k\\n\x00");
    assert!(
        run(r"put app/b\xff k\\n\x00 two", 0)
            .1
            .contains("read as printed")
    );
    assert_eq!(run(r"get -t app b\xff k\\n\x00", 0).0, "two");
    assert!(run(r"object app/b\xff k\\n\x00", 0).0.contains("two"));
    run(r"delete app/b\xff k\\n\x00", 0);

    for names in ["app/b k", r"b k\n"] {
        run(&format!("put {names} printed --names printed"), 0);
        run(&format!("put {names} old --names literal"), 0);
        assert_eq!(run(&format!("put {names} literal"), 0).1, "");
        assert_eq!(run(&format!("get {names}"), 0).0, "literal");
        run(&format!("delete {names}"), 0);
        run(&format!("delete {names}"), 3);
        assert_eq!(run(&format!("get {names} --names printed"), 0).0, "printed");
    }
    set_props(node, "app%2Fb", &json!({ "w": 1 }));
    assert_eq!(run("keys app/b --must-exist", 0).0, "");
    run("bucket delete app/b --yes", 0);
    assert!(
        run("bucket delete app/b --yes", 1)
            .1
            .contains("nothing was deleted")
    );
    assert!(
        run("bucket delete app/b --yes --names printed", 0)
            .0
            .contains("1 key")
    );

    for command in ["keys", "keys --prefix k", "bucket size", "bucket delete --yes"] {
        assert!(run(&format!("{command} app/b"), 0).1.contains("no bucket app/b"));
        run(&format!("{command} app/b --must-exist"), 1);
        run(&format!("{command} b --type none"), 1);
    }
    assert!(run("put app/new k v", 1).1.contains("app/new of type default"));
    assert_eq!(run(r"put logs/new C:\new v", 0).1, "");
    assert_eq!(run("keys logs/new -0 --names literal", 0).0, "C:\\new\0");
}

#[test]
fn metadata_that_does_not_fit_into_http_is_refused_or_counted() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, address) = pb::single_node(&dir, "");
    run(
        &node,
        &["put", "b", "k", "v", "--index", "city_bin=Paris, Texas"],
        2,
    );
    let mut put = pb::put("b", "k", "milk");
    put.content.usermeta = (0..25_000)
        .map(|number| Pair::new(format!("m{number}").as_bytes(), b"v"))
        .collect();
    put.content.usermeta[0] = Pair::new(b"long", &vec![b'v'; 1 << 20]);
    pb::Client::connect(address)
        .ask::<RpbPutResp>(&put)
        .expect("stored");
    let read = run_json(&node, &["get", "b", "k"], 0)["values"][0].take();
    assert_eq!(
        (&read["value"], &read["omitted"]),
        (&json!("milk"), &json!(24_000))
    );
}

/// Without a context, a delete that reaches its node late would remove later writes.
#[test]
fn a_delete_sends_the_context_of_its_own_read() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let (sender, heads) = std::sync::mpsc::channel::<String>();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().take(2).flatten() {
            let head = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty());
            sender.send(head.collect()).expect("the test waits");
            stream
                .write_all(b"HTTP/1.1 200 OK\r\nx-riak-vclock: seen\r\ncontent-length: 0\r\n\r\n")
                .expect("sent");
        }
    });
    assert!(
        cartwheel()
            .args(["delete", "b", "k", "--node", &address])
            .output()
            .expect("the binary")
            .status
            .success()
    );
    let last = heads.try_iter().last().expect("a request");
    assert!(
        last.starts_with("DELETE") && last.contains("x-riak-vclock: seen"),
        "{last}"
    );
}

#[test]
fn a_command_skips_a_dead_node_unless_it_is_about_one_node() {
    let mut cluster = Cluster::of_three();
    let both = format!("--node={},{}", cluster.http(0), cluster.http(1));
    cluster.nodes[0].kill();
    let dead = &cluster.nodes[0];
    assert!(
        run(dead, &["get", "carts", "alice"], 1)
            .1
            .contains("`cartwheel dev`")
    );
    let (_, note) = run(dead, &["put", "carts", "alice", "milk", "--ttl=1h", &both], 0);
    assert!(
        note.contains(&format!("trying http://{}", cluster.http(1))),
        "{note}"
    );
    assert_eq!(run(dead, &["get", "carts", "alice", &both], 0).0, "milk");
    for words in [
        "cluster ready",
        "cluster scrub",
        "cluster ok-to-stop",
        "admin cluster leave",
    ] {
        let words: Vec<_> = words.split(' ').chain([&both[..]]).collect();
        assert!(run(dead, &words, 2).1.contains("about one node"));
    }
}

#[test]
fn an_unanswered_write_is_not_sent_to_the_next_node() {
    let [first, second] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let nodes = [&first, &second].map(|node| format!("--node={}", node.local_addr().expect("an address")));
    std::thread::spawn(move || {
        for mut stream in first.incoming().flatten() {
            let head: Vec<_> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            if !head[0].starts_with("PUT") {
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
                    .expect("sent");
            }
        }
    });
    let output = cartwheel()
        .args(["put", "b", "k", "v", "--blind"])
        .args(nodes)
        .output()
        .expect("the binary");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("may still take effect"),
        "{output:?}"
    );
    second.set_nonblocking(true).expect("set");
    assert!(second.accept().is_err());
}

#[test]
fn commands_say_what_they_replace_refuse_or_leave_out() {
    let pb = free_address().to_string();
    let cluster = Cluster::of_three_each(|index| {
        if index == 0 {
            format!("pb = {pb:?}")
        } else {
            String::new()
        }
    });
    let node = &cluster.nodes[0];
    assert!(
        run(node, &["get", "b", "k", "--node", &pb], 1)
            .1
            .contains("protocol buffers port")
    );
    create_type(&cluster, "carts", &json!({}));
    assert!(
        run(node, &["bucket", "list"], 0)
            .1
            .contains("(carts) are left out")
    );
    assert!(
        run(node, &["cluster", "leave", "n3"], 0)
            .0
            .contains("`cartwheel cluster clear`")
    );

    let path = |name: &str| node.dir().join(name).display().to_string();
    assert!(!run(node, &["export", &path("x.jsonl")], 0).1.contains("replaced"));
    assert!(
        run(node, &["export", &path("x.jsonl"), "--force"], 0)
            .1
            .contains("replaced the existing")
    );
    assert!(
        run(node, &["export", &path("x.jsonl.gz")], 2)
            .1
            .contains("| gzip")
    );
    run(node, &["cert", "authority", &path("ca")], 0);
    let ca = path("ca/ca.pem");
    assert!(
        run(node, &["export", &ca, "--ca", &ca], 2)
            .1
            .contains("that this command reads")
    );
}
