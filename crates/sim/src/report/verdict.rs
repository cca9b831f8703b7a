//! The overall result of a run.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Whether a run found a problem. It is displayed and serialized as `green` or `red`, and equals that string.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// No check found a violation.
    Green,
    /// A check found a violation, or the run had no request. The scenario may expect that.
    #[default]
    Red,
}

impl Verdict {
    /// Returns `green` or `red`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Green => "green",
            Self::Red => "red",
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl PartialEq<&str> for Verdict {
    fn eq(&self, name: &&str) -> bool {
        self.as_str() == *name
    }
}
