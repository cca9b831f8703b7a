//! Reads the rows of a CSV or TSV file, and refuses to guess where it can be read in two ways.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use anyhow::{Error, Result, anyhow, bail, ensure};
use cartwheel_tables::csv_file::{self, Dialect, Header};

use super::options::{Options, RepeatedHeader};
use super::quoting::{self, Evidence};
use super::record::{Cell, NOT_UTF8, Record};
use super::{COLUMNS, ROW_BYTES_MAX};
use crate::input::Input;

const QUOTING_OPTIONS: &str =
    "give --quote none if quotes are text in this file, or --quote '\"' if they enclose cells";

pub struct Table {
    csv: csv_file::Reader,
    options: Options,
    dialect: Dialect,
    /// The header as the file has it, if it has one.
    pub header: Option<Vec<u8>>,
    quoting: Quoting,
    rows: u64,
    /// Each guess that was made, with its first line and its number of rows.
    guesses: BTreeMap<String, (u64, u64)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    Known,
    Unknown,
    /// Unknown, but an earlier row had a quote that was text.
    Unlikely,
}

impl Table {
    pub fn open(input: &mut Input, options: &Options) -> Result<Self> {
        let dialect = options.dialect()?;
        let key_column = options.key_column();
        let is_key = |name: &str| name.eq_ignore_ascii_case(key_column);
        let mut csv = input.parse_with(|bytes| csv_file::Reader::new(bytes, &dialect, is_key))?;
        csv.set_row_bytes_max(ROW_BYTES_MAX);
        input.line = csv.line.max(1);
        ensure!(
            ![dialect.quote, dialect.escape, dialect.comment].contains(&Some(csv.separator())),
            "the delimiter must differ from --quote, --escape and --comment"
        );
        check_names(&csv, key_column, &dialect).map_err(|why| input.error(why))?;

        let header = (dialect.header == Header::InFile).then(|| csv.text().to_vec());
        let is_known = options.quote.is_some()
            || options.escape.is_some()
            || dialect.quote.is_none()
            || b",;".contains(&csv.separator())
            || header
                .as_ref()
                .is_some_and(|header| has_quoted_cell(header, csv.separator()));
        Ok(Self {
            csv,
            options: options.clone(),
            dialect,
            header,
            quoting: if is_known {
                Quoting::Known
            } else {
                Quoting::Unknown
            },
            rows: 0,
            guesses: BTreeMap::new(),
        })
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

            self.rows += 1;
            if self.quoting != Quoting::Known {
                self.check_quoting()?;
            }
            if let Err(why) = self.check_row() {
                return Ok(Some(Err(why)));
            }
            if !self.skips_as_header()? {
                self.note_doubtful_cells();
                return Ok(Some(Ok(self.record())));
            }
        }
    }

    /// Returns the current row as the file has it.
    pub fn text(&self) -> &[u8] {
        self.csv.text()
    }

    /// Returns a sentence for each guess, and for each kind of text that was left out.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let guesses = self.guesses.iter().map(|(what, (line, rows))| match rows {
            1 => format!("line {line}: {what}"),
            _ => format!("line {line} and {} more: {what}", rows - 1),
        });
        self.csv.omissions().chain(guesses)
    }

    fn note_guess(&mut self, what: String) {
        let (_, rows) = self.guesses.entry(what).or_insert((self.csv.line, 0));
        *rows += 1;
    }

    fn with_quoting_advice(&self, why: &str) -> Error {
        match self.dialect.quote {
            Some(_) if why.contains("quote") => {
                anyhow!("{why}; if quotes are text in this file, give --quote none")
            }
            _ => anyhow!("{why}"),
        }
    }

    fn check_quoting(&mut self) -> Result<()> {
        let csv = &self.csv;
        if !csv.text().contains(&b'"') {
            return Ok(());
        }
        if csv.has_stray_quote {
            bail!("text follows a closing quote; {QUOTING_OPTIONS}");
        }

        let cells = Vec::from_iter((0..csv.cells()).map(|column| csv.field(column)));
        let is_ragged = csv.is_long() || (csv.is_short() && !self.options.null_padding);
        match quoting::judge(csv.text(), &cells, csv.separator()) {
            Evidence::None => {}
            Evidence::BareQuote => self.quoting = Quoting::Unlikely,
            // With short rows allowed, the number of cells proves nothing.
            Evidence::Quoted if !is_ragged && !self.options.null_padding => {
                self.quoting = Quoting::Known;
                self.guesses.retain(|what, _| !what.contains(QUOTING_OPTIONS));
            }
            Evidence::ProbablyQuoted if self.quoting == Quoting::Unknown => {
                self.note_guess(format!("removed the quotes around a cell; {QUOTING_OPTIONS}"));
            }
            _ => bail!("a cell begins with a quote, which can be read in two ways; {QUOTING_OPTIONS}"),
        }
        Ok(())
    }

    fn check_row(&self) -> Result<()> {
        let csv = &self.csv;
        ensure!(csv.is_unicode, NOT_UTF8);
        ensure!(
            !csv.has_stray_quote,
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

    fn note_doubtful_cells(&mut self) {
        if self.csv.is_short() && self.csv.field(0).starts_with('#') {
            self.note_guess(
                "imported a short row that begins with #; give --comment '#' if it is a comment".into(),
            );
        }

        let is_padded = |column| {
            let cell = self.csv.field(column);
            cell.starts_with(' ') && cell.trim_start().starts_with('"') && cell.ends_with('"')
        };
        if self.header.is_none() && self.dialect.quote.is_some() && (1..self.csv.cells()).any(is_padded) {
            self.note_guess("kept the quotes of a cell as text, because a space precedes them".into());
        }
    }

    fn skips_as_header(&mut self) -> Result<bool> {
        // A file that was said to have no header may have one that is spelt differently.
        let is_first = self.header.is_none() && self.rows == 1;
        let mut names = self.csv.names.iter().enumerate();
        let is_header = |(column, name): (usize, &String)| {
            let cell = self.csv.field(column).trim_start_matches('\u{feff}').trim();
            name.is_empty() || cell == name || (is_first && cell.eq_ignore_ascii_case(name))
        };
        if !names.all(is_header) {
            return Ok(false);
        }

        match self.options.repeated_header {
            Some(what) => return Ok(what == RepeatedHeader::Skip),
            // As data, an export's header would have invalid details.
            None if self.csv.names == COLUMNS => bail!("the header is repeated; give --repeated-header skip"),
            None => {}
        }
        let guess = "imported a row that equals the header; give --repeated-header skip if it is not data, or \
                     --repeated-header import if it is";
        self.note_guess(guess.to_owned());
        Ok(false)
    }

    /// Returns the current row. Only a file that is, or may be, an export loses its formula guards.
    fn record(&mut self) -> Record {
        let csv = &mut self.csv;
        let is_export = csv.names == COLUMNS;
        let may_be_export =
            self.options.has_default_columns() && csv.names.iter().any(|name| name == "value");

        let mut cells = Vec::new();
        let mut omissions = BTreeSet::new();
        for (index, name) in csv.names.iter().enumerate() {
            let field = csv.field(index);
            let text = if is_export || may_be_export {
                csv_file::unguarded(field)
            } else {
                field
            };
            if text.len() < field.len() && !is_export {
                omissions
                    .insert("the apostrophe that an export puts before a formula; --value-column keeps it");
            }

            if !name.is_empty() {
                cells.push(Cell {
                    name: name.clone(),
                    text: text.to_owned(),
                    is_json: false,
                });
            } else if !text.is_empty() {
                omissions.insert("a cell whose column has no name");
            }
        }

        for what in omissions {
            csv.note_omission(what);
        }
        Record { cells, json: None }
    }
}

fn has_quoted_cell(row: &[u8], separator: u8) -> bool {
    row.split(|byte| *byte == separator)
        .any(|cell| cell.starts_with(b"\""))
}

fn check_names(csv: &csv_file::Reader, key_column: &str, dialect: &Dialect) -> Result<()> {
    const NAMES_SHOWN_MAX: usize = 8;

    ensure!(csv.is_unicode, NOT_UTF8);
    let has_column = |wanted: &str| csv.names.iter().any(|name| name.eq_ignore_ascii_case(wanted));
    if !has_column(key_column) && has_column(&format!("\"{key_column}\"")) {
        bail!("the names of the columns are in quotes; give --quote '\"'");
    }
    if !has_column(key_column) {
        let shown = csv
            .names
            .iter()
            .take(NAMES_SHOWN_MAX)
            .map(|name| format!("{:?}", format!("{name:.40}")));
        let more = if csv.names.len() > NAMES_SHOWN_MAX {
            ", ..."
        } else {
            ""
        };
        let headless = if dialect.header == Header::InFile {
            ", or the columns of a file without a header with --columns"
        } else {
            ""
        };
        bail!(
            "there is no column `{key_column}` among {}{more}; name the one that has the keys with \
             --key-column{headless}",
            Vec::from_iter(shown).join(", ")
        );
    }

    let mut seen = HashSet::new();
    for name in csv.names.iter().filter(|name| !name.is_empty()) {
        ensure!(
            seen.insert(name),
            "two columns are named {name:?}; `--skip 1 --columns NAMES` gives them other names"
        );
    }
    Ok(())
}
