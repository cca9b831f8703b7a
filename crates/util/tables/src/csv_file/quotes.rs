//! Detects text after a closing quote, which the `csv` crate accepts silently.

#[derive(Clone, Copy)]
enum State {
    CellStart,
    Unquoted,
    Quoted,
    /// After a quote in a quoted cell, which closes the cell unless a second quote follows.
    AfterQuote,
}

/// A scanner that follows the quoting of a CSV stream.
pub struct Quotes {
    separator: u8,
    state: State,
    offset: u64,
    /// The offsets at which text followed a closing quote.
    strays: Vec<u64>,
}

impl Quotes {
    pub fn new(separator: u8) -> Self {
        Self {
            separator,
            state: State::CellStart,
            offset: 0,
            strays: Vec::new(),
        }
    }

    pub fn scan(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.state = match (self.state, byte) {
                (State::Quoted, b'"') => State::AfterQuote,
                (State::Quoted, _) | (State::CellStart | State::AfterQuote, b'"') => State::Quoted,
                _ if byte == self.separator || byte == b'\n' => State::CellStart,
                (State::AfterQuote, _) => {
                    self.strays.push(self.offset);
                    State::Unquoted
                }
                _ => State::Unquoted,
            };
            self.offset += 1;
        }
    }

    pub fn take_strays_before(&mut self, offset: u64) -> bool {
        self.strays.extract_if(.., |stray| *stray < offset).count() > 0
    }
}
