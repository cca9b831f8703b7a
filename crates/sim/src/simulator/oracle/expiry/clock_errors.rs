//! Works out how wrong the time of a node may be, from the true errors of the clocks that it was able to read.

use crate::node_index::NodeIndex;
use crate::simulator::nodes::clock::Clock;
use crate::simulator::nodes::clock_readings::Measurement;
use crate::simulator::nodes::process::Process;

/// The limits of a time minus the true time of the run, in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Leads {
    pub least: i64,
    pub most: i64,
}

impl Leads {
    pub fn add_to(self, all: &mut Option<Self>) {
        let other = all.unwrap_or(self);
        *all = Some(Self { least: self.least.min(other.least), most: self.most.max(other.most) });
    }

    /// Returns the limits of the lead that has the place `rank` in ascending order.
    fn ranked(all: &mut [Self], rank: usize) -> Self {
        let least = all.select_nth_unstable_by_key(rank, |leads| leads.least).1.least;
        Self { least, most: all.select_nth_unstable_by_key(rank, |leads| leads.most).1.most }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct ClockErrors {
    pub of_reads: Leads,
    pub of_writes: Leads,
    /// The node has read the clocks of more than half of the members, including its own.
    pub has_majority: bool,
}

impl ClockErrors {
    /// Returns `None` while the node is down.
    pub fn of(process: &Process, now_ns: u64) -> Option<Self> {
        let status = process.status()?;
        let peers = || status.cluster().active().filter(|peer| *peer != status.node());
        let own = process.clock.lead_us(now_ns);
        let own = Leads { least: own, most: own };
        let measured = peers().filter_map(|peer| process.peer_clocks.last.get(&NodeIndex::from_id(peer)));
        let (mut reads, mut writes): (Vec<_>, Vec<_>) =
            measured.map(|it| leads_of(it, &process.clock, now_ns)).chain([(own, own)]).unzip();
        let (known, members) = (reads.len(), peers().count() + 1);
        let has_majority = 2 * known > members;
        let needed = 1 + if has_majority { members } else { known } / 2;
        let of_reads = Leads::ranked(&mut reads, known - needed);
        Some(Self { of_reads, of_writes: Leads::ranked(&mut writes, needed - 1), has_majority })
    }
}

/// Returns the leads that a node with the clock `own` may assume for its peer, in reads and in writes.
fn leads_of(measurement: &Measurement, own: &Clock, now_ns: u64) -> (Leads, Leads) {
    let Measurement { asked_ns, arrived_ns, own: own_before, peer } = *measurement;
    let micros = |ns: u64| (ns / 1_000) as i64;
    let drift =
        (micros(now_ns - asked_ns) / 1_000 + 1) * (own.drift_ppb.abs() + peer.drift_ppb.abs()) / 1_000_000;
    let (blur, round_trip) = (drift + 2 * own.tick_us + 4, micros(arrived_ns - asked_ns));
    // The round trip can only hide an error of the node's own clock.
    let around = |lead: i64| {
        let hidden = own.lead_us(now_ns).clamp(lead - round_trip, lead + round_trip);
        Leads { least: lead.min(hidden) - blur, most: lead.max(hidden) + blur }
    };
    // A node cannot tell a jump ahead from a sleep.
    let slept = micros(own.suspended_ns - own_before.suspended_ns);
    let jumped = own.offset_us - own_before.offset_us;
    (around(peer.lead_us(asked_ns) - slept), around(peer.lead_us(asked_ns) + jumped.max(-slept)))
}
