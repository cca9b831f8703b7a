//! The rows of a Parquet file arrive in JSON with every digit and byte. `make.py` writes the files.

use std::fs::File;
use std::path::Path;

use cartwheel_parquet::JsonRows;

fn rows(path: &Path, row_bytes_max: usize) -> Result<Vec<String>, String> {
    let mut file = JsonRows::new(File::open(path).unwrap(), row_bytes_max, &|_| true)?;
    let rows = std::iter::from_fn(|| file.next_row().transpose());
    rows.map(|row| Ok(String::from_utf8_lossy(&row?).into_owned()))
        .collect()
}

fn saved(name: &str) -> Vec<String> {
    rows(
        Path::new(&format!("tests/parquet/json_rows/{name}.parquet")),
        1_000,
    )
    .unwrap()
}

#[test]
fn nested_columns_keep_their_nulls_and_empty_lists() {
    assert_eq!(
        saved("nested"),
        [
            r#"{"lists":[[1,null],[],null],"points":[{"x":1,"tags":["a","b"]},null],"names":{"a":[1,2],"b":null},"numbers":[{"key":1,"value":"one"}]}"#,
            r#"{"lists":null,"points":[{"x":null,"tags":null}],"names":{},"numbers":null}"#,
            r#"{"lists":[],"points":null,"names":null,"numbers":[]}"#,
        ]
    );
}

#[test]
fn no_type_is_rounded() {
    let expected = concat!(
        r#"{"unsigned":18446744073709551615,"decimal":-0.050,"single":0.1,"nan":"NaN","date":"0001-01-01","#,
        r#""time":"23:59:59.000001","utc":"1969-12-31T23:59:59.999999999Z","local":"9999-12-31T00:00:00","#,
        r#""bytes":{"base64":"/wo="},"uuid":"00000000-0000-0000-0000-000000000001","json":{"a": 1.10}}"#
    );
    assert_eq!(saved("types"), [expected]);
    assert_eq!(saved("int96"), [r#"{"local":"9999-12-31T00:00:00"}"#]);
}

#[test]
fn a_type_that_is_not_on_the_list_is_refused_unless_its_column_is_left_out() {
    let path = Path::new("tests/parquet/json_rows/unlisted.parquet");
    let open = |left_out: &[&str]| {
        JsonRows::new(File::open(path).unwrap(), 1_000, &|name| {
            !left_out.contains(&name)
        })
    };
    for (left_out, refused) in [("tensor", "`day` has the type Duration"), ("day", "arrow.bool8")] {
        let why = open(&[left_out]).err().unwrap();
        assert!(why.contains(refused), "{why}");
    }
    let row = open(&["day", "tensor"]).unwrap().next_row().unwrap().unwrap();
    assert_eq!(row, br#"{"id":7}"#);
}

#[test]
fn a_row_beyond_the_limit_is_refused() {
    let why = rows(Path::new("tests/parquet/json_rows/nested.parquet"), 50).unwrap_err();
    assert!(why.contains("the limit is 50 bytes"), "{why}");
}

#[test]
fn no_changed_byte_causes_a_panic() {
    let intact = include_bytes!("json_rows/nested.parquet");
    let copy = tempfile::NamedTempFile::new().unwrap();
    let mut refused = 0;
    for index in (0..intact.len()).step_by(3) {
        let mut damaged = intact.to_vec();
        damaged[index] ^= 0x15;
        std::fs::write(&copy, damaged).unwrap();
        refused += usize::from(rows(copy.path(), 1_000).is_err());
    }
    assert!(refused > 0);
}
