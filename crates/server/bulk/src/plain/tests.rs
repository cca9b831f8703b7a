//! Checks how the options read tables as other programs write them.

use clap::Parser;
use serde_json::{Value as Json, json};

use super::*;
use crate::input::Input;

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Default)]
struct Read {
    /// Each key with its content.
    keys: Vec<(String, Content)>,
    /// The text of each invalid row, and the reason.
    invalid: Vec<(String, String)>,
    left_out: usize,
    warnings: Vec<String>,
}

impl Read {
    fn column(&self, name: &str) -> Vec<Json> {
        let rows = self
            .keys
            .iter()
            .map(|(_, content)| serde_json::from_slice::<Json>(&content.value).unwrap());
        rows.map(|row| row[name].clone()).collect()
    }
}

fn read(file: impl AsRef<[u8]>, words: &str) -> Result<Read, String> {
    let copy = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&copy, file).unwrap();
    let options = Command::parse_from(["import"].into_iter().chain(words.split_whitespace())).options;
    let bucket = cartwheel_core::bucket::Bucket::of(&Key::new(b"b", b"k"));

    let run = || -> Result<Read> {
        let mut input = Input::open(copy.path())?;
        let format = options.prepare(&mut input, true)?;
        let mut reader = Reader::new(input, format, options, Some(bucket), &[])?;
        let mut read = Read::default();
        while let Some(parsed) = reader.next_key()? {
            match parsed {
                Parsed::Key(line) => {
                    let Value::Data(data) = line.decode()?.1.versions()[0].value.clone() else {
                        panic!("expected data");
                    };
                    read.keys.push((line.key.to_string(), Content::from_data(&data)?));
                }
                Parsed::Duplicate | Parsed::Superseded => read.left_out += 1,
                Parsed::Invalid(why) => {
                    read.invalid
                        .push((String::from_utf8_lossy(reader.text()).into(), why.to_string()));
                }
            }
        }
        read.warnings = reader.warnings().collect();
        Ok(read)
    };
    run().map_err(|why| why.to_string())
}

#[test]
fn quotes_that_could_be_text_stop_the_import_until_an_option_decides() {
    for titles in [
        &["\"Go home.\"", "text"][..],
        &["\"Go, now.\"", "text"],
        &["\"say \"\"hi\"\"\"", "text"],
        &["\"Untitled", "text", "Single 12\""],
        &["Single 12\"", "\"Go, now\""],
    ] {
        let rows = titles
            .iter()
            .enumerate()
            .map(|(id, title)| format!("{id}\t{title}\tx\n"));
        let file = format!("id\ttitle\tkind\n{}", String::from_iter(rows));

        let why = read(&file, "--key-column id").unwrap_err();
        assert!(why.contains("--quote none"), "{why}");
        for option in ["--quote none", "--format tsv"] {
            let read = read(&file, &format!("--key-column id {option}")).unwrap();
            assert_eq!(read.column("title"), titles);
            assert!(read.warnings.is_empty());
        }
    }
}

#[test]
fn a_file_with_one_reading_needs_no_option() {
    for (file, titles) in [
        ("\"id\"\t\"t\"\n1\t\"a\"\n", &["a"][..]),
        (
            "id\tt\n1\t\"a, b\"\n2\t\"a\tb\"\n3\t\"c\\n\"\n",
            &["a, b", "a\tb", "c\\n"],
        ),
        ("id\tt\n1\t\"a\nb\"\n", &["a\nb"]),
        (
            "id\tt\n1\t\"Go\"\n2\t\"Night\" and day\n",
            &["\"Go\"", "\"Night\" and day"],
        ),
        ("id\tt\n1\t\"Unclosed\n2\tb\n", &["\"Unclosed", "b"]),
        ("id\tt\n1\tC:\\temp\n2\tC:\\Users\n", &["C:\\temp", "C:\\Users"]),
        ("id,t\n1,C:\\temp\n2,\"\\N\"\n", &["C:\\temp", "\\N"]),
        (
            "id, t\n1,  \" a, \"\"b\"\" \" \n2 , c  d \n",
            &[" a, \"b\" ", "c  d"],
        ),
        ("Stock in March,\n# of 2027, by hand\n\nid,t\n1,'=a\n", &["'=a"]),
        (
            "\u{feff}[\n {\"id\": 1,\n  \"t\": \"}\\\"\\\\\"},{\"id\":2,\"t\":\"[\"}]\n[]",
            &["}\"\\", "["],
        ),
        (
            "{\n \"id\": 1, \"t\": \"a\"\n}\n{\"id\": 2,\n\"t\": \"b\"}",
            &["a", "b"],
        ),
    ] {
        let read = read(file, "--key-column id").unwrap();
        assert_eq!(read.column("t"), titles, "{file}");
        assert_eq!(read.invalid, [], "{file}");
    }
}

