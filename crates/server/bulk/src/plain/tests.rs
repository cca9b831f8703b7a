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
        let mut reader = Reader::new(input, format, options, Some(bucket), Vec::new())?;
        let mut read = Read::default();
        while let Some(parsed) = reader.next_key()? {
            match parsed {
                Parsed::Key { line, .. } => {
                    let Value::Data(data) = line.decode()?.1.versions()[0].value.clone() else {
                        panic!("expected data");
                    };
                    read.keys.push((line.key.to_string(), Content::from_data(&data)?));
                }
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
        &["plain", "\"Night\" and day"][..],
        &["\"Go home.\"", "text"],
        &["\"Untitled", "text", "Single 12\""],
        &["Single 12\"", "\"Go, now\""],
        &["\"Unclosed", "text"],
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
fn a_quoted_file_with_tabs_needs_no_option() {
    for (file, titles, is_certain) in [
        ("\"id\"\t\"t\"\n1\t\"a\"\n", &["a"][..], true),
        (
            "id\tt\n1\t\"a, b\"\n2\t\"a\tb\"\n3\t\"c\"\n",
            &["a, b", "a\tb", "c"],
            true,
        ),
        ("id\tt\n1\t\"a\nb\"\n", &["a\nb"], true),
        ("id\tt\n1\t\"say \"\"hi\"\"\"\n", &["say \"hi\""], false),
    ] {
        let read = read(file, "--key-column id").unwrap();
        assert_eq!(read.column("t"), titles);
        assert_eq!(read.warnings.is_empty(), is_certain, "{file}");
    }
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
        (b"{\"id\":1,\"t\":\"a\\\"\xe9\"}\n", "--encoding win1252"),
        (b"id,t,note\n1,a\"\xc3\xa9\n", "--null-padding"),
        (b"id,t\r\n;2,\"b\r\n1,a\"\xc3\xa9\r\n", "--comment ;"),
        (b"sep=,\n1,a\"\xc3\xa9\n", "--columns id,t"),
        (b"```csv\nid,t\n1,a\"\xc3\xa9\n```\n", "--null-padding"),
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
fn a_row_does_not_inherit_the_type_of_an_earlier_one() {
    let file = "key,value,content_type\na,<p>,text/html\na,text,\nb,text,\n";
    let types = Vec::from_iter(
        read(file, "")
            .unwrap()
            .keys
            .into_iter()
            .map(|(_, content)| content.content_type),
    );
    assert_eq!(types, [Some("text/html".into()), Some(TEXT.into()), None]);
}

#[test]
fn a_row_that_equals_the_header_is_data_with_a_warning() {
    let read = read("id,t\nid,t\n", "--key-column id").unwrap();
    assert_eq!(read.column("t"), ["t"]);
    assert!(read.warnings[0].contains("--repeated-header skip"));
}

#[test]
fn a_row_that_may_not_be_data_gets_a_warning() {
    for (file, words, option) in [
        ("ID,T\n1,a\n", "--columns id,t", "--repeated-header"),
        ("id,t,note\n#1,a\n", "--null-padding", "--comment"),
    ] {
        let read = read(file, &format!("--key-column id {words}")).unwrap();
        assert!(read.warnings[0].contains(option), "{read:?}");
    }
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
