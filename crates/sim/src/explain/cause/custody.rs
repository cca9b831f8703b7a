//! The copies of one write: which disks held it, and which event removed it from each.
//!
//! A disk *holds* a write as long as it has the write's version, or a later version that contains it.

use std::collections::BTreeMap;

use cartwheel_check::{Violation, WriteId};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Dot;

use super::Cause;
use super::trail::{Event, Trail, hits};
use crate::scenario::faults::{Fault, FaultKind, Trait};
use crate::trace::fields::UpdateKind;
use crate::trace::record_change::{DiskChange, Occasion, State};
use crate::trace::{Lane, MessageKind, request_name};
use crate::util::words::{and, join};
use crate::workload::entries::{self, Entries};

/// The write that a chain follows: a plain write, a data type update, or a ledger entry.
pub struct Subject<'a> {
    /// A name such as `w4` or `c1.7`.
    pub name: String,
    pub write: Option<WriteId>,
    /// The update in which a coordinator first stored it.
    pub coordination: &'a Event,
    /// For a plain write, its index among the writes to its key.
    place: Option<usize>,
    /// For a data type update, the dots that coordinators gave it.
    dots: Vec<Dot>,
    /// For a ledger entry, its bit.
    entry: Entries,
}

impl<'a> Subject<'a> {
    /// Returns the write that `violation` is about, or else the data type update of its request.
    pub fn of(trail: &'a Trail, violation: &Violation) -> Option<Self> {
        let of_write = violation.write.and_then(|write| Self::of_write(trail, write));
        of_write.or_else(|| Self::of_change(trail, RequestId(violation.request?)))
    }

    pub fn of_write(trail: &'a Trail, write: WriteId) -> Option<Self> {
        let ((coordination, _), issued) = trail.coordination(write)?;
        Some(Self {
            name: write.to_string(),
            write: Some(write),
            coordination,
            place: issued.place,
            dots: Vec::new(),
            entry: 0,
        })
    }

    pub fn of_change(trail: &'a Trail, request: RequestId) -> Option<Self> {
        let stores = || {
            trail
                .stores()
                .filter(move |(event, change)| event.request == Some(request) && change.dot.is_some())
        };
        let (coordination, _) = stores().next()?;
        let dots = stores().filter_map(|(_, change)| change.dot).collect();

        Some(Self {
            name: request_name(request),
            write: None,
            coordination,
            place: None,
            dots,
            entry: 0,
        })
    }

    pub fn of_entry(trail: &'a Trail, number: u8) -> Option<Self> {
        let entry = entries::entry(number);
        let (coordination, _) = trail
            .stores()
            .find(|(_, change)| change.after.entries() & entry != 0)?;
        Some(Self {
            name: format!("entry {number}"),
            write: None,
            coordination,
            place: None,
            dots: Vec::new(),
            entry,
        })
    }

    pub fn is_in(&self, state: &State) -> bool {
        self.place.is_some_and(|place| state.known.contains(place))
            || self.dots.iter().any(|dot| state.has_seen(*dot))
            || (self.entry != 0 && state.entries() & self.entry != 0)
    }

    /// Returns the event in which the client received the acknowledgement.
    pub fn acknowledgement(&self, trail: &'a Trail) -> Option<&'a Event> {
        let request = self
            .write
            .and_then(|write| trail.put(write))
            .unwrap_or(self.coordination)
            .request;
        trail
            .after(self.coordination)
            .find(|event| event.receives(MessageKind::Answer) && event.request == request)
    }

    /// Returns the nodes that hold the write just before `now`.
    pub fn holders(&self, trail: &'a Trail, now: &Event) -> Vec<Lane> {
        self.copies(trail, now)
            .into_iter()
            .filter(|(_, copy)| copy.removal.is_none())
            .map(|(node, _)| node)
            .collect()
    }

    /// Returns the most recent copy on each node that held the write before `end`.
    pub fn copies(&self, trail: &'a Trail, end: &Event) -> BTreeMap<Lane, Custody<'a>> {
        let mut copies = BTreeMap::<Lane, Custody<'a>>::new();
        for event in &trail.events[..end.index] {
            let Some(state) = event.state() else { continue };
            let current = copies.get_mut(&event.lane).filter(|copy| copy.removal.is_none());
            match (current, self.is_in(state)) {
                (Some(copy), false) => copy.removal = Some(event),
                (None, true) => {
                    let copy = Custody {
                        arrival: event,
                        removal: None,
                    };
                    copies.insert(event.lane, copy);
                }
                _ => {}
            }
        }
        copies
    }
}

/// An uninterrupted period in which one disk holds a write.
#[derive(Clone, Copy)]
pub struct Custody<'a> {
    pub arrival: &'a Event,
    pub removal: Option<&'a Event>,
}

impl Custody<'_> {
    /// Describes how the copy was lost, as the predicate of a sentence about its node, such as
    /// `lost it due to the fault …`.
    pub fn describe_removal(
        &self,
        trail: &Trail,
        subject: &Subject<'_>,
        cause: &mut Cause,
    ) -> Option<String> {
        let event = self.removal?;
        if let Some(change) = event.disk_change() {
            return Some(self.describe_loss(trail, event, change, cause));
        }

        let (_, change) = event.store()?;
        let at = event.at();
        let (kind, predicate) = match event.update() {
            Some(UpdateKind::Expire) => ("expiry", format!("deleted it at {at} because it had expired")),
            Some(UpdateKind::DeleteHint) => (
                "delivery",
                format!("deleted it at {at} together with the last hint"),
            ),
            Some(UpdateKind::Drop) if change.before.is_deleted() => (
                "reaping",
                format!("reaped the tombstone that represented it at {at}"),
            ),
            Some(UpdateKind::Drop) => ("handoff", format!("dropped it at {at} in a handoff to the homes")),
            _ => (
                "replacement",
                format!(
                    "kept {} instead of {} at {at}",
                    change.after.names(),
                    subject.name
                ),
            ),
        };
        cause.note(kind);
        Some(predicate)
    }