#[test]
fn a_file_with_two_readings_stops_and_names_an_option_for_each() {
    let skip_or_import = ["--repeated-header skip", "--repeated-header import"];
    for (file, words, options, values) in [
        ("id,t\nid,t\n", "", skip_or_import, json!([[], ["t"]])),
        (
            "ID,T\n1,a\n",
            "--columns id,t",
            skip_or_import,
            json!([["a"], ["T", "a"]]),
        ),
        ("| id | t |\n|--|:-:|\n", "", skip_or_import, json!([[], [":-:"]])),
        (
            "id\tt\n1\ta\\\\b\\n\n",
            "",
            ["--format text", "--format tsv"],
            json!([["a\\b\n"], ["a\\\\b\\n"]]),
        ),
        (
            "id\tt\n1\t\\N\n",
            "--quote none",
            ["--format text", "--format tsv"],
            json!([[null], ["\\N"]]),
        ),
        (
            "id,t\n1,\\N\n",
            "",
            [r"--null '\N'", "--format csv"],
            json!([[null], ["\\N"]]),
        ),
        (
            "1, \"a\"\n",
            "--columns id,t",
            ["--spaces trim", "--spaces keep"],
            json!([["a"], [" \"a\""]]),
        ),
        (
            "id,t,u\n#1,a\n",
            "--null-padding",
            ["--comment '#'", "--comment none"],
            json!([[], ["a"]]),
        ),
    ] {
        let why = read(file, &format!("--key-column id {words}")).unwrap_err();
        let read = options.map(|option| {
            assert!(why.contains(option), "{why}");
            read(
                file,
                &format!("--key-column id {words} {}", option.replace('\'', "")),
            )
            .unwrap()
            .column("t")
        });
        assert_eq!(json!(read), values, "{file}");
    }

    let why = read("1,a\nid,t\n2,b\n", "--key-column id").unwrap_err();
    assert!(
        why.contains("line 1: this could be a row") && why.contains("--skip 1"),
        "{why}"
    );
}

#[test]
fn the_text_format_has_the_escapes_of_postgresql_and_mysql() {
    let file = "1\t\\\\N\n2\t\\N\n3\ta\\\tb\\\nc\\01\n4\t\"\\303\\xa9\\q\\X41\n\tno key\n\\.\n";
    let read = read(file, "--key-column id --columns id,t --format mysql").unwrap();
    assert_eq!(
        json!(read.column("t")),
        json!(["\\N", null, "a\tb\nc\u{0}1", "\"303xa9qX41"])
    );
    assert_eq!(read.invalid.len(), 1);

    let octal = self::read(
        "1\ta\r\\012\\303\\xa9\n",
        "--key-column id --columns id,t --format text",
    );
    assert_eq!(octal.unwrap().column("t"), ["a\r\né"]);
}

#[test]
fn mysql_keeps_a_carriage_return_and_its_quotes_are_never_guessed() {
    const COLUMNS: &str = "--key-column id --columns id,t";
    let tabs = read("1\tone\\\ntwo\n2\tcr\r\n", &format!("{COLUMNS} --format mysql"));
    assert_eq!(tabs.unwrap().column("t"), ["one\ntwo", "cr\r"]);

    let commas = "1,\"one\\\ntwo\"\n2,\"q\\\"uote\"\n";
    let options = format!("{COLUMNS} --format mysql --delimiter ,");
    assert!(read(commas, &options).unwrap_err().contains("--quote"));
    let quoted = read(commas, &format!("{options} --quote \""));
    assert_eq!(quoted.unwrap().column("t"), ["one\ntwo", "q\"uote"]);
}

#[test]
fn text_after_the_end_of_a_copy_block_is_refused() {
    let why = read(
        "1\ta\n\\.\n\n2\tb\n",
        "--key-column id --columns id,t --format text",
    )
    .unwrap_err();
    assert!(why.contains("\\."), "{why}");
}

#[test]
fn a_quoted_cell_is_never_null() {
    let read = read("u,id,t\n\"a,\",1,\"\"\n,2,\n", "--key-column id --null=").unwrap();
    assert_eq!(json!(read.column("t")), json!(["", null]));
}

