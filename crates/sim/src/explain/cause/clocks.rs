//! Rules for timestamps that are in the wrong order, and for values that expire at the wrong time.
//!
//! The node that receives a write from a client timestamps it with its wall clock, or just after the latest
//! version that the client has read if that is later.

use std::cmp::Reverse;

use cartwheel_check::{Violation, WriteId};
use cartwheel_core::time::WallTime;

use super::Cause;
use super::trail::{Event, Trail, hits, lane};
use crate::scenario::Span;
use crate::scenario::faults::{Fault, FaultKind};
use crate::trace::record_change::Issued;
use crate::trace::recording::Arrival;
use crate::trace::{Lane, MessageKind};
use crate::util::words::seconds;

/// If a node's clock is not later than the latest version that the client has read, the new write's timestamp
/// is that version's plus this much.
const AFTER_CONTEXT_US: u64 = 2;

#[derive(Clone, Copy)]
pub struct Stamp {
    pub write: WriteId,
    pub time: WallTime,
}

impl Stamp {
    fn of(issued: &Issued) -> Self {
        Self {
            write: issued.write,
            time: issued.written_at,
        }
    }
}

/// The arrival of a write at the node that timestamped it.
#[derive(Clone, Copy)]
struct Stamping<'a> {
    write: WriteId,
    event: &'a Event,
    clock: &'a Arrival,
}

impl Stamping<'_> {
    fn describe_arrival(self) -> String {
        format!(
            "{} reached {} at {}",
            self.write,
            self.event.lane,
            self.event.at()
        )
    }

    fn describe_clock(self) -> String {
        let node = self.event.lane;
        let lead = lead(self.clock.lead_us);
        format!("the clock of {node} was {lead} when {} reached it", self.write)
    }
}

#[derive(Clone, Copy)]
struct Jump<'a> {
    event: &'a Event,
    by_us: i64,
}

/// Explains why `kept` has the later timestamp although it was written first. Adds nothing if it was not
/// written first.
pub fn wrong_order(trail: &Trail, kept: Stamp, lost: Stamp, cause: &mut Cause) -> Option<()> {
    let early = stamping(trail, kept)?;
    let late = stamping(trail, lost)?;
    let origin = origin(trail, kept)?;

    // The order is reversed if the first clock leads by at least the real time between the two writes. A
    // coarse clock can also lose the order, if what is left of that time is less than one tick.
    let skew_us = origin.clock.lead_us - late.clock.lead_us;
    let gap_us = (late.event.at_ns.saturating_sub(origin.event.at_ns) / 1_000) as i64;
    let is_skewed = skew_us > 0 && skew_us >= gap_us;
    let is_within_tick = late.clock.tick_us > 1 && gap_us - skew_us < late.clock.tick_us as i64;
    if early.event.at_ns >= late.event.at_ns || !(is_skewed || is_within_tick) {
        return None;
    }

    let gap = duration((late.event.at_ns - early.event.at_ns) / 1_000);
    cause.tell(
        late.event,
        format!(
            "In real time, {} came {gap} later: {}, and {}",
            late.write,
            early.describe_arrival(),
            late.describe_arrival()
        ),
    );

    if is_skewed {
        cause.tell(origin.event, describe_skew(origin, early, late));
        let jumps = decisive_jumps(trail, origin, late, skew_us, gap_us);
        blame_skew(origin, &jumps, cause);
    } else {
        blame_tick(late, cause);
    }
    Some(())
}

fn describe_skew(origin: Stamping<'_>, early: Stamping<'_>, late: Stamping<'_>) -> String {
    let inherited = if origin.write == early.write {
        "The timestamps are in the wrong order because".into()
    } else {
        format!(
            "{} inherited its timestamp from {}, which its client had seen, and",
            early.write, origin.write
        )
    };
    format!(
        "{inherited} {}, while {}",
        origin.describe_clock(),
        late.describe_clock()
    )
}

fn blame_skew(origin: Stamping<'_>, jumps: &[&Event], cause: &mut Cause) {
    match jumps {
        [] => {
            cause.note("offset or drift");
            cause.tell(
                origin.event,
                "No clock jump is required for that: the scenario lets the clocks differ \
                 (`clock.offset_max`, `clock.drift_max_ppm`)",
            );
        }
        [first, ..] => {
            let names = cause.blame_all(jumps.iter().copied());
            cause.tell(first, format!("That clock skew came from {names}"));
        }
    }
}

fn blame_tick(late: Stamping<'_>, cause: &mut Cause) {
    let tick = Span::from_ns(late.clock.tick_us * 1_000);
    cause.note("tick");
    cause.tell(
        late.event,
        format!(
            "The clocks advance only in steps of {tick} (`clock.tick`), which is too coarse to tell \
             the two apart"
        ),
    );
}

