//! A TOML reader for settings and scenarios that reports the location of each error.

pub mod file;
mod source;

use serde::de::DeserializeOwned;
use toml::de::{DeTable, DeValue};

use self::source::Source;
pub use self::source::{Problem, ValueError};

/// An error in a TOML file, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// The file is not valid TOML. Lines are numbered from 1.
    Syntax { line: usize, message: String },
    /// A value has the wrong type, or a key is missing or unknown. The path looks like `fault[1].crash.node`,
    /// and is empty if the error concerns the whole file.
    Value { path: String, message: String },
}

pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Mistake> {
    from_document(document(text)?).map_err(|error| Mistake::Value {
        path: error.path(),
        message: error.message,
    })
}

/// Deserializes a parsed document.
pub fn from_document<T: DeserializeOwned>(document: DeTable<'_>) -> Result<T, ValueError> {
    T::deserialize(Source(&DeValue::Table(document)))
}

/// Returns the value at a path such as `fault[1].crash.node`.
pub fn value_at<'t, 'i>(table: &'t mut DeTable<'i>, path: &str) -> Option<&'t mut DeValue<'i>> {
    let (part, rest) = path.split_once('.').unwrap_or((path, ""));
    let (name, index) = split_index(part);
    let value = match (table.get_mut(name)?.get_mut(), index) {
        (DeValue::Array(items), Some(index)) => items.get_mut(index)?.get_mut(),
        (value, _) => value,
    };

    match (value, rest) {
        (value, "") => Some(value),
        (DeValue::Table(inner), _) => value_at(inner, rest),
        _ => None,
    }
}

/// Splits a part of a path, such as `fault[1]`, into its key and its index.
fn split_index(part: &str) -> (&str, Option<usize>) {
    match part.trim_end_matches(']').split_once('[') {
        Some((name, index)) => (name, index.parse().ok()),
        None => (part, None),
    }
}

/// Parses a document without deserializing it.
pub fn document(text: &str) -> Result<DeTable<'_>, Mistake> {
    let document = DeTable::parse(text).map_err(|error| {
        let start = error.span().map_or(0, |span| span.start);
        let line = line_of(text, start);
        let cause = match error.message() {
            // The parser takes `n1` for a misspelled `nan`.
            message if message.contains("expected `nan`") => Some("a name needs quotes, such as \"n1\""),
            _ => text.split('\n').nth(line - 1).and_then(likely_cause),
        };
        Mistake::Syntax {
            line,
            message: one_line(error.message()) + &cause.map(|cause| format!("; {cause}")).unwrap_or_default(),
        }
    })?;
    Ok(document.into_inner())
}

/// Explains a syntax error whose cause is hard to see, because a word processor or a web page has changed `line`.
fn likely_cause(line: &str) -> Option<&'static str> {
    let code = line.split('#').next().unwrap_or(line);
    if code.contains(|letter: char| letter == '\u{200b}' || (letter.is_whitespace() && !letter.is_ascii())) {
        Some("the line has a no-break space or a similar character, so type its spaces again")
    } else if code.contains(['\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}']) {
        Some("the line has curly quotes, and TOML needs straight ones")
    } else {
        let (_, value) = code.split_once('=')?;
        let has_bare_unit = value.split([' ', ',', '}', ']', '\r']).any(|word| {
            let unit = word.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
            unit != word && ["us", "ms", "s", "m", "h", "%"].contains(&unit)
        });
        has_bare_unit.then_some("a value with a unit needs quotes, such as \"10s\"")
    }
}

/// Returns the line number of the value at `path`, or of its enclosing table if the value is missing.
pub fn find_line(text: &str, path: &str) -> Option<usize> {
    let document = DeTable::parse(text).ok()?;
    let mut table = document.get_ref();
    let mut found = None;

    for part in path.split('.') {
        let (name, index) = split_index(part);
        // A file can leave out a level of the path, such as the kind of a workload.
        let Some(mut value) = table.get(name) else {
            if found.is_none() {
                break;
            }
            continue;
        };
        if let (DeValue::Array(items), Some(index)) = (value.get_ref(), index) {
            value = items.get(index).unwrap_or(value);
        }
        found = Some(value.span().start);

        let DeValue::Table(inner) = value.get_ref() else {
            break;
        };
        table = inner;
    }

    found.map(|offset| line_of(text, offset))
}

fn line_of(text: &str, offset: usize) -> usize {
    let before = &text.as_bytes()[..offset.min(text.len())];
    before.iter().filter(|byte| **byte == b'\n').count() + 1
}

fn one_line(message: &str) -> String {
    message.lines().map(str::trim).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct File {
        size: u64,
        #[serde(default)]
        share: Option<f64>,
        #[serde(default)]
        fault: Vec<Fault>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "snake_case")]
    enum Fault {
        Crash { node: u32 },
        Pause(u32),
        Stop,
    }

    #[test]
    fn values_of_all_types_are_read() {
        let text = "size = 0xffff_ffff_ffff_ffff\nshare = 0.5\nfault = [{ crash = { node = 2 } }, \
             { pause = 3 }, \"stop\"]";
        let fault = vec![Fault::Crash { node: 2 }, Fault::Pause(3), Fault::Stop];
        assert_eq!(
            parse(text),
            Ok(File {
                size: u64::MAX,
                share: Some(0.5),
                fault
            })
        );
    }

    #[test]
    fn an_error_has_a_path_and_a_line() {
        for (text, place, line, text_of_error) in [
            ("share = 1.0", "", None, "missing field `size`"),
            (
                "share = 1.0\nsize = -1",
                "size",
                Some(2),
                "invalid value: integer `-1`, expected u64",
            ),
            (
                "size = 1\nsizes = 2",
                "sizes",
                Some(2),
                "unknown field `sizes`, expected one of `size`, `share`, `fault`",
            ),
            (
                "size = 1\n[[fault]]\ncrash = { node = 1 }\n[[fault]]\n[fault.crash]\nnode = true",
                "fault[1].crash.node",
                Some(6),
                "invalid type: boolean `true`, expected u32",
            ),
            (
                "size = 1\nfault = [\n{ crash = {} }]",
                "fault[0].crash",
                Some(3),
                "missing field `node`",
            ),
            (
                "size = 1\nfault = [{ crash = { nodes = 1 } }]",
                "fault[0].crash.nodes",
                Some(2),
                "unknown field `nodes`, expected `node`",
            ),
            (
                "size = 1\nfault = [{ stop = 1 }]",
                "fault[0].stop",
                Some(2),
                "expected empty table",
            ),
            (
                "size = 1\nfault = [\"pause\"]",
                "fault[0]",
                Some(2),
                "invalid type: unit variant, expected newtype variant",
            ),
            (
                "size = 99_999_999_999_999_999_999",
                "size",
                Some(1),
                "invalid value: integer that is too large, expected u64",
            ),
            (
                "size = 2026-12-24",
                "size",
                Some(1),
                "invalid type: date or time, expected u64",
            ),
            (
                "size = 1\nfault = [\n\"crush\"]",
                "fault[0]",
                Some(3),
                "unknown variant `crush`, expected one of `crash`, `pause`, `stop`",
            ),
        ] {
            let Err(Mistake::Value { path, message }) = parse::<File>(text) else {
                panic!("{text}")
            };
            assert_eq!((path.as_str(), message.as_str()), (place, text_of_error));
            assert_eq!(find_line(text, &path), line, "{text}");
        }
        let Err(Mistake::Syntax { line, .. }) = parse::<File>("size = 1\nshare = \n") else {
            panic!("valid")
        };
        assert_eq!(line, 2);
    }
}
