//! Parses recorded frames: a request and the frames of its response.

use bytes::Bytes;
use cartwheel_riak::pb::frame::Frame;

#[derive(Debug)]
pub struct Exchange {
    pub name: String,
    pub request: Frame,
    pub answers: Vec<ResponsePart>,
}

#[derive(Debug)]
pub enum ResponsePart {
    Frame(Frame),
    /// The frame was too long to be recorded. Only its code is known.
    Cut(#[allow(dead_code, reason = "not every test compares it")] u8),
    /// An error with a stack trace, after which Riak closed the connection.
    Crash,
    /// Riak sent no response, because it closed the connection after this request or after the previous one.
    Closed,
}

/// Parses a recording. Each exchange consists of `### NAME`, `> CODE HEX` for the request, and one line for
/// each part of the response: `< CODE HEX`, `< CODE cut`, `< 0 crash` or `< closed`.
pub fn parse_all(recorded: &str) -> Vec<Exchange> {
    recorded.split("### ").skip(1).map(parse).collect()
}

fn parse(text: &str) -> Exchange {
    let mut lines = text.lines();
    let name = lines.next().expect("a name").to_owned();
    let request = frame(
        lines
            .next()
            .and_then(|line| line.strip_prefix("> "))
            .expect("a request"),
    );
    let answers = lines
        .filter_map(|line| line.strip_prefix("< "))
        .map(parse_part)
        .collect();
    Exchange {
        name,
        request,
        answers,
    }
}

fn parse_part(line: &str) -> ResponsePart {
    match line {
        "closed" => ResponsePart::Closed,
        "0 crash" => ResponsePart::Crash,
        _ => match line.strip_suffix(" cut") {
            Some(code) => ResponsePart::Cut(code.parse().expect("a code")),
            None => ResponsePart::Frame(frame(line)),
        },
    }
}

fn frame(line: &str) -> Frame {
    let (code, hex) = line.split_once(' ').unwrap_or((line, ""));
    let digits: Vec<u8> = hex
        .bytes()
        .map(|digit| (digit as char).to_digit(16).expect("hex") as u8)
        .collect();
    let body: Bytes = digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect();
    Frame {
        code: code.parse().expect("a code"),
        body,
    }
}
