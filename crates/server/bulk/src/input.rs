//! The file or pipe that `cartwheel import` reads.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Chain, Cursor, IsTerminal, Read};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use anyhow::{Error, Result, anyhow, bail};
use cartwheel_node::data::LINE_BYTES_MAX;
use cartwheel_riak::shorten;
use cartwheel_tables::decoding::Decoding;
use encoding_rs::Encoding;

use super::plain::Format;

const BUFFER_BYTES: usize = 256 << 10;

/// How much of a file is examined to detect its format.
const START_BYTES_MAX: u64 = 64 << 10;

// The first bytes of files that cannot be imported.
const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
const XZ: &[u8] = b"\xfd7z";
const ZIP: &[u8] = b"PK\x03";
const XLS: &[u8] = b"\xd0\xcf\x11\xe0";
/// A byte order mark or an opening brace in UTF-16, in either byte order.
const UTF16_STARTS: [&[u8]; 4] = [b"\xff\xfe", b"\xfe\xff", b"{\0", b"\0{"];

pub struct Input {
    /// The first line, which was read ahead, and the rest.
    bytes: Chain<Cursor<Vec<u8>>, Box<dyn BufRead + Send>>,
    path: PathBuf,
    name: String,
    /// The size of the file, if it is known.
    pub size: Option<u64>,
    pub bytes_read: u64,
    /// The number of the last line that was read.
    pub line: u64,
    pub(crate) line_bytes_max: usize,
}

impl Input {
    pub fn open(path: &Path) -> Result<Self> {
        let (file, name) = if is_standard_stream(path) {
            if io::stdin().is_terminal() {
                bail!("specify a file, or pipe an export into `-`");
            }
            let stdin = io::stdin().as_fd().try_clone_to_owned().map(File::from);
            (stdin, "standard input".to_owned())
        } else {
            (File::open(path), path.display().to_string())
        };
        let file = file.map_err(|error| anyhow!("{name}: cannot read: {error}"))?;

        let size = file
            .metadata()
            .ok()
            .filter(std::fs::Metadata::is_file)
            .map(|found| found.len());
        let bytes = Cursor::default().chain(Box::new(BufReader::with_capacity(BUFFER_BYTES, file)) as _);
        Ok(Self {
            bytes,
            path: path.to_owned(),
            name,
            size,
            bytes_read: 0,
            line: 0,
            line_bytes_max: LINE_BYTES_MAX,
        })
    }

    /// Converts the file to UTF-8 as it is read. Call this before reading.
    pub(crate) fn decode_from(&mut self, encoding: &'static Encoding) -> Result<()> {
        let (_, rest) = self.bytes.get_mut();
        let mut source = std::mem::replace(rest, Box::new(io::empty()));

        // The first bytes of an archive must stay recognizable.
        let start = source
            .fill_buf()
            .map_err(|error| anyhow!("{}: cannot read: {error}", self.name))?;
        if problem_with_start(start, Format::Csv).is_some() {
            *rest = source;
        } else {
            *rest = Box::new(BufReader::new(Decoding::new(source, encoding)));
        }
        Ok(())
    }

    /// Checks the start of the file, and returns its format unless the user has `stated` one. `is_plain` is
    /// whether the user has given options for plain data.
    pub(crate) fn detect_format(&mut self, stated: Option<Format>, is_plain: bool) -> Result<Format> {
        let (ahead, rest) = self.bytes.get_mut();
        let ahead = ahead.get_mut();
        let mut rest = rest.take(START_BYTES_MAX);
        while trimmed(ahead).is_empty() {
            match rest.read_until(b'\n', ahead) {
                Ok(0) => bail!("{} is empty", self.name),
                Ok(_) => {}
                Err(error) => bail!("{}: cannot read: {error}", self.name),
            }
        }

        let start = trimmed(ahead);
        let format = stated.unwrap_or_else(|| guess_format(&self.path, start, is_plain));
        match problem_with_start(start, format) {
            Some(problem) => Err(self.error_at(1, problem)),
            None => Ok(format),
        }
    }