#[test]
fn a_column_without_a_name_is_kept_unless_it_is_excluded() {
    assert_eq!(
        read("id,\n1,x\n2\n", "--key-column id")
            .unwrap()
            .column("column1"),
        [json!("x"), json!(null)]
    );
    let file = ",id,t\nx,1,a\n";
    assert_eq!(read(file, "--key-column id").unwrap().column("column0"), ["x"]);
    let excluded = read(file, "--key-column id --exclude column0").unwrap();
    assert_eq!(excluded.keys[0].1.value, r#"{"id":"1","t":"a"}"#);
    assert!(
        read(",key,value\n0,a,b\n", "").unwrap().invalid[0]
            .1
            .contains("--exclude column0")
    );
}

#[test]
fn rows_that_share_a_key_are_left_out_only_on_request() {
    let file = "id,t\n1,a\n2,x\n1,b\n2,x\n1,c\n";
    let default = read(file, "--key-column id").unwrap();
    assert_eq!((default.left_out, default.invalid.len()), (1, 2));
    assert!(default.invalid[0].1.starts_with("line 2 has the key \"1\" too"));

    for (which, kept) in [("first", ["a", "x"]), ("last", ["x", "c"])] {
        let read = read(file, &format!("--key-column id --repeated-key {which}")).unwrap();
        assert_eq!(
            (read.column("t"), read.left_out),
            (kept.map(Json::from).into(), 3)
        );
    }
}

#[test]
fn a_key_can_have_several_columns() {
    let keys = |file, words| Vec::from_iter(read(file, words).unwrap().keys.into_iter().map(|(key, _)| key));
    assert_eq!(keys("a,b\n1,x\n1,\n", "--key-column a,b"), ["1:x", "1:"]);
    assert_eq!(keys("\"a,b\",a,b\nx,y,z\n", "--key-column a,b"), ["x"]);
    let json = r#"[{"a":{"b":1},"c":"x"}]"#;
    assert_eq!(
        keys(json, "--key-column c --key-column a.b --key-separator -"),
        ["x-1"]
    );
    assert_eq!(
        read("a,b\nx:y,z\nx,y:z\n", "--key-column a,b")
            .unwrap()
            .invalid
            .len(),
        1
    );
}

#[test]
fn json_that_is_not_a_list_of_rows_is_refused_with_the_cause() {
    for (file, cause) in [
        (r#"[{"key":"a"}"#, "row 2: the file is truncated"),
        (r#"[{"key":"a"},{"key":"#, "row 2: incomplete JSON"),
        (r#"[{"key":"a"} {"key":"b"}]"#, "expected a comma"),
        ("[[1]]", "expected a JSON object"),
    ] {
        let why = read(file, "").unwrap_err();
        assert!(why.contains(cause), "{why}");
    }
    assert!(
        read("{\"data\": [\n{\"key\": 1}]}", "").unwrap().invalid[0]
            .1
            .contains("jq .data")
    );
}

#[test]
fn the_options_describe_other_dialects() {
    for (file, words) in [
        (&b"1,\"a\"\"\xc3\xa9\"\n"[..], "--columns id,t"),
        (b"# a comment\n1|a\"\xc3\xa9\n", "--columns id,t"),
        (b"\"old\rx,y\r1,\"a\"\"\xc3\xa9\"\r", "--columns id,t --skip 2"),
        (b"id,t\n1,\"a\\\"\xc3\xa9\"\n", "--escape \\"),
        (b"id:t\n1:'a\"\xc3\xa9'\n", "--delimiter : --quote '"),
        (b"id,t\n1,a\"\xe9\n", "--encoding LATIN1"),
        (b"{\"id\":1,\"t\":\"a\\\"\xe9\"}\n", "--encoding windows-1252"),
        (b"id,t,note\n1,a\"\xc3\xa9\n", "--null-padding"),
        (b"id,t\r\n;2,\"b\r\n1,a\"\xc3\xa9\r\n", "--comment ;"),
        (b"sep=,\n1,a\"\xc3\xa9\n", "--columns id,t"),
        (b"```csv\nid,t\n1,a\"\xc3\xa9\n```\n", ""),
        (b"id,t\nid,t\n1,a\"\xc3\xa9\n", "--repeated-header skip"),
    ] {
        let read = read(file, &format!("--key-column id {words}")).unwrap();
        assert_eq!(read.column("t"), ["a\"é"], "{words}: {read:?}");
    }

    let numbered = read("7\ta, b\n8\tc\n", "--no-header --key-column column0").unwrap();
    assert_eq!(numbered.column("column1"), ["a, b", "c"]);
    assert!(
        read("1,2;3\n", "--columns key,value")
            .unwrap_err()
            .contains("--delimiter ';'")
    );
    assert!(
        read("1,a\n", "--key-column id")
            .unwrap_err()
            .contains("--columns")
    );
}

#[test]
fn an_invalid_row_keeps_its_text_and_affects_no_other() {
    let file = b"id,t\r\n,\"no\nkey\"\r\n1,a\r\n\r\n2\r\n3,b,c\r\n4,\xe9\r\n5,e";
    let read = read(file, "--key-column id").unwrap();

    assert_eq!(read.column("t"), ["a", "e"]);
    let texts = Vec::from_iter(read.invalid.iter().map(|(text, _)| text.as_str()));
    assert_eq!(texts, [",\"no\nkey\"\n", "2\n", "3,b,c\n", "4,\u{fffd}\n"]);
    assert!(read.invalid[3].1.contains("--encoding"));
}

#[test]
fn bytes_that_an_encoding_lacks_are_never_replaced() {
    let shift_jis = read(
        b"id,t\n1,\x82\xa0\n2,\x82\n",
        "--key-column id --encoding shift_jis",
    )
    .unwrap();
    assert_eq!(
        (shift_jis.column("t"), shift_jis.invalid.len()),
        (vec![json!("あ")], 1)
    );

    let units = "\u{feff}id,t\n1,".encode_utf16().chain([0xd800, 0x61]);
    let utf16 = read(
        Vec::from_iter(units.flat_map(u16::to_le_bytes)),
        "--key-column id",
    )
    .unwrap();
    assert_eq!((utf16.keys.len(), utf16.invalid.len()), (0, 1));

    let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_be_bytes));
    let marked = read(utf16("\u{feff}id,t\n1,\u{fffd}"), "--key-column id").unwrap();
    assert_eq!(marked.column("t"), ["\u{fffd}"]);
    let unmarked = read(utf16("1,a\n"), "--key-column id --columns id,t").unwrap_err();
    assert!(unmarked.contains("--encoding utf-16be"), "{unmarked}");
}

#[test]
fn a_key_can_be_nested() {
    let file = r#"{"_id":{"$oid":"5f1"},"a.b":{"c":7}}"#;
    assert!(
        read(file, "--key-column _id").unwrap().invalid[0]
            .1
            .contains("'_id.$oid'")
    );
    assert_eq!(read(file, "--key-column _id.$oid").unwrap().keys[0].0, "5f1");
    assert_eq!(read(file, "--key-column a.b.c").unwrap().keys[0].0, "7");
}

#[test]
fn an_escape_or_a_return_that_has_no_role_is_text() {
    let escaped = read("id,t\n1,\"C:\\new\\\\\"\n", "--key-column id --escape \\").unwrap();
    assert_eq!(escaped.column("t"), ["C:\\new\\"]);

    let unquoted = read(
        "id\tt\r\n1\tleft\rright\r\n2\tb\r",
        "--key-column id --format tsv",
    )
    .unwrap();
    assert_eq!(unquoted.column("t"), ["left\rright", "b"]);
}

#[test]
fn short_rows_do_not_make_the_separator_a_guess() {
    for file in ["1;Smith, J\n2;Doe, A\n", "1;a,x,y\n2;b\n3;c\n"] {
        let why = read(file, "--key-column id --columns id,t,note --null-padding").unwrap_err();
        assert!(why.contains("--delimiter ';'"), "{why}");
    }
}

#[test]
fn missing_siblings_take_no_other_key_with_them() {
    let read = read("key,value,siblings\na,1,2\nb,2,2\nb,3,2\nc,4,\n", "").unwrap();
    assert_eq!((read.keys.len(), read.invalid[0].0.as_str()), (2, "a,1,2\n"));
}

#[test]
fn a_row_that_would_take_many_times_its_size_is_invalid_and_the_next_is_read() {
    let set = format!(
        r#"{{"key":"a","datatype":"set","value":[{}""]}}"#,
        "\"\",".repeat(2_800_000)
    );
    let fields = format!(r#"{{"key":"a"{}}}"#, r#","":0"#.repeat(1_000_000));
    let read = read(format!("{set}\n{fields}\n{{\"key\":\"b\",\"value\":1}}"), "").unwrap();

    let reasons = Vec::from_iter(read.invalid.into_iter().map(|(_, why)| why));
    assert!(reasons[0].contains("data_type_bytes_max"), "{reasons:?}");
    assert_eq!(reasons[1], "the row has more than 1000000 fields");
    assert_eq!(read.keys.len(), 1);
}
