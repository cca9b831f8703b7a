//! Tests exports and imports of plain CSV and JSON Lines.

use std::fs;

use serde_json::json;

use crate::cluster::{Cluster, Node};
use crate::data_commands::{create_type, run, run_json};
use crate::export::path_in;
use crate::http::get;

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
        &["-b", "b"],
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
        (b"[{\"key\":1}]", "line 1: expected one JSON object on each line"),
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
fn a_dry_run_predicts_the_counts_of_repeated_keys() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    import(&cluster, r#"{"key":"old","value":{"a":1}}"#, &["-b", "b"], 0);
    let file = path_in(&cluster, "rows.csv");
    fs::write(&file, "key,value\na,1\na,1\nb,1\nb,2\nb,1\nold,text\nold,text\n").unwrap();

    let [predicted, real] = [&["--dry-run"][..], &[]].map(|more| {
        let report = run_json(node, &[&["import", &file, "-b", "b"], more].concat(), 0);
        ["imported", "replaced", "unchanged"].map(|count| report[count].clone())
    });
    assert_eq!(real, [2, 3, 2]);
    assert_eq!(predicted, real);
    assert!(
        contents(node)[2].contains("text/plain"),
        "text is not labelled as JSON"
    );
}

#[test]
fn the_rows_of_a_key_are_all_counted_but_written_once() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    let file = path_in(&cluster, "log.csv");
    let rows = Vec::from_iter((0..300).map(|row| format!("k{},{}\n", row % 3, row / 6)));
    fs::write(&file, format!("key,value\n{}", rows.concat())).unwrap();

    let report = run_json(node, &["import", &file, "-b", "b"], 0);
    assert_eq!(
        ["imported", "replaced", "unchanged"].map(|count| report[count].clone()),
        [3, 147, 150]
    );
    assert_eq!(get(node.http, "/buckets/b/keys/k0").unwrap().values(), ["49"]);

    let replicas = run_json(node, &["object", "b", "k0"], 0).to_string();
    assert!(
        replicas.contains(r#""past":[]"#),
        "the value has replaced no other: {replicas}"
    );
}
