//! Keeps a program's runtime from skipping its `assert` statements, with which every test would pass.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

const JAVA_OPTIONS: &str = "JAVA_TOOL_OPTIONS";

/// Turns assertions on in Python, and in Java, where they are off by default.
pub fn enable(command: &mut Command) {
    let mut java = OsString::from("-ea ");
    java.extend(std::env::var_os(JAVA_OPTIONS));
    command.env(JAVA_OPTIONS, java).env_remove("PYTHONOPTIMIZE");
}

/// Refuses a command line that turns Python's assertions off.
pub fn require(command: &[OsString]) -> Result<(), String> {
    let words = Vec::from_iter(command.iter().map(|word| word.to_str().unwrap_or_default()));
    let Some(python) = words.iter().position(|word| is_python(word)) else {
        return Ok(());
    };

    let variable = words[..python].iter().find(|word| {
        word.strip_prefix("PYTHONOPTIMIZE=")
            .is_some_and(|level| !["", "0"].contains(&level))
    });
    match variable
        .copied()
        .or_else(|| optimizing_option(&words[python + 1..]))
    {
        Some(word) => Err(format!(
            "the test would check nothing: `{word}` makes Python skip `assert` statements. Remove it"
        )),
        None => Ok(()),
    }
}

fn is_python(word: &str) -> bool {
    let name = Path::new(word).file_name().and_then(|name| name.to_str());
    let version = name.and_then(|name| name.strip_prefix("python").or(name.strip_prefix("pypy")));
    version.is_some_and(|version| {
        version
            .trim_end_matches('t')
            .chars()
            .all(|letter| letter.is_ascii_digit() || letter == '.')
    })
}

/// Looks for `-O` among the interpreter's own options, which end at the script.
fn optimizing_option<'a>(arguments: &[&'a str]) -> Option<&'a str> {
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        let letters = word.strip_prefix('-')?;
        // The rest of the word after these letters, or else the next word, is their value.
        let (flags, with_value) =
            letters.split_at(letters.find(['c', 'm', 'W', 'X']).unwrap_or(letters.len()));
        if flags.contains('O') {
            return Some(word);
        }
        match with_value {
            "W" | "X" => _ = words.next(),
            _ if with_value.starts_with(['c', 'm']) => return None,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_options_of_the_interpreter_count() {
        let is_refused = |line: &str| require(&Vec::from_iter(line.split(' ').map(OsString::from))).is_err();
        for line in [
            "python3 -O a.py",
            "uv run bin/python3.13 -X dev -BOO -m a",
            "env PYTHONOPTIMIZE=1 python a.py",
        ] {
            assert!(is_refused(line), "{line}");
        }
        for line in [
            "python a.py -O",
            "python -m a -O",
            "python -Wignore::OSWarning a.py",
            "./python-shop -O",
        ] {
            assert!(!is_refused(line), "{line}");
        }
    }
}
