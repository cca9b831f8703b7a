//! The export file format. Each line is a JSON object: first the header, then the properties, then the keys,
//! and finally the key count.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use cartwheel_node::data::{KeyLine, LINE_BYTES_MAX, PropsLine};
use serde::Serialize;
use serde_json::{Value, json};
use tempfile::TempPath;

use crate::common::files::{
    Readers, cannot_write, check_format, directory, is_replaceable, open_in_place, resolve_links,
    temporary_for,
};

const FORMAT: u64 = 1;
const HEADER_BYTES_MAX: usize = 64 << 10;

pub fn is_standard_stream(path: &Path) -> bool {
    path.as_os_str() == "-"
}

pub struct Writer {
    out: BufWriter<File>,
    path: PathBuf,
    /// Replaces `path` once it is complete, and is deleted otherwise.
    temporary: Option<TempPath>,
    pub bytes: u64,
}

impl Writer {
    pub fn create(path: &Path) -> Result<Self, String> {
        check_format(path, "jsonl").map_err(|why| {
            format!("{why}; to compress or convert, use a pipe: cartwheel export - | gzip > FILE")
        })?;
        let (file, temporary) = Self::open(path).map_err(|error| cannot_write(path, &error))?;
        Ok(Self { out: BufWriter::new(file), path: path.to_owned(), temporary, bytes: 0 })
    }

    fn open(path: &Path) -> io::Result<(File, Option<TempPath>)> {
        if is_standard_stream(path) {
            return Ok((io::stdout().as_fd().try_clone_to_owned()?.into(), None));
        }
        let path = resolve_links(path);
        if !is_replaceable(&path) {
            return Ok((open_in_place(&path, Readers::Owner)?, None));
        }
        let (file, temporary) = temporary_for(&path, Readers::Owner)?.into_parts();
        Ok((file, Some(temporary)))
    }

    pub fn is_temporary(&self) -> bool {
        self.temporary.is_some()
    }

    pub fn begin(&mut self, cluster: &str) -> Result<(), String> {
        let began = humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string();
        self.write(&json!({ "cartwheel_export": FORMAT, "cluster": cluster, "began": began }))
    }

    pub fn write(&mut self, line: &impl Serialize) -> Result<(), String> {
        let mut line = serde_json::to_vec(line).expect("lines serialize to JSON");
        line.push(b'\n');
        self.bytes += line.len() as u64;
        self.out.write_all(&line).map_err(|error| cannot_write(&self.path, &error))
    }

    /// Writes the trailer, makes the file durable, and returns its size.
    pub fn finish(mut self, keys: u64) -> Result<u64, String> {
        self.write(&json!({ "exported_keys": keys }))?;
        let saved = self.out.flush().and_then(|()| {
            let Some(temporary) = self.temporary else { return Ok(()) };
            self.out.get_ref().sync_all()?;
            let path = resolve_links(&self.path);
            temporary.persist(&path)?;
            File::open(directory(&path))?.sync_all()
        });
        saved.map(|()| self.bytes).map_err(|error| cannot_write(&self.path, &error))
    }
}

pub enum Line {
    Props(PropsLine),
    Key(KeyLine),
}

pub struct Reader {
    input: BufReader<File>,
    name: String,
    /// The size of the file, if it is known.
    pub size: Option<u64>,
    pub bytes_read: u64,
    /// The number of the last line that was read.
    pub line: u64,
    /// The number of keys since the header, or `None` if a header must come next. Exports can be
    /// concatenated.
    keys: Option<u64>,
    has_header: bool,
}

impl Reader {
    pub fn open(path: &Path) -> Result<Self, String> {
        let (file, name) = if is_standard_stream(path) {
            if io::stdin().is_terminal() {
                return Err("specify a file, or pipe an export into `-`".into());
            }
            (io::stdin().as_fd().try_clone_to_owned().map(File::from), "standard input".to_owned())
        } else {
            (File::open(path), path.display().to_string())
        };
        let file = file.map_err(|error| format!("{name}: cannot read: {error}"))?;
        let size = file.metadata().ok().filter(std::fs::Metadata::is_file).map(|found| found.len());
        Ok(Self {
            input: BufReader::new(file),
            name,
            size,
            bytes_read: 0,
            line: 0,
            keys: None,
            has_header: false,
        })
    }

