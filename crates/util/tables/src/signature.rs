//! Recognizes by their first bytes the files that people mistake for tables of text.

/// The number of bytes that [`refusal`] needs.
pub const START_BYTES: usize = 4 << 10;

const PARQUET: &[u8] = b"PAR1";

/// Returns whether `start` is that of a Parquet file, rather than of text that begins with the same letters.
pub fn is_parquet(start: &[u8]) -> bool {
    start.starts_with(PARQUET) && is_binary(start)
}

fn is_binary(start: &[u8]) -> bool {
    start.iter().any(|byte| matches!(byte, ..b'\t' | 0x0e..0x1b))
}

/// Returns what kind of file begins with `start` and what to do about it, if it cannot be read.
pub fn refusal(start: &[u8]) -> Option<String> {
    let start = &start[..start.len().min(START_BYTES)];
    let contains = |text: &[u8]| start.windows(text.len()).any(|window| window == text);
    let compressed = |name: &str, program: &str| {
        format!("the file is compressed with {name}; decompress it, for example with `{program} FILE`")
    };
    let convert = |kind: &str| format!("the file is {kind}; convert it to Parquet or CSV");
    let workbook = || "the file is a spreadsheet workbook; save the sheet as \"CSV UTF-8\"".to_owned();

    Some(match start {
        [0x1f, 0x8b, ..] => compressed("gzip", "zcat"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => compressed("zstd", "zstdcat"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => compressed("xz", "xzcat"),
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', ..] => compressed("bzip2", "bzcat"),
        [0x04, 0x22, 0x4d, 0x18, ..] => compressed("lz4", "lz4cat"),
        [b'7', b'z', 0xbc, 0xaf, ..] => compressed("7-Zip", "7z e"),
        [0xd0, 0xcf, 0x11, 0xe0, ..] => workbook(),
        [b'P', b'K', 3, 4, ..]
            if contains(b"xl/") || contains(b"Content_Types") || contains(b"spreadsheet") =>
        {
            workbook()
        }
        [b'P', b'K', 3, 4, ..] => {
            "the file is a compressed ZIP archive or a workbook; unpack it, or save the \
                                   sheet as \"CSV UTF-8\""
                .to_owned()
        }
        _ if start.get(257..262) == Some(b"ustar") && is_binary(start) => {
            "the file is a tar archive; unpack it".to_owned()
        }
        _ if start.starts_with(b"ARROW1\0") || start.starts_with(b"FEA1\0") => {
            convert("in Arrow's Feather format")
        }
        [0xff, 0xff, 0xff, 0xff, ..] => convert("an Arrow stream"),
        [b'O', b'b', b'j', 1, ..] => convert("in Avro"),
        [b'O', b'R', b'C', ..] if is_binary(start) => convert("in ORC"),
        [b'P', b'A', b'R', b'E', ..] if is_binary(start) => {
            "the file is encrypted Parquet; decrypt it".to_owned()
        }
        [0x89, b'H', b'D', b'F', ..] => convert("in HDF5"),
        [0x80, 2..=5, ..] => convert("a Python pickle"),
        _ if start.starts_with(b"SQLite format 3\0") => {
            "the file is a SQLite database; write a table with `sqlite3 -json FILE 'select * from TABLE'`"
                .to_owned()
        }
        _ if start.get(8..12) == Some(b"DUCK") && is_binary(start) => convert("a DuckDB database"),
        _ if start.starts_with(b"PGCOPY\n\xff") => {
            "the file is in PostgreSQL's binary format; write it with `\\copy TABLE to FILE csv header`"
                .to_owned()
        }
        _ if SQL_DUMPS.iter().any(|dump| start.starts_with(dump)) => {
            "the file is a database dump; load it, and write a table as CSV with a header".to_owned()
        }
        _ if start.starts_with(b"%PDF-") => "the file is a PDF document, not a table".to_owned(),
        _ if start.starts_with(b"<?xml")
            || start
                .get(..9)
                .is_some_and(|tag| tag.eq_ignore_ascii_case(b"<!doctype")) =>
        {
            "the file is XML or HTML; convert it to CSV or JSON".to_owned()
        }
        _ => return None,
    })
}

const SQL_DUMPS: [&[u8]; 4] = [
    b"PGDMP",
    b"--\n-- PostgreSQL database",
    b"-- MySQL dump",
    b"-- MariaDB dump",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_not_taken_for_a_format_whose_signature_it_begins_with() {
        for header in [
            "PAR1,PAR2",
            "ORCID,name",
            "PARENT,child",
            "BZh,x",
            "ARROW1,b",
            "PK,name",
        ] {
            assert_eq!(refusal(header.as_bytes()), None);
            assert!(!is_parquet(header.as_bytes()));
        }
    }

    #[test]
    fn a_refusal_names_the_format() {
        for (start, name) in [
            (&b"BZh91AY&SY"[..], "bzip2"),
            (b"ARROW1\0\0", "Arrow"),
            (b"Obj\x01\x04", "Avro"),
            (b"PK\x03\x04\x14\0[Content_Types].xml", "spreadsheet"),
            (b"--\n-- PostgreSQL database dump\n", "database dump"),
        ] {
            assert!(refusal(start).unwrap().contains(name), "{name}");
        }
    }
}
