//! Draws faults that wait for an event of one node, and then strike this node one after the other.

use super::{Draw, Nemesis};
use crate::internal::{Fault, FaultKind, Trigger};
use crate::scenario::Span;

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

/// These are drawn only if the nemesis changes the ring.
const RING_EVENTS: [Trigger; 4] =
    [Trigger::ChangedRing, Trigger::ReportedRing, Trigger::ReportedRing, Trigger::Fetched];

/// These lose no data. The partition isolates the node from all others.
const KINDS: [FaultKind; 9] = [
    FaultKind::Crash,
    FaultKind::Crash,
    FaultKind::Kill,
    FaultKind::Restart,
    FaultKind::Pause,
    FaultKind::DiskStall,
    FaultKind::DiskFull,
    FaultKind::SyncErrors,
    FaultKind::Partition,
];

impl Nemesis {
    pub(super) fn draw_aimed(&mut self, node: u32, down: usize) -> Draw {
        let spec = self.spec;
        let changes_ring = spec.join + spec.leave + spec.replace + spec.reshare > 0;
        let events: &[Trigger] =
            if changes_ring && self.stream.below(2) == 0 { &RING_EVENTS } else { &EVENTS };
        let event = self.pick(events);
        let weighted = [
            (FaultKind::WipeDisk, spec.wipe_disk),
            (FaultKind::RestoreDisk, spec.restore_disk),
            (FaultKind::DamageDisk, spec.damage_disk),
            (FaultKind::PowerCut, spec.power_cut),
        ];
        let weighted = weighted.into_iter().filter(|(_, weight)| *weight > 0).map(|(kind, _)| kind);
        let kinds: Vec<FaultKind> = KINDS.into_iter().chain(weighted).collect();
        let (mut then, mut delay_ns) = (Vec::new(), self.draw_gap());
        for _ in 0..self.pick(&[1, 1, 2, 3]) {
            // A short fault ends before the peers notice it, and before the protocol has gone on.
            let lasts = if self.stream.below(2) == 0 { self.draw_ms(1, 50) } else { self.draw_duration() };
            let fault = match self.pick(&kinds) {
                FaultKind::Partition => Fault::Partition { at: Span::default(), lasts, side: vec![node] },
                kind => self.draw_settings(kind, lasts, node)?,
            };
            let is_allowed = self.budget.admit(&fault, 0).is_ok();
            then.extend(is_allowed.then(|| fault.struck_at(Span::from_ns(delay_ns))));
            // The next fault strikes during this one, or just after it.
            delay_ns += self.pick(&[0, lasts.ns(), lasts.ns()]) + self.draw_gap();
        }
        if then.is_empty() {
            return Err("the fault budget allowed none of the drawn faults");
        }
        if event == Trigger::Started && self.budget.may_go_down(down) {
            let (kind, lasts) = (self.pick(&KINDS[..4]), self.draw_duration());
            self.next_fault = Some((kind, self.draw_settings(kind, lasts, node)?));
        }
        Ok(Fault::After { at: Span::default(), event, node: Some(node), then })
    }

    /// Draws a time, in nanoseconds, in which a node does nothing, one sync, or a few round trips.
    fn draw_gap(&mut self) -> u64 {
        let max_ns = self.pick(&[0, 0, 2_000_000, 50_000_000]);
        self.stream.below(max_ns)
    }
}
