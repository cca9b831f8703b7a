//! Decides which failed attempts are violations, among those that could reach a quorum.

use super::availability::Case;
use crate::judgement::{Exemption, Judgement, Skip};
use crate::observations::Observations;

/// In a run with a standstill, fewer unexplained timeouts than this are taken for bad luck.
const FAILURES_MIN: usize = 5;
const FAILED_PERCENT_MAX: u64 = 2;

/// Collects the failures, with a `T` that describes each.
pub(super) struct Failures<T> {
    has_standstill: bool,
    certain: Vec<T>,
    doubtful: Vec<T>,
}

impl<T> Failures<T> {
    pub fn new(observations: &Observations) -> Self {
        Self {
            has_standstill: observations.has_standstill,
            certain: Vec::new(),
            doubtful: Vec::new(),
        }
    }

    pub fn add(&mut self, case: &Case<'_>, judgement: &mut Judgement, describe: impl FnOnce() -> T) {
        // No timing makes a key too large.
        let is_strict = !self.has_standstill || case.is_too_large();
        match case.excuse() {
            Some(exemption) if is_strict || exemption == Exemption::SizeLimit => {
                judgement.exempt(exemption, 1);
            }
            Some(_) => judgement.skip(Skip::FaultsChanging, 1),
            None if is_strict || case.has_given_up() => self.certain.push(describe()),
            None => self.doubtful.push(describe()),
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
