//! The faults that a scenario states as settings of its disks, clocks or load. No event injects them, but
//! reports and checks treat them like those of `[[fault]]`.

use std::ops::Range;

use super::counter::Counter;
use super::file::ScenarioFile;
use super::{ArrivalSpec, DiskSpeeds};

pub(crate) struct StandingFault {
    /// The key in a scenario file.
    pub setting: &'static str,
    pub counter: Counter,
    pub period_ns: Range<u64>,
    /// A short clause, such as `n2 has a slow disk`.
    pub name: String,
}

impl ScenarioFile {
    /// Returns those that begin within `duration`.
    pub(crate) fn standing_faults(&self) -> Vec<StandingFault> {
        let mut faults = self.slow_disks();
        faults.extend(self.load_spike());
        faults.extend(self.clock_errors());
        faults.retain(|fault| !fault.period_ns.is_empty());
        faults
    }

    fn slow_disks(&self) -> Vec<StandingFault> {
        let speeds = DiskSpeeds::new(None, self.duration);
        let disks = self.disk.slow.iter().flatten().filter(|disk| disk.factor > 1);
        let faults = disks.map(|disk| StandingFault {
            setting: "disk.slow",
            counter: Counter::SlowDisks,
            period_ns: speeds.period_of(disk),
            name: format!("n{} has a slow disk", disk.node),
        });
        faults.collect()
    }

    /// Returns the period in which the load exceeds its initial rate, if it later drops back.
    fn load_spike(&self) -> Option<StandingFault> {
        let ArrivalSpec::Open { rate } = self.workload.arrivals else {
            return None;
        };

        let changes = self.workload.rate_changes.as_deref()?;
        let first = changes.iter().find(|change| change.rate > rate)?;
        let last = changes.iter().rposition(|change| change.rate > rate)?;
        let back = changes.get(last + 1)?;
        let peak = changes.iter().map(|change| change.rate).fold(rate, f64::max);
        Some(StandingFault {
            setting: "workload.rate_changes",
            counter: Counter::LoadSpikes,
            period_ns: first.at.ns()..self.duration.ns().min(back.at.ns() + back.over.ns()),
            name: format!("the load rises to {peak} visits per second"),
        })
    }

    fn clock_errors(&self) -> impl Iterator<Item = StandingFault> {
        let offset = self.clock.offset_max;
        let drift = self.clock.drift_max_ppm;
        let errors = [
            (!offset.is_zero()).then(|| ("clock.offset_max", format!("clocks are off by up to {offset}"))),
            (drift > 0).then(|| {
                (
                    "clock.drift_max_ppm",
                    format!("clocks drift by up to {drift} ppm"),
                )
            }),
        ];
        errors.into_iter().flatten().map(|(setting, name)| StandingFault {
            setting,
            counter: Counter::ClockErrors,
            period_ns: 0..self.duration.ns(),
            name,
        })
    }
}
