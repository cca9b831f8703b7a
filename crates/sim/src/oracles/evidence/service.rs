//! Records the clients' gets, and their load before and after the faults, for the service checkers.

use std::cmp::Reverse;
use std::ops::Range;

use cartwheel_check::{Load, ServiceLog};

use crate::scenario::file::ScenarioFile;

/// How long a cluster has to recover its load after a fault, in multiples of `request_timeout`. That is 15 s
/// with a real node's defaults.
const RECOVERY_TIMEOUTS: u64 = 3;

#[derive(Debug, Default)]
pub(crate) struct ServiceRecord {
    pub log: ServiceLog,
    timeout_ns: u64,
    has_had_fault: bool,
    /// The periods of the standing faults that have not begun yet, the next one last.
    upcoming_ns: Vec<Range<u64>>,
}

impl ServiceRecord {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let mut log = ServiceLog::default();
        let mut load = Load::default();
        load.until_ns = scenario.duration.ns();
        log.loads = Some([load; 2]);

        // A fault that lasts throughout is part of both loads.
        let periods = scenario
            .standing_faults()
            .into_iter()
            .map(|fault| fault.period_ns);
        let mut upcoming_ns = Vec::from_iter(periods.filter(|period| *period != (0..load.until_ns)));
        upcoming_ns.sort_by_key(|period| Reverse(period.start));

        Self {
            log,
            timeout_ns: scenario.cluster.request_timeout.ns(),
            has_had_fault: false,
            upcoming_ns,
        }
    }

    pub fn has_had_fault(&self) -> bool {
        self.has_had_fault
    }

    /// Gives up comparing the loads, because the cluster or its settings may change between them.
    pub fn on_admin_request(&mut self) {
        self.log.loads = None;
    }

    /// Ends the measurement before the faults, and restarts the one after them.
    pub fn on_fault(&mut self, now_ns: u64, until_ns: u64) {
        self.has_had_fault = true;
        let Some([before, after]) = &mut self.log.loads else {
            return;
        };

        before.until_ns = before.until_ns.min(now_ns);
        // Over a shorter period, queues can hide an unsustainable load.
        if before.until_ns < self.timeout_ns {
            before.attempts = 0;
        }

        after.from_ns = after.from_ns.max(until_ns + RECOVERY_TIMEOUTS * self.timeout_ns);
        after.attempts = 0;
        after.failed = 0;
    }

    /// Counts an attempt towards the load of the period in which it began.
    pub fn count(&mut self, began_ns: u64, result: Result<(), ()>) {
        while let Some(period) = self.upcoming_ns.pop_if(|period| period.start <= began_ns) {
            self.on_fault(period.start, period.end);
        }

        let Some([before, after]) = &mut self.log.loads else {
            return;
        };
        let load = if self.has_had_fault { after } else { before };
        if (load.from_ns..load.until_ns).contains(&began_ns) {
            load.attempts += 1;
            load.failed += u64::from(result.is_err());
        }
    }

    /// Removes the failed gets that ended before `at_ns`, and returns them as a separate log.
    pub fn take_gets_before(&mut self, at_ns: u64) -> ServiceLog {
        let mut log = ServiceLog::default();
        log.failed_gets = self
            .log
            .failed_gets
            .extract_if(.., |get| get.attempt.ended_ns < at_ns)
            .collect();
        log
    }
}
