//! The export file format. Each line is a JSON object: first the header, then the properties, then the keys,
//! and finally the key count.

mod previous;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, bail, ensure};
use cartwheel_bulk::input::{Input, is_standard_stream, json_error};
use cartwheel_bulk::json::{check_export_line, decode_key, encode_key};
use cartwheel_bulk::plain::{self, Format};
use cartwheel_cli::files::{
    Readers, cannot_write, check_format, directory, is_replaceable, open_in_place, resolve_links, sync,
    temporary_for,
};
use cartwheel_core::version::Siblings;
use cartwheel_node::data::{KeyLine, PropsLine};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::TempPath;

pub use self::previous::Source;
use self::previous::{Contents, replace_and_keep, why_keep};
use super::pages::Scope;
use crate::common::duration::moment_us;

const FORMAT: u64 = 1;
const BUFFER_BYTES: usize = 256 << 10;

/// When a backup was copied, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Serialize)]
pub struct CopyTimes {
    pub began_ms: u64,
    /// Not recorded by earlier releases.
    pub ended_ms: Option<u64>,
}

/// How recent the contents of an export are, as its trailer states.
#[derive(Default, Serialize, Deserialize)]
pub struct Times {
    /// The latest time at which keys are known to have been read from the cluster.
    pub copied_until_ms: Option<u64>,
    /// The latest delete of a key that the file lacks. Only known for backups, since listings skip tombstones.
    pub last_deleted_us: Option<u64>,
}

/// Returns the time of the latest version in `state`, or 0 if it has none.
pub fn last_written_us(state: &Siblings) -> u64 {
    state
        .versions()
        .iter()
        .map(|version| version.written_at.0)
        .max()
        .unwrap_or(0)
}

pub struct Writer {
    out: BufWriter<File>,
    path: PathBuf,
    /// Replaces `path` once it is complete, and is deleted otherwise.
    temporary: Option<TempPath>,
    source: Option<Source>,
    pub bytes: u64,
    pub format: Format,
    /// Whether the source is known to have lost keys.
    pub has_lost_data: bool,
}

/// A complete file.
#[derive(Default)]
pub struct Written {
    pub bytes: u64,
    /// Where the file that it has replaced is now, and why it may be the better one.
    pub previous: Option<(PathBuf, &'static str)>,
    /// Whether the file system has ignored the file's mode.
    pub is_readable_by_others: bool,
    /// Why the new name may not survive a crash.
    pub sync_error: Option<io::Error>,
}

impl Writer {
    pub fn create(path: &Path, format: Option<Format>) -> Result<Self> {
        let is_csv = path
            .extension()
            .is_some_and(|extension| extension.eq_ignore_ascii_case("csv"));
        let format = format.unwrap_or(if is_csv { Format::Csv } else { Format::Export });
        check_format(path, if format == Format::Csv { "csv" } else { "jsonl" }).map_err(|why| {
            anyhow!("{why}; to compress or convert, use a pipe: cartwheel export - | gzip > FILE")
        })?;

        let (file, temporary) = Self::open(path).map_err(|error| cannot_write(path, &error))?;
        Ok(Self {
            path: path.to_owned(),
            temporary,
            format,
            ..Self::of_pipe(file)
        })
    }

    pub fn of_pipe(pipe: File) -> Self {
        Self {
            out: BufWriter::with_capacity(BUFFER_BYTES, pipe),
            path: "-".into(),
            temporary: None,
            source: None,
            bytes: 0,
            format: Format::Export,
            has_lost_data: false,
        }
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

    pub fn begin(
        &mut self,
        source: Source,
        scope: &Scope,
        backup: Option<CopyTimes>,
        props: &[PropsLine],
    ) -> Result<()> {
        let Source { cluster, identity } = self.source.insert(source).clone();
        if self.format == Format::Csv {
            let header = cartwheel_tables::csv_file::line(plain::COLUMNS.map(String::from));
            return self.write_bytes(&header);
        }

        let began = humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string();
        let mut header =
            json!({ "cartwheel_export": FORMAT, "cluster": cluster, "began": began, "scope": scope });
        if let Some(identity) = identity {
            header["identity"] = json!(identity);
        }
        if let Some(backup) = backup {
            header["backup"] = json!(backup);
        }

        self.write_export_line(&header)?;
        for line in props {
            self.write_export_line(line)?;
        }
        Ok(())
    }

    pub fn write_key(&mut self, line: &KeyLine) -> Result<()> {
        if self.format == Format::Export {
            self.write_bytes(&encode_key(line))?;
            return self.write_bytes(b"\n");
        }
        let (key, state) = line.decode()?;
        self.write_bytes(&plain::lines(&key, &state, self.format)?)
    }

    /// Does nothing if the file has a plain format.
    fn write_export_line(&mut self, line: &impl Serialize) -> Result<()> {
        if self.format != Format::Export {
            return Ok(());
        }
        self.write_bytes(&serde_json::to_vec(line).expect("lines serialize to JSON"))?;
        self.write_bytes(b"\n")
    }

    pub fn write_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        self.bytes += bytes.len() as u64;
        self.out
            .write_all(bytes)
            .map_err(|error| cannot_write(&self.path, &error))
    }

