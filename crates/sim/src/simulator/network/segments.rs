//! Transport of the bytes of [links](crate::simulator::nodes::links), and reporting of their messages' fate
//! to the checkers.

use std::ops::Range;

use cartwheel_core::internal::Message;

use super::{Leg, LinkFault, Network};
use crate::node_index::NodeIndex;
use crate::scenario::Latency;
use crate::simulator::agenda::event_seeds::{EventPlace, Subject};
use crate::simulator::streams::Draws;

/// TCP's retransmission timeout.
pub const RETRANSMISSION_NS: u64 = 200_000_000;
/// A kind number that no message uses.
const SEGMENT_KIND: u8 = u8::MAX - 1;

type Ends = (NodeIndex, NodeIndex);

/// The fate of one write to a connection.
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    /// The time spent queued behind earlier bytes.
    pub queued_ns: u64,
    pub transmission_ns: u64,
    pub latency_ns: u64,
    /// Whether the connection breaks now.
    pub is_reset: bool,
}

impl Network {
    /// Counts a message for a link, and returns whether it survives the faults that drop individual messages.
    pub fn admit_to_link(&mut self, ends: Ends, message: &Message) -> bool {
        let is_dropped = self.faults_of(ends).contains(&LinkFault::AcksDropped)
            && LinkFault::AcksDropped.drops(Leg::of(message));
        self.sent += 1;
        self.lost += u64::from(is_dropped);
        !is_dropped
    }

    pub fn send_segment(&mut self, now_ns: u64, ends: Ends, bytes: u64) -> Segment {
        let mut draws = self.draws_of_link(now_ns, ends);
        let distance = self.sites.between_nodes(ends.0.position(), ends.1.position());
        let latency_ns = self.spec.latency.sample_with(distance, &mut draws);
        let is_lost = draws.happens(self.spec.loss.chance());
        let is_late = draws.happens(self.spec.reordering.chance());
        let is_reset = draws.happens(self.reset.chance());
        if self.is_healed {
            return Segment { queued_ns: 0, transmission_ns: 0, latency_ns, is_reset: false };
        }
        let draw = draws.unit();
        let faults = self.faults_of(ends);
        let slowness = faults.iter().map(|fault| fault.slowness()).max().unwrap_or(1);
        let latency_ns = latency_ns.saturating_mul(slowness)
            + faults.iter().map(|fault| fault.lateness(draw)).sum::<u64>();
        let is_faulty = !faults.is_empty();
        let late_by = if is_late { self.spec.reordering_delay.sample(&mut draws) } else { 0 }
            + u64::from(is_lost) * RETRANSMISSION_NS;
        self.delayed += u64::from(late_by > 0);
        // A late segment blocks all later ones.
        if is_faulty || late_by > self.outages.late_ns {
            let until_ns = self.delayed_until_ns.entry(ends).or_default();
            *until_ns = (*until_ns).max(now_ns + latency_ns + late_by);
        }
        let mut segment =
            Segment { queued_ns: 0, transmission_ns: 0, latency_ns: latency_ns + late_by, is_reset };
        if let Some(kib) = self.bandwidth_kib(ends) {
            segment.queued_ns = self.transmit(now_ns, ends, 0, kib);
            segment.transmission_ns = self.transmit(now_ns, ends, bytes, kib) - segment.queued_ns;
        }
        segment
    }

    pub fn draws_of_link(&mut self, now_ns: u64, (from, to): Ends) -> Draws {
        self.event_seeds
            .seed(now_ns, EventPlace::Link { from, to, kind: SEGMENT_KIND }, Subject::NONE)
            .draws()
    }

    pub fn is_cut(&self, ends: Ends) -> bool {
        self.faults_of(ends).contains(&LinkFault::Cut)
    }

    /// Records whether a link has yet to recover from a fault, which may itself have ended.
    pub fn set_disrupted(&mut self, now_ns: u64, ends: Ends, is_disrupted: bool) {
        if is_disrupted {
            self.disrupted.insert(ends);
        } else if self.disrupted.remove(&ends) {
            self.changed_ns.insert(ends, now_ns);
        }
    }

    /// Returns the time since which no fault has delayed the link's connection, or `None` if it has yet to
    /// recover from one.
    pub(super) fn flows_since(&self, ends: Ends) -> Option<u64> {
        (!self.disrupted.contains(&ends)).then(|| self.delayed_until_ns.get(&ends).copied().unwrap_or(0))
    }

    /// Records that a message was in flight during `period`.
    pub fn note_time_on_link(&mut self, ends: Ends, period: Range<u64>) {
        let distance = self.sites.between_nodes(ends.0.position(), ends.1.position());
        let usual_ns = self.spec.latency.usual_ns() + distance.map_or(0, Latency::usual_ns);
        if period.end - period.start <= usual_ns + self.outages.late_ns {
            self.outages.times.note(period.end, period.end - period.start);
        } else {
            self.outages.on_disruption(ends, period);
        }
    }

    /// Records that a message was lost at the end of `period`.
    pub fn note_loss_on_link(&mut self, ends: Ends, period: Range<u64>) {
        self.lost += 1;
        self.outages.on_disruption(ends, period);
    }

    pub(super) fn faults_of(&self, ends: Ends) -> &[LinkFault] {
        self.faults.get(&ends).map_or(&[], Vec::as_slice)
    }
}
