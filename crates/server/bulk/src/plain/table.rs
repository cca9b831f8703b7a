//! Reads the rows of a table of text, and stops where it can be read in two ways.

use std::collections::HashSet;

use anyhow::{Error, Result, anyhow, bail, ensure};
use cartwheel_tables::csv_file::{self, Dialect, Header};
use cartwheel_tables::decoding::Source;

use super::options::{Options, RepeatedHeader};
use super::readings::{self, Doubts, has_quoted_cell};
use super::record::{Cell, Kind, NOT_UTF8, Record};
use super::{ROW_BYTES_MAX, backslashes};
use crate::input::{Input, InputFormat};

/// Only a file that comes from an export has these columns.
const EXPORT_COLUMNS: [&str; 3] = ["bucket_type", "siblings", "base64"];

pub struct Table {
    csv: csv_file::Reader,
    options: Options,
    dialect: Dialect,
    doubts: Doubts,
    /// The header as the file has it, if it has one.
    pub header: Option<Vec<u8>>,
    /// One for each of the reader's columns. One without a name gets the name that DuckDB gives it.
    names: Vec<String>,
    is_export: bool,
    rows: u64,
}

pub fn open_csv(text: Source, dialect: &Dialect, options: &Options) -> Result<csv_file::Reader, String> {
    let key_columns = [options.key_columns(|_| true), options.key_columns(|_| false)].concat();
    let is_key = |name: &str| key_columns.iter().any(|key| name.eq_ignore_ascii_case(key));
    let mut csv = csv_file::Reader::new(text, dialect, is_key)?;
    csv.set_row_bytes_max(ROW_BYTES_MAX);
    csv.keep_unnamed_columns();
    Ok(csv)
}

impl Table {
    pub fn open(input: &mut Input, options: &Options) -> Result<Self> {
        let mut dialect = options.dialect()?;
        let doubts = readings::decide(input, options, &mut dialect)?;
        let csv = open_csv(input.text()?, &dialect, options).map_err(|why| input.error_in_file(why))?;
        input.line = csv.line.max(1);
        ensure!(
            ![dialect.quote, dialect.escape, dialect.comment].contains(&Some(csv.separator())),
            "the delimiter must differ from --quote, --escape and --comment"
        );

        let named = |(index, name): (usize, &String)| match name.as_str() {
            "" => format!("column{index}"),
            name => name.to_owned(),
        };
        let names = Vec::from_iter(csv.names.iter().enumerate().map(named));
        let has_column = |wanted: &str| names.iter().any(|name| name == wanted);
        let table = Self {
            header: (dialect.header == Header::InFile).then(|| csv.text().to_vec()),
            is_export: has_column("value") && EXPORT_COLUMNS.into_iter().any(has_column),
            names,
            csv,
            options: options.clone(),
            dialect,
            doubts,
            rows: 0,
        };

        table.check_names().map_err(|why| input.error(why))?;
        if let Some(line) = table.csv.row_above_header {
            let why = format!(
                "this could be a row, but the header is in line {}; give --skip {} to ignore the lines above it, or \
                 --columns NAMES --repeated-header skip to import them",
                input.line,
                input.line - 1
            );
            return Err(input.error_at(line, why));
        }
        Ok(table)
    }

    /// Returns the next row, or as the inner error what is wrong with it. After the outer error, no further
    /// row can be trusted.
    pub fn next(&mut self, input: &mut Input) -> Result<Option<Result<Record>>> {
        loop {
            let has_row = self.csv.advance_to_any_width();
            input.line = self.csv.line;
            input.bytes_read = self.csv.bytes_read();
            if !has_row.map_err(|why| self.with_quoting_advice(&why))? {
                return Ok(None);
            }
            if self.is_end_marker() {
                let has_more = self.csv.advance_to_any_width() != Ok(false);
                ensure!(
                    !has_more,
                    r"`\.` ends the table, but more text follows; import each table from a file of its own"
                );
                return Ok(None);
            }

            self.rows += 1;
            self.check_has_one_reading()?;
            if let Err(why) = self.check_row() {
                return Ok(Some(Err(why)));
            }
            if !self.skips_as_header()? {
                return Ok(Some(self.record()));
            }
        }
    }

    /// Returns whether the row is what ends PostgreSQL's data, and cannot be a row of this table.
    fn is_end_marker(&self) -> bool {
        self.csv.text() == br"\." && (self.names.len() > 1 || self.options.format == Some(InputFormat::Text))
    }

