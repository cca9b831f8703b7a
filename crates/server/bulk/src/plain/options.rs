//! The options of `cartwheel import` that say how to read a file. Their names are those of `psql`'s `\copy`
//! and of DuckDB.

use anyhow::{Result, bail, ensure};
use cartwheel_tables::csv_file::{self, Dialect, Header};
use encoding_rs::Encoding;

use crate::input::{Input, InputFormat};

const TABLES: &str = "Tables of text";

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum RepeatedKey {
    /// Import the first row of each key.
    First,
    /// Import the last row of each key, as for a log of changes.
    Last,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Spaces {
    /// They are part of the cell, and so are quotes after them.
    Keep,
    /// Remove them, unless they are inside quotes.
    Trim,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum RepeatedHeader {
    /// Leave it out, as in files that were concatenated.
    Skip,
    /// Treat it as data.
    Import,
}

/// The character that has some role, or `None` if none has it.
#[derive(Clone, Copy)]
pub struct Role(Option<u8>);

#[derive(Clone, Default, clap::Args)]
#[group(skip)]
pub struct Options {
    /// Format of the file. By default it is detected.
    #[arg(long, help_heading = None::<&str>)]
    pub format: Option<InputFormat>,
    /// Column that has the key, if it is not `key`. The value is then the whole row, as JSON.
    ///
    /// Name several columns with commas between them, or repeat the option. In JSON and Parquet, a path such as
    /// `user.id` or `_id.$oid` names a nested field.
    #[arg(long, value_name = "NAMES")]
    pub key_column: Vec<String>,
    /// Text between the cells of a key that has several columns. The default is `:`.
    #[arg(
        long,
        value_name = "TEXT",
        requires = "key_column",
        allow_hyphen_values = true
    )]
    pub key_separator: Option<String>,
    /// Which of the different rows that have the same key to import. By default the import stops.
    #[arg(long, value_name = "WHICH")]
    pub repeated_key: Option<RepeatedKey>,
    /// Column that has the value. The other columns are ignored.
    #[arg(long, value_name = "NAME")]
    pub value_column: Option<String>,
    /// Encoding of the file, by a name that browsers know, such as latin1 or shift_jis. The default is UTF-8.
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    pub encoding: Option<&'static Encoding>,
    /// Character between cells, or `tab`. By default a comma, semicolon, tab or bar is detected.
    #[arg(long, alias = "delim", value_name = "CHAR", value_parser = character, help_heading = TABLES)]
    pub delimiter: Option<u8>,
    /// Character around cells, or `none` if quotes are text. The default is `"`.
    #[arg(long, value_name = "CHAR", value_parser = role, help_heading = TABLES)]
    pub quote: Option<Role>,
    /// Character before a quote, or before itself, inside a quoted cell, such as `\`. By default the quote is doubled.
    #[arg(long, value_name = "CHAR", value_parser = character, help_heading = TABLES)]
    pub escape: Option<u8>,
    /// Ignore the lines that begin with this character, or `none`. By default, only lines of one cell that begin with `#` are.
    #[arg(long, value_name = "CHAR", value_parser = role, help_heading = TABLES)]
    pub comment: Option<Role>,
    /// Text of a cell that stands for null, such as `\N` or NA. By default every cell is text.
    #[arg(long, alias = "nullstr", value_name = "TEXT", allow_hyphen_values = true, help_heading = TABLES)]
    pub null: Option<String>,
    /// What to do with the spaces around cells. By default they are kept, unless the header has them too.
    #[arg(long, value_name = "WHAT", help_heading = TABLES)]
    pub spaces: Option<Spaces>,
    /// Columns to leave out, with commas between them.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = TABLES)]
    pub exclude: Vec<String>,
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
    /// What to do with a row that repeats or underlines the columns' names. By default the import stops.
    #[arg(long, value_name = "WHAT", help_heading = TABLES)]
    pub repeated_header: Option<RepeatedHeader>,
}

impl Options {
    /// Returns the format of `input`, and prepares it for reading. `is_plain` is whether other options than
    /// these are for plain data.
    pub fn prepare(&self, input: &mut Input, is_plain: bool) -> Result<InputFormat> {
        input.encoding = self.encoding;
        // A header does not look like JSON, but a title or a row can.
        let may_start_with_json =
            !self.columns.is_empty() || self.no_header || self.skip.is_some() || self.comment.is_some();
        let stated = self.format.or(may_start_with_json.then_some(InputFormat::Csv));
        let is_plain =
            is_plain || !self.has_default_columns() || self.repeated_key.is_some() || self.describes_table();
        let format = input.detect_format(stated, is_plain)?;

        if format == InputFormat::Export && is_plain {
            bail!(
                "the file is an export, but --bucket, --rejects and the columns are for plain data; select with \
                 `export --bucket`"
            );
        }
        if !format.is_table() && self.describes_table() {
            bail!(
                "--delimiter, --null, --exclude and the like are only for tables of text, not for JSON or Parquet"
            );
        }
        Ok(format)
    }

