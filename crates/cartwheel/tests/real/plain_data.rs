//! Tests exports and imports of plain CSV and JSON Lines.

use std::fs;

use serde_json::json;

use crate::cluster::{Cluster, Node};
use crate::data_commands::{JSON, create_type, run, run_json};
use crate::export::path_in;
use crate::http::{get, send};

pub fn sorted_lines(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = text.lines().map(String::from).collect();
    lines.sort();
    lines
}

/// Returns all values in the cluster.
pub fn contents(node: &Node) -> Vec<String> {
    sorted_lines(&run(node, &["export", "-", "--format", "jsonl"], 0).0)
}

fn single_node() -> Cluster {
    let cluster = Cluster::of_size(1, |_| String::new());
    create_type(&cluster, "maps", &json!({ "datatype": "map" }));
    cluster
}

/// Returns what the import prints to standard error.
fn import(cluster: &Cluster, content: impl AsRef<[u8]>, options: &[&str], status: i32) -> String {
    let file = path_in(cluster, "input");
    fs::write(&file, content).unwrap();
    run(&cluster.nodes[0], &[&["import", &file], options].concat(), status).1
}

#[test]
fn awkward_values_survive_both_formats() {
    let lines = r##"{"bucket_type":"default","bucket":"b","key":"=A1","value":"@SUM(1)","content_type":"text/plain"}
{"bucket_type":"default","bucket":"b","key":" 007 ","value":"'=quoted, \"twice\"\n","content_type":"text/plain"}
{"bucket_type":"default","bucket":"b","key":"#","value":"","content_type":"text/plain"}
{"bucket_type":"default","bucket":"b","key":"cr","value":"a\r\nb","content_type":"text/plain"}
{"bucket_type":"default","bucket":"b","key":"/w==","value":"/wo=","content_type":"image/png","base64":"key value"}
{"bucket_type":"default","bucket":"b","key":"json","value":{"z":1.10,"a":12345678901234567890123},"content_type":"application/json"}
{"bucket_type":"default","bucket":"b","key":"null","value":"null","content_type":"application/json"}
{"bucket_type":"default","bucket":"b","key":"two","value":"milk","content_type":"text/plain","siblings":2}
{"bucket_type":"default","bucket":"b","key":"two","value":"tea","content_type":"text/plain","siblings":2}
{"bucket_type":"maps","bucket":"b","key":"k","value":{"a_counter":-3,"b_flag":false,"c_set":["x"]},"datatype":"map"}"##;
    let source = single_node();
    import(&source, lines, &[], 0);
    assert_eq!(contents(&source.nodes[0]), sorted_lines(lines));

    let file = path_in(&source, "all.csv");
    run(&source.nodes[0], &["export", &file], 0);
    assert!(
        fs::read_to_string(&file)
            .unwrap()
            .contains("default,b,'=A1,'@SUM(1),")
    );
    let target = single_node();
    assert_eq!(run_json(&target.nodes[0], &["import", &file], 0)["imported"], 9);
    assert_eq!(run_json(&target.nodes[0], &["import", &file], 0)["unchanged"], 9);
    assert_eq!(contents(&target.nodes[0]), sorted_lines(lines));
}

