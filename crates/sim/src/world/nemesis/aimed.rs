//! Generation of faults that wait for an event on one node, and then hit that node in sequence.

use super::{Draw, Nemesis};
use crate::scenario::Span;
use crate::scenario::faults::{Fault, FaultKind, Trigger};
use crate::scenario::nemesis::RandomFault;

/// Triggers that need no ring change. In these lists, each entry is equally likely.
const EVENTS: [Trigger; 9] = [
    Trigger::Started,
    Trigger::Started,
    Trigger::Acknowledged,
    Trigger::Responded,
    Trigger::Forwarded,
    Trigger::Accepted,
    Trigger::Agreed,
    Trigger::Reaped,
    Trigger::HandedOver,
];

/// Triggers that are used only if the nemesis changes the ring.
const RING_EVENTS: [Trigger; 4] = [
    Trigger::ChangedRing,
    Trigger::ReportedRing,
    Trigger::ReportedRing,
    Trigger::Fetched,
];

/// Faults that lose no data.
const KINDS: [RandomFault; 9] = [
    RandomFault::Crash,
    RandomFault::Crash,
    RandomFault::Kill,
    RandomFault::Restart,
    RandomFault::Pause,
    RandomFault::DiskStall,
    RandomFault::DiskFull,
    RandomFault::SyncErrors,
    RandomFault::Partition,
];

/// Faults after which the node starts again.
const RESTARTING_KINDS: [RandomFault; 4] = [
    RandomFault::Crash,
    RandomFault::Crash,
    RandomFault::Kill,
    RandomFault::Restart,
];

impl Nemesis {
    /// Generates an `after` fault: a trigger on `node`, and one to three faults that follow it.
    pub(super) fn draw_aimed(&mut self, node: u32, down: usize) -> Draw {
        let event = self.draw_trigger();
        let then = self.draw_triggered_faults(node)?;
        if then.is_empty() {
            return Err("the fault budget allowed none of the generated faults");
        }

        // The node is running, so it must be stopped for this trigger to fire.
        if event == Trigger::Started && self.budget.may_go_down(down) {
            let kind = self.pick(&RESTARTING_KINDS);
            let lasts = self.draw_duration();
            self.next_fault = Some((kind, self.draw_settings(kind, lasts, node)?));
        }

        Ok(Fault::once(
            Span::default(),
            FaultKind::After {
                event,
                node: Some(node),
                then,
            },
        ))
    }

    fn draw_trigger(&mut self) -> Trigger {
        let spec = self.spec;
        let changes_ring = spec.join + spec.leave + spec.replace + spec.reshare > 0;
        let events: &[Trigger] = if changes_ring && self.stream.below(2) == 0 {
            &RING_EVENTS
        } else {
            &EVENTS
        };
        self.pick(events)
    }

    /// Generates up to three faults, timed from the trigger. Leaves out those that the budget does not admit.
    fn draw_triggered_faults(&mut self, node: u32) -> Result<Vec<Fault>, &'static str> {
        let kinds = self.aimed_kinds();
        let mut then = Vec::new();
        let mut delay_ns = self.draw_gap();
        for _ in 0..self.pick(&[1, 1, 2, 3]) {
            let lasts = self.draw_aimed_duration();
            let kind = self.pick(&kinds);
            let fault = self.draw_at_node(kind, lasts, node)?;
            // The nodes that are down now do not count against a triggered fault.
            if self.budget.admit(&fault, 0).is_ok() {
                then.push(fault.struck_at(Span::from_ns(delay_ns)));
            }
            // The next fault starts during this one, or just after it.
            delay_ns += self.pick(&[0, lasts.ns(), lasts.ns()]) + self.draw_gap();
        }
        Ok(then)
    }

    /// Returns the kinds of fault that can target a node. Those that lose data are included only if they have
    /// a weight.
    pub(super) fn aimed_kinds(&self) -> Vec<RandomFault> {
        let weighted = [
            (RandomFault::WipeDisk, self.spec.wipe_disk),
            (RandomFault::RestoreDisk, self.spec.restore_disk),
            (RandomFault::DamageDisk, self.spec.damage_disk),
            (RandomFault::PowerCut, self.spec.power_cut),
        ];
        let weighted = weighted
            .into_iter()
            .filter(|(_, weight)| *weight > 0)
            .map(|(kind, _)| kind);
        KINDS.into_iter().chain(weighted).collect()
    }

    /// Samples a duration. Half are short enough to end before the peers notice or the protocol moves on.
    pub(super) fn draw_aimed_duration(&mut self) -> Span {
        if self.stream.below(2) == 0 {
            self.draw_ms(1, 50)
        } else {
            self.draw_duration()
        }
    }

    /// Generates a fault that hits only `node`. A partition isolates it from all others.
    pub(super) fn draw_at_node(&mut self, kind: RandomFault, lasts: Span, node: u32) -> Draw {
        match kind {
            RandomFault::Partition => Ok(Fault::lasting(
                Span::default(),
                lasts,
                FaultKind::Partition { side: vec![node] },
            )),
            kind => self.draw_settings(kind, lasts, node),
        }
    }

    /// Samples a delay in nanoseconds: none, about one sync, or a few round trips.
    pub(super) fn draw_gap(&mut self) -> u64 {
        let max_ns = self.pick(&[0, 0, 2_000_000, 50_000_000]);
        self.stream.below(max_ns)
    }
}
