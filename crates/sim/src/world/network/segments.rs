//! Transport of the bytes of [links](crate::run::links), and reporting of their messages' fate
//! to the checkers.
//!
//! The checkers excuse a failed request if a link was faulty. But a link's own send queue is code under test,
//! so a message that it delays or drops counts as an outage only shortly after an outside cause: a fault, a
//! late segment or a reset. For example, a backlog just after a partition is excused, and the same backlog on
//! a healthy, lightly loaded link is not. More client data than even an ideal link could carry is no outage,
//! but *congestion*, for which the checkers need the exemption `overloaded`.

use std::ops::Range;

use cartwheel_core::message::Message;

use super::links::Ends;
use super::{Leg, LinkFault, Network, slowness};
use crate::scenario::Latency;
use crate::streams::Draws;
use crate::world::event_queue::event_seeds::{EventPlace, Subject};

/// TCP's retransmission timeout.
pub const RETRANSMISSION_NS: u64 = 200_000_000;
/// A kind number that no message uses.
const SEGMENT_KIND: u8 = u8::MAX - 1;

/// The bytes that a request sends over a link in addition to its values.
const REQUEST_BYTES: u64 = 256;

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

    /// Decides the fate of a write of `bytes` bytes to a connection.
    pub fn send_segment(&mut self, now_ns: u64, ends: Ends, bytes: u64) -> Segment {
        let mut draws = self.draws_of_link(now_ns, ends);
        let distance = self.sites.between_nodes(ends.0, ends.1);
        let latency_ns = self.spec.latency.sample_with(distance, &mut draws);
        let is_lost = draws.happens(self.spec.loss.chance());
        let is_late = draws.happens(self.spec.reordering.chance());
        let is_reset = draws.happens(self.reset.chance());

        if latency_ns > self.on_time_ns(ends) {
            self.outages.hinder(ends, now_ns + latency_ns);
        }
        if self.is_healed {
            return Segment {
                queued_ns: 0,
                transmission_ns: 0,
                latency_ns,
                is_reset: false,
            };
        }

        let draw = draws.unit();
        let faults = self.faults_of(ends);
        let late_ns: u64 = faults.iter().map(|fault| fault.lateness(draw)).sum();
        let latency_ns = latency_ns.saturating_mul(slowness(faults)) + late_ns;
        let is_faulty = !faults.is_empty();

        // TCP turns reordering and loss into delay.
        let mut late_by = 0;
        if is_late {
            late_by += self.spec.reordering_delay.sample(&mut draws);
        }
        if is_lost {
            late_by += RETRANSMISSION_NS;
        }
        self.delayed += u64::from(late_by > 0);

        // A late segment blocks all later ones.
        if is_faulty || late_by > self.outages.late_ns {
            let until_ns = self.delayed_until_ns.entry(ends).or_default();
            *until_ns = (*until_ns).max(now_ns + latency_ns + late_by);
        }
        if is_faulty || is_reset || latency_ns + late_by > self.on_time_ns(ends) {
            self.outages.hinder(ends, now_ns + latency_ns + late_by);
        }

        let mut segment = Segment {
            queued_ns: 0,
            transmission_ns: 0,
            latency_ns: latency_ns + late_by,
            is_reset,
        };
        if let Some(kib) = self.bandwidth_kib(ends) {
            // Transmitting no bytes yields just the wait for the earlier ones.
            segment.queued_ns = self.transmit(now_ns, ends, 0, kib);
            segment.transmission_ns = self.transmit(now_ns, ends, bytes, kib) - segment.queued_ns;
        }
        segment
    }

    pub fn draws_of_link(&mut self, now_ns: u64, (from, to): Ends) -> Draws {
        let place = EventPlace::Link {
            from,
            to,
            kind: SEGMENT_KIND,
        };
        self.event_seeds.seed(now_ns, place, Subject::NONE).draws()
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
        if self.disrupted.contains(&ends) {
            return None;
        }
        Some(self.delayed_until_ns.get(&ends).copied().unwrap_or(0))
    }

    /// Returns the longest time that a message may take without being late.
    fn on_time_ns(&self, ends: Ends) -> u64 {
        let distance = self.sites.between_nodes(ends.0, ends.1);
        self.spec.latency.usual_ns() + distance.map_or(0, Latency::usual_ns) + self.outages.late_ns
    }

    /// Adds a client's request to the load of an imaginary ideal link, which has the scenario's bandwidth and
    /// carries each request's values only twice: once for a read and once for a write. If even that link
    /// falls behind, the clients are sending too much, and the real links are not to blame for delays.
    pub fn note_demand(&mut self, now_ns: u64, value_bytes: u64) {
        let bytes = 2 * (value_bytes + REQUEST_BYTES);
        let takes_ns = (bytes * 1_000_000_000)
            .checked_div(self.spec.bandwidth_kib * 1_024)
            .unwrap_or(0);

        self.ideal_free_ns = self.ideal_free_ns.max(now_ns) + takes_ns;
        if self.ideal_free_ns > now_ns + self.outages.late_ns {
            self.strained_until_ns = self.strained_until_ns.max(Some(self.ideal_free_ns));
        }
    }

    /// Records that a message was queued or in flight during `period`. Faults and the repairs that they cause
    /// have lasted until `faults_ns`.
    pub fn note_time_on_link(&mut self, ends: Ends, period: Range<u64>, faults_ns: Option<u64>) {
        let took_ns = period.end - period.start;
        let on_time_ns = self.on_time_ns(ends);
        if took_ns > on_time_ns {
            let is_explained = self.excuse(ends, period.clone(), faults_ns);
            if is_explained {
                return;
            }
        }
        self.outages.times.note(period.end, took_ns.min(on_time_ns));
    }

    /// Records that a message was lost at the end of `period`.
    pub fn note_loss_on_link(&mut self, ends: Ends, period: Range<u64>, faults_ns: Option<u64>) {
        self.lost += 1;
        self.excuse(ends, period, faults_ns);
    }

    /// Counts a late or lost message as an outage or as congestion, unless the link has only itself to blame.
    /// Returns whether it counts.
    fn excuse(&mut self, ends: Ends, period: Range<u64>, faults_ns: Option<u64>) -> bool {
        let explained_by = |cause_ns: Option<u64>| {
            let drained_ns = cause_ns?.saturating_add(self.drain_ns);
            (drained_ns >= period.start).then(|| period.start..period.end.min(drained_ns))
        };
        let outage = explained_by(faults_ns.max(self.outages.hindered_until_ns(ends)));
        let congestion = explained_by(self.strained_until_ns);
        let is_explained = outage.is_some() || congestion.is_some();

        if let Some(period) = outage {
            self.outages.on_disruption(ends, period);
        }
        if let Some(period) = congestion {
            self.outages.on_congestion(ends, period);
        }
        is_explained
    }

    pub(super) fn faults_of(&self, ends: Ends) -> &[LinkFault] {
        self.faults.get(&ends).map_or(&[], Vec::as_slice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::file::ScenarioFile;
    use crate::streams::Streams;
    use crate::util::index::NodeIndex;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn time_in_a_queue_is_an_outage_only_until_shortly_after_an_external_cause() {
        let text = "name = 'links'\nabout = ''\nduration = '1s'\nsettle = '9s'
            cluster = { nodes = 3, request_timeout = '1s' }
            network = { connections = true, bandwidth_kib = 100 }
            workload.registers = { keys = 1, clients = 1, rate = 1 }";
        let ends = (NodeIndex::from_number(1), NodeIndex::from_number(2));
        let outage_until = |value_bytes, faults_ns| {
            let mut network = Network::of(&ScenarioFile::parse("links", text).unwrap(), 3, Streams::new(1));
            network.note_demand(10 * SECOND, value_bytes);
            network.note_time_on_link(ends, 10 * SECOND..60 * SECOND, faults_ns);
            assert_eq!(network.outages.congestions.is_empty(), value_bytes == 100);
            network
                .outages
                .iter()
                .map(|outage| outage.until_ns / SECOND)
                .max()
        };
        assert_eq!(outage_until(100, None), None);
        assert_eq!(outage_until(100, Some(SECOND)), None);
        assert_eq!(outage_until(100, Some(20 * SECOND)), Some(23));
        assert_eq!(outage_until(100 << 10, None), None);
    }
}
