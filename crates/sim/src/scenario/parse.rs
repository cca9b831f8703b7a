//! The scenario file parser. Each mistake gets one line with the location, the problem and the allowed values.

use std::fmt;
use std::path::Path;

use cartwheel_toml::{Mistake, find_line};
use serde::Deserialize;
use toml::de::{DeTable, DeValue};

use super::key_error::KeyError;
use super::{mistakes, shorthand, suggestions};
use crate::scenario::file::ScenarioFile;
use crate::scenario::origin::Origin;

/// An invalid or unreadable scenario file. Displayed as `FILE:LINE: KEY: MESSAGE`, omitting the line and key
/// if unknown, with a line for each mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ScenarioError {
    file: String,
    line: Option<usize>,
    key: String,
    message: String,
    /// The file's later mistakes.
    others: Vec<Self>,
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        if !self.key.is_empty() {
            write!(f, ": {}", self.key)?;
        }
        write!(f, ": {}", self.message)?;

        for other in &self.others {
            write!(f, "\n{other}")?;
        }
        Ok(())
    }
}

impl ScenarioError {
    /// Returns the line of the first mistake, numbered from 1, if it is known.
    pub fn line(&self) -> Option<usize> {
        self.line
    }

    pub(super) fn at_key(file: &str, text: &str, error: KeyError) -> Self {
        let KeyError { key, message, .. } = error;
        Self {
            file: file.to_string(),
            line: find_line(text, &key),
            key,
            message,
            others: Vec::new(),
        }
    }

    /// Drops the position, for text that the user has not seen.
    pub fn without_line(self) -> Self {
        Self {
            line: None,
            others: self.others.into_iter().map(Self::without_line).collect(),
            ..self
        }
    }

    pub(crate) fn of_mistake(file: &str, text: &str, mistake: Mistake) -> Self {
        match mistake {
            Mistake::Syntax { line, message } => Self {
                file: file.to_string(),
                line: Some(line),
                key: String::new(),
                message: in_terms_of_toml(&message),
                others: Vec::new(),
            },
            Mistake::Value { path, message } => {
                Self::at_key(file, text, KeyError::new(path, in_terms_of_toml(&message)))
            }
        }
    }
}

impl ScenarioFile {
    /// Reads and validates a file, like [`Self::parse`]. If the file cannot be read, the error has no line or
    /// key.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        Self::parse(&path.display().to_string(), &read(path)?)
    }

    /// Parses and validates `text`. `file` is the file name used in errors.
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        Self::parse_values(file, text).map_err(|_| {
            let mut others = mistakes::find_all(file, text);
            let first = others.remove(0);
            ScenarioError { others, ..first }
        })
    }

    /// Refuses a `text` that sets nothing. Call this before adding settings, which would hide that.
    pub fn refuse_empty(file: &str, text: &str) -> Result<(), ScenarioError> {
        // Parsing reports syntax errors.
        let Ok(document) = cartwheel_toml::document(text) else {
            return Ok(());
        };
        shorthand::refuse_empty(&document).map_err(|error| ScenarioError::at_key(file, text, error))
    }

    /// Like [`Self::parse`], but stops at the first mistake, and does not locate it.
    pub(super) fn parse_values(file: &str, text: &str) -> Result<Self, KeyError> {
        let mut stated = cartwheel_toml::document(text).map_err(|_| KeyError::default())?;
        shorthand::expand(&mut stated)?;
        let experiment = take_experiment(&mut stated)?;
        let scenario = deserialize(stated.clone())?;

        let origin = Origin::read(text, scenario.seed.unwrap_or(1));
        let mut scenario = Self {
            experiment,
            origin,
            ..scenario
        }
        .with_defaults(text);
        scenario.derive_unstated(file, &mut stated);

        scenario.check()?;
        scenario.check_parsed()?;
        Ok(scenario)
    }

    /// Runs the checks that [`Self::parse`] adds to [`Self::check`].
    fn check_parsed(&self) -> Result<(), KeyError> {
        self.check_names()?;
        self.check_load()?;
        self.check_memory()?;
        self.check_shuffle()?;
        self.check_leader()?;
        self.check_connections()
    }

    /// Parses and validates a table that was read from `file` and then modified. Errors have no line numbers.
    pub fn of_table(file: &str, table: &toml::Table) -> Result<Self, ScenarioError> {
        Self::parse(file, &table.to_string()).map_err(ScenarioError::without_line)
    }
}

