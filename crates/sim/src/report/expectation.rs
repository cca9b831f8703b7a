//! A scenario's expectations, each compared with the result of a run.

use std::fmt;

use cartwheel_check::Checker;
use serde::ser::{Serialize, SerializeStruct, Serializer};

use super::{AVAILABILITY, Report, STALE_READS, percent};
use crate::scenario::counter::Counter;
use crate::scenario::invariant::Invariant;

/// One of the scenario's expectations, compared with the result of the run.
///
/// It is displayed like `stale reads: 3, at most 0`. In JSON, `what` is that sentence, and `holds` says whether
/// the run met the expectation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Expectation {
    /// What was measured.
    pub quantity: Quantity,
    /// Its value in the run.
    pub actual: Amount,
    /// What the scenario allows.
    pub limit: Limit,
}

/// What an [`Expectation`] is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Quantity {
    /// The acknowledged writes that were lost.
    LostWrites,
    /// The keys whose replicas differ at the end of the run.
    DivergedKeys,
    /// The gets that missed an acknowledged write, including those of the warm-up.
    StaleReads,
    /// The hints that were never delivered.
    HintsLeft,
    /// The pieces of work that were unfinished at the end of the run.
    Unfinished,
    /// The requests that clients sent.
    Requests,
    /// The fraction of requests that succeeded.
    Availability,
    /// The violations that an oracle found.
    OracleViolations(Invariant),
    /// The violations that a checker found.
    CheckerViolations(Checker),
    /// The keys whose history is not linearizable.
    NonlinearizableKeys,
    /// The occurrences of an event.
    Events(Counter),
}

/// A value of a [`Quantity`].
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub enum Amount {
    /// A number of things.
    Count(u64),
    /// A fraction between 0 and 1, or NaN if there were no requests.
    Fraction(f64),
}

/// An inclusive bound on a [`Quantity`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Limit {
    /// A maximum.
    AtMost(Amount),
    /// A minimum.
    AtLeast(Amount),
}

impl Expectation {
    pub(super) fn at_most(quantity: Quantity, actual: u64, max: u64) -> Self {
        Self {
            quantity,
            actual: Amount::Count(actual),
            limit: Limit::AtMost(Amount::Count(max)),
        }
    }

    pub(super) fn at_least(quantity: Quantity, actual: u64, min: u64) -> Self {
        Self {
            quantity,
            actual: Amount::Count(actual),
            limit: Limit::AtLeast(Amount::Count(min)),
        }
    }

    /// Returns whether the run met the expectation.
    pub fn holds(&self) -> bool {
        match self.limit {
            Limit::AtMost(max) => self.actual <= max,
            Limit::AtLeast(min) => self.actual >= min,
        }
    }

    /// Returns whether this only requires a checker or an oracle to find nothing, and so duplicates that
    /// check's verdict.
    pub(crate) fn restates_a_check(&self) -> bool {
        self.limit == Limit::AtMost(Amount::Count(0)) && self.quantity != Quantity::StaleReads
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}, {}", self.quantity, self.actual, self.limit)
    }
}

impl Serialize for Expectation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Expectation", 2)?;
        fields.serialize_field("what", &self.to_string())?;
        fields.serialize_field("holds", &self.holds())?;
        fields.end()
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LostWrites => f.write_str("acknowledged writes lost"),
            Self::DivergedKeys => f.write_str("keys diverged"),
            Self::StaleReads => f.write_str(STALE_READS),
            Self::HintsLeft => f.write_str("hints left"),
            Self::Unfinished => f.write_str("things unfinished"),
            Self::Requests => f.write_str("requests"),
            Self::Availability => f.write_str(AVAILABILITY),
            Self::OracleViolations(invariant) => write!(f, "{invariant} broken"),
            Self::CheckerViolations(judge) => write!(f, "{judge} broken"),
            Self::NonlinearizableKeys => write!(f, "{} broken", Report::LINEARIZABLE),
            Self::Events(counter) => write!(f, "{counter}"),
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Fraction(part) => f.write_str(&percent(*part)),
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtMost(max) => write!(f, "at most {max}"),
            Self::AtLeast(min) => write!(f, "at least {min}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_has_the_sentence_and_whether_it_holds() {
        assert_eq!(
            json!(Expectation::at_most(Quantity::StaleReads, 3, 0)),
            json!({ "what": "stale reads: 3, at most 0", "holds": false })
        );
        assert_eq!(
            json!(Expectation::at_least(
                Quantity::Events(Counter::HintsStored),
                2,
                2
            )),
            json!({ "what": "hints_stored: 2, at least 2", "holds": true })
        );
    }

    #[test]
    fn an_unknown_availability_meets_no_minimum() {
        let expectation = Expectation {
            quantity: Quantity::Availability,
            actual: Amount::Fraction(f64::NAN),
            limit: Limit::AtLeast(Amount::Fraction(0.5)),
        };
        assert!(!expectation.holds());
    }
}