    pub fn at(&self, line: u64, why: &str) -> String {
        format!("{}, line {line}: {why}", self.name)
    }

    /// Returns `None` at the end of a complete file.
    pub fn next(&mut self) -> Result<Option<Line>, String> {
        loop {
            let mut bytes = Vec::new();
            let max = if self.keys.is_some() { LINE_BYTES_MAX } else { HEADER_BYTES_MAX };
            let read = self.input.by_ref().take(max as u64).read_until(b'\n', &mut bytes);
            let length = read.map_err(|error| format!("{}: cannot read: {error}", self.name))?;
            match (length, self.keys) {
                (0, None) if self.has_header => return Ok(None),
                (0, None) => return Err(format!("{} is empty", self.name)),
                (0, Some(_)) => {
                    return Err(self.at(self.line, "the file is truncated: it ends without `exported_keys`"));
                }
                _ => {}
            }
            self.line += 1;
            self.bytes_read += length as u64;
            let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii();
            let line = if text.is_empty() { Ok(None) } else { self.parse(text) };
            if let Some(line) = line.map_err(|why| self.at(self.line, &why))? {
                return Ok(Some(line));
            }
        }
    }

    /// Parses one line. Returns `None` for the header and the trailer.
    fn parse(&mut self, text: &[u8]) -> Result<Option<Line>, String> {
        let Some(keys) = self.keys else {
            check_header(text)?;
            self.keys = Some(0);
            self.has_header = true;
            return Ok(None);
        };
        let value: Value = serde_json::from_slice(text).map_err(|error| {
            if error.is_eof() {
                "incomplete JSON: the line was truncated or split across several lines".to_owned()
            } else {
                format!("invalid JSON at column {}", error.column())
            }
        })?;
        let line = if value.get("cartwheel_export").is_some() {
            return Err("another export starts here, so the previous one is truncated".to_owned());
        } else if let Some(exported) = value.get("exported_keys") {
            self.keys = None;
            let why = || {
                format!(
                    "`exported_keys` is {exported}, but there were {keys}; correct it if you have edited the file"
                )
            };
            return (*exported == keys).then_some(None).ok_or_else(why);
        } else if value.get("props").is_some() {
            serde_json::from_value(value).map(Line::Props)
        } else if value.is_object() {
            self.keys = Some(keys + 1);
            serde_json::from_value(value).map(Line::Key)
        } else {
            return Err("expected a JSON object".to_owned());
        };
        line.map(Some).map_err(|error| error.to_string())
    }
}

fn check_header(text: &[u8]) -> Result<(), String> {
    let header: Value = serde_json::from_slice(text).unwrap_or_default();
    Err(match (&header["cartwheel_export"], text) {
        (format, _) if *format == FORMAT => return Ok(()),
        (Value::Number(format), _) => {
            format!("the export has format {format}, but this release reads format {FORMAT}")
        }
        (_, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..]) => {
            "the file is in UTF-16; save it as UTF-8".to_owned()
        }
        (
            _,
            [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] | [0xfd, b'7', b'z', ..] | [b'P', b'K', 3, ..],
        ) => "the file is compressed; decompress it, for example with `zcat FILE | cartwheel import -`"
            .to_owned(),
        (_, b"{") => "each JSON object must be on one line; reformat the file with `jq -c .`".to_owned(),
        (_, [b'{', ..]) if text.contains(&b'\r') => {
            "the lines end with a bare CR; expected LF or CRLF".to_owned()
        }
        _ => "expected an export header, the line that contains `cartwheel_export`".to_owned(),
    })
}
