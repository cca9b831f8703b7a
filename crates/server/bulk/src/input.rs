//! The file or pipe that `cartwheel import` reads.

mod format;
pub(crate) mod parts;

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, IsTerminal, Read, Seek, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Error, Result, anyhow, bail};
use cartwheel_node::data::LINE_BYTES_MAX;
use cartwheel_riak::shorten;
use cartwheel_tables::decoding::{Source, decoded};
use cartwheel_tables::signature;
use encoding_rs::{Encoding, UTF_8};

pub use self::format::InputFormat;

const BUFFER_BYTES: usize = 256 << 10;
/// How much of a pipe can be read twice.
const PREVIEW_BYTES_MAX: usize = 8 << 20;

pub struct Input {
    file: Arc<File>,
    /// Where the content of a regular file starts. `None` for a pipe.
    start: Option<u64>,
    /// The bytes of a pipe that were read early.
    ahead: Vec<u8>,
    lines: Option<BufReader<Source>>,
    pub(crate) path: PathBuf,
    name: String,
    /// The files of a folder, of which `file` is the first. Empty for any other input.
    pub(crate) parts: Vec<PathBuf>,
    pub(crate) encoding: Option<&'static Encoding>,
    /// The size of the file, if it is known.
    pub size: Option<u64>,
    pub bytes_read: u64,
    /// The number of the last line that was read.
    pub line: u64,
    /// What `line` counts: `line`, or `row` in a format that has no lines.
    pub unit: &'static str,
    pub(crate) line_bytes_max: usize,
}

/// The text of a file, or as much of it as can be read twice.
pub(crate) struct Preview {
    pub text: Source,
    pub is_whole: bool,
}

/// Reads a file without moving the position of other readers.
struct ReadAt(Arc<File>, u64);

impl Read for ReadAt {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Self(file, offset) = self;
        let bytes = file.read_at(buffer, *offset)?;
        *offset += bytes as u64;
        Ok(bytes)
    }
}

impl Input {
    pub fn open(path: &Path) -> Result<Self> {
        if path.is_dir() && !is_standard_stream(path) {
            return Self::of_folder(path);
        }
        let (file, name) = if is_standard_stream(path) {
            if io::stdin().is_terminal() {
                bail!("specify a file, or pipe an export into `-`");
            }
            let stdin = io::stdin().as_fd().try_clone_to_owned().map(File::from);
            (stdin, "standard input".to_owned())
        } else {
            (File::open(path), path.display().to_string())
        };
        let mut file = file.map_err(|error| anyhow!("{name}: cannot read: {error}"))?;

        let metadata = file.metadata().ok().filter(std::fs::Metadata::is_file);
        Ok(Self {
            start: metadata.as_ref().and_then(|_| file.stream_position().ok()),
            path: path.to_owned(),
            size: metadata.map(|found| found.len()),
            ..Self::of_pipe(file, name)
        })
    }

    fn of_folder(dir: &Path) -> Result<Self> {
        let parts = parts::find(dir)?;
        let name = dir.display().to_string();
        let mut size = 0;
        for part in &parts {
            let mut input = Self::open(part)?;
            if !signature::is_parquet(&input.peek(format::START_BYTES_MAX)?) {
                bail!(
                    "{name} is not a backup, nor a folder of Parquet files, because it has {}",
                    part.display()
                );
            }
            size += input.size.unwrap_or(0);
        }

        let Some(first) = parts.first() else {
            bail!("{name} is not a backup, and has no Parquet files");
        };
        Ok(Self {
            name,
            size: Some(size),
            parts: parts.clone(),
            ..Self::open(first)?
        })
    }

    pub fn of_pipe(pipe: File, name: String) -> Self {
        Self {
            start: None,
            file: Arc::new(pipe),
            ahead: Vec::new(),
            lines: None,
            path: PathBuf::new(),
            name,
            parts: Vec::new(),
            encoding: None,
            size: None,
            bytes_read: 0,
            line: 0,
            unit: "line",
            line_bytes_max: LINE_BYTES_MAX,
        }
    }

    /// Returns a second reader. Call this before reading.
    pub(crate) fn duplicate(&mut self) -> Result<Self> {
        self.make_regular()?;
        Ok(Self {
            file: Arc::clone(&self.file),
            ahead: Vec::new(),
            lines: None,
            path: self.path.clone(),
            name: self.name.clone(),
            parts: self.parts.clone(),
            ..*self
        })
    }

