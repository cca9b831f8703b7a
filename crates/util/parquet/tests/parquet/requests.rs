//! A request file must yield the same requests however it was saved, or an error that gives the cause.

use std::path::Path;

use cartwheel_tables::requests::{Request, Requests, Verb};

const CLEAN: &str = "time,key,kind,size\n0,7,put,1200\n1.25,12,get,\n2.125,7,delete,\n";

type Row = (u64, String, Verb, Option<u32>);

fn expected() -> Vec<Row> {
    let rows = [
        (0, "7", Verb::Put, Some(1_200)),
        (1_250, "12", Verb::Get, None),
        (2_125, "7", Verb::Delete, None),
    ];
    rows.map(|(ms, key, verb, size)| (ms * 1_000_000, key.to_owned(), verb, size))
        .into()
}

fn read_file(path: &Path) -> Result<Vec<Row>, String> {
    cartwheel_parquet::register();
    let row = |request: Request| (request.at_ns, request.key, request.verb, request.size_bytes);
    let rows = Requests::open(path).and_then(|requests| requests.map(|request| request.map(row)).collect());
    rows.map_err(|error| error.replace(&format!("{}/", path.parent().unwrap().display()), ""))
}

fn read(bytes: impl AsRef<[u8]>) -> Result<Vec<Row>, String> {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("a.csv"), bytes).unwrap();
    read_file(&directory.path().join("a.csv"))
}

fn read_saved(name: &str) -> Result<Vec<Row>, String> {
    read_file(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/parquet/requests/saved/{name}.parquet")),
    )
}

fn with_times(name: &str, [first, second, third]: [&str; 3]) -> String {
    format!("{name};key;kind;size\n{first};7;put;1200\n{second};12;get;\n{third};7;delete;\n")
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(bytes).collect()
}

#[test]
fn the_layout_of_a_csv_file_changes_no_request() {
    for text in [
        CLEAN.to_owned(),
        CLEAN.replace('\n', "\r"),
        CLEAN.replace(',', "\t").trim_end().to_owned(),
        CLEAN.replace(',', ", "),
        CLEAN.replace('\n', ",\r\n,,,,\r\n  \r\n"),
        format!("\u{feff}sep=;\n{}", CLEAN.replace(',', ";").replace('.', ",")),
        format!("Requests; by time,,,\n# key: value\n\n{CLEAN}# the end\n"),
        "Bytes,note,OP,Key,Timestamp\n\"1,200\",\"a\nb\",SET,7,0\nNA,, Read ,12,12.5E-1\n-,,del,7,2.125\n"
            .into(),
        "time;key;kind;size (kB)\n0;7;put;1,2\n1,250;12;get\n2,125;7;delete\n".into(),
    ] {
        assert_eq!(read(&text), Ok(expected()), "{text}");
    }
    for byte_order in [u16::to_be_bytes, u16::to_le_bytes] {
        let marked = utf16(CLEAN, byte_order);
        assert_eq!(read(&marked), Ok(expected()));
        assert!(read(&marked[2..]).unwrap_err().contains("not in UTF-8"));
    }
}

#[test]
fn times_can_have_any_usual_form() {
    for (name, times) in [
        ("Time (in ms)", ["0", "1250", "2125.0"]),
        ("start_us", ["0", "1.250.000", "2.125.000"]),
        ("time", ["0.0s", "1s 250ms", "2.125 s"]),
        (
            "time",
            ["0 days 00:00:00", "0 days 00:00:01.250000", "00:00:02.125"],
        ),
        ("time", ["1709287200.5", "1709287201.75", "1709287202.625"]),
        ("ts", ["1709287200000", "1709287201250", "1709287202125"]),
        (
            "time_ns",
            [
                "1709287200000000001",
                "1709287201250000001",
                "1709287202125000001",
            ],
        ),
        (
            "date",
            [
                "2024-02-29 23:59:59",
                "2024-03-01T00:00:00.25",
                "2024/03/01 00:00:01,125",
            ],
        ),
        (
            "time",
            [
                "2024-03-01T10:00:00Z",
                "2024-03-01 15:30:01.25+0530",
                "2024-03-01 09:00:02.125-01",
            ],
        ),
    ] {
        assert_eq!(read(with_times(name, times)), Ok(expected()), "{times:?}");
    }
}

#[test]
fn small_times_count_from_the_start_and_dates_from_the_earliest() {
    let seconds = |times| {
        Vec::from_iter(
            read(with_times("time", times))
                .unwrap()
                .iter()
                .map(|row| row.0 / 1_000_000_000),
        )
    };
    assert_eq!(seconds(["5", "4", "6"]), [5, 4, 6]);
    assert_eq!(seconds(["1709287205", "1709287204", "1709287206"]), [1, 0, 2]);
}

#[test]
fn keys_stay_as_they_are_in_every_encoding() {
    let keys = ["007", "7.0", "NA", "'=a", "a b", "Müller", "🛒"].repeat(2_000);
    let text = keys.iter().fold(String::from("time,key,kind\r\n"), |text, key| {
        text + "0," + key + ",get\r\n"
    });
    for bytes in [text.clone().into_bytes(), utf16(&text, u16::to_le_bytes)] {
        assert_eq!(
            Vec::from_iter(read(bytes).unwrap().into_iter().map(|row| row.1)),
            keys
        );
    }
    assert_eq!(
        read(b"time,key,kind\n0,M\xfcller,get").unwrap()[0].1,
        r"M\xfcller"
    );
}

