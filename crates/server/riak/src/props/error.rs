//! Errors for invalid properties, in the formats of both APIs.

use cartwheel_core::bucket::PropsError;
use serde_json::{Map, Value, json};

use crate::excerpt::shorten;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyError {
    pub name: String,
    pub problem: Problem,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// One of Riak's atoms, such as `not_integer`.
    Word(&'static str),
    /// One of Riak's messages. In JSON, Riak encodes these as lists of character codes.
    Sentence(String),
    /// Cartwheel's own message, for problems that Riak does not have.
    Ours(String),
}

impl PropertyError {
    pub(crate) fn word(name: &str, word: &'static str) -> Self {
        Self {
            name: shorten(name.to_owned()),
            problem: Problem::Word(word),
        }
    }

    pub(crate) fn sentence(name: &str, sentence: impl Into<String>) -> Self {
        Self {
            name: shorten(name.to_owned()),
            problem: Problem::Sentence(shorten(sentence.into())),
        }
    }

    pub(crate) fn ours(name: &str, sentence: impl Into<String>) -> Self {
        Self {
            name: shorten(name.to_owned()),
            problem: Problem::Ours(shorten(sentence.into())),
        }
    }

    /// Converts an error from the core. Returns `None` if the bucket type does not exist, which is not a
    /// problem with any one property.
    pub fn of(error: &PropsError) -> Option<Self> {
        let ours = |name: &str| Some(Self::ours(name, error.to_string()));
        match error {
            PropsError::NoType => None,
            PropsError::Replicas { .. } => ours("n_val"),
            PropsError::Quorum { name, .. } => ours(name),
            PropsError::Name { .. } | PropsError::TooMany { .. } => ours("name"),
            PropsError::Others { .. } => ours("others"),
            PropsError::Unfit { name, why } => Some(Self::sentence(name, *why)),
            PropsError::Datatype(asked) => Some(Self::datatype(asked.name())),
            PropsError::Precision(asked) => Some(Self::precision(asked)),
        }
    }

    pub(super) fn datatype(name: &str) -> Self {
        Self::sentence(
            "datatype",
            format!("{name} not supported for bucket datatype property"),
        )
    }

    pub(super) fn precision(precision: impl std::fmt::Display) -> Self {
        let why = format!(
            "{precision} not supported for Hyperloglog precision property for bucket type. \
            Precision must be an integer between 4 and 16, inclusive (3 < p < 17) and precision can be \
            reduced but never increased after initial setting"
        );
        Self::sentence("hll_precision", why)
    }

    /// Encodes the error like Riak's HTTP API.
    pub fn json(&self) -> Value {
        let problem = match &self.problem {
            Problem::Word(word) => json!(word),
            Problem::Sentence(sentence) => sentence.chars().map(u32::from).collect(),
            Problem::Ours(sentence) => json!(sentence),
        };
        Value::Object(Map::from_iter([(self.name.clone(), problem)]))
    }
}

/// Formats the error as an Erlang term, like Riak's protocol-buffers API and its console.
impl std::fmt::Display for PropertyError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let problem = match &self.problem {
            Problem::Word(word) => (*word).to_owned(),
            Problem::Sentence(sentence) | Problem::Ours(sentence) => {
                format!("\"{}\"", sentence.replace('\\', "\\\\").replace('"', "\\\""))
            }
        };
        write!(f, "[{{{},{problem}}}]", self.name)
    }
}
