//! Parsing of `--vary PATH=VALUES`, the settings that differ between the runs of a sweep.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Result};
use cartwheel_cli::output::quoted;
use cartwheel_sim::scenario::{sections_with, spellings_of};
use toml::{Table, Value};

use crate::data_file::frame::{Cell, Column, Kind, count};

const RANGE_MAX: i64 = 100_000;

#[derive(Clone, Debug, PartialEq)]
pub struct VariedSetting {
    path: Vec<Step>,
    pub values: Vec<Value>,
    /// Optional user-given names, which replace the values in the table.
    names: Vec<Option<String>>,
    /// The values as the user wrote them.
    text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Key(String),
    Index(usize),
}

impl FromStr for VariedSetting {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (path, values) = text
            .split_once('=')
            .ok_or("expected PATH=VALUE,VALUE,... such as r=1,2,3 or network.loss=0,0.01")?;
        let values = values.trim();
        let path = steps(path.trim())?;
        let text = values.to_owned();

        let (names, values) = match range(values)? {
            Some(range) => (vec![None; range.len()], range),
            None => list(values)?,
        };
        Ok(Self {
            path,
            values,
            names,
            text,
        })
    }
}

impl VariedSetting {
    /// Returns the path in the format used by scenario error messages.
    pub fn path(&self) -> String {
        self.path.iter().fold(String::new(), |path, step| match step {
            Step::Key(key) if path.is_empty() => key.clone(),
            Step::Key(key) => format!("{path}.{key}"),
            Step::Index(index) => format!("{path}[{index}]"),
        })
    }

    /// Returns whether `other` is nested in this setting, and would therefore be overwritten by it.
    pub fn contains(&self, other: &Self) -> bool {
        other.path.starts_with(&self.path)
    }

    /// Returns whether applying this setting would undo `earlier`.
    pub fn replaces(&self, earlier: &Self) -> bool {
        if self.contains(earlier) {
            return true;
        }
        if self.spellings().is_some() && self.spellings() == earlier.spellings() {
            return true;
        }
        match (self.workload_key(), earlier.workload_key()) {
            (Some(key), Some(other)) => alternatives(key).contains(&other),
            _ => false,
        }
    }

    /// Returns the section and all names of a setting that files can state in several ways.
    fn spellings(&self) -> Option<(&'static str, Vec<&'static str>)> {
        match &self.path[..] {
            [_, Step::Key(key)] => spellings_of(key),
            _ => spellings_of(self.workload_key()?),
        }
    }

    fn workload_key(&self) -> Option<&str> {
        match &self.path[..] {
            [Step::Key(section), Step::Key(key)] | [Step::Key(section), _, Step::Key(key)] => {
                (section == "workload").then_some(key)
            }
            _ => None,
        }
    }

    /// Returns the setting's column. The `cluster_` prefix is dropped, unless `is_taken` reports that the
    /// shorter name is in use.
    pub fn column(&self, is_taken: impl Fn(&str) -> bool) -> Column {
        let path = self.path().replace(['.', '['], "_").replace(']', "");
        let name = path.strip_prefix("cluster_").unwrap_or(&path);
        let name = if is_taken(name) {
            self.path().replace('.', "_")
        } else {
            name.to_owned()
        };

        match self.durations() {
            Some((unit, _)) => Column::new(format!("{name}_{unit}"), Kind::Int),
            None => Column::new(name, self.kind()),
        }
    }

    pub fn cells(&self) -> Vec<Cell> {
        if let Some((_, counts)) = self.durations() {
            return counts
                .into_iter()
                .map(|units| count(u64::try_from(units).unwrap_or(u64::MAX)))
                .collect();
        }

        named_cells(self.kind(), &self.names, &self.values)
    }

    /// Applies value `index` to a scenario. Validating the result is left to the loader.
    pub fn apply(&self, index: usize, scenario: &mut Value) -> Result<()> {
        if let Some(key) = self.workload_key() {
            remove_from_workload(scenario, key);
        }
        if let Some((section, names)) = self.spellings() {
            for name in names {
                remove_from_workload(scenario, name);
                for section in ["cluster", section] {
                    if let Some(Value::Table(table)) = scenario.get_mut(section) {
                        table.remove(name);
                    }
                }
            }
        }

        let mut place = scenario;
        for (depth, step) in (1..).zip(&self.path) {
            let is_last = depth == self.path.len();
            place = child(place, step)
                .filter(|value| is_last || value.is_table() || value.is_array())
                .with_context(|| self.not_found(step))?;
        }
        *place = self.values[index].clone();
        Ok(())
    }

    /// Returns the setting with only its value `index`.
    pub fn single(&self, index: usize) -> Self {
        let chosen = &self.values[index];
        // A string is printed without quotes if it parses back to the same value.
        let word = chosen
            .as_str()
            .filter(|word| !word.contains([',', '=']) && value(word).as_ref() == Ok(chosen));
        let text = word.map_or_else(|| chosen.to_string(), str::to_owned);
        Self {
            path: self.path.clone(),
            values: vec![chosen.clone()],
            names: vec![None],
            text,
        }
    }

