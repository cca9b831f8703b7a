//! Follows the quoting of a CSV stream, for what the `csv` crate does not do: it accepts text after a closing
//! quote, counts only line feeds, has no limits, and knows no spaces or backslashes outside quotes.

use super::layout::{Dialect, Spaces};

/// What RFC 4180 does not allow in a row.
#[derive(Clone, Copy, Default)]
pub struct Oddities {
    /// Text follows a closing quote, which may then have swallowed other rows.
    pub stray_quote: bool,
    /// Only spaces precede a quote in its cell.
    pub padded_quote: bool,
    /// The escape character precedes a line feed or a 0. It is read as text, whereas MySQL means an escape.
    pub mysql_escape: bool,
}

/// More than any row may have, so that a cell which keeps them is refused.
const HELD_SPACES_MAX: usize = 128 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    CellStart,
    /// After the spaces at the start of a cell.
    Padding,
    Unquoted,
    Quoted,
    /// After the escape character in a quoted cell.
    Escaped,
    /// After a quote in a quoted cell, which closes the cell unless a second quote follows.
    AfterQuote,
    /// After a carriage return that has ended a row.
    AfterReturn,
}

pub struct Quotes {
    separator: u8,
    quote: Option<u8>,
    escape: Option<u8>,
    has_backslash_escapes: bool,
    keeps_returns: bool,
    trims: bool,
    comment: Option<u8>,
    lines_to_skip: usize,
    is_at_row_start: bool,
    /// Whether a row has ended with LF or CRLF.
    has_line_feeds: bool,
    /// Whether the last byte was a CR that only ends its row if a LF follows.
    holds_return: bool,
    /// The spaces that are dropped if their cell ends after them.
    held_spaces: usize,
    is_after_backslash: bool,
    state: State,
    offset: u64,
    /// The number of separators outside quotes, since the owner last reset it.
    pub separators: usize,
    /// The number of rows that have ended, including empty ones.
    pub rows: u64,
    /// The offsets at which text followed a closing quote.
    strays: Vec<u64>,
    padded_quotes: Vec<u64>,
    mysql_escapes: Vec<u64>,
    /// The offsets of the line feeds that have become escapes.
    escaped_line_feeds: Vec<u64>,
}

impl Quotes {
    pub fn new(dialect: &Dialect, separator: u8) -> Self {
        Self {
            separator,
            quote: dialect.quote,
            escape: dialect.escape,
            has_backslash_escapes: dialect.has_backslash_escapes,
            keeps_returns: dialect.keeps_returns,
            trims: dialect.spaces == Some(Spaces::Trim),
            comment: dialect.comment,
            lines_to_skip: dialect.skipped_lines,
            is_at_row_start: true,
            has_line_feeds: dialect.has_backslash_escapes,
            holds_return: false,
            held_spaces: 0,
            is_after_backslash: false,
            state: State::CellStart,
            offset: 0,
            separators: 0,
            rows: 0,
            strays: Vec::new(),
            padded_quotes: Vec::new(),
            mysql_escapes: Vec::new(),
            escaped_line_feeds: Vec::new(),
        }
    }

    /// Scans the next bytes, and makes each row end with one line feed. Quoted cells keep their content.
    pub fn scan(&mut self, bytes: &mut Vec<u8>) {
        let mut scanned = Vec::with_capacity(bytes.len());
        for &byte in bytes.iter() {
            if self.state == State::AfterReturn {
                self.state = State::CellStart;
                if byte == b'\n' {
                    self.has_line_feeds = true;
                    continue;
                }
            }
            if self.is_skipped(byte) {
                continue;
            }

            // Without quotes to protect it, a bare CR in a file of line feeds can only be text.
            if std::mem::take(&mut self.holds_return) && byte != b'\n' {
                scanned.push(b'\r');
                self.offset += 1;
            }
            if byte == b'\r' && self.quote.is_none() && self.has_line_feeds && !self.keeps_returns {
                self.holds_return = true;
                continue;
            }

            if self.trims && self.is_trimmed(byte, &mut scanned) {
                continue;
            }
            if self.has_backslash_escapes && self.is_escaped(byte, &mut scanned) {
                continue;
            }

            // As in PostgreSQL, an escape is text unless a quote or another escape follows.
            if self.state == State::Escaped && ![self.quote, self.escape].contains(&Some(byte)) {
                if b"\n0".contains(&byte) {
                    self.mysql_escapes.push(self.offset);
                }
                scanned.extend(self.escape);
                self.offset += 1;
            }

            self.advance(byte);
            let ends_row = self.state == State::AfterReturn || (byte == b'\n' && self.state != State::Quoted);
            self.has_line_feeds |= ends_row && byte == b'\n';
            self.is_at_row_start = ends_row;
            self.rows += u64::from(ends_row);
            scanned.push(if ends_row { b'\n' } else { byte });
        }
        *bytes = scanned;
    }

