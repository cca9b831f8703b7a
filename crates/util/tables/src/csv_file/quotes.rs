//! Follows the quoting of a CSV stream, for what the `csv` crate does not do: it accepts text after a closing
//! quote, counts only line feeds, and has no limits.

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    CellStart,
    Unquoted,
    Quoted,
    /// After a quote in a quoted cell, which closes the cell unless a second quote follows.
    AfterQuote,
    /// After a carriage return that has ended a row.
    AfterReturn,
}

pub struct Quotes {
    separator: u8,
    state: State,
    offset: u64,
    /// The number of separators outside quotes, since the owner last reset it.
    pub separators: usize,
    /// The offsets at which text followed a closing quote.
    strays: Vec<u64>,
}

impl Quotes {
    pub fn new(separator: u8) -> Self {
        Self {
            separator,
            state: State::CellStart,
            offset: 0,
            separators: 0,
            strays: Vec::new(),
        }
    }

    /// Scans the next bytes, and makes each row end with one line feed. Quoted cells stay as they are.
    pub fn scan(&mut self, bytes: &mut Vec<u8>) {
        bytes.retain_mut(|byte| {
            if self.state == State::AfterReturn {
                self.state = State::CellStart;
                if *byte == b'\n' {
                    return false;
                }
            }

            self.advance(*byte);
            if self.state == State::AfterReturn {
                *byte = b'\n';
            }
            true
        });
    }

    fn advance(&mut self, byte: u8) {
        self.state = match (self.state, byte) {
            (State::Quoted, b'"') => State::AfterQuote,
            (State::Quoted, _) | (State::CellStart | State::AfterQuote, b'"') => State::Quoted,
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
