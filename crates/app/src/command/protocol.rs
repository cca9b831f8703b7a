//! The lines that a program sends. `docs/use/testing-any-language.md` specifies them, and version 1 must
//! keep working.

use crate::program::{CHECK, Definition, SETUP};

const QUOTED_CHARS_MAX: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The program may rely on a response to every request.
    One,
    Two,
}

pub struct Greeting {
    pub version: Version,
    pub definition: Definition,
}

/// What a program says about a running visit.
#[derive(Debug, PartialEq, Eq)]
pub enum Line {
    Ok,
    Error(String),
    Fail(String),
    Note(String),
    Sleep { ms: u64 },
}

fn split_word(text: &str) -> (&str, &str) {
    // Some runtimes begin a UTF-8 stream with a byte order mark.
    let text = text.trim_start_matches('\u{feff}').trim();
    text.split_once(char::is_whitespace)
        .map_or((text, ""), |(word, rest)| (word, rest.trim_start()))
}

fn unexpected(line: &str, expected: &str) -> String {
    let quoted: String = line.chars().take(QUOTED_CHARS_MAX).collect();
    format!("The program sent {quoted:?}; expected {expected}.")
}

/// Reads the lines up to `visits`.
pub fn greeting(mut next_line: impl FnMut() -> Result<String, String>) -> Result<Greeting, String> {
    let line = next_line()?;
    let version = match split_word(&line) {
        ("version", "1") => Version::One,
        ("version", "2") => Version::Two,
        _ => return Err(unexpected(&line, "`version 2` or `version 1`")),
    };

    let mut definition = Definition {
        is_command: true,
        ..Definition::default()
    };
    loop {
        let line = next_line()?;
        match split_word(&line) {
            ("type", rest) => {
                let (name, props) = split_word(rest);
                let props =
                    serde_json::from_str(props).map_err(|_| unexpected(&line, "a name and a JSON object"))?;
                definition.bucket_types.push((name.into(), props));
            }
            ("visits", names) => {
                for name in names.split_whitespace() {
                    match name {
                        SETUP => definition.has_setup = true,
                        CHECK => definition.has_check = true,
                        _ => definition.visits.push(name.into()),
                    }
                }
                // The names may come from a hash table, and their order must not change a seed's visits.
                definition.visits.sort();
                return Ok(Greeting { version, definition });
            }
            _ => return Err(unexpected(&line, "`type NAME JSON` or `visits NAME...`")),
        }
    }
}

/// Returns the ID of the visit, and what `line` says about it.
pub fn parse(line: &str) -> Result<(u64, Line), String> {
    let invalid = || {
        unexpected(
            line,
            "`ok ID`, `error ID TEXT`, `fail ID TEXT`, `note ID TEXT` or `sleep ID MS`, each on one line",
        )
    };

    let (verb, rest) = split_word(line);
    let (id, text) = split_word(rest);
    let parsed = match verb {
        "ok" => Line::Ok,
        "error" => Line::Error(text.into()),
        "fail" => Line::Fail(text.into()),
        "note" => Line::Note(text.into()),
        "sleep" => match text.parse::<f64>() {
            Ok(ms) if ms >= 0.0 => Line::Sleep { ms: ms.ceil() as u64 },
            _ => return Err(invalid()),
        },
        _ => return Err(invalid()),
    };
    Ok((id.parse().map_err(|_| invalid())?, parsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn greet(text: &str) -> Result<Definition, String> {
        let mut lines = text.split('\n');
        greeting(|| lines.next().map(String::from).ok_or_else(String::new))
            .map(|greeting| greeting.definition)
    }

    #[test]
    fn a_greeting_from_windows_is_understood() {
        let definition =
            greet("\u{feff}version 1\r\ntype t {\"n_val\": 2}\r\nvisits b check  a\r\n").unwrap();
        assert_eq!(definition.visits, ["a", "b"]);
        assert!(definition.has_check && !definition.has_setup);
        assert_eq!(definition.bucket_types[0].1["n_val"], 2);
    }

    #[test]
    fn a_later_version_is_refused() {
        assert!(greet("version 3\nvisits a").unwrap_err().contains("`version 1`"));
    }

    #[test]
    fn a_line_needs_a_verb_and_an_id() {
        assert_eq!(parse("fail 7 an  item\r"), Ok((7, Line::Fail("an  item".into()))));
        assert_eq!(parse("sleep 7 1.5"), Ok((7, Line::Sleep { ms: 2 })));
        for line in ["ok", "7 ok", "sleep 7 -1", "sleep 7", "at Shop.main"] {
            assert!(parse(line).unwrap_err().contains(line));
        }
    }
}
