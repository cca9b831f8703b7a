//! Tells the format of a file from its start.

use std::path::Path;

use anyhow::{Result, bail};
use cartwheel_tables::signature;
use serde::de::IgnoredAny;

use super::{Input, trimmed};

pub(super) const START_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum InputFormat {
    /// What `cartwheel export` writes by default.
    Export,
    /// One JSON object in each line.
    #[value(alias = "ndjson")]
    Jsonl,
    /// An array of JSON objects, or objects that span lines.
    Json,
    /// Apache Parquet.
    Parquet,
    /// A table whose cells can be in quotes, and in which backslashes are text.
    Csv,
    /// A table with tabs between its cells, in which quotes and backslashes are text.
    Tsv,
    /// What PostgreSQL's \copy writes: tabs, backslash escapes, and \N for null.
    Text,
    /// What MySQL's INTO OUTFILE writes: like text, but without octal escapes.
    Mysql,
}

impl InputFormat {
    pub(crate) const fn is_table(self) -> bool {
        matches!(self, Self::Csv | Self::Tsv) || self.has_escapes()
    }

    pub(crate) const fn has_escapes(self) -> bool {
        matches!(self, Self::Text | Self::Mysql)
    }
}

impl Input {
    /// Checks the start of the file, and returns its format unless the user has `stated` one. Any table is
    /// detected as CSV. `is_plain` is whether the user has given options for plain data.
    pub(crate) fn detect_format(
        &mut self,
        stated: Option<InputFormat>,
        is_plain: bool,
    ) -> Result<InputFormat> {
        let bytes = self.peek(START_BYTES_MAX)?;
        if let Some(why) = signature::refusal(&bytes) {
            return Err(self.error_in_file(why));
        }
        match (signature::is_parquet(&bytes), stated) {
            (true, None | Some(InputFormat::Parquet)) => return Ok(InputFormat::Parquet),
            (true, Some(_)) => {
                return Err(self.error_in_file("the file is Parquet; omit the options for other formats"));
            }
            (false, Some(InputFormat::Parquet)) => return Err(self.error_in_file("the file is not Parquet")),
            (false, _) => {}
        }

        let text = self.decode_all(bytes)?;
        let start = trimmed(&text);
        if start.is_empty() {
            bail!("{} is empty", self.name);
        }
        let format = stated.unwrap_or_else(|| guess(&self.path, start, is_plain));
        match problem_with_start(start, format, self.encoding.is_some()) {
            Some(problem) => Err(self.error_at(1, problem)),
            None => Ok(format),
        }
    }
}

fn first_line(start: &[u8]) -> &[u8] {
    start
        .split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default()
        .trim_ascii_end()
}

fn guess(path: &Path, start: &[u8], is_plain: bool) -> InputFormat {
    let line = String::from_utf8_lossy(first_line(start));

    // SQL Server puts the names of columns in brackets.
    if line
        .strip_prefix('[')
        .is_some_and(|rest| !rest.starts_with(char::is_alphabetic))
    {
        return InputFormat::Json;
    }
    if !line.starts_with('{') {
        let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
        let may_be_csv = is_plain || extension == "csv" || extension == "tsv" || line.starts_with("bucket");
        let is_named_jsonl = extension == "jsonl" || extension == "ndjson";
        if may_be_csv && !is_named_jsonl {
            return InputFormat::Csv;
        }
        return InputFormat::Export;
    }

    let has_field = |name: &str| line.contains(&format!("\"{name}\":"));
    let is_export_line = !has_field("value") && (has_field("crc32c") || has_field("props"));
    let continues = start.contains(&b'\n')
        && serde_json::from_str::<IgnoredAny>(&line).is_err_and(|error| error.is_eof());
    let header = if continues {
        String::from_utf8_lossy(start)
    } else {
        line.clone()
    };
    if header.contains("\"cartwheel_export\"") || (is_export_line && !is_plain) {
        InputFormat::Export
    } else if continues {
        InputFormat::Json
    } else {
        InputFormat::Jsonl
    }
}

/// Returns why a file that begins with `start` cannot be read as `format`, and what to do about it.
fn problem_with_start(start: &[u8], format: InputFormat, has_stated_encoding: bool) -> Option<&'static str> {
    let line = first_line(start);
    if line.contains(&0) && !has_stated_encoding {
        return Some(
            "the file has NUL bytes, so it is binary, or UTF-16 without a byte order mark; for that, give \
             --encoding utf-16le or --encoding utf-16be",
        );
    }
    if !matches!(format, InputFormat::Export | InputFormat::Jsonl) {
        return None;
    }

    match line {
        b"{" => Some("each JSON object must be on one line; reformat the file with `jq -c .`"),
        [b'[', ..] => Some("expected one JSON object on each line; for an array, give --format json"),
        [b'{', ..] if line.contains(&b'\r') => Some("the lines end with a bare CR; expected LF or CRLF"),
        [b'{', ..] => None,
        _ => Some(
            "expected an export header, the line that contains `cartwheel_export`, or plain JSON; for a table, \
             give --bucket or --format csv",
        ),
    }
}