    fn describes_table(&self) -> bool {
        self.delimiter.is_some()
            || self.quote.is_some()
            || self.escape.is_some()
            || self.comment.is_some()
            || self.null.is_some()
            || self.spaces.is_some()
            || !self.exclude.is_empty()
            || !self.columns.is_empty()
            || self.no_header
            || self.skip.is_some()
            || self.null_padding
            || self.repeated_header.is_some()
    }

    /// Returns the columns of the key. A comma separates two, unless a column has the whole name.
    pub(super) fn key_columns(&self, is_column: impl Fn(&str) -> bool) -> Vec<&str> {
        let mut columns = Vec::new();
        for name in &self.key_column {
            if name.contains(',') && !is_column(name) {
                columns.extend(name.split(',').map(str::trim));
            } else {
                columns.push(name.as_str());
            }
        }
        if columns.is_empty() { vec!["key"] } else { columns }
    }

    /// Returns whether the key or the value may come from `column`, or from a field in it.
    pub(super) fn needs(&self, column: &str) -> bool {
        let Some(value) = &self.value_column else {
            return true;
        };
        let mut paths = [
            self.key_columns(|_| true),
            self.key_columns(|_| false),
            vec![value],
        ]
        .into_iter()
        .flatten();
        paths.any(|path| {
            path.to_lowercase().starts_with(&column.to_lowercase())
                && matches!(path.as_bytes().get(column.len()), None | Some(b'.'))
        })
    }

    pub(super) fn key_separator(&self) -> &str {
        self.key_separator.as_deref().unwrap_or(":")
    }

    pub(super) const fn has_default_columns(&self) -> bool {
        self.key_column.is_empty() && self.value_column.is_none()
    }

    pub(super) fn null(&self) -> Option<&str> {
        let default = self.format.is_some_and(InputFormat::has_escapes).then_some(r"\N");
        self.null.as_deref().or(default)
    }

    pub(super) fn dialect(&self) -> Result<Dialect> {
        let is_text = self.format.is_some_and(InputFormat::has_escapes);
        let is_tsv = is_text || self.format == Some(InputFormat::Tsv);
        let header = if !self.columns.is_empty() {
            Header::Given(self.columns.iter().map(|name| name.trim().to_owned()).collect())
        } else if self.no_header {
            Header::Numbered
        } else {
            Header::InFile
        };
        let quote = self.quote.map_or((!is_tsv).then_some(b'"'), |Role(quote)| quote);
        let dialect = Dialect {
            separator: self.delimiter.or(is_tsv.then_some(b'\t')),
            quote,
            escape: self.escape.filter(|escape| Some(*escape) != quote),
            has_backslash_escapes: is_text,
            keeps_returns: false,
            spaces: self.spaces.map(|spaces| match spaces {
                Spaces::Keep => csv_file::Spaces::Keep,
                Spaces::Trim => csv_file::Spaces::Trim,
            }),
            comment: self.comment.and_then(|Role(comment)| comment),
            // With short rows allowed, such a line could be a row.
            skips_lone_comments: self.comment.is_none() && !self.null_padding,
            header,
            skipped_lines: self.skip.unwrap_or(0),
        };

        ensure!(
            self.escape.is_none() || quote.is_some(),
            "--escape applies to quoted cells, but quotes are text here"
        );
        ensure!(
            self.format != Some(InputFormat::Text) || quote.is_none(),
            "this format has no quotes; for quoted cells, give --format csv"
        );
        ensure!(
            !is_text || self.escape.is_none(),
            "this format has its own escapes; omit --escape"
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

fn role(text: &str) -> Result<Role, &'static str> {
    if text.is_empty() || text.eq_ignore_ascii_case("none") {
        return Ok(Role(None));
    }
    let byte = character(text).map_err(|_| "expected one ASCII character, or `none`")?;
    Ok(Role(Some(byte)))
}

fn encoding(label: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or("expected a name such as latin1, windows-1251, shift_jis, gbk or utf-16le")
}
