//! Bounds the error in a node's time, given the true errors of the clocks it could read.

use crate::util::node_index::NodeIndex;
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
    fn ranked<T>(all: &mut [T], rank: usize, of: impl Fn(&T) -> Self) -> Self {
        let least = of(all.select_nth_unstable_by_key(rank, |item| of(item).least).1).least;
        Self {
            least,
            most: of(all.select_nth_unstable_by_key(rank, |item| of(item).most).1).most,
        }
    }
}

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
        let mut members = 1;
        let mut all = Vec::with_capacity(process.peer_clocks.last.len() + 1);
        let own_us = process.clock.lead_us(now_ns);
        all.push(
            [Leads {
                least: own_us,
                most: own_us,
            }; 2],
        );
        for peer in status.cluster().active().filter(|peer| *peer != status.node()) {
            members += 1;
            let measured = process.peer_clocks.last.get(&NodeIndex::from_id(peer));
            all.extend(measured.map(|measurement| leads_of(measurement, &process.clock, own_us, now_ns)));
        }
        let known = all.len();
        let has_majority = 2 * known > members;
        let needed = 1 + if has_majority { members } else { known } / 2;
        let of_reads = Leads::ranked(&mut all, known - needed, |[of_reads, _]| *of_reads);
        let of_writes = Leads::ranked(&mut all, needed - 1, |[_, of_writes]| *of_writes);
        Some(Self {
            of_reads,
            of_writes,
            has_majority,
        })
    }
}

/// Returns the leads that a node may assume for its peer, for reads and for writes, given its clock `own` and
/// its own lead `own_us`.
fn leads_of(measurement: &Measurement, own: &Clock, own_us: i64, now_ns: u64) -> [Leads; 2] {
    let Measurement {
        asked_ns,
        arrived_ns,
        own: own_before,
        peer_lead_us,
        peer_drift_ppb,
    } = *measurement;
    let micros = |ns: u64| (ns / 1_000) as i64;
    let drift =
        (micros(now_ns - asked_ns) / 1_000 + 1) * (own.drift_ppb.abs() + peer_drift_ppb.abs()) / 1_000_000;
    let blur = drift + 2 * own.tick_us + 4;
    let round_trip = micros(arrived_ns - asked_ns);
    // The round trip can only mask an error in the node's own clock.
    let around = |lead: i64| {
        let hidden = own_us.clamp(lead - round_trip, lead + round_trip);
        Leads {
            least: lead.min(hidden) - blur,
            most: lead.max(hidden) + blur,
        }
    };
    // A node cannot distinguish a forward jump from a suspend.
    let slept = micros(own.suspended_ns - own_before.suspended_ns);
    let jumped = own.offset_us - own_before.offset_us;
    [
        around(peer_lead_us - slept),
        around(peer_lead_us + jumped.max(-slept)),
    ]
}