    /// Writes the trailer, and makes the file durable. Without `force`, a file that may be better is kept.
    pub fn finish(mut self, keys: u64, times: &Times, doubts: &[String], force: bool) -> Result<Written> {
        let mut trailer = json!({ "exported_keys": keys, "times": times });
        if !doubts.is_empty() {
            trailer["doubts"] = json!(doubts);
        }
        if self.has_lost_data {
            trailer["data_lost"] = json!(true);
        }
        self.write_export_line(&trailer)?;

        let new = Contents {
            bytes: self.bytes,
            source: self.source.take(),
            keys: Some(keys),
            copied_until_ms: times.copied_until_ms,
            has_doubts: !doubts.is_empty(),
        };
        self.persist(&new, force)
            .map_err(|error| cannot_write(&self.path, &error))
    }

    /// After an error, `path` is as it was, unless it is written in place.
    fn persist(&mut self, new: &Contents, force: bool) -> io::Result<Written> {
        self.out.flush()?;
        let mut written = Written {
            bytes: self.bytes,
            ..Written::default()
        };
        let Some(temporary) = self.temporary.take() else {
            return Ok(written);
        };
        sync(self.out.get_ref())?;
        written.is_readable_by_others = self.out.get_ref().metadata()?.mode() & 0o044 != 0;

        let path = resolve_links(&self.path);
        match why_keep(&path, new) {
            Some(why) if !force => written.previous = Some((replace_and_keep(temporary, &path)?, why)),
            _ => temporary.persist(&path)?,
        }

        // A folder for dropping files cannot be opened.
        written.sync_error = File::open(directory(&path)).ok().and_then(|dir| sync(&dir).err());
        Ok(written)
    }
}

pub enum Line {
    Props(PropsLine),
    Key(KeyLine),
}

pub struct Reader {
    pub input: Input,
    /// The scopes of the exports so far. Earlier releases state none.
    pub scopes: Vec<Scope>,
    /// The latest times of the exports that have been read to their end.
    pub times: Times,
    /// Why those exports may lack keys.
    pub doubts: Vec<String>,
    /// Whether the source of one of them is known to have lost keys.
    pub has_lost_data: bool,
    /// When the current export began.
    began_ms: Option<u64>,
    /// The number of keys since the header, or `None` if a header must come next. Exports can be
    /// concatenated.
    keys: Option<u64>,
}

impl Reader {
    pub fn new(input: Input) -> Self {
        Self {
            input,
            scopes: Vec::new(),
            times: Times::default(),
            doubts: Vec::new(),
            has_lost_data: false,
            began_ms: None,
            keys: None,
        }
    }

    /// Returns `None` at the end of a complete file.
    pub fn next(&mut self) -> Result<Option<Line>> {
        while let Some(text) = self.input.next_line().map_err(|why| self.input.error(why))? {
            if let Some(line) = self.parse(&text).map_err(|why| self.input.error(why))? {
                return Ok(Some(line));
            }
        }

        if self.keys.is_some() {
            let why = "the file is truncated: it ends without `exported_keys`";
            return Err(self.input.error(why));
        }
        Ok(None)
    }

    /// Parses one line. Returns `None` for the header and the trailer.
    fn parse(&mut self, text: &[u8]) -> Result<Option<Line>> {
        check_export_line(text)?;
        let Some(keys) = self.keys else {
            let header = parse_header(text)?;
            if let Ok(scope) = Scope::deserialize(&header["scope"]) {
                self.scopes.push(scope);
            }
            self.began_ms = header["began"]
                .as_str()
                .and_then(|text| moment_us(text).ok())
                .map(|us| us / 1_000);
            self.keys = Some(0);
            return Ok(None);
        };

        if let Ok(line) = decode_key(text) {
            self.keys = Some(keys + 1);
            return Ok(Some(Line::Key(line)));
        }

        let value: Value = serde_json::from_slice(text).map_err(|error| json_error(&error))?;
        ensure!(value.is_object(), "expected a JSON object");
        if value.get("cartwheel_export").is_some() {
            bail!("another export starts here, so the previous one is truncated");
        }

        if let Some(exported) = value.get("exported_keys") {
            self.keys = None;
            ensure!(
                *exported == keys,
                "`exported_keys` is {exported}, but there were {keys}; correct it if you have edited the file"
            );
            self.add_times(&value);
            self.has_lost_data |= value["data_lost"] == true;
            self.doubts
                .extend(Vec::<String>::deserialize(&value["doubts"]).unwrap_or_default());
            return Ok(None);
        }

        if value.get("props").is_some() {
            return Ok(Some(Line::Props(serde_json::from_value(value)?)));
        }
        self.keys = Some(keys + 1);
        Ok(Some(Line::Key(serde_json::from_value(value)?)))
    }

    fn add_times(&mut self, trailer: &Value) {
        // Earlier releases only state when the export began.
        let times = Times::deserialize(&trailer["times"]).unwrap_or(Times {
            copied_until_ms: self.began_ms,
            last_deleted_us: None,
        });
        self.times.copied_until_ms = self.times.copied_until_ms.max(times.copied_until_ms);
        self.times.last_deleted_us = self.times.last_deleted_us.max(times.last_deleted_us);
    }
}

fn parse_header(text: &[u8]) -> Result<Value> {
    let header: Value = serde_json::from_slice(text).unwrap_or_default();
    match &header["cartwheel_export"] {
        format if *format == FORMAT => Ok(header),
        Value::Number(format) => Err(anyhow!(
            "the export has format {format}, but this release reads format {FORMAT}"
        )),
        _ => Err(anyhow!(
            "expected an export header, the line that contains `cartwheel_export`"
        )),
    }
}
