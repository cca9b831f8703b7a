//! What one drill has found. It continues after a failure, so that a common fault does not hide a rare one.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;

use cartwheel_testkit::traffic::problem::Symptom;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    OwnKey(Symptom),
    SharedKey(Symptom),
    RemovedElementReturns,
    WrongFinalValue,
    BytesStored,
    BytesWritten,
    SlowDuringEvent,
    SlowAfterwards,
    SlowCatchUp,
    /// A violation that the simulator's own checks report.
    Checker,
    Exemption,
    Panic,
    /// A drill that did not do what its plan says.
    Incomplete,
}

#[derive(Default)]
pub struct Findings {
    /// The first failure of each kind.
    pub failures: BTreeMap<Failure, String>,
    pub excused: u64,
    pub is_verified: bool,
    /// The size budget of each shared key times its updates, summed.
    pub updated_bytes_max: u64,
}

impl Findings {
    pub fn of_panic(payload: &(dyn Any + Send)) -> Self {
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        let text = formatted.or(payload.downcast_ref::<&str>().copied());

        let mut findings = Self::default();
        findings.fail(Failure::Panic, text.unwrap_or_default().to_owned());
        findings
    }

    pub fn fail(&mut self, kind: Failure, text: String) {
        self.failures.entry(kind).or_insert(text);
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (kind, text) in &self.failures {
            writeln!(f, "{kind:?}: {text}")?;
        }
        Ok(())
    }
}