#[test]
fn rows_replace_values_and_keep_their_details() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    let value = |key: &str| {
        get(node.http, &format!("/buckets/b/keys/{key}"))
            .unwrap()
            .values()
    };
    run(
        node,
        &["put", "b", "1", "old", "--index", "town_bin=Ulm", "--ttl", "1h"],
        0,
    );
    import(&cluster, "key,value\n1,new\n", &["-b", "b", "--dry-run"], 0);
    assert_eq!(value("1"), ["old"]);
    import(
        &cluster,
        "\u{feff}Stock\r\nKey;Value\r\n1;first\r\n\r\n1;last\r\n",
        &["-b", "b", "--repeated-key", "last"],
        0,
    );
    assert_eq!(value("1"), ["last"]);
    let details = run_json(node, &["get", "b", "1"], 0).to_string();
    assert!(
        details.contains("Ulm") && !details.contains(r#""expires":null"#),
        "{details}"
    );

    import(
        &cluster,
        "id,zip\n2,01067\n",
        &["-b", "b", "--key-column", "id"],
        0,
    );
    assert_eq!(value("2"), [r#"{"id":"2","zip":"01067"}"#]);
    import(
        &cluster,
        r#"{"name": "Ann", "id": 3}"#,
        &["-b", "b", "--key-column", "id"],
        0,
    );
    assert_eq!(value("3"), [r#"{"name": "Ann", "id": 3}"#]);
}

#[test]
fn a_bad_line_is_named() {
    let cluster = single_node();
    for (content, problem) in [
        (&b"id,value\n1,a\n"[..], "line 1: there is no column `key`"),
        (b"key,value\n1,a\n2\n", "line 3: the row has fewer cells"),
        (b"key,value\n1,a,b\n", "line 2: the row has 3 cells"),
        (
            b"key,value\na,\"milk\nb,\"tea\"\nc,x\n",
            "line 2: text follows a closing quote",
        ),
        (
            b"key,value\na,5\" \"x\"\nb,\"Big\" cheese\n",
            "line 3: text follows a closing quote",
        ),
        (b"key,value\n,a\n", "line 2: `key` must be"),
        (b"key,value\n1,5 \x80\n", "line 2: the text is not in UTF-8"),
        (b"key,value,price\n1,a,2\n", "line 2: unknown column `price`"),
        (
            b"bucket,key,value\nx,1,a\ny,1,a\n",
            "line 3: the file has several buckets",
        ),
        (
            b"{\"key\":1,\"value\":1}\n\n{\"key\":2}",
            "line 3: `value` is missing",
        ),
        (b"{\"key\":1,\"value\":1}\n{\"key\":", "line 2: incomplete JSON"),
        (b"key,value\n1,a\n1,b\n", "line 3: line 2 has the key"),
    ] {
        let errors = import(&cluster, content, &["-b", "b"], 2);
        assert!(errors.contains(problem), "{errors}");
    }
}

#[test]
fn rows_that_the_file_or_the_node_refuses_are_set_aside() {
    let cluster = single_node();
    let rejects = path_in(&cluster, "rejects.csv");
    let long = "k".repeat(70_000);
    let bad = format!(",empty\n{long},long\n{long}2,longer\n");
    let file = format!("id,t\n1,a\n{bad}2,b\n3,c\n4,d\n");
    let options = ["-b", "b", "--key-column", "id", "--rejects"];

    let errors = import(&cluster, &file, &[&options[..], &[&rejects]].concat(), 0);
    assert!(errors.contains("line 4 and 1 more: set aside"), "{errors}");
    assert_eq!(fs::read_to_string(&rejects).unwrap(), format!("id,t\n{bad}"));
    assert_eq!(contents(&cluster.nodes[0]).len(), 4);

    import(
        &cluster,
        "id,t\n1,a\n",
        &[&options[..], &[&rejects, "--dry-run"]].concat(),
        0,
    );
    assert!(fs::read_to_string(&rejects).unwrap().ends_with(&bad));

    let errors = import(&cluster, "id,t\n,a\n", &[&options[..], &[&rejects]].concat(), 2);
    assert!(errors.contains("no row is valid"), "{errors}");
    let input = path_in(&cluster, "input");
    import(&cluster, &file, &[&options[..], &[&input]].concat(), 2);
    assert_eq!(fs::read_to_string(input).unwrap(), file);
}

#[test]
fn a_log_of_changes_writes_each_key_once_and_a_dry_run_predicts_that() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    import(&cluster, r#"{"key":"k0","value":{"a":1}}"#, &["-b", "b"], 0);
    let file = path_in(&cluster, "log.csv");
    let rows = Vec::from_iter((0..1_500).map(|row| format!("k{},v{}\n", row % 3, row / 6)));
    fs::write(&file, format!("key,value\n{}", rows.concat())).unwrap();

    for more in [&["--dry-run"][..], &[]] {
        let report = run_json(
            node,
            &[&["import", &file, "-b", "b", "--repeated-key", "last"], more].concat(),
            0,
        );
        let counts =
            ["imported", "replaced", "duplicate_rows", "superseded_rows"].map(|count| report[count].clone());
        assert_eq!(counts, [2, 1, 3, 1_494]);
    }
    assert_eq!(get(node.http, "/buckets/b/keys/k0").unwrap().values(), ["v249"]);
    assert!(
        contents(node)[0].contains("text/plain"),
        "text is not labelled as JSON"
    );
}

#[test]
fn a_plain_export_carries_all_that_a_get_shows() {
    let [source, csv, jsonl] = [(); 3].map(|()| single_node());
    for cluster in [&source, &csv, &jsonl] {
        create_type(cluster, "hlls", &json!({ "datatype": "hll" }));
    }
    let node = &source.nodes[0];
    let headers = [
        ("Content-Type", "text/plain; charset=utf-16"),
        ("Content-Encoding", "gzip"),
        ("X-Riak-Meta-Note", "a;=b"),
        ("X-Riak-Index-Age_int", "7"),
        ("Link", "</buckets/b/keys/other>; riaktag=\"friend\""),
    ];
    let hll = "/types/hlls/buckets/b/datatypes/k";
    send(node.http, "PUT", "/buckets/b/keys/k?ttl=3600", &headers, "K\0ö").unwrap();
    send(node.http, "POST", hll, &[JSON], r#"{"add_all":["a","b"]}"#).unwrap();
    let names = [
        "content-type",
        "content-encoding",
        "x-riak-meta-note",
        "x-riak-index-age_int",
        "link",
    ];
    let shown = |node: &Node| {
        let response = get(node.http, "/buckets/b/keys/k").unwrap();
        (
            names.map(|name| response.header(name).unwrap().to_owned()),
            response.body,
        )
    };

    for (target, format) in [(&csv, "csv"), (&jsonl, "jsonl")] {
        let file = path_in(&source, format);
        run(node, &["export", &file, "--format", format], 0);
        let target = &target.nodes[0];
        assert_eq!(run_json(target, &["import", &file], 0)["imported"], 2);
        assert_eq!(run_json(target, &["import", &file], 0)["unchanged"], 2);
        assert_eq!(shown(target), shown(node));
        assert_eq!(contents(target), contents(node));
        assert!(contents(target).concat().contains("expires"));

        send(target.http, "POST", hll, &[JSON], r#"{"add_all":["a","c"]}"#).unwrap();
        assert_eq!(run(target, &["get", "hlls/b", "k"], 0).0, "3\n");
    }
}

#[test]
fn a_new_key_has_the_expiry_and_the_limits_of_a_put() {
    let cluster = Cluster::of_size(1, |_| "data_type_bytes_max = 1000".to_owned());
    create_type(&cluster, "sets", &json!({ "datatype": "set", "ttl": 3_600 }));
    let large = json!({ "key": "large", "value": ["x".repeat(1_000)] });
    let rows = format!("{large}\n{}", json!({ "key": "small", "value": ["x"] }));
    import(&cluster, rows, &["-b", "sets/b"], 1);

    let stored = contents(&cluster.nodes[0]);
    assert!(stored.len() == 1 && stored[0].contains("expires"), "{stored:?}");
}
