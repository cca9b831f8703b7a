//! Decides which failed attempts are violations, among those that could reach a quorum.

use super::availability::Case;
use crate::judgement::{Exemption, Judgement, Skip};
use crate::observations::Observations;

/// In a run with a standstill, fewer unexplained timeouts than this are taken for bad luck.
const FAILURES_MIN: usize = 5;
const FAILED_PERCENT_MAX: u64 = 2;

/// Collects the failures, with a `T` that describes each.
pub(super) struct Failures<T> {
    standstill_ns: Option<u64>,
    certain: Vec<T>,
    doubtful: Vec<T>,
}

impl<T> Failures<T> {
    pub fn new(observations: &Observations) -> Self {
        Self {
            standstill_ns: observations.standstill_ns,
            certain: Vec::new(),
            doubtful: Vec::new(),
        }
    }

    pub fn add(&mut self, case: &Case<'_>, judgement: &mut Judgement, describe: impl FnOnce() -> T) {
        // No timing makes a key too large.
        let standstill_ns = self.standstill_ns.filter(|_| !case.is_too_large());
        match (case.excuse(), standstill_ns) {
            (Some(exemption), None) | (Some(exemption @ Exemption::SizeLimit), _) => {
                judgement.exempt(exemption, 1);
            }
            (None, None) => self.certain.push(describe()),
            (None, Some(standstill_ns)) if case.ended_ns() < standstill_ns => {
                let failures = if case.has_given_up() {
                    &mut self.certain
                } else {
                    &mut self.doubtful
                };
                failures.push(describe());
            }
            (_, Some(_)) => judgement.skip(Skip::FaultsChanging, 1),
        }
    }

    /// Returns the violations among `attempts` attempts.
    pub fn violations(mut self, attempts: u64, judgement: &mut Judgement) -> Vec<T> {
        let count = self.doubtful.len();
        if count >= FAILURES_MIN && count as u64 * 100 > attempts * FAILED_PERCENT_MAX {
            self.certain.append(&mut self.doubtful);
        } else if count > 0 {
            judgement.skip(Skip::FaultsChanging, count as u64);
        }
        self.certain
    }
}
