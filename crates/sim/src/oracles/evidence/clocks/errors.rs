//! Bounds the error in a node's time, given the true errors of the clocks it could read.

use crate::util::index::NodeIndex;
use crate::world::clock::{Clock, Measurement};
use crate::world::nodes::process::Process;

/// Bounds on how far a time is ahead of the run's true time, in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Leads {
    pub least: i64,
    pub most: i64,
}

impl Leads {
    pub fn add_to(self, all: &mut Option<Self>) {
        let other = all.unwrap_or(self);
        *all = Some(Self {
            least: self.least.min(other.least),
            most: self.most.max(other.most),
        });
    }

    /// Returns the bounds on the lead at index `rank` in ascending order.
    fn ranked<T>(all: &mut [T], rank: usize, leads: impl Fn(&T) -> Self) -> Self {
        let (_, item, _) = all.select_nth_unstable_by_key(rank, |item| leads(item).least);
        let least = leads(item).least;
        let (_, item, _) = all.select_nth_unstable_by_key(rank, |item| leads(item).most);
        let most = leads(item).most;
        Self { least, most }
    }
}

/// The leads that a node may assume for one clock.
struct ClockLeads {
    of_reads: Leads,
    of_writes: Leads,
}

/// The leads of the times that a node derives from all the clocks it has read.
#[derive(Clone, Copy, Debug)]
pub struct ClockErrors {
    pub of_reads: Leads,
    pub of_writes: Leads,
    /// Whether the node has read the clocks of more than half the members, including its own.
    pub has_majority: bool,
}

impl ClockErrors {
    /// Returns `None` while the node is down.
    pub fn of(process: &Process, now_ns: u64) -> Option<Self> {
        let status = process.status()?;
        let own_us = process.clock.lead_us(now_ns);
        let own = Leads {
            least: own_us,
            most: own_us,
        };

        let mut members = 1;
        let mut all = Vec::with_capacity(process.peer_clocks.last.len() + 1);
        all.push(ClockLeads {
            of_reads: own,
            of_writes: own,
        });
        for peer in status.cluster().active().filter(|peer| *peer != status.node()) {
            members += 1;
            if let Some(measurement) = process.peer_clocks.last.get(&NodeIndex::from_id(peer)) {
                all.push(leads_of(measurement, &process.clock, own_us, now_ns));
            }
        }

        let known = all.len();
        let has_majority = 2 * known > members;
        let voters = if has_majority { members } else { known };
        let needed = voters / 2 + 1;

        // Reads use the latest time that a majority has reached, and writes the earliest that a majority has
        // not passed. If the two differ, values live longer.
        let of_reads = Leads::ranked(&mut all, known - needed, |clock| clock.of_reads);
        let of_writes = Leads::ranked(&mut all, needed - 1, |clock| clock.of_writes);
        Some(Self {
            of_reads,
            of_writes,
            has_majority,
        })
    }
}

/// Returns the leads that a node may assume for its peer, for reads and for writes, given its clock `own` and
/// its own lead `own_us`.
fn leads_of(measurement: &Measurement, own: &Clock, own_us: i64, now_ns: u64) -> ClockLeads {
    let Measurement {
        asked_ns,
        arrived_ns,
        own: own_before,
        peer_lead_us,
        peer_drift_ppb,
    } = *measurement;

    let age_ms = micros(now_ns - asked_ns) / 1_000 + 1;
    let drift_us = age_ms * (own.drift_ppb.abs() + peer_drift_ppb.abs()) / 1_000_000;
    let margin_us = drift_us + 2 * own.tick_us + 4;

    // A reading is only accurate to within its round trip, so the node may take the peer's clock to be that
    // much closer to its own than it is.
    let round_trip = micros(arrived_ns - asked_ns);
    let around = |lead: i64| {
        let hidden = own_us.clamp(lead - round_trip, lead + round_trip);
        Leads {
            least: lead.min(hidden) - margin_us,
            most: lead.max(hidden) + margin_us,
        }
    };

    // A node cannot distinguish a forward jump from a suspend.
    let slept = micros(own.suspended_ns - own_before.suspended_ns);
    let jumped = own.offset_us - own_before.offset_us;
    ClockLeads {
        of_reads: around(peer_lead_us - slept),
        of_writes: around(peer_lead_us + jumped.max(-slept)),
    }
}

fn micros(ns: u64) -> i64 {
    (ns / 1_000) as i64
}