    fn not_found(&self, step: &Step) -> String {
        let step = match step {
            Step::Key(key) => format!("`{key}`"),
            Step::Index(index) => format!("[{index}]"),
        };
        format!("{}: there is no {step} in the scenario", self.path())
    }

    /// Returns a unit and the values in this unit, if all values are durations.
    fn durations(&self) -> Option<(&'static str, Vec<u128>)> {
        if self.has_names() {
            return None;
        }
        let to_ns = |value: &Value| Some(humantime::parse_duration(value.as_str()?).ok()?.as_nanos());
        let all_ns: Vec<u128> = self.values.iter().map(to_ns).collect::<Option<_>>()?;
        let (unit, unit_ns) = if all_ns.iter().all(|ns| ns % 1_000 == 0) {
            ("us", 1_000)
        } else {
            ("ns", 1)
        };
        Some((unit, all_ns.iter().map(|ns| ns / unit_ns).collect()))
    }

    fn has_names(&self) -> bool {
        self.names.iter().any(Option::is_some)
    }

    fn kind(&self) -> Kind {
        let all = |predicate: fn(&Value) -> bool| self.values.iter().all(predicate);
        if self.has_names() {
            Kind::Text
        } else if all(Value::is_integer) {
            Kind::Int
        } else if all(|value| value.is_integer() || value.is_float()) {
            Kind::Float
        } else if all(Value::is_bool) {
            Kind::Bool
        } else {
            Kind::Text
        }
    }
}

fn named_cells(kind: Kind, names: &[Option<String>], values: &[Value]) -> Vec<Cell> {
    let cells = names.iter().zip(values).map(|(name, value)| match name {
        Some(name) => name.as_str().into(),
        None => cell(kind, value),
    });
    cells.collect()
}

fn cell(kind: Kind, value: &Value) -> Cell {
    match (kind, value) {
        (Kind::Int, Value::Integer(value)) => (*value).into(),
        (Kind::Float, Value::Integer(value)) => (*value as f64).into(),
        (Kind::Float, Value::Float(value)) => (*value).into(),
        (Kind::Bool, Value::Boolean(value)) => (*value).into(),
        (_, Value::String(text)) => text.as_str().into(),
        (_, value) => value.to_string().into(),
    }
}

impl fmt::Display for VariedSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}={}", self.path(), self.text);
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-.,=:/".contains(letter);
        if text.chars().all(is_plain) {
            f.write_str(&text)
        } else {
            f.write_str(&quoted(&text))
        }
    }
}

/// Returns `key` together with the workload key that is mutually exclusive with it, or `key` twice.
fn alternatives(key: &str) -> [&str; 2] {
    [["think", "rate"], ["keys", "carts"]]
        .into_iter()
        .find(|pair| pair.contains(&key))
        .unwrap_or([key; 2])
}

/// Removes `key` and its alternatives, which a file can have in `[workload]` or in the section of its kind.
fn remove_from_workload(scenario: &mut Value, key: &str) {
    let Some(Value::Table(workload)) = scenario.get_mut("workload") else {
        return;
    };
    for key in alternatives(key) {
        workload.remove(key);
        for (_, value) in workload.iter_mut() {
            if let Value::Table(kind) = value {
                kind.remove(key);
            }
        }
    }
}

/// Returns the element at `step`, creating a missing table but not a missing array element.
fn child<'a>(value: &'a mut Value, step: &Step) -> Option<&'a mut Value> {
    match (value, step) {
        (Value::Table(table), Step::Key(key)) => Some(
            table
                .entry(key.clone())
                .or_insert_with(|| Value::Table(Table::new())),
        ),
        (Value::Array(array), Step::Index(index)) => array.get_mut(*index),
        _ => None,
    }
}

/// Parses a path. A bare name is looked up in the sections of a scenario.
fn steps(path: &str) -> Result<Vec<Step>, String> {
    let invalid = || format!("`{path}` is not a path; use one such as r, network.loss, fault[0].crash.node");
    let mut steps = Vec::new();
    for part in path.split('.') {
        let (key, indices) = part.split_at(part.find('[').unwrap_or(part.len()));
        let is_key = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        if key.is_empty() || !key.chars().all(is_key) {
            return Err(invalid());
        }
        steps.push(Step::Key(key.to_owned()));
        for index in indices.split('[').skip(1) {
            let index = index
                .strip_suffix(']')
                .and_then(|index| index.parse().ok())
                .ok_or_else(invalid)?;
            steps.push(Step::Index(index));
        }
    }

    match &steps[..] {
        [Step::Key(key)] => resolve_bare_name(key),
        _ => Ok(steps),
    }
}