fn take_experiment(document: &mut DeTable<'_>) -> Result<toml::Table, KeyError> {
    let invalid = |message: &str| KeyError::new("experiment", message);
    match document.remove("experiment").map(toml::Spanned::into_inner) {
        None => Ok(toml::Table::new()),
        Some(DeValue::Table(table)) => {
            let deserializer = toml::Deserializer::from(shorthand::unspanned(table));
            toml::Table::deserialize(deserializer).map_err(|error| invalid(error.message()))
        }
        Some(_) => Err(invalid(
            "expected a table of the settings that changed code reads",
        )),
    }
}

/// Deserializes an expanded document, with its defaults.
fn deserialize(mut document: DeTable<'_>) -> Result<ScenarioFile, KeyError> {
    // Some abbreviations depend on the type that serde expects, so they are expanded when it fails on them.
    loop {
        let error = match cartwheel_toml::from_document(document.clone()) {
            Ok(scenario) => return Ok(scenario),
            Err(error) => error,
        };
        if !shorthand::try_repair(&mut document, &error) {
            let mut error = suggestions::explain(&error);
            error.message = in_terms_of_toml(&error.message);
            return Err(error);
        }
    }
}

pub(crate) fn read(path: &Path) -> Result<String, ScenarioError> {
    cartwheel_toml::file::read_to_string(path).map_err(|error| ScenarioError {
        file: path.display().to_string(),
        line: None,
        key: String::new(),
        message: format!("cannot read it: {error}"),
        others: Vec::new(),
    })
}

/// Replaces the Rust types in one of serde's messages with words that the author of a TOML file knows.
fn in_terms_of_toml(message: &str) -> String {
    let is_negative = message.contains("integer `-");
    let is_too_large = !is_negative && (message.contains("integer `") || message.contains("too large"));

    let mut words: Vec<&str> = Vec::new();
    let mut rest = message.split_whitespace().peekable();
    while let Some(word) = rest.next() {
        words.push(match word {
            "f64" => "a number",
            "u8" if is_too_large => "a whole number up to 255",
            "u32" if is_too_large => "a whole number up to 4294967295",
            "u64" if is_too_large => "a whole number below 2^64",
            "u8" | "u32" | "u64" => "a whole number of 0 or more",
            "sequence" => "list in [brackets]",
            "map," => "table,",
            "sequence," => "list,",
            "i64" => "a whole number",
            // The name of the Rust type follows, and is skipped.
            "struct" if rest.peek() == Some(&"variant") => {
                rest.nth(1);
                "a table with its keys"
            }
            "struct" => {
                rest.next();
                "a table"
            }
            other => other,
        });
    }
    words.join(" ")
}

/// For tests and the shrinker, which parse scenarios from memory.
impl std::str::FromStr for ScenarioFile {
    type Err = ScenarioError;

