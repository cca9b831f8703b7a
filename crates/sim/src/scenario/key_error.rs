//! The error for one key of a scenario file.

use std::fmt;

/// An invalid key, with a message that gives the allowed values.
#[derive(Debug, Default)]
pub(crate) struct KeyError {
    /// The key's path, such as `cluster.n`. Empty if the error concerns the whole file.
    pub key: String,
    pub message: String,
    pub kind: KeyErrorKind,
}

/// The facts that tell whether one error is a consequence of another.
#[derive(Debug, Default)]
pub(crate) enum KeyErrorKind {
    /// The key or its value is unknown, and probably stands for one of these names.
    Misspelled(Vec<&'static str>),
    /// The table lacks this key.
    Missing(&'static str),
    /// The table has no key at all.
    Empty,
    /// The value is beyond a limit that these other settings determine, each by its last name.
    BeyondLimit(Vec<String>),
    #[default]
    Other,
}

impl KeyError {
    pub fn new(key: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            key: key.into(),
            message: message.into(),
            kind: KeyErrorKind::Other,
        }
    }

    #[must_use]
    pub fn of_kind(self, kind: KeyErrorKind) -> Self {
        Self { kind, ..self }
    }

    /// Notes that the limit is `formula`, such as `cluster.nodes + cluster.spares`.
    #[must_use]
    pub fn limited_by(self, formula: &str) -> Self {
        let names = formula.split(' ').filter_map(|path| path.rsplit('.').next());
        self.of_kind(KeyErrorKind::BeyondLimit(names.map(str::to_owned).collect()))
    }

    /// Puts `prefix` before a key that is relative to it.
    #[must_use]
    pub fn within(mut self, prefix: &str) -> Self {
        self.key.insert_str(0, prefix);
        self
    }
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.message)
    }
}

pub(super) fn invalid(key: impl Into<String>, message: impl Into<String>) -> Result<(), KeyError> {
    Err(KeyError::new(key, message))
}

/// Like [`invalid`], for a message that ends with a limit. `formula` says which settings determine it.
pub(super) fn beyond_limit(
    key: impl Into<String>,
    message: impl fmt::Display,
    formula: &str,
) -> Result<(), KeyError> {
    Err(KeyError::new(key, format!("{message} ({formula})")).limited_by(formula))
}
