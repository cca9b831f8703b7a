//! What a worker can find wrong.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    FailedCall,
    WrongAnswer,
    FailedQuery,
    WrongQuery,
}

pub struct Problem {
    pub symptom: Symptom,
    pub text: String,
}

impl Symptom {
    /// Classifies the error of an operation on one key.
    pub fn of(error: &(dyn std::error::Error + 'static)) -> Self {
        if error.is::<cartwheel_client::Error>() {
            Self::FailedCall
        } else {
            Self::WrongAnswer
        }
    }

    pub fn with(self, text: String) -> Problem {
        Problem { symptom: self, text }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.symptom, self.text)
    }
}
