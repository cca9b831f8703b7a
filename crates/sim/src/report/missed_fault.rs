//! The faults of a scenario that a run never injected.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::scenario::Span;

/// A fault that never took effect. It is displayed and serialized as one sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedFault {
    pub(crate) source: FaultSource,
    pub(crate) reason: &'static str,
}

/// Where the scenario asks for a fault. `what` is the fault in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FaultSource {
    Listed {
        at: Span,
        what: String,
    },
    /// The `then` of an `after` fault.
    Aimed {
        what: String,
    },
    Nemesis {
        kind: &'static str,
    },
}

impl MissedFault {
    /// Returns the name of the kind of fault, if it was the nemesis that never injected it.
    pub(crate) fn nemesis_kind(&self) -> Option<&'static str> {
        match self.source {
            FaultSource::Nemesis { kind } => Some(kind),
            FaultSource::Listed { .. } | FaultSource::Aimed { .. } => None,
        }
    }
}

impl fmt::Display for MissedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            FaultSource::Listed { at, what } => write!(f, "the fault at {at} ({what})")?,
            FaultSource::Aimed { what } => write!(f, "the fault after an event ({what})")?,
            FaultSource::Nemesis { kind } => write!(f, "the nemesis's {kind}")?,
        }
        write!(f, " never struck: {}", self.reason)
    }
}

impl Serialize for MissedFault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