    /// Returns a file that can be read in any order. Call this before reading.
    pub(crate) fn seekable(&mut self) -> Result<File> {
        self.make_regular()?;
        self.file.try_clone().map_err(|error| self.unreadable(&error))
    }

    /// Copies a pipe into a temporary file.
    fn make_regular(&mut self) -> Result<()> {
        if self.start.is_some() {
            return Ok(());
        }
        let copy = || -> io::Result<(File, u64)> {
            let mut copy = tempfile::tempfile()?;
            copy.write_all(&self.ahead)?;
            let rest = io::copy(&mut &*self.file, &mut copy)?;
            Ok((copy, self.ahead.len() as u64 + rest))
        };
        let (copy, size) = copy().map_err(|error| {
            anyhow!(
                "{}: cannot copy it to a temporary file: {error}; give a file, or set TMPDIR",
                self.name
            )
        })?;

        self.file = Arc::new(copy);
        self.start = Some(0);
        self.size = Some(size);
        self.ahead = Vec::new();
        Ok(())
    }

    /// Returns the first bytes, and leaves them to be read.
    fn peek(&mut self, count: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let read = if let Some(start) = self.start {
            ReadAt(Arc::clone(&self.file), start)
                .take(count as u64)
                .read_to_end(&mut bytes)
        } else {
            let missing = count.saturating_sub(self.ahead.len());
            let read = (&*self.file).take(missing as u64).read_to_end(&mut self.ahead);
            bytes.extend(self.ahead.iter().take(count));
            read
        };
        read.map_err(|error| self.unreadable(&error))?;
        Ok(bytes)
    }

    fn decode(&self, bytes: impl Read + Send + 'static) -> Result<Source> {
        decoded(Box::new(bytes), self.encoding.unwrap_or(UTF_8)).map_err(|error| self.unreadable(&error))
    }

    fn decode_all(&self, bytes: Vec<u8>) -> Result<Vec<u8>> {
        let mut text = Vec::new();
        self.decode(Cursor::new(bytes))?.read_to_end(&mut text)?;
        Ok(text)
    }

    /// Returns the file in UTF-8. A pipe can be read only once.
    pub(crate) fn text(&mut self) -> Result<Source> {
        match self.start {
            Some(start) => self.decode(ReadAt(Arc::clone(&self.file), start)),
            None => {
                let ahead = Cursor::new(std::mem::take(&mut self.ahead));
                self.decode(ahead.chain(Arc::clone(&self.file)))
            }
        }
    }

    /// Returns whole lines from the start. Call this before reading.
    pub(crate) fn preview(&mut self) -> Result<Preview> {
        if self.start.is_some() {
            return Ok(Preview {
                text: self.text()?,
                is_whole: true,
            });
        }

        let bytes = self.peek(PREVIEW_BYTES_MAX)?;
        let is_whole = bytes.len() < PREVIEW_BYTES_MAX;
        let mut text = self.decode_all(bytes)?;
        if !is_whole {
            text.truncate(text.iter().rposition(|byte| *byte == b'\n').unwrap_or(text.len()));
        }
        Ok(Preview {
            text: Box::new(Cursor::new(text)),
            is_whole,
        })
    }

    /// Returns the next line that is not blank.
    pub fn next_line(&mut self) -> Result<Option<Vec<u8>>> {
        let lines = match self.lines.take() {
            Some(lines) => lines,
            None => self.buffered_text()?,
        };
        let lines = self.lines.insert(lines);
        loop {
            let mut bytes = Vec::new();
            let read = lines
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

    pub(crate) fn buffered_text(&mut self) -> Result<BufReader<Source>> {
        Ok(BufReader::with_capacity(BUFFER_BYTES, self.text()?))
    }

    fn unreadable(&self, error: &io::Error) -> Error {
        self.error_in_file(format!("cannot read: {error}"))
    }

    pub(crate) fn error_in_file(&self, why: impl Display) -> Error {
        anyhow!("{}: {why}", self.name)
    }

    /// Returns a message about the last line that was read.
    pub fn error(&self, why: impl Display) -> Error {
        self.error_at(self.line, why)
    }

    pub fn error_at(&self, line: u64, why: impl Display) -> Error {
        anyhow!(
            "{}, {} {line}: {}",
            self.name,
            self.unit,
            shorten(why.to_string())
        )
    }
}

pub fn is_standard_stream(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Concatenated files have a byte order mark in later lines too.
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
        anyhow!(
            "invalid JSON at column {}; if a line has several objects, give --format json",
            error.column()
        )
    }
}
