//! Checks that plain files arrive exactly.

use super::*;
use crate::input::{Input, InputFormat};

/// What tends to mean something to a parser or a spreadsheet.
const PIECES: [&[u8]; 24] = [
    b"key",
    b"Key",
    b"value",
    b",",
    b";",
    b"\t",
    b"|",
    b"\"",
    b"'",
    b"=",
    b"-",
    b"@",
    b"#",
    b" ",
    b"\n",
    b"\r",
    b"\0",
    b"\xff",
    b"\xef\xbb\xbf",
    b"1",
    b"{}",
    b"null",
    b"\\",
    b"sep=",
];

fn text(mut bits: u32) -> Vec<u8> {
    let mut text = Vec::new();
    for _ in 0..=bits % 5 {
        bits /= 29;
        text.extend(PIECES[bits as usize % PIECES.len()]);
    }
    text
}

/// Returns the keys of a file, and what was left out.
fn import(file: &[u8], format: Format) -> (Vec<(Key, Siblings)>, Vec<String>) {
    let copy = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&copy, file).unwrap();
    let input = Input::open(copy.path()).unwrap();
    let format = if format == Format::Csv {
        InputFormat::Csv
    } else {
        InputFormat::Jsonl
    };
    let mut reader = Reader::new(input, format, Options::default(), None, &[]).unwrap();

    let mut keys = Vec::new();
    while let Some(parsed) = reader.next_key().unwrap() {
        match parsed {
            Parsed::Key(line) => keys.push(line.decode().unwrap()),
            Parsed::Duplicate | Parsed::Superseded => panic!("a key is repeated"),
            Parsed::Invalid(why) => panic!("{why}"),
        }
    }
    (keys, reader.warnings().collect())
}

fn state(key: &Key, values: Vec<Vec<u8>>) -> Siblings {
    let mut versions = Vec::new();
    for value in values {
        let json = |bytes: &[u8]| serde_json::json!(cartwheel_node::data::UserBytes::from(bytes));
        let details = serde_json::json!({
            "charset": json(&value),
            "expires": "2100-01-01T00:00:00.000001Z",
            "metadata": [[json(key.key()), json(&value)]],
            "indexes": [["name_bin", json(&value)]],
            "links": [[json(key.bucket()), json(key.key()), null]],
        });
        let row = Row {
            key: key.clone(),
            details: if value.len() % 2 == 1 {
                Details::parse(&details.to_string()).unwrap()
            } else {
                Details::default()
            },
            value,
            content_type: Some("a/b".into()),
            datatype: None,
            siblings: 1,
        };
        versions.push(row.into_version(&versions).unwrap());
    }
    Siblings::from_versions(versions)
}

cartwheel_laws::laws! {
    fn any_export_imports_to_the_same_data(rows: Vec<(u32, u32, u32, bool)>, is_csv: bool) -> bool {
        let format = if is_csv { Format::Csv } else { Format::Jsonl };
        let mut file = Vec::new();
        if is_csv {
            file = cartwheel_tables::csv_file::line(COLUMNS.map(String::from));
        }

        let mut keys = Vec::new();
        for (bucket, key, value, has_empty_sibling) in rows {
            let key = Key::new(&text(bucket), &text(key));
            if keys.iter().any(|(earlier, _)| *earlier == key) {
                continue;
            }
            let values = [text(value)].into_iter().chain(has_empty_sibling.then(Vec::new));
            let state = state(&key, values.collect());
            file.extend(lines(&key, &state, format).unwrap());
            keys.push((key, state));
        }

        let has_formula = file.windows(2).any(|pair| b";\t\n".contains(&pair[0]) && pair[1] == b'=');
        import(&file, format) == (keys, Vec::new()) && !(is_csv && has_formula)
    }
}

#[test]
fn quoted_line_ends_arrive_and_whatever_is_left_out_is_named() {
    let file = b"A title\r\n,bucket,key,value,content_type\r\n,b,key,\" 1\r\n2\r\",a/b\r\n# the end\r\n";
    let (keys, omissions) = import(file, Format::Csv);

    let key = Key::new(b"b", b"key");
    assert_eq!(keys, [(key.clone(), state(&key, vec![b" 1\r\n2\r".into()]))]);
    assert_eq!(
        omissions,
        [
            "line 6: left out a comment",
            "line 1: left out text above the header"
        ]
    );
}