/// Returns the arrival of the put at which the node's clock showed this timestamp, or else the last arrival
/// before the write was coordinated.
fn stamping(trail: &Trail, Stamp { write, time }: Stamp) -> Option<Stamping<'_>> {
    let ((stored, _), _) = trail
        .coordinations()
        .find(|(_, issued)| issued.write == write && issued.written_at == time)?;

    let arrivals = || {
        let arrivals = trail
            .before(stored)
            .filter(|event| event.receives(MessageKind::Put) && event.write() == Some(write));
        arrivals.filter_map(|event| {
            Some(Stamping {
                write,
                event,
                clock: event.arrival()?,
            })
        })
    };
    arrivals()
        .find(|arrival| arrival.clock.wall == time)
        .or_else(|| arrivals().next())
}

/// Traces a timestamp back through the versions that clients read, to the clock that produced it.
fn origin(trail: &Trail, mut stamp: Stamp) -> Option<Stamping<'_>> {
    loop {
        let own = stamping(trail, stamp)?;
        let read = trail
            .coordinations()
            .find(|(_, issued)| issued.written_at.0 + AFTER_CONTEXT_US == stamp.time.0);
        match read {
            Some((_, read)) if own.clock.wall < stamp.time => stamp = Stamp::of(read),
            _ => return Some(own),
        }
    }
}

/// Returns the fewest jumps that put the first clock `gap_us` ahead of the second. Its total lead is
/// `skew_us`.
fn decisive_jumps<'a>(
    trail: &'a Trail,
    early: Stamping<'_>,
    late: Stamping<'_>,
    skew_us: i64,
    gap_us: i64,
) -> Vec<&'a Event> {
    let mut ahead = jumps_in_effect(trail, early.event.lane, early.event);
    let mut behind = jumps_in_effect(trail, late.event.lane, late.event);
    if early.event.lane == late.event.lane {
        // Both timestamps come from one clock, so only the jumps between them matter.
        ahead.clear();
        behind = all_jumps(trail, late.event.lane, late.event);
        behind.retain(|jump| jump.event.index > early.event.index);
    }

    // Setting the second clock back adds to the lead just as setting the first one forward does.
    for jump in behind {
        ahead.push(Jump {
            by_us: -jump.by_us,
            ..jump
        });
    }
    ahead.retain(|jump| jump.by_us > 0);
    ahead.sort_by_key(|jump| Reverse(jump.by_us));

    // Start from the lead without these jumps, and add the largest ones until it is enough.
    let mut lead_us = skew_us - ahead.iter().map(|jump| jump.by_us).sum::<i64>();
    let mut decisive = Vec::new();
    for jump in ahead {
        if lead_us >= gap_us {
            break;
        }
        decisive.push(jump.event);
        lead_us += jump.by_us;
    }
    decisive
}

/// Returns the jumps of `node`'s clock before `now`, in order.
fn all_jumps<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Vec<Jump<'a>> {
    let jump = |event: &'a Event| match event.fault()? {
        fault @ Fault {
            kind: FaultKind::ClockJump { by_ms },
            ..
        } if hits(fault, node) => Some(Jump {
            event,
            by_us: by_ms * 1_000,
        }),
        _ => None,
    };
    trail.events[..now.index].iter().filter_map(jump).collect()
}

/// Like [`all_jumps`], but omits leading jumps that cancel each other out.
fn jumps_in_effect<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Vec<Jump<'a>> {
    let mut jumps = all_jumps(trail, node, now);
    let undone =
        (0..=jumps.len()).rfind(|count| jumps[..*count].iter().map(|jump| jump.by_us).sum::<i64>() == 0);
    jumps.split_off(undone.unwrap_or(0))
}

/// Explains a value that expired too early or too late by the clocks that set and checked its expiry.
pub fn wrong_expiry(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    let node = lane(violation.node?);
    let now = trail.moment(violation);
    cause.tell(
        trail.nearest(violation)?,
        format!(
            "A value of {} expired at the wrong time: {}",
            trail.key(),
            violation.sentence
        ),
    );

    let (_, issued) = trail.coordination(violation.write?)?;
    let stamped = stamping(trail, Stamp::of(issued))?;
    let name = stamped.write;
    let first = stamped.event.lane;
    let at = stamped.event.at();
    cause.tell(
        stamped.event,
        format!(
            "{name} had reached {first} at {at}, when that node's clock was {}",
            lead(stamped.clock.lead_us)
        ),
    );

    let mut jumps = [
        jumps_in_effect(trail, first, stamped.event),
        jumps_in_effect(trail, node, now),
    ]
    .concat();
    jumps.sort_by_key(|jump| jump.event.index);
    jumps.dedup_by_key(|jump| jump.event.index);
    let last = jumps.last()?.event;
    let names = cause.blame_all(jumps.iter().map(|jump| jump.event));
    cause.tell(
        last,
        format!("The clocks that set and checked its expiry had been hit by {names}"),
    );
    Some(())
}

/// Describes a clock that is `us` ahead of real time.
fn lead(us: i64) -> String {
    match us {
        0 => "correct".into(),
        1.. => format!("{} ahead", duration(us.unsigned_abs())),
        _ => format!("{} behind", duration(us.unsigned_abs())),
    }
}

fn duration(us: u64) -> String {
    if us < 10_000 {
        format!("{us} µs")
    } else {
        seconds(us * 1_000)
    }
}
