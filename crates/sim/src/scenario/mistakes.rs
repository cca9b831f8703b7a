//! Finds all mistakes of a file. The parser stops at the first, so this takes each out and parses again.

use std::collections::BTreeMap;

use cartwheel_toml::Mistake;
use serde::Deserialize;
use toml::{Table, Value};

use super::file::ScenarioFile;
use super::key_error::{KeyError, KeyErrorKind};
use super::parse::ScenarioError;
use super::shorthand;

/// Bounds the work for a file that is no scenario at all.
const ATTEMPTS_MAX: usize = 40;

/// Returns the mistakes of an invalid file, in the order of their lines.
pub(super) fn find_all(file: &str, text: &str) -> Vec<ScenarioError> {
    let mut lines: Vec<&str> = text.split('\n').collect();
    let mut errors = Vec::new();
    let mut doubts = Doubts::default();

    while let Err(mistake) = cartwheel_toml::document(&lines.join("\n")) {
        let Mistake::Syntax { line, .. } = mistake else {
            break;
        };
        errors.push(ScenarioError::of_mistake(file, text, mistake));

        // Without a header or a part of a longer value, the other lines would mean something else.
        let Some((key, value)) = lines.get(line - 1).and_then(|line| line.split_once('=')) else {
            return errors;
        };
        let is_whole = value.matches(['[', '{']).count() == value.matches([']', '}']).count();
        if !is_whole || value.contains("\"\"\"") || errors.len() >= ATTEMPTS_MAX {
            return errors;
        }
        doubts.names.push(key.trim().to_owned());
        lines[line - 1] = "";
    }

    let text = lines.join("\n");
    for error in find_invalid_values(&text, &mut doubts) {
        errors.push(ScenarioError::at_key(file, &text, error));
    }
    errors.sort_by_key(|error| error.line().unwrap_or(usize::MAX));
    errors
}

fn find_invalid_values(text: &str, doubts: &mut Doubts) -> Vec<KeyError> {
    let mut found = Vec::new();
    let mut text = text.to_owned();
    let mut numbers = OriginalNumbers::default();

    for _ in 0..ATTEMPTS_MAX {
        let Err(mut error) = ScenarioFile::parse_values("", &text) else {
            break;
        };
        let original = numbers.restore(&error.key);
        let path = std::mem::replace(&mut error.key, original);
        if doubts.explain(&error) {
            doubts.paths.push(error.key);
        } else {
            doubts.add(&error);
            found.push(error);
        }

        let Some(mut table) = expanded(&text) else { break };
        if !remove(&mut table, &path, &mut numbers) {
            break;
        }
        text = table.to_string();
    }
    found
}

/// The settings that have been taken out. Their absence causes further errors, which are not the author's.
#[derive(Default)]
struct Doubts {
    paths: Vec<String>,
    /// The keys that were written, and those that were probably meant.
    names: Vec<String>,
}

impl Doubts {
    fn add(&mut self, error: &KeyError) {
        self.paths.push(error.key.clone());
        self.names.extend(error.key.rsplit('.').next().map(str::to_owned));
        if let KeyErrorKind::Misspelled(meant) = &error.kind {
            self.names.extend(meant.iter().copied().map(str::to_owned));
        }
    }

    /// Returns whether `error` may be due to a setting that has been taken out.
    fn explain(&self, error: &KeyError) -> bool {
        let path = &error.key;
        let is_around = |inner: &String| {
            let rest = inner.strip_prefix(path);
            rest.is_some_and(|rest| path.is_empty() || rest.is_empty() || rest.starts_with(['.', '[']))
        };
        let has_doubts = !self.names.is_empty();
        let needs_doubted_setting = match &error.kind {
            KeyErrorKind::BeyondLimit(settings) => settings.iter().any(|name| self.names.contains(name)),
            KeyErrorKind::Missing(key) => self.names.iter().any(|name| name == key),
            KeyErrorKind::Empty => has_doubts,
            KeyErrorKind::Misspelled(_) | KeyErrorKind::Other => false,
        };
        needs_doubted_setting || (has_doubts && path.is_empty()) || self.paths.iter().any(is_around)
    }
}

