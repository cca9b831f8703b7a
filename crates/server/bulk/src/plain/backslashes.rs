//! The escapes of PostgreSQL's text format, which MySQL, ClickHouse and jq write too.

use std::io::BufRead;

use crate::input::InputFormat;

/// Returns `false` if `text` has a backslash that none of those programs would have written.
pub fn could_all_be_escapes(text: impl BufRead, separator: u8) -> bool {
    let mut bytes = text.bytes().map_while(Result::ok);
    while bytes.any(|byte| byte == b'\\') {
        if !bytes
            .next()
            .is_some_and(|next| next == separator || b"\\bfnrtvN0.'\t\n".contains(&next))
        {
            return false;
        }
    }
    true
}

/// Returns whether a row ends with a line feed alone. A CR before another one is then text, which MySQL does not escape.
pub fn has_bare_line_feed(text: impl BufRead, quote: Option<u8>) -> bool {
    let mut bytes = text.bytes().map_while(Result::ok);
    let mut previous = 0;
    let mut is_quoted = false;
    while let Some(mut byte) = bytes.next() {
        match byte {
            b'\\' => byte = bytes.next().unwrap_or(0),
            b'\n' if !is_quoted && previous != b'\r' => return true,
            _ => is_quoted ^= Some(byte) == quote,
        }
        previous = byte;
    }
    false
}

pub fn unescape(cell: &str, format: InputFormat) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(cell.len());
    let mut rest = cell.as_bytes();
    while let Some((&first, tail)) = rest.split_first() {
        let byte;
        (byte, rest) = if first == b'\\' {
            escaped(tail, format)
        } else {
            (first, tail)
        };
        bytes.push(byte);
    }
    bytes
}

/// Returns the byte that the `text` after a backslash begins with, and the rest.
fn escaped(text: &[u8], format: InputFormat) -> (u8, &[u8]) {
    match text {
        [] => (b'\\', text),
        [b'b', rest @ ..] => (0x08, rest),
        [b'n', rest @ ..] => (b'\n', rest),
        [b'r', rest @ ..] => (b'\r', rest),
        [b't', rest @ ..] => (b'\t', rest),
        // The reader of rows hides escaped separators, quotes and line ends like this.
        [b'X', code @ ..] => number(code, 16, 2),
        [b'0', rest @ ..] if format == InputFormat::Mysql => (0, rest),
        [b'Z', rest @ ..] if format == InputFormat::Mysql => (0x1a, rest),
        [other, rest @ ..] if format == InputFormat::Mysql => (*other, rest),
        [b'f', rest @ ..] => (0x0c, rest),
        [b'v', rest @ ..] => (0x0b, rest),
        [b'0'..=b'7', ..] => number(text, 8, 3),
        [b'x', digit, ..] if digit.is_ascii_hexdigit() => number(&text[1..], 16, 2),
        [other, rest @ ..] => (*other, rest),
    }
}

fn number(text: &[u8], radix: u32, digits_max: usize) -> (u8, &[u8]) {
    let digits = text
        .iter()
        .take(digits_max)
        .map_while(|byte| char::from(*byte).to_digit(radix));
    let (value, count) = digits.fold((0, 0), |(value, count), digit| (value * radix + digit, count + 1));
    (value as u8, &text[count..])
}