    /// Returns the current row as the file has it.
    pub fn text(&self) -> &[u8] {
        self.csv.text()
    }

    /// Returns a sentence for each kind of text that was left out, because it cannot be a row.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.csv.omissions()
    }

    fn with_quoting_advice(&self, why: &str) -> Error {
        match self.dialect.quote {
            Some(_) if why.contains("quote") => {
                anyhow!("{why}; if quotes are text in this file, give --quote none")
            }
            None if self.dialect.has_backslash_escapes && why.contains("quote") => {
                anyhow!("the file ends inside an escape, or the row has more than {ROW_BYTES_MAX} bytes")
            }
            _ => anyhow!("{why}"),
        }
    }

    fn check_has_one_reading(&self) -> Result<()> {
        let csv = &self.csv;
        let text = csv.text();
        if !csv.is_unicode {
            return Ok(());
        }
        if self.rows == 1 && csv.cells() == 1 && csv.field(0).contains("--+--") {
            bail!(
                "the file is a table as psql shows it, which does not keep all values; write it with `psql --csv`"
            );
        }
        if self.doubts.escapes
            && csv
                .fields()
                .any(|cell| cell.contains('\\') && Some(cell) != self.options.null())
        {
            let literal = if self.dialect.quote.is_some() && text.contains(&b'"') {
                "--format csv or tsv"
            } else {
                "--format tsv"
            };
            let delimiter = if csv.separator() == b'|' {
                ", each with --delimiter '|'"
            } else {
                ""
            };
            bail!(
                "a backslash can be read in two ways; give --format text if it is PostgreSQL's escape, --format mysql \
                 if it is MySQL's, or {literal} if it is text{delimiter}"
            );
        }
        if csv.oddities.mysql_escape && self.options.format.is_none() {
            bail!(
                "an escape can be read in two ways; give --format mysql --delimiter '{}' --quote '\"' instead of \
                 --escape if the file is from MySQL, or add --format csv if the escape is text",
                char::from(csv.separator())
            );
        }
        if self.doubts.quotes && has_quoted_cell(text, csv.separator()) {
            bail!(
                "a cell begins with a quote, which can be read in two ways; give --quote none if quotes are text in \
                 this file, or --quote '\"' if they enclose cells"
            );
        }
        self.check_cells_have_one_reading()
    }

    fn check_cells_have_one_reading(&self) -> Result<()> {
        let csv = &self.csv;
        let is_unquoted_null = |(column, cell)| cell == r"\N" && !csv.has_quoted_cell(column);
        if self.doubts.nulls && !self.is_export && csv.fields().enumerate().any(is_unquoted_null) {
            let format = if self.dialect.quote.is_some() {
                "csv"
            } else {
                "tsv"
            };
            bail!(
                r"a cell is \N, which can be read in two ways; give --null '\N' if it is null, or --format {format} if it is text"
            );
        }

        let is_in_quotes = |cell: &str| {
            cell.starts_with(' ') && cell.trim_start().starts_with('"') && cell.trim_end().ends_with('"')
        };
        if csv.oddities.padded_quote
            && self.options.spaces.is_none()
            && (csv.is_long() || csv.fields().any(is_in_quotes))
        {
            bail!(
                "a quote follows a space, which can be read in two ways; give --spaces trim if the quotes enclose the \
                 cell, or --spaces keep if they are text"
            );
        }
        if csv.is_short()
            && self.options.null_padding
            && self.options.comment.is_none()
            && csv.field(0).starts_with(['#', '`'])
        {
            bail!(
                "a short row could be a comment; give --comment '{}' if it is, or --comment none if it is not",
                &csv.field(0)[..1]
            );
        }
        Ok(())
    }

    fn check_row(&self) -> Result<()> {
        let csv = &self.csv;
        ensure!(csv.is_unicode, NOT_UTF8);
        ensure!(
            !csv.oddities.stray_quote,
            "text follows a closing quote; double the quotes inside a cell, or give --escape '\\' if they follow a \
             backslash, or --quote none if all quotes are text"
        );

        let cells = csv.cells();
        let columns = csv.names.len();
        let source = match self.dialect.header {
            Header::InFile => "the header",
            Header::Given(_) => "--columns",
            Header::Numbered => "the first rows",
        };
        if csv.is_long() {
            let separator = char::from(csv.separator());
            bail!(
                "the row has {cells} cells, more than the {columns} of {source}; a cell that contains \
                 {separator:?} needs quotes"
            );
        }
        if csv.is_short() && !self.options.null_padding {
            if self.rows == 1 && self.header.is_none() {
                bail!(
                    "the first row has fewer cells than the {columns} of {source}; if it is a title, give --skip 1"
                );
            }
            bail!(
                "the row has fewer cells than the {columns} of {source}; --null-padding takes the rest for empty"
            );
        }
        Ok(())
    }

    fn skips_as_header(&self) -> Result<bool> {
        // A file that was said to have no header may have one that is spelt differently.
        let is_first = self.header.is_none() && self.rows == 1;
        let is_name = |(column, name): (usize, &String)| {
            let cell = self
                .csv
                .field(column)
                .trim_start_matches('\u{feff}')
                .trim()
                .trim_matches('"');
            name.is_empty() || cell == name || (is_first && cell.eq_ignore_ascii_case(name))
        };
        // Markdown and the shells of databases draw a line below the header.
        let is_rule = self.rows == 1
            && self.csv.fields().any(|cell| cell.contains("--"))
            && self
                .csv
                .fields()
                .all(|cell| cell.trim_matches(['-', ':', ' ']).is_empty());
        if !is_rule && !self.csv.names.iter().enumerate().all(is_name) {
            return Ok(false);
        }

        let Some(what) = self.options.repeated_header else {
            bail!(
                "the row {} the header; give --repeated-header skip if it is not data, or --repeated-header import \
                 if it is",
                if is_rule { "underlines" } else { "equals" }
            );
        };
        Ok(what == RepeatedHeader::Skip)
    }

    fn record(&self) -> Result<Record> {
        let mut cells = Vec::with_capacity(self.names.len());
        for (index, name) in self.names.iter().enumerate() {
            let field = self.csv.field(index);
            let is_padding = self.csv.names[index].is_empty() && field.is_empty();
            if is_padding || self.options.exclude.contains(name) {
                continue;
            }

            let (text, kind) = if Some(field) == self.options.null() && !self.csv.has_quoted_cell(index) {
                ("null".to_owned(), Kind::Json)
            } else if let Some(format) = self.options.format.filter(|format| format.has_escapes()) {
                let text = String::from_utf8(backslashes::unescape(field, format));
                (
                    text.map_err(|_| anyhow!("the escapes in `{name}` are not UTF-8"))?,
                    Kind::Text,
                )
            } else if self.is_export {
                (csv_file::unguarded(field).to_owned(), Kind::Text)
            } else {
                (field.to_owned(), Kind::Text)
            };
            cells.push(Cell {
                name: name.clone(),
                text,
                kind,
            });
        }
        Ok(Record { cells, json: None })
    }

    fn check_names(&self) -> Result<()> {
        ensure!(self.csv.is_unicode, NOT_UTF8);
        let has_column = |wanted: &str| self.names.iter().any(|name| name.eq_ignore_ascii_case(wanted));
        if let Some(missing) = self
            .options
            .key_columns(has_column)
            .into_iter()
            .find(|name| !has_column(name))
        {
            if has_column(&format!("\"{missing}\"")) {
                bail!("the names of the columns are in quotes; give --quote '\"'");
            }
            let headless = if self.header.is_some() {
                ", or the columns of a file without a header with --columns"
            } else {
                ""
            };
            bail!(
                "there is no column `{missing}` among {}; name the one that has the keys with --key-column{headless}",
                self.first_names()
            );
        }
        if let Some(missing) = self
            .options
            .exclude
            .iter()
            .find(|name| !self.names.contains(name))
        {
            bail!(
                "--exclude: there is no column `{missing}` among {}",
                self.first_names()
            );
        }

        let mut seen = HashSet::new();
        for name in &self.names {
            ensure!(
                seen.insert(name),
                "two columns are named {name:?}; `--skip 1 --columns NAMES` gives them other names"
            );
        }
        Ok(())
    }

    fn first_names(&self) -> String {
        const NAMES_MAX: usize = 8;

        let shown = self
            .names
            .iter()
            .take(NAMES_MAX)
            .map(|name| format!("{:?}", format!("{name:.40}")));
        let more = if self.names.len() > NAMES_MAX { ", ..." } else { "" };
        Vec::from_iter(shown).join(", ") + more
    }
}