#[test]
fn a_bad_row_is_reported_with_its_line() {
    for end in ["\n", "\r\n", "\r"] {
        let text = "A title\n\ntime,key,kind\n0,\"a\nb\",get\n\n\n1,\"a\nb\",scan\n".replace('\n', end);
        let allowed = "get, put, delete, read, write, set, update, insert, del, remove";
        assert_eq!(
            read(text),
            Err(format!("a.csv:8: kind: `scan`; allowed: {allowed}"))
        );
    }
    let late = format!("time,key,kind\n{}soon,a,get", "0,a,get\n".repeat(20_000));
    assert!(
        read(late)
            .unwrap_err()
            .starts_with("a.csv:20002: time: `soon`; allowed: a number")
    );
    assert!(
        read_saved("bad-row")
            .unwrap_err()
            .starts_with("bad-row.parquet: row 2: kind: `scan`; allowed: ")
    );
}

#[test]
fn ambiguous_or_damaged_input_is_rejected_with_its_cause() {
    let times = |times| with_times("time", times);
    for (text, cause) in [
        (
            times(["1.250", "2.125", "3.000"]),
            "a.csv:2: time: `1.250`; the separator could mark decimals",
        ),
        (
            times(["0,5", "0.75", "1"]),
            "a.csv:3: time: `0.75`; other numbers use a different decimal mark",
        ),
        (
            times(["45352.41", "45352.42", "45352.43"]),
            "a.csv:2: time: `45352.41`; the first time is ambiguous",
        ),
        (
            times(["01/03/2024 10:00:00"; 3]),
            "a date such as 2024-03-01T10:00:00Z",
        ),
        (
            times(["2024-03-01 10:00:00Z", "2024-03-01 10:00:01", ""]),
            "a date with Z or an offset",
        ),
        (
            times(["1709287200", "0", "1709287202"]),
            "a.csv:3: time: `0`; it is before the times of the first rows",
        ),
        (times(["1.70929E+12"; 3]), "a spreadsheet has rounded it"),
        (
            times(["0", "-1", "2"]),
            "a.csv:3: time: `-1`; allowed: a time of 0 or more",
        ),
        (
            CLEAN.replace(",12,", ",1.23457E+15,"),
            "a.csv:3: key: `1.23457E+15`; a spreadsheet has rounded it",
        ),
        (
            CLEAN.replace(",12,", ", 12,"),
            "a.csv:3: key: ` 12`; the spaces around it",
        ),
        (CLEAN.replace(",12,", ",,"), "a.csv:3: key: empty; allowed: text"),
        (
            CLEAN.replace("1200", "1.5"),
            "a.csv:2: size: `1.5`; allowed: a whole number",
        ),
        (
            CLEAN.replace("1200", "1,200"),
            "a.csv:2: the row has 5 cells, but the header has 4",
        ),
        (CLEAN.replace("get,", "get,\""), "a.csv:3: a quote is not closed"),
        (
            CLEAN.replace("key", "user"),
            "a.csv: no key column: the header is `time, user, kind, size`",
        ),
        (
            CLEAN.replace("size", "time_ms"),
            "both `time` and `time_ms` could be the time column",
        ),
        (
            "PK\u{3}\u{4}xl/workbook.xml".into(),
            "the file is a spreadsheet workbook; save the sheet as \"CSV UTF-8\"",
        ),
        (String::new(), "a.csv: cannot read it: the file is empty"),
    ] {
        let error = read(&text).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn parquet_is_read_as_polars_pandas_and_arrow_write_it() {
    for name in [
        "polars-durations",
        "pandas-timestamps",
        "arrow-decimals",
        "arrow-int96",
        "arrow-milliseconds",
    ] {
        assert_eq!(read_saved(name), Ok(expected()), "{name}");
    }
    let refused =
        "brotli.parquet: the file is compressed with brotli; allowed: zstd, snappy, gzip, lz4, none";
    assert_eq!(read_saved("brotli"), Err(refused.into()));
}

#[test]
fn no_changed_byte_of_a_parquet_file_causes_a_panic() {
    let intact = include_bytes!("requests/saved/arrow-milliseconds.parquet");
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.parquet");
    let refused = (0..intact.len()).filter(|offset| {
        let mut damaged = intact.to_vec();
        damaged[*offset] ^= 0x06;
        std::fs::write(&path, damaged).unwrap();
        read_file(&path).is_err()
    });
    assert!(refused.count() > 100);
}

#[test]
fn a_deeply_nested_schema_is_refused() {
    let levels = b"\x35\x00\x18\x01g\x15\x02\x00".repeat(20_000);
    let footer = [&b"\x15\x02\x19\xfc\xa2\x9c\x01\x48\x01r\x15\x02\x00"[..], &levels].concat();
    let file = [
        &b"PAR1"[..],
        &footer,
        &(footer.len() as u32).to_le_bytes(),
        b"PAR1",
    ]
    .concat();
    assert!(
        read(file)
            .unwrap_err()
            .ends_with("the schema has 20002 columns and groups; allowed: 2000")
    );
}