/// A name that occurs in several places means the one at the top level, or else the one in `cluster`.
fn resolve_bare_name(key: &str) -> Result<Vec<Step>, String> {
    const TOP_LEVEL: &str = "";

    if key == "seed" {
        return Err("seed cannot be varied; use --seeds (or --seed for a single run)".into());
    }
    let section = match sections_with(key)[..] {
        [section, .., "experiment"] if section != TOP_LEVEL => {
            return Err(format!(
                "several sections have it; use {section}.{key} or experiment.{key}"
            ));
        }
        [TOP_LEVEL, ..] => return Ok(vec![Step::Key(key.into())]),
        [] | ["cluster", ..] => "cluster",
        [section] => section,
        ref sections => {
            let choices = sections.join(&format!(".{key} or "));
            return Err(format!("several sections have it; use {choices}.{key}"));
        }
    };
    Ok(vec![Step::Key(section.into()), Step::Key(key.into())])
}

/// Parses an exclusive (`A..B`) or inclusive (`A..=B`) range, as in Rust. Returns `None` if the text does not
/// have this form, and an error if the range is empty or too long.
fn range(text: &str) -> Result<Option<Vec<Value>>, String> {
    let Some((from, to)) = text.split_once("..") else {
        return Ok(None);
    };
    let (to, is_inclusive) = to.strip_prefix('=').map_or((to, false), |to| (to, true));
    let Ok(from) = from.parse::<i64>() else {
        return Ok(None);
    };
    let Ok(to) = to.parse::<i64>() else {
        return Ok(None);
    };

    let end = to.saturating_add(i64::from(is_inclusive));
    if !(1..=RANGE_MAX).contains(&end.saturating_sub(from)) {
        return Err(format!(
            "{text} is not a range of 1 to {RANGE_MAX} numbers, such as 1..4 (1, 2, 3) or 1..=3"
        ));
    }
    Ok(Some((from..end).map(Value::Integer).collect()))
}

/// Parses comma-separated values. Each is a TOML value or a bare word, optionally prefixed with `NAME=`.
fn list(text: &str) -> Result<(Vec<Option<String>>, Vec<Value>), String> {
    let mut names = Vec::new();
    let mut values = Vec::new();
    for item in split(text) {
        let (name, text) = match item.split_once('=') {
            Some((name, text)) if is_name(name) => (Some(name.trim().to_owned()), text),
            _ => (None, item),
        };
        let value = value(text.trim())?;
        names.push(name);
        values.push(value);
    }

    // A name must also differ from the unnamed values, which appear in the same column.
    let cells = named_cells(Kind::Text, &names, &values);
    for (name, own) in names.iter().zip(&cells) {
        if name.is_some() && cells.iter().filter(|other| *other == own).count() > 1 {
            return Err("a name occurs twice".into());
        }
    }
    Ok((names, values))
}

fn is_name(text: &str) -> bool {
    let is_allowed = |letter: char| letter.is_alphanumeric() || " _-+%".contains(letter);
    !text.trim().is_empty() && text.chars().all(is_allowed)
}

fn value(text: &str) -> Result<Value, String> {
    if text.is_empty() {
        return Err("a value is missing; expected PATH=VALUE,VALUE,...".into());
    }

    if let Some(percent) = text.strip_suffix('%')
        && let Ok(fraction) = format!("{}e-2", percent.trim()).parse()
    {
        return Ok(Value::Float(fraction));
    }

    let parsed = format!("value = {text}")
        .parse::<Table>()
        .ok()
        .filter(|table| table.len() == 1);
    let parsed = parsed.and_then(|mut table| table.remove("value"));
    match parsed {
        Some(value) => Ok(value),
        // A shell removes the quotes in `["a","b"]`.
        None if let Some(items) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'))
            && !items.contains('[') =>
        {
            let items = split(items).into_iter().map(|item| value(item.trim()));
            items.collect::<Result<_, _>>().map(Value::Array)
        }
        // Accept durations and words without the quotes that TOML requires.
        None if !text.contains(['"', '\'', '{', '}', '[', ']', '\n']) => Ok(Value::String(text.to_owned())),
        None => Err(format!(
            "`{text}` is not a value; expected a TOML value, a bare word or a duration"
        )),
    }
}

/// Splits the text at commas that are not inside quotes or brackets.
fn split(text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut begin = 0;
    let mut depth = 0_i32;
    let mut quote = None;
    for (index, letter) in text.char_indices() {
        match (quote, letter) {
            (Some(open), letter) if letter == open => quote = None,
            (None, '"' | '\'') => quote = Some(letter),
            (None, '{' | '[') => depth += 1,
            (None, '}' | ']') => depth -= 1,
            (None, ',') if depth == 0 => {
                parts.push(&text[begin..index]);
                begin = index + 1;
            }
            _ => {}
        }
    }
    parts.push(&text[begin..]);
    parts
}

#[cfg(test)]
mod tests;
