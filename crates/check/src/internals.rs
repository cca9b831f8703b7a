//! Defines what a simulator can tell the judges beyond the view of the clients. These are facts about links and disks, and
//! never the reasons that a node gives for an error.

use std::ops::RangeInclusive;

use crate::observations::{Attempt, Outage};

/// With these facts, an exemption needs a proof. Without them, it rests on the [`Delays`](crate::Delays) alone.
///
/// [`Failure::offered_to`](crate::Failure::offered_to) must then name exactly the nodes that were told to go ahead.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Internals {
    /// The times at which a fault made the disk of a node stall or fail. The node itself went on.
    pub disk_faults: Vec<Outage>,
    /// The times at which requests waited long for the disk of a node, for whatever reason.
    pub long_queues: Vec<Outage>,
    /// The times at which long queues had a cause: more load than a disk can carry, or a fault and the work that it left.
    pub strains: Vec<RangeInclusive<u64>>,
    /// The times at which the first node of a link suspected the second one. The arrival of a message ends each.
    pub suspicions: Vec<Outage>,
    /// The times that messages took, except those that count as an outage.
    pub message_times: Peaks,
    /// The times that operations of disks took, without long queues.
    pub disk_times: Peaks,
    /// The repeated increments that may count once more, because a counter had no room for their names.
    pub recounted: Vec<crate::WriteId>,
}

/// The longest durations of a run, in steps of about 17 ms.
#[derive(Clone, Debug, Default)]
pub struct Peaks(Vec<(u64, u64)>);

impl Peaks {
    const STEP_NS: u64 = 1 << 24;

    /// The duration counts for the whole time that it lasts.
    pub fn note(&mut self, began_ns: u64, takes_ns: u64) {
        let steps = began_ns / Self::STEP_NS..=began_ns.saturating_add(takes_ns) / Self::STEP_NS;
        // The steps are in order, and a duration is noted when it begins or ends. So its steps are among the last.
        let first = self.0.iter().rposition(|(step, _)| step < steps.start()).map_or(0, |at| at + 1);
        for (at, step) in (first..).zip(steps) {
            match self.0.get_mut(at) {
                Some((known, peak)) if *known == step => *peak = takes_ns.max(*peak),
                _ => self.0.insert(at, (step, takes_ns)),
            }
        }
    }

    /// Keeps the memory of a long run from growing.
    pub fn forget_before(&mut self, at_ns: u64) {
        self.0.drain(..self.position(at_ns));
    }

    pub(crate) fn during(&self, attempt: &Attempt) -> u64 {
        let steps = self.0[self.position(attempt.began_ns)..].iter();
        let steps = steps.take_while(|(step, _)| *step <= attempt.ended_ns / Self::STEP_NS);
        steps.map(|(_, peak)| *peak).max().unwrap_or(0)
    }

    fn position(&self, at_ns: u64) -> usize {
        self.0.partition_point(|(step, _)| *step < at_ns / Self::STEP_NS)
    }
}

/// The input of [`judge_service`](crate::judge_service).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ServiceLog {
    /// The number of attempts to get a key that succeeded.
    pub gets_succeeded: u64,
    /// The attempts to get a key that ended with an error of their node.
    pub failed_gets: Vec<FailedGet>,
    /// The load before the first fault, and after the last one. `None`: the cluster or its settings are no longer the same.
    pub loads: Option<[Load; 2]>,
    /// The facts of the last attempt that counts as failed in `loads`.
    pub last_failure: Option<crate::Violation>,
}

/// An attempt to get a key that failed. In its [`Failure`](crate::Failure), `w` is R, and `pw` is the number of homes among them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FailedGet {
    /// The name that reports use.
    pub key: String,
    /// The attempt must have a failure.
    pub attempt: Attempt,
    /// The nodes whose reply proves something: whole homes, and nodes with a copy. The get needs at least one.
    pub witnesses: Vec<u32>,
    /// The further nodes whose reply may fill the quorum.
    pub fillers: Vec<u32>,
}

impl FailedGet {
    /// Returns a get for which the reply of no node counts yet.
    pub fn new(key: impl Into<String>, attempt: Attempt) -> Self {
        Self { key: key.into(), attempt, witnesses: Vec::new(), fillers: Vec::new() }
    }
}

/// The attempts of all clients in a period without faults.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Load {
    /// The start of the period.
    pub from_ns: u64,
    /// The end of the period.
    pub until_ns: u64,
    /// This includes those that failed.
    pub attempts: u64,
    /// The number of attempts that failed.
    pub failed: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_count_for_all_their_steps_in_whatever_order_they_come() {
        const STEP: u64 = Peaks::STEP_NS;
        let mut peaks = Peaks::default();
        for (began_ns, takes_ns) in
            [(9 * STEP, 5), (2 * STEP, 3 * STEP - 1), (3 * STEP, 7), (0, 1), (STEP, STEP)]
        {
            peaks.note(began_ns, takes_ns);
        }
        peaks.forget_before(STEP + 1);
        let long = 3 * STEP - 1;
        assert_eq!(peaks.0, [(1, STEP), (2, long), (3, long), (4, long), (9, 5)]);
    }
}