/// The positions that the remaining entries of each top-level list have in the file.
#[derive(Default)]
struct OriginalNumbers {
    /// For each list, the positions that were removed, in that order.
    removed: BTreeMap<String, Vec<usize>>,
}

impl OriginalNumbers {
    fn restore(&self, path: &str) -> String {
        let Some((list, mut index, rest)) = split_entry(path) else {
            return path.to_owned();
        };
        for &removed in self.removed.get(list).into_iter().flatten().rev() {
            index += usize::from(index >= removed);
        }
        format!("{list}[{index}]{rest}")
    }
}

/// Splits a path such as `fault[1].crash` into the list, the index and the rest.
fn split_entry(path: &str) -> Option<(&str, usize, &str)> {
    let (list, rest) = path.split_once('[').filter(|(list, _)| !list.contains('.'))?;
    let (index, rest) = rest.split_once(']')?;
    Some((list, index.parse().ok()?, rest))
}

/// Returns the document in the form that the paths of errors refer to, without its seed, which a `Table` may
/// not hold.
fn expanded(text: &str) -> Option<Table> {
    let stated = cartwheel_toml::document(text).ok()?;
    let mut document = stated.clone();
    if shorthand::expand(&mut document).is_err() {
        document = stated;
    }
    document.remove("seed");
    Table::deserialize(toml::Deserializer::from(shorthand::unspanned(document))).ok()
}

/// Removes the value at `path`, or else the entry of a list that it is part of. Returns whether the table has
/// changed.
fn remove(table: &mut Table, path: &str, numbers: &mut OriginalNumbers) -> bool {
    let Some((list, index, rest)) = split_entry(path) else {
        return path == "seed" || remove_key(table, path);
    };
    let Some(entries) = table.get_mut(list).and_then(Value::as_array_mut) else {
        return false;
    };
    let Some(entry) = entries.get_mut(index) else {
        return false;
    };

    if let Value::Table(entry) = entry
        && remove_key(entry, rest.trim_start_matches('.'))
    {
        return true;
    }
    entries.remove(index);
    numbers.removed.entry(list.to_owned()).or_default().push(index);
    true
}

fn remove_key(table: &mut Table, path: &str) -> bool {
    let (part, rest) = path.split_once('.').unwrap_or((path, ""));
    let key = part.split('[').next().unwrap_or(part);
    match table.get_mut(key) {
        Some(Value::Table(inner)) if !rest.is_empty() => remove_key(inner, rest),
        _ => table.remove(key).is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(text: &str) -> Vec<String> {
        let error = ScenarioFile::parse("a", text).unwrap_err().to_string();
        let lines = error.lines().filter_map(|line| line.strip_prefix("a:"));
        lines
            .map(|line| line.split(": ").next().unwrap().to_owned())
            .collect()
    }

    #[test]
    fn all_mistakes_are_reported_at_their_lines() {
        let text = "duration = 10s
            [cluster]
            colour = 1
            w = 9
            [workload]
            read = 0.9
            [[fault]]
            kind = 'heal'
            [[fault]]
            crash = { node = 1, until = '3s' }
            [[fault]]
            kind = 'crash'
            node = 8";
        assert_eq!(places(text), ["1", "3", "4", "6", "7", "10", "11"]);
    }

    #[test]
    fn the_consequences_of_a_mistake_are_not_reported() {
        for (text, line) in [
            ("[cluster]\nnodez = 9\n[[fault]]\ncrash = { node = 8 }", "2"),
            ("[cluster]\nnodes = 'nine'\nn = 7", "2"),
            ("[[fault]]\ncrash = { nod = 1 }", "2"),
            ("[[fault]]\nkind = 'crash'\nnode = n1", "3"),
            ("[[fault]]\ncrash = { node = n1 }", "2"),
            ("duration\u{a0}= '1s'", "1"),
            ("[nemesis]\ncrahs = 1", "2"),
        ] {
            assert_eq!(places(text), [line], "{text}");
        }
    }
}
