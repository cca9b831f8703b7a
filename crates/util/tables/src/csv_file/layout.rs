//! How a CSV file is written, and the detection of what the user has not stated.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::reader::Reader;

const SEPARATORS: [u8; 4] = *b",;\t|";

/// Titles, comments and Excel's `sep=` line can precede the header.
const ROWS_EXAMINED_MAX: usize = 101;

/// What is known about a file before it is read. The default is RFC 4180 with any usual separator.
#[derive(Clone)]
pub struct Dialect {
    /// `None` if it must be detected.
    pub separator: Option<u8>,
    /// `None` if quotes are text.
    pub quote: Option<u8>,
    /// Makes the next character of a quoted cell text.
    pub escape: Option<u8>,
    /// Whether a backslash makes the next character text, as in PostgreSQL's text format. Cells keep their escapes.
    pub has_backslash_escapes: bool,
    /// Whether a CR is text even at the end of a row. It becomes a backslash escape.
    pub keeps_returns: bool,
    /// `None` to trim them if the header has a space after each separator.
    pub spaces: Option<Spaces>,
    /// Starts a line that is ignored.
    pub comment: Option<u8>,
    /// Whether to ignore rows that [look like comments](Reader::looks_like_comment).
    pub skips_lone_comments: bool,
    pub header: Header,
    /// The number of lines at the start that are ignored.
    pub skipped_lines: usize,
}

/// What happens to the spaces around a cell, outside its quotes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Spaces {
    Keep,
    Trim,
}

/// Where the names of the columns come from.
#[derive(Clone, PartialEq, Eq)]
pub enum Header {
    InFile,
    /// The file has no header, and these are the names.
    Given(Vec<String>),
    /// The file has no header, and the names are `column0`, `column1` and so on.
    Numbered,
}

impl Default for Dialect {
    fn default() -> Self {
        Self {
            separator: None,
            quote: Some(b'"'),
            escape: None,
            has_backslash_escapes: false,
            keeps_returns: false,
            spaces: None,
            comment: None,
            skips_lone_comments: true,
            header: Header::InFile,
            skipped_lines: 0,
        }
    }
}

/// What the start of a file has shown.
#[derive(Clone, Copy)]
pub enum Layout {
    Header {
        separator: u8,
        rows_above: usize,
        /// Whether the header has a space after each separator.
        is_padded: bool,
    },
    NoHeader {
        separator: u8,
        columns: usize,
    },
}

/// How much a row looks like the header. Fields are compared in order, and the greatest score wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct HeaderScore {
    expected_names: usize,
    rows_above: Reverse<usize>,
    cells: usize,
}

/// Opens the start of a file with a separator.
type Open<'a> = &'a dyn Fn(u8) -> Result<Reader, String>;

impl Layout {
    pub fn detect(
        dialect: &Dialect,
        open: Open<'_>,
        is_expected: impl Fn(&str) -> bool,
    ) -> Result<Self, String> {
        let separators = dialect.separator.map_or(SEPARATORS.into(), |stated| vec![stated]);
        match &dialect.header {
            Header::InFile => find_header(&separators, open, is_expected),
            Header::Given(names) => find_separator(&separators, open, Some(names.len())),
            Header::Numbered => find_separator(&separators, open, None),
        }
    }

    pub const fn separator(self) -> u8 {
        let (Self::Header { separator, .. } | Self::NoHeader { separator, .. }) = self;
        separator
    }
}

/// Tries each separator on each of the first rows. The header is the first row with the most different names
/// that `is_expected` accepts.
fn find_header(
    separators: &[u8],
    open: Open<'_>,
    is_expected: impl Fn(&str) -> bool,
) -> Result<Layout, String> {
    let mut best = None;
    for &separator in separators {
        let mut reader = open(separator)?;
        for rows_above in 0..ROWS_EXAMINED_MAX {
            match reader.read_record() {
                Ok(true) => {}
                Err(error) if best.is_none() => return Err(format!("line {}: {error}", reader.line)),
                _ => break,
            }

            let names = reader.fields().map(str::trim).filter(|name| is_expected(name));
            let score = HeaderScore {
                expected_names: BTreeSet::from_iter(names.map(str::to_lowercase)).len(),
                rows_above: Reverse(rows_above),
                cells: reader.cells(),
            };
            if best.is_none_or(|(best, _)| score > best) {
                best = Some((
                    score,
                    Layout::Header {
                        separator,
                        rows_above,
                        is_padded: is_padded(&reader),
                    },
                ));
            }
        }
    }
    Ok(best.ok_or("the file is empty")?.1)
}

fn is_padded(header: &Reader) -> bool {
    let mut names = header.fields().skip(1).filter(|name| !name.is_empty()).peekable();
    names.peek().is_some() && names.all(|name| name.starts_with(' '))
}

/// Finds the separator that gives the most rows their number of `columns`, which by default is the commonest.
fn find_separator(separators: &[u8], open: Open<'_>, columns: Option<usize>) -> Result<Layout, String> {
    let mut candidates = Vec::new();
    for &separator in separators {
        candidates.push(Candidate::new(
            separator,
            &widths_of_first_rows(open(separator)?),
            columns,
        ));
    }
    candidates.sort_by_key(|candidate| Reverse(candidate.rank()));

    let best = &candidates[0];
    let is_rival = |other: &&Candidate| {
        let is_tied = other.rank() == best.rank() && best.splits && best.fitting_rows > 0;
        best.columns > 1 && (is_tied || (other.splits_all && !best.fits_all))
    };
    if let Some(rival) = candidates[1..].iter().find(is_rival) {
        let [one, other] = [best.separator, rival.separator].map(char::from);
        return Err(format!(
            "both {one:?} and {other:?} could separate the cells; give --delimiter {one:?} or --delimiter {other:?}"
        ));
    }
    Ok(Layout::NoHeader {
        separator: best.separator,
        columns: best.columns,
    })
}

/// What a separator makes of the first rows of a file without a header.
struct Candidate {
    separator: u8,
    columns: usize,
    fitting_rows: usize,
    fits_all: bool,
    /// Whether the separator occurs in some row, and in all.
    splits: bool,
    splits_all: bool,
}

impl Candidate {
    fn new(separator: u8, widths: &[usize], columns: Option<usize>) -> Self {
        let rows_with = |columns: usize| widths.iter().filter(|width| **width == columns).count();
        let commonest = widths
            .iter()
            .copied()
            .max_by_key(|width| (rows_with(*width), *width));
        let columns = columns.or(commonest).unwrap_or(1);
        Self {
            separator,
            columns,
            fitting_rows: rows_with(columns),
            fits_all: rows_with(columns) == widths.len(),
            splits: widths.iter().any(|width| *width > 1),
            splits_all: rows_with(1) == 0 && !widths.is_empty(),
        }
    }

    const fn rank(&self) -> (bool, usize, bool) {
        (self.columns > 1 && self.splits, self.fitting_rows, self.splits)
    }
}

fn widths_of_first_rows(mut reader: Reader) -> Vec<usize> {
    let mut widths = Vec::new();
    while widths.len() < ROWS_EXAMINED_MAX && reader.read_record() == Ok(true) {
        if !reader.looks_like_comment() && !reader.field(0).starts_with("sep=") {
            widths.push(reader.cells());
        }
    }
    widths
}