    /// Returns whether `byte` is in a line to ignore. Such a line becomes an empty one, so that the others keep
    /// their numbers.
    fn is_skipped(&mut self, byte: u8) -> bool {
        if self.is_at_row_start && self.lines_to_skip == 0 && Some(byte) == self.comment {
            self.lines_to_skip = 1;
        }
        if self.lines_to_skip == 0 {
            return false;
        }

        let ends_line = byte == b'\n' || (byte == b'\r' && !self.has_line_feeds);
        self.lines_to_skip -= usize::from(ends_line);
        !ends_line
    }

    /// Returns whether `byte` is a space that is dropped, or held back.
    fn is_trimmed(&mut self, byte: u8, scanned: &mut Vec<u8>) -> bool {
        let is_padding = byte == b' ' && byte != self.separator;
        if is_padding && !matches!(self.state, State::Quoted | State::Escaped) {
            self.held_spaces = (self.held_spaces + 1).min(HELD_SPACES_MAX);
            return true;
        }

        let spaces = std::mem::take(&mut self.held_spaces);
        if self.state != State::CellStart && ![self.separator, b'\n', b'\r'].contains(&byte) {
            for _ in 0..spaces {
                self.advance(b' ');
                scanned.push(b' ');
            }
        }
        false
    }

    /// Replaces a separator, quote or line feed after a backslash by `X` and its code, which the parser takes for text.
    /// No format has that escape, but an `X` in the file is replaced too, so that none is mistaken for it.
    fn is_escaped(&mut self, byte: u8, scanned: &mut Vec<u8>) -> bool {
        let is_after_backslash = self.is_after_backslash;
        self.is_after_backslash = byte == b'\\' && !is_after_backslash;
        let is_syntax = [self.separator, b'\n', b'X'].contains(&byte) || Some(byte) == self.quote;
        if byte == b'\r' && self.keeps_returns {
            if !is_after_backslash {
                self.advance(b'\\');
                scanned.push(b'\\');
            }
        } else if !is_after_backslash || !is_syntax {
            return false;
        }

        if byte == b'\n' {
            self.escaped_line_feeds.push(self.offset);
        }
        let code = format!("X{byte:02x}");
        self.offset += code.len() as u64;
        scanned.extend(code.bytes());
        true
    }

    fn advance(&mut self, byte: u8) {
        let is_quote = Some(byte) == self.quote;
        self.state = match (self.state, byte) {
            (State::Quoted, _) if is_quote => State::AfterQuote,
            (State::Quoted, _) if Some(byte) == self.escape => State::Escaped,
            (State::Quoted | State::Escaped, _) => State::Quoted,
            (State::CellStart | State::AfterQuote, _) if is_quote => State::Quoted,
            (_, b'\r') => State::AfterReturn,
            (_, b'\n') => State::CellStart,
            _ if byte == self.separator => {
                self.separators += 1;
                State::CellStart
            }
            (State::AfterQuote, _) => {
                self.strays.push(self.offset);
                State::Unquoted
            }
            (State::CellStart | State::Padding, b' ') => State::Padding,
            (State::Padding, _) if is_quote => {
                self.padded_quotes.push(self.offset);
                State::Unquoted
            }
            _ => State::Unquoted,
        };
        self.offset += 1;
    }

    /// Returns whether the cell of `column` in a scanned `row` begins with a quote.
    pub fn has_quoted_cell(mut self, row: &[u8], column: usize) -> bool {
        for &byte in row {
            if self.separators == column {
                return Some(byte) == self.quote;
            }
            self.advance(byte);
        }
        false
    }

    pub fn take_oddities_before(&mut self, offset: u64) -> Oddities {
        Oddities {
            stray_quote: take_before(&mut self.strays, offset) > 0,
            padded_quote: take_before(&mut self.padded_quotes, offset) > 0,
            mysql_escape: take_before(&mut self.mysql_escapes, offset) > 0,
        }
    }

    pub fn take_escaped_line_feeds_before(&mut self, offset: u64) -> u64 {
        take_before(&mut self.escaped_line_feeds, offset) as u64
    }
}

fn take_before(offsets: &mut Vec<u64>, end: u64) -> usize {
    offsets
        .drain(..offsets.partition_point(|offset| *offset < end))
        .len()
}
