//! Generation of follow-up faults, which hit the same node soon after another fault, for example while it
//! recovers from a crash.

use super::{Draw, Nemesis};
use crate::scenario::Span;
use crate::scenario::faults::{Fault, FaultKind, Trait};
use crate::scenario::nemesis::RandomFault;

#[derive(Clone, Copy, Debug)]
pub(super) struct FollowUp {
    node: u32,
    /// How long the first fault keeps the node down.
    downtime_ns: u64,
}

/// The longest time between a node's return and its follow-up fault.
const DELAY_NS_MAX: u64 = 300_000_000;

/// Each entry is equally likely.
const KINDS: [RandomFault; 8] = [
    RandomFault::Crash,
    RandomFault::Crash,
    RandomFault::WipeDisk,
    RandomFault::DiskFull,
    RandomFault::ReadErrors,
    RandomFault::Restart,
    RandomFault::Pause,
    // This partition isolates the node from all others.
    RandomFault::Partition,
];

impl Nemesis {
    /// Decides whether a follow-up fault hits the same node. Consumes no random numbers if the scenario has
    /// no follow-up faults.
    pub(super) fn plan_follow_up(&mut self, fault: &Fault) {
        if fault.is_request()
            || fault.has(Trait::StopsCluster)
            || matches!(fault.kind, FaultKind::After { .. })
        {
            return;
        }
        let [node] = fault.nodes()[..] else { return };

        if self.spec.follow_up.value() > 0.0 && self.stream.happens(self.spec.follow_up.chance()) {
            let downtime_ns = fault.downtime().map_or(0, |(from, until)| until.ns() - from.ns());
            self.follow_up = Some(FollowUp { node, downtime_ns });
        }
    }

    /// Samples the time until the planned follow-up fault, in nanoseconds. The node is up again by then.
    pub(super) fn follow_up_pause(&mut self) -> Option<u64> {
        let downtime_ns = self.follow_up?.downtime_ns;
        Some(downtime_ns + 1 + self.stream.below(DELAY_NS_MAX))
    }

    pub(super) fn draw_follow_up(
        &mut self,
        follow_up: FollowUp,
        up: &[u32],
        down: usize,
    ) -> (RandomFault, Draw) {
        let at = Span::default();
        let lasts = self.draw_duration();
        let kind = self.pick(&KINDS);
        let FollowUp { node, .. } = follow_up;
        if !up.contains(&node) {
            return (kind, Err("the node was down"));
        }

        let fault = match kind {
            RandomFault::Partition => Ok(Fault::lasting(
                at,
                lasts,
                FaultKind::Partition { side: vec![node] },
            )),
            kind => self.draw_of_kind(kind, lasts, node, down),
        };
        (kind, fault)
    }
}
