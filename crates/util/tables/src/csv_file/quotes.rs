//! Follows the quoting of a CSV stream, for what the `csv` crate does not do: it accepts text after a closing
//! quote, counts only line feeds, and has no limits.

use super::layout::Dialect;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    CellStart,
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
    comment: Option<u8>,
    lines_to_skip: usize,
    is_at_row_start: bool,
    /// Whether a row has ended with LF or CRLF.
    has_line_feeds: bool,
    /// Whether the last byte was a CR that only ends its row if a LF follows.
    holds_return: bool,
    state: State,
    offset: u64,
    /// The number of separators outside quotes, since the owner last reset it.
    pub separators: usize,
    /// The number of rows that have ended, including empty ones.
    pub rows: u64,
    /// The offsets at which text followed a closing quote.
    strays: Vec<u64>,
}

impl Quotes {
    pub fn new(dialect: &Dialect, separator: u8) -> Self {
        Self {
            separator,
            quote: dialect.quote,
            escape: dialect.escape,
            comment: dialect.comment,
            lines_to_skip: dialect.skipped_lines,
            is_at_row_start: true,
            has_line_feeds: false,
            holds_return: false,
            state: State::CellStart,
            offset: 0,
            separators: 0,
            rows: 0,
            strays: Vec::new(),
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
            if byte == b'\r' && self.quote.is_none() && self.has_line_feeds {
                self.holds_return = true;
                continue;
            }

            // As in PostgreSQL, an escape is text unless a quote or another escape follows.
            if self.state == State::Escaped && ![self.quote, self.escape].contains(&Some(byte)) {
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
            _ => State::Unquoted,
        };
        self.offset += 1;
    }

    pub fn take_strays_before(&mut self, offset: u64) -> bool {
        self.strays.extract_if(.., |stray| *stray < offset).count() > 0
    }
}
