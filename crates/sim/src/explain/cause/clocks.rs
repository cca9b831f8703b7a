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
use crate::scenario::faults::Fault;
use crate::trace::recording::Arrival;
use crate::trace::{Lane, MessageKind};
use crate::util::words::{and, seconds};

/// How far a timestamp is set after the latest version that the client has read, if the node's clock is not
/// already later.
const AFTER_CONTEXT_US: u64 = 2;

type Stamp = (WriteId, WallTime);

/// The arrival of a write at the node that timestamped it.
#[derive(Clone, Copy)]
struct Stamping<'a> {
    write: WriteId,
    event: &'a Event,
    clock: &'a Arrival,
}

/// Explains why `kept` has the later timestamp although it was written first. Adds nothing if it was not
/// written first.
pub fn wrong_order(trail: &Trail, kept: Stamp, lost: Stamp, cause: &mut Cause) -> Option<()> {
    let early = stamping(trail, kept)?;
    let late = stamping(trail, lost)?;
    let origin = origin(trail, kept)?;
    let skew_us = origin.clock.lead_us - late.clock.lead_us;
    let gap_us = (late.event.at_ns.saturating_sub(origin.event.at_ns) / 1_000) as i64;
    let is_skewed = skew_us > 0 && skew_us >= gap_us;
    let is_within_tick = late.clock.tick_us > 1 && gap_us - skew_us < late.clock.tick_us as i64;
    if early.event.at_ns >= late.event.at_ns || !(is_skewed || is_within_tick) {
        return None;
    }
    let place = |stamping: Stamping<'_>| {
        format!(
            "{} reached {} at {}",
            stamping.write,
            stamping.event.lane,
            stamping.event.at()
        )
    };
    let gap = duration((late.event.at_ns - early.event.at_ns) / 1_000);
    cause.tell(
        late.event,
        format!(
            "In real time, {} came {gap} later: {}, and {}",
            late.write,
            place(early),
            place(late)
        ),
    );
    if !is_skewed {
        let tick = Span::from_ns(late.clock.tick_us * 1_000);
        cause.note("tick");
        cause.tell(
            late.event,
            format!(
                "The clocks advance only in steps of {tick} (`clock.tick`), which is too coarse to tell \
             the two apart"
            ),
        );
        return Some(());
    }
    let reading = |stamping: Stamping<'_>| {
        format!(
            "the clock of {} was {} when {} reached it",
            stamping.event.lane,
            lead(stamping.clock.lead_us),
            stamping.write
        )
    };
    let inherited = if origin.write == early.write {
        "The timestamps are in the wrong order because".into()
    } else {
        format!(
            "{} inherited its timestamp from {}, which its client had seen, and",
            early.write, origin.write
        )
    };
    cause.tell(
        origin.event,
        format!("{inherited} {}, while {}", reading(origin), reading(late)),
    );
    match &decisive_jumps(trail, origin, late, skew_us, gap_us)[..] {
        [] => {
            cause.note("offset or drift");
            cause.tell(
                origin.event,
                "No clock jump is required for that: the scenario lets the clocks differ \
                 (`clock.offset_max`, `clock.drift_max_ppm`)",
            );
        }
        jumps => {
            let names = and(jumps.iter().map(|jump| cause.blame(jump)).collect::<Vec<_>>());
            cause.tell(jumps[0], format!("That clock skew came from {names}"));
        }
    }
    Some(())
}

fn stamping(trail: &Trail, (write, stamp): Stamp) -> Option<Stamping<'_>> {
    let ((stored, _), _) = trail
        .coordinations()
        .find(|(_, issued)| issued.write == write && issued.written_at == stamp)?;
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
        .find(|arrival| arrival.clock.wall == stamp)
        .or_else(|| arrivals().next())
}

/// Traces a timestamp back through the versions that clients read, to the clock that produced it.
fn origin(trail: &Trail, mut stamp: Stamp) -> Option<Stamping<'_>> {
    loop {
        let own = stamping(trail, stamp)?;
        let read = trail
            .coordinations()
            .find(|(_, issued)| issued.written_at.0 + AFTER_CONTEXT_US == stamp.1.0);
        match read.filter(|_| own.clock.wall < stamp.1) {
            Some((_, read)) => stamp = (read.write, read.written_at),
            None => return Some(own),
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
    let mut ahead = jumps(trail, early.event.lane, early.event);
    let mut behind = jumps(trail, late.event.lane, late.event);
    if early.event.lane == late.event.lane {
        ahead.clear();
        behind = all_jumps(trail, late.event.lane, late.event);
        behind.retain(|(jump, _)| jump.index > early.event.index);
    }
    let mut shares: Vec<_> = ahead
        .into_iter()
        .chain(behind.into_iter().map(|(jump, us)| (jump, -us)))
        .collect();
    shares.sort_by_key(|(_, us)| Reverse(*us));
    let mut lead_us = skew_us - shares.iter().map(|(_, us)| (*us).max(0)).sum::<i64>();
    shares.retain(|(_, us)| {
        let is_needed = lead_us < gap_us && *us > 0;
        lead_us += us;
        is_needed
    });
    shares.into_iter().map(|(jump, _)| jump).collect()
}

/// Returns the jumps of `node`'s clock before `now` in order, each with its size in microseconds.
fn all_jumps<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Vec<(&'a Event, i64)> {
    let jump = |event: &'a Event| match event.fault()? {
        fault @ Fault::ClockJump { by_ms, .. } if hits(fault, node) => Some((event, by_ms * 1_000)),
        _ => None,
    };
    trail.events[..now.index].iter().filter_map(jump).collect()
}

/// Like [`all_jumps`], but omits leading jumps that cancel each other out.
fn jumps<'a>(trail: &'a Trail, node: Lane, now: &Event) -> Vec<(&'a Event, i64)> {
    let mut jumps = all_jumps(trail, node, now);
    let undone = (0..=jumps.len()).rfind(|count| jumps[..*count].iter().map(|(_, us)| us).sum::<i64>() == 0);
    jumps.split_off(undone.unwrap_or(0))
}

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
    let stamped = trail
        .coordination(violation.write?)
        .and_then(|(_, issued)| stamping(trail, (issued.write, issued.written_at)))?;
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
    let mut jumps = [jumps(trail, first, stamped.event), jumps(trail, node, now)].concat();
    jumps.sort_by_key(|(jump, _)| jump.index);
    jumps.dedup_by_key(|(jump, _)| jump.index);
    let last = jumps.last()?.0;
    let names = and(jumps
        .iter()
        .map(|(jump, _)| cause.blame(jump))
        .collect::<Vec<_>>());
    cause.tell(
        last,
        format!("The clocks that set and checked its expiry had been hit by {names}"),
    );
    Some(())
}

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
