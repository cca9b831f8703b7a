//! The options of `cartwheel import` that say how to read a file. Their names are those of `psql`'s `\copy`
//! and of DuckDB.

use anyhow::{Result, bail, ensure};
use cartwheel_tables::csv_file::{Dialect, Header};
use cartwheel_tables::decoding::encoding_named;
use encoding_rs::Encoding;

use super::Format;
use crate::input::Input;

const TABLES: &str = "CSV and TSV";

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum InputFormat {
    /// What `cartwheel export` writes by default.
    Export,
    /// One JSON object in each line.
    #[value(alias = "ndjson")]
    Jsonl,
    /// A table whose cells can be in quotes.
    Csv,
    /// A table with tabs between its cells, in which quotes are text.
    Tsv,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum RepeatedHeader {
    /// Leave it out, as in files that were concatenated.
    Skip,
    /// Treat it as data.
    Import,
}

/// The quote character, or `None` if quotes are text.
#[derive(Clone, Copy)]
pub struct Quote(Option<u8>);

#[derive(Clone, Default, clap::Args)]
#[group(skip)]
pub struct Options {
    /// Format of the file. By default it is detected.
    #[arg(long, help_heading = None::<&str>)]
    pub format: Option<InputFormat>,
    /// Column that has the key, if it is not `key`. The value is then the whole row, as JSON.
    ///
    /// In JSON Lines, a path such as `user.id` or `_id.$oid` names a nested field.
    #[arg(long, value_name = "NAME")]
    pub key_column: Option<String>,
    /// Column that has the value. The other columns are ignored.
    #[arg(long, value_name = "NAME")]
    pub value_column: Option<String>,
    /// Encoding of the file, such as latin1, windows-1251 or shift_jis. The default is UTF-8.
    #[arg(long, value_name = "NAME", value_parser = encoding_named)]
    pub encoding: Option<&'static Encoding>,
    /// Character between cells, or `tab`. By default a comma, semicolon, tab or bar is detected.
    #[arg(long, alias = "delim", value_name = "CHAR", value_parser = character, help_heading = TABLES)]
    pub delimiter: Option<u8>,
    /// Character around cells, or `none` if quotes are text. The default is `"`.
    #[arg(long, value_name = "CHAR", value_parser = quote, help_heading = TABLES)]
    pub quote: Option<Quote>,
    /// Character before a quote, or before itself, inside a quoted cell, such as `\`. By default the quote is doubled.
    #[arg(long, value_name = "CHAR", value_parser = character, help_heading = TABLES)]
    pub escape: Option<u8>,
    /// Ignore the lines that begin with this character. By default, only lines of one cell that begin with `#` are.
    #[arg(long, value_name = "CHAR", value_parser = character, help_heading = TABLES)]
    pub comment: Option<u8>,
    /// Names of the columns of a file without a header, with commas between them.
    #[arg(long, aliases = ["fields", "column-names"], value_name = "NAMES", value_delimiter = ',', help_heading = TABLES)]
    pub columns: Vec<String>,
    /// The file has no header. Without --columns, the names are column0, column1 and so on.
    #[arg(long, help_heading = TABLES)]
    pub no_header: bool,
    /// Ignore this many lines at the start. With --columns, `--skip 1` replaces the file's header.
    #[arg(long, value_name = "LINES", help_heading = TABLES)]
    pub skip: Option<usize>,
    /// Accept rows that end early, and take their missing cells for empty.
    #[arg(long, help_heading = TABLES)]
    pub null_padding: bool,
    /// What to do with a row that repeats the columns' names. By default it is imported, with a warning.
    #[arg(long, value_name = "WHAT", help_heading = TABLES)]
    pub repeated_header: Option<RepeatedHeader>,
}

impl Options {
    /// Returns the format of `input`, and prepares it for reading. `is_plain` is whether other options than
    /// these are for plain data.
    pub fn prepare(&self, input: &mut Input, is_plain: bool) -> Result<Format> {
        if let Some(encoding) = self.encoding {
            input.decode_from(encoding)?;
        }

        let stated = match self.format {
            Some(InputFormat::Export) => Some(Format::Export),
            Some(InputFormat::Jsonl) => Some(Format::Jsonl),
            Some(InputFormat::Csv | InputFormat::Tsv) => Some(Format::Csv),
            None => self.describes_table().then_some(Format::Csv),
        };
        let is_plain = is_plain || self.key_column.is_some() || self.value_column.is_some();
        let format = input.detect_format(stated, is_plain)?;

        if format == Format::Export && is_plain {
            bail!(
                "the file is an export, but --bucket, --rejects and the columns are for plain data; select with \
                 `export --bucket`"
            );
        }
        if format != Format::Csv && self.describes_table() {
            bail!("--delimiter, --quote, --columns and the like are only for CSV and TSV");
        }
        Ok(format)
    }

    fn describes_table(&self) -> bool {
        self.delimiter.is_some()
            || self.quote.is_some()
            || self.escape.is_some()
            || self.comment.is_some()
            || !self.columns.is_empty()
            || self.no_header
            || self.skip.is_some()
            || self.null_padding
            || self.repeated_header.is_some()
    }

    pub(super) fn key_column(&self) -> &str {
        self.key_column.as_deref().unwrap_or("key")
    }

    pub(super) const fn has_default_columns(&self) -> bool {
        self.key_column.is_none() && self.value_column.is_none()
    }

    pub(super) fn dialect(&self) -> Result<Dialect> {
        let is_tsv = self.format == Some(InputFormat::Tsv);
        let header = if !self.columns.is_empty() {
            Header::Given(self.columns.iter().map(|name| name.trim().to_owned()).collect())
        } else if self.no_header {
            Header::Numbered
        } else {
            Header::InFile
        };
        let quote = self.quote.map_or((!is_tsv).then_some(b'"'), |Quote(quote)| quote);
        let dialect = Dialect {
            separator: self.delimiter.or(is_tsv.then_some(b'\t')),
            quote,
            escape: self.escape.filter(|escape| Some(*escape) != quote),
            comment: self.comment,
            header,
            skipped_lines: self.skip.unwrap_or(0),
        };

        ensure!(
            self.escape.is_none() || quote.is_some(),
            "--escape applies to quoted cells, but quotes are text here"
        );
        Ok(dialect)
    }
}

fn character(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | br"\t" => Ok(b'\t'),
        br"\\" => Ok(b'\\'),
        [byte] if !b"\r\n".contains(byte) => Ok(*byte),
        _ => Err("expected one ASCII character"),
    }
}

fn quote(text: &str) -> Result<Quote, &'static str> {
    if text.is_empty() || text.eq_ignore_ascii_case("none") {
        return Ok(Quote(None));
    }
    let quote = character(text).map_err(|_| "expected one ASCII character, or `none`")?;
    Ok(Quote(Some(quote)))
}