    /// Returns the next line that is not blank.
    pub fn next_line(&mut self) -> Result<Option<Vec<u8>>> {
        loop {
            let mut bytes = Vec::new();
            let read = self
                .bytes
                .by_ref()
                .take(self.line_bytes_max as u64)
                .read_until(b'\n', &mut bytes);
            if read.map_err(|error| anyhow!("cannot read: {error}"))? == 0 {
                return Ok(None);
            }

            self.line += 1;
            self.bytes_read += bytes.len() as u64;
            if bytes.len() == self.line_bytes_max {
                bail!("the line is too long: the limit is {} bytes", self.line_bytes_max);
            }

            // Trimmed in place, because a line can have hundreds of megabytes.
            bytes.truncate(bytes.trim_ascii_end().len());
            bytes.drain(..bytes.len() - trimmed(&bytes).len());
            if !bytes.is_empty() {
                return Ok(Some(bytes));
            }
        }
    }

    /// Hands the unread bytes to a parser of another kind than [`Self::next_line`].
    pub(crate) fn parse_with<T>(
        &mut self,
        open: impl FnOnce(Box<dyn Read + Send>) -> Result<T, String>,
    ) -> Result<T> {
        let bytes = std::mem::replace(&mut self.bytes, Cursor::default().chain(Box::new(io::empty())));
        open(Box::new(bytes)).map_err(|why| anyhow!("{}: {why}", self.name))
    }

    /// Returns a message about the last line that was read.
    pub fn error(&self, why: impl Display) -> Error {
        self.error_at(self.line, why)
    }

    pub fn error_at(&self, line: u64, why: impl Display) -> Error {
        anyhow!("{}, line {line}: {}", self.name, shorten(why.to_string()))
    }
}

pub fn is_standard_stream(path: &Path) -> bool {
    path.as_os_str() == "-"
}

fn guess_format(path: &Path, start: &[u8], is_plain: bool) -> Format {
    // Without these characters, ASCII text is recognizable in UTF-16 too.
    let text = String::from_utf8_lossy(start).replace(['\0', char::REPLACEMENT_CHARACTER], "");

    if !text.starts_with(['{', '[']) {
        let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
        let may_be_csv = is_plain || extension == "csv" || extension == "tsv" || text.starts_with("bucket");
        let is_named_jsonl = extension == "jsonl" || extension == "ndjson";
        if may_be_csv && !is_named_jsonl {
            return Format::Csv;
        }
        return Format::Export;
    }

    let has_field = |name: &str| text.contains(&format!("\"{name}\":"));
    let is_export_header = text.contains("\"cartwheel_export\"");
    let is_export_line = !has_field("value") && (has_field("crc32c") || has_field("props"));
    if is_export_header || (is_export_line && !is_plain) {
        Format::Export
    } else {
        Format::Jsonl
    }
}

/// Returns why a file that begins with `start` cannot be read as `format`, and what to do about it.
fn problem_with_start(start: &[u8], format: Format) -> Option<&'static str> {
    let starts_with_any = |prefixes: &[&[u8]]| prefixes.iter().any(|prefix| start.starts_with(prefix));
    if format == Format::Csv && starts_with_any(&[ZIP, XLS]) {
        return Some("the file is a workbook or an archive; save the sheet as \"CSV UTF-8\"");
    }
    if starts_with_any(&[GZIP, ZSTD, XZ, ZIP]) {
        return Some(
            "the file is compressed; decompress it, for example with `zcat FILE | cartwheel import -`",
        );
    }
    if format == Format::Csv {
        return None;
    }

    if starts_with_any(&UTF16_STARTS) {
        return Some("the file is in UTF-16; give --encoding utf-16, or save it as UTF-8");
    }
    match start {
        b"{" => Some("each JSON object must be on one line; reformat the file with `jq -c .`"),
        [b'[', ..] => Some("expected one JSON object on each line; convert an array with `jq -c '.[]'`"),
        [b'{', ..] if start.contains(&b'\r') => Some("the lines end with a bare CR; expected LF or CRLF"),
        [b'{', ..] => None,
        _ => Some(
            "expected an export header, the line that contains `cartwheel_export`, or plain JSON Lines; for \
             CSV, give --format csv",
        ),
    }
}

fn trimmed(line: &[u8]) -> &[u8] {
    line.strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(line)
        .trim_ascii()
}

pub fn json_error(error: &serde_json::Error) -> Error {
    if error.is_eof() {
        anyhow!("incomplete JSON: the line was truncated or split across several lines")
    } else if error.is_data() {
        anyhow!("expected a JSON object")
    } else {
        anyhow!("invalid JSON at column {}", error.column())
    }
}