    fn from_str(text: &str) -> Result<Self, ScenarioError> {
        Self::parse("scenario", text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"
name = "test"
about = "A test."
duration = "10s"
settle = "5s"
[cluster]
nodes = 3
[workload.cart]
clients = 2
carts = 1
think = { fixed = { value = "5ms" } }
"#;

    fn error_after(from: &str, to: &str) -> String {
        let text = GOOD.replace(from, to);
        assert_ne!(text, GOOD);
        ScenarioFile::parse("a.toml", &text).unwrap_err().to_string()
    }

    #[test]
    fn a_valid_file_can_be_written_and_read_again() {
        let scenario: ScenarioFile = GOOD.parse().unwrap();
        assert_eq!(toml::to_string(&scenario).unwrap().parse(), Ok(scenario));
    }

    #[test]
    fn intervals_can_be_as_short_as_a_microsecond() {
        for key in [
            "replica_timeout",
            "request_timeout",
            "hint_interval",
            "gossip_interval",
            "anti_entropy_interval",
        ] {
            let with = |span: &str| GOOD.replace("nodes = 3", &format!("nodes = 3\n{key} = \"{span}\""));
            assert!(with("1us").parse::<ScenarioFile>().is_ok(), "{key}");
            let why = with("999ns").parse::<ScenarioFile>().unwrap_err().to_string();
            assert!(
                why.ends_with(&format!("cluster.{key}: 999ns; allowed: 1us or more")),
                "{why}"
            );
        }
    }

    #[test]
    fn values_that_no_run_can_use_are_refused() {
        let zero = error_after("nodes = 3", "nodes = 3\npast_entries_max = 0");
        assert!(
            zero.ends_with("cluster.past_entries_max: 0; allowed: 1 or more"),
            "{zero}"
        );

        for (fault, expected) in [
            (
                "clock_jump = { at = '1s', node = 1, by_ms = 9223372036854775807 }",
                "100 years",
            ),
            (
                "sync_errors = { at = '1s', lasts = '1s', node = 1, one_in = 0 }",
                "1 or more",
            ),
            (
                "partial_partition = { at = '1s', lasts = '1s', pairs = [[1, 2, 3]] }",
                "two nodes",
            ),
            (
                "set_type = { at = '1s', node = 1, name = 'default', step = 'create' }",
                "a new type",
            ),
        ] {
            let error = error_after("[workload", &format!("[[fault]]\n{fault}\n[workload"));
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn each_error_is_one_line_with_the_location_and_the_allowed_values() {
        let negative = error_after("5ms", "-5ms");
        assert_eq!(
            negative,
            "a.toml:11: workload.cart.think.fixed.value: invalid value: \
            string \"-5ms\", expected a duration of 0 or more with its unit, such as \"250us\", \"5ms\" \
            or \"1m 30s\""
        );
        let typo = error_after("settle", "setle");
        assert!(
            typo.starts_with("a.toml:5: setle: unknown field `setle`; did you mean `settle`?"),
            "{typo}"
        );
        let many = error_after("nodes = 3", "nodes = 2");
        assert_eq!(many, "a.toml:6: cluster.n: 3; allowed: 1 to 2 (cluster.nodes)");
        let count = error_after("nodes = 3", "nodes = -5");
        assert!(
            count.ends_with("integer `-5`, expected a whole number of 0 or more"),
            "{count}"
        );
        assert!(
            error_after("nodes = 3", "nodes = 3\nn = 300").ends_with("expected a whole number up to 255")
        );
        assert!(error_after("5ms", "600years").ends_with("expected a duration of at most 366 days"));
        let name = error_after("name = \"", "name = \"\\n");
        assert!(
            name.contains("name: ")
                && name.ends_with("allowed: a name on one line, without control characters"),
            "{name}"
        );
        let kind = error_after("fixed", "fixd");
        assert!(
            kind.contains("workload.cart.think")
                && kind.contains("unknown variant `fixd`; did you mean `fixed`?"),
            "{kind}"
        );
        let syntax = error_after("nodes = 3", "nodes 3");
        assert!(syntax.starts_with("a.toml:7: "), "{syntax}");
        let quorum = error_after("nodes = 3", "nodes = 3\nw = 4");
        assert!(
            quorum.contains("cluster.w") && quorum.contains("1 to 3"),
            "{quorum}"
        );
        let loss = error_after("[workload", "[network]\nloss = 1.5\n[workload");
        assert!(loss.contains("network.loss") && loss.contains("0 to 1"), "{loss}");
        let node = error_after(
            "[workload",
            "[[fault]]\ncrash = { at = \"1s\", lasts = \"1s\", node = 4 }\n[workload",
        );
        assert_eq!(
            node,
            "a.toml:8: fault[0]: node 4; allowed: 1 to 3 (cluster.nodes + cluster.spares)"
        );
        let second = "[[fault]]\ncrash = { at = \"1s\", lasts = \"1s\", node = 1 }\n\n[[fault]]\n\
                      clock_jump = { at = \"1s\", by_ms = 1, node = 4 }\n";
        let second = error_after("[workload", &format!("{second}[workload"));
        assert!(second.starts_with("a.toml:11: fault[1]: node 4"), "{second}");
        let visit = |visit: &str| error_after("[workload", &format!("[[visit]]\n{visit}\n[workload"));
        let client = visit("at = \"1s\"\nclient = 3\ncart = 0\nread = { node = 1 }");
        assert_eq!(
            client,
            "a.toml:10: visit[0].client: 3; allowed: 1 to 2 (workload.cart.clients)"
        );
        let blind = visit("at = \"1s\"\nclient = 1\ncart = 0\ndoes = \"add_blindly\"\nread = { node = 1 }");
        assert!(
            blind.starts_with("a.toml:8: visit[0]: a visit needs a `read`"),
            "{blind}"
        );
        for line in [negative, typo, many, kind, syntax, quorum, loss, node] {
            assert!(!line.contains('\n'), "{line}");
        }
    }

    #[test]
    fn optional_keys_are_checked_and_suggested() {
        let with = |line: &str| error_after("nodes = 3", &format!("nodes = 3\n{line}"));
        let value = with("storage_wait_max = 5");
        assert!(
            value.starts_with("a.toml:8: cluster.storage_wait_max: invalid type"),
            "{value}"
        );
        assert!(with("storage_wait = '5s'").ends_with("did you mean `storage_wait_max`?"));
        let typo = with("colour = 5");
        assert!(
            typo.contains("the usual ones are `nodes`, `partitions`"),
            "{typo}"
        );
    }

    #[test]
    fn errors_in_workloads_use_the_names_of_their_section() {
        let kind = |section: &str| {
            let start = GOOD.find("[workload.cart]").unwrap();
            let text = format!("{}[workload.{section}\n", &GOOD[..start]);
            ScenarioFile::parse("a.toml", &text).unwrap_err().to_string()
        };
        let think = "think = { fixed = { value = \"5ms\" } }";
        assert_eq!(
            kind("registers]\nclients = 1\nkeys = 0\nrate = 1"),
            "a.toml:10: workload.registers.keys: 0; allowed: 1 to 1000000"
        );
        assert_eq!(
            kind("counters]\nclients = 1\nkeys = 1\nrate = -1"),
            "a.toml:11: workload.counters.rate: -1; allowed: 0, or 0.001 to 1000000 visits a second"
        );
        let both = kind(&format!("counters]\nclients = 1\nkeys = 1\nrate = 5\n{think}"));
        assert!(
            both.ends_with("both `think` and `rate`; allowed: one of them"),
            "{both}"
        );
        let foreign = kind("registers]\nclients = 1\nkeys = 1\nrate = 1\nmix = \"a\"");
        assert!(
            foreign.starts_with("a.toml:12: workload.registers.mix: unknown field `mix`; the usual ones"),
            "{foreign}"
        );
        let mix = kind("ycsb]\nclients = 1\nkeys = 1\nrate = 1\nmix = \"g\"");
        assert!(
            mix.starts_with(
                "a.toml:12: workload.ycsb.mix: unknown variant `g`, expected one of `a`, `b`, `c`"
            ),
            "{mix}"
        );
        let zipf = "popularity = { zipfian = { theta = -1 } }";
        assert_eq!(
            kind(&format!(
                "ycsb]\nclients = 1\nkeys = 1\nrate = 1\nmix = \"a\"\n{zipf}"
            )),
            "a.toml:13: workload.ycsb.popularity.zipfian.theta: -1; allowed: 0 to 10"
        );
        let section = kind("queues]\nclients = 1");
        assert!(
            section.contains("unknown variant `queues`, expected one of `cart`, `registers`"),
            "{section}"
        );
    }
}