    /// Describes a copy that disappeared from its disk without an update.
    fn describe_loss(&self, trail: &Trail, event: &Event, change: &DiskChange, cause: &mut Cause) -> String {
        let Some(fault) = trail.fault_behind(event) else {
            return describe_indirect_loss(trail, event, change.occasion, cause);
        };

        let is_plain_stop = fault.fault().is_some_and(|fault| {
            (fault.has(Trait::StopsNodes) || fault.has(Trait::StopsCluster)) && !fault.has(Trait::LosesData)
        });
        let name = cause.blame(fault);
        let was_synced = match change.occasion {
            Occasion::Stop { was_synced } if is_plain_stop => was_synced,
            _ => return format!("lost it due to {name}"),
        };

        if was_synced
            && let Some(lie) = last_fault(trail, event, |fault| matches!(fault.kind, FaultKind::LyingSync))
            && lie.ends_ns() > self.arrival.at_ns
        {
            let lie = cause.blame(lie);
            return format!("had only pretended to sync it during {lie}, and lost it due to {name}");
        }

        let stall = last_fault(trail, event, |fault| {
            matches!(fault.kind, FaultKind::DiskStall { .. })
        });
        let because = cause.blame_with(" because of", stall.filter(|stall| stall.lasts_at(event.at_ns)));
        format!("had not synced it yet{because}, and lost it due to {name}")
    }
}

/// Describes a loss that did not happen during the injection of a fault, but may follow from an earlier one.
fn describe_indirect_loss(trail: &Trail, event: &Event, occasion: Occasion, cause: &mut Cause) -> String {
    let at = event.at();
    match occasion {
        Occasion::StartOver => {
            let after = cause.blame_with(", after", last_fault(trail, event, brings_old_data));
            format!("started over with an empty disk at {at}{after}")
        }
        Occasion::Stop { .. } => {
            let fault = last_fault(trail, event, |fault| fault.has(Trait::FailsSyncs));
            let during = cause.blame_with(" during", fault.filter(|fault| fault.lasts_at(event.at_ns)));
            format!("had not synced it yet, and stopped at {at}{during}")
        }
        Occasion::Destruction => {
            let after = cause.blame_with(", after", last_fault(trail, event, destroys));
            format!("ceased to exist at {at}{after}")
        }
        _ => {
            let after = cause.blame_with(", after", last_fault(trail, event, brings_old_data));
            format!("started without it at {at}{after}")
        }
    }
}

/// Returns the last fault before `event` that hit its node and satisfies `is_wanted`.
fn last_fault<'a>(trail: &'a Trail, event: &Event, is_wanted: fn(&Fault) -> bool) -> Option<&'a Event> {
    trail.before(event).find(|step| {
        step.fault()
            .is_some_and(|fault| is_wanted(fault) && hits(fault, event.lane))
    })
}

fn brings_old_data(fault: &Fault) -> bool {
    fault.has(Trait::BringsOldData)
}

pub fn destroys(fault: &Fault) -> bool {
    fault.has(Trait::DestroysNodes)
}

/// Groups the nodes that share a predicate: `n1 and n2 lost it; n3 dropped it`. Every predicate must
/// therefore work with both a singular and a plural subject.
pub fn clauses(predicates: impl IntoIterator<Item = (Lane, String)>) -> String {
    let mut groups: Vec<(Vec<Lane>, String)> = Vec::new();
    for (node, predicate) in predicates {
        match groups.iter_mut().find(|(_, other)| *other == predicate) {
            Some((nodes, _)) => nodes.push(node),
            None => groups.push((vec![node], predicate)),
        }
    }

    join(
        groups
            .iter()
            .map(|(nodes, predicate)| format!("{} {predicate}", and(nodes))),
        "; ",
    )
}
