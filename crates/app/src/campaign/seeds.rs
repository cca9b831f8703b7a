//! The seed queue of a search, lowest seed first. Every seed below the lowest failing one is run, so the
//! result does not depend on the number of threads and workers.

use std::collections::BTreeSet;

use crate::run::Outcome;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Runner {
    Main,
    Worker,
}

pub struct Seeds<I> {
    fresh: I,
    /// The seeds whose workers quit while running them.
    returned: BTreeSet<u64>,
    /// The run of the lowest seed that has failed.
    pub failed: Option<Outcome>,
}

impl<I: Iterator<Item = u64>> Seeds<I> {
    pub fn new(fresh: I) -> Self {
        Self {
            fresh,
            returned: BTreeSet::new(),
            failed: None,
        }
    }

    /// Returns the next seed. A seed that made one worker quit could make them all quit, so only the main
    /// process retries it.
    pub fn take(&mut self, runner: Runner) -> Option<u64> {
        let returned = if runner == Runner::Main {
            self.returned.pop_first()
        } else {
            None
        };
        let seed = returned.or_else(|| self.fresh.next())?;
        self.is_below_failure(seed).then_some(seed)
    }

    pub fn put_back(&mut self, seed: u64) {
        self.returned.insert(seed);
    }

    pub fn fail(&mut self, outcome: Outcome) {
        if self.is_below_failure(outcome.report.seed) {
            self.failed = Some(outcome);
        }
    }

    fn is_below_failure(&self, seed: u64) -> bool {
        self.failed
            .as_ref()
            .is_none_or(|failed| seed < failed.report.seed)
    }
}
