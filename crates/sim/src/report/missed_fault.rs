//! The faults of a scenario that a run never injected.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A fault that never took effect. It is displayed and serialized as one sentence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MissedFault {
    pub(crate) sentence: String,
    /// `None` for a fault that the scenario lists.
    #[serde(skip)]
    pub(crate) of_nemesis: Option<UnusedKind>,
}

/// A kind of fault that has a weight, but that the nemesis never injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnusedKind {
    pub name: &'static str,
    pub reason: &'static str,
}

impl fmt::Display for MissedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)
    }
}
