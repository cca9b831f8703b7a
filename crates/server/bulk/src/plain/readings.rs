//! Finds out whether the quotes and backslashes of a table are syntax or text.
//!
//! Between tabs or bars, spreadsheets and pandas quote cells, PostgreSQL and MySQL escape with backslashes, and `cut`,
//! GeoNames and IMDb do neither. A reading is ruled out if none of its writers could have produced the file.

use std::io::{BufReader, Read};

use anyhow::Result;
use cartwheel_tables::csv_file::{self, Dialect};

use super::table::open_csv;
use super::{Options, backslashes};
use crate::input::{Input, InputFormat};

/// What remains undecided. The import stops at the first row on which such readings differ.
#[derive(Clone, Copy, Default)]
pub struct Doubts {
    pub quotes: bool,
    pub escapes: bool,
    /// Whether a cell of `\N` may be null.
    pub nulls: bool,
}

/// Changes `dialect` if the file rules it out.
pub fn decide(input: &mut Input, options: &Options, dialect: &mut Dialect) -> Result<Doubts> {
    match options.format {
        Some(InputFormat::Mysql) => return decide_for_mysql(input, options, dialect),
        Some(_) => return Ok(Doubts::default()),
        None => {}
    }
    let only_nulls = Doubts {
        nulls: options.null.is_none(),
        ..Doubts::default()
    };

    let preview = input.preview()?;
    // An error in the header comes up again when the file is read.
    let Ok(mut csv) = open_csv(preview.text, dialect, options) else {
        return Ok(only_nulls);
    };
    let separator = csv.separator();
    let has_stated_quotes = (options.quote.is_some() || options.escape.is_some()) && dialect.quote.is_some();
    let has_quoted_header = dialect.quote.is_some() && has_quoted_cell(csv.text(), separator);
    if !b"\t|".contains(&separator) || has_stated_quotes || has_quoted_header {
        return Ok(only_nulls);
    }

    let mut quotes = false;
    if dialect.quote.is_some() && contains_quote(input)? {
        let fits_quoted = fits(&mut csv, options, preview.is_whole);
        let unquoted = Dialect {
            quote: None,
            separator: Some(separator),
            ..dialect.clone()
        };
        let csv = open_csv(input.preview()?.text, &unquoted, options);
        let fits_unquoted = csv.is_ok_and(|mut csv| fits(&mut csv, options, preview.is_whole));

        match (fits_quoted, fits_unquoted) {
            (true, false) => return Ok(only_nulls),
            (false, true) => *dialect = unquoted,
            _ => quotes = true,
        }
    }

    Ok(Doubts {
        quotes: quotes || (dialect.quote.is_some() && !preview.is_whole),
        escapes: backslashes::could_all_be_escapes(BufReader::new(input.preview()?.text), separator),
        ..only_nulls
    })
}

fn decide_for_mysql(input: &mut Input, options: &Options, dialect: &mut Dialect) -> Result<Doubts> {
    dialect.keeps_returns =
        backslashes::has_bare_line_feed(BufReader::new(input.preview()?.text), dialect.quote);

    // MySQL encloses all text or none, and by default writes tabs without quotes.
    let may_be_enclosed = open_csv(input.preview()?.text, dialect, options).is_ok_and(|mut csv| {
        let separator = csv.separator();
        separator != b'\t'
            || (csv.advance_to_any_width() == Ok(true) && has_quoted_cell(csv.text(), separator))
    });
    Ok(Doubts {
        quotes: options.quote.is_none() && may_be_enclosed,
        ..Doubts::default()
    })
}

pub fn has_quoted_cell(row: &[u8], separator: u8) -> bool {
    row.split(|byte| *byte == separator)
        .any(|cell| cell.starts_with(b"\""))
}

fn contains_quote(input: &mut Input) -> Result<bool> {
    let mut bytes = BufReader::new(input.preview()?.text)
        .bytes()
        .map_while(Result::ok);
    Ok(bytes.any(|byte| byte == b'"'))
}

/// Returns whether all rows are valid. The last of a file that is not whole may end inside its quotes.
fn fits(csv: &mut csv_file::Reader, options: &Options, is_whole: bool) -> bool {
    loop {
        match csv.advance_to_any_width() {
            Ok(true) if csv.oddities.stray_quote || csv.is_long() => return false,
            Ok(true) if csv.is_short() && !options.null_padding => return false,
            Ok(true) => {}
            Ok(false) => return true,
            Err(_) => return !is_whole,
        }
    }
}
