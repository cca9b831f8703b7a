//! The released form of a [`Stamp`], in which records and recordings store it: a dot that no store issues.

use alloc::vec;

use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::record::{Record, Stamp, Update};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};

/// No member has this ID.
const NO_NODE: NodeId = NodeId(0);
/// The counter of a stamp's dot is `COUNTER - (since + 1)`, or `COUNTER` itself if `since` is unknown.
const COUNTER: u64 = Dot::COUNTER_MAX;
/// Neither a time nor the counter of a real dot gets this large.
const SINCE_MAX: u64 = COUNTER / 2;

/// Encodes the dot or the stamp of a change in the single dot that released formats have for it.
#[inline]
pub fn join_dot_and_stamp(dot: Option<Dot>, stamp: Option<Stamp>) -> Option<Dot> {
    stamp.map(to_dot).or(dot)
}

/// Reverses [`join_dot_and_stamp`].
#[inline]
pub fn split_dot_and_stamp(joined: Option<Dot>) -> (Option<Dot>, Option<Stamp>) {
    match joined.and_then(from_dot) {
        Some(stamp) => (None, Some(stamp)),
        None => (joined, None),
    }
}

/// Encodes both the last dot and the stamp of `record` in the single dot that the released record has.
///
/// The `state` of a current stamp follows from the siblings, so that field holds the position of the last dot
/// in their context instead. A dot that is not in the context could not be continued anyway.
pub fn join_in_record(record: &Record) -> Option<Dot> {
    let Some(mut stamp) = record.current_stamp() else {
        return record.last_dot;
    };

    if stamp.since.is_some() {
        let context = record.siblings.context();
        let position = context
            .0
            .entries()
            .iter()
            .position(|dot| Some(*dot) == record.last_dot);
        stamp.state = position.map_or(u64::MAX, |position| position as u64);
    }
    Some(to_dot(stamp))
}

/// Reverses [`join_in_record`].
pub fn split_in_record(joined: Option<Dot>, siblings: &Siblings) -> (Option<Dot>, Option<Stamp>) {
    match split_dot_and_stamp(joined) {
        (_, Some(stamp)) if stamp.since.is_some() => {
            let position = usize::try_from(stamp.state).unwrap_or(usize::MAX);
            let last_dot = siblings.context().0.entries().get(position).copied();
            let state = siblings.digest().0 as u64;
            (last_dot, Some(Stamp { state, ..stamp }))
        }
        other => other,
    }
}

#[inline]
fn from_dot(Dot { actor, counter }: Dot) -> Option<Stamp> {
    let offset = COUNTER.checked_sub(counter)?;
    if actor.node != NO_NODE || offset > SINCE_MAX {
        return None;
    }

    let since = offset.checked_sub(1).map(WallTime);
    let due = (actor.sequence > 0).then_some(WallTime(actor.sequence));
    Some(Stamp {
        state: actor.store.0,
        fence: actor.boot,
        since,
        due,
    })
}

#[inline]
fn to_dot(stamp: Stamp) -> Dot {
    let sequence = stamp.due.map_or(0, |due| due.0);
    let offset = stamp.since.map_or(0, |since| since.0.min(SINCE_MAX - 1) + 1);
    Dot {
        actor: Actor {
            node: NO_NODE,
            store: StoreId(stamp.state),
            boot: stamp.fence,
            sequence,
        },
        counter: COUNTER - offset,
    }
}

/// Encodes an [`Update::Stamp`] as a merge. The stamp is the dot of its only version.
pub fn to_merge(stamp: Stamp, valid_from: u64) -> Update {
    let carrier = Version {
        dot: to_dot(stamp),
        past: VersionVector::EMPTY,
        request: RequestId(valid_from.into()),
        written_at: WallTime(0),
        value: Value::Tombstone,
        expiry: Expiry::NEVER,
    };
    Update::Merge {
        siblings: Siblings::from_versions(vec![carrier]),
        hint_home: Some(NO_NODE),
        policy: Policy::KeepSiblings,
    }
}

/// Reverses [`to_merge`]. Returns `None` for any other update.
pub fn from_merge(update: &Update) -> Option<Update> {
    let Update::Merge {
        siblings,
        hint_home: Some(NO_NODE),
        ..
    } = update
    else {
        return None;
    };

    let carrier = siblings.versions().first()?;
    Some(Update::Stamp {
        stamp: from_dot(carrier.dot)?,
        valid_from: carrier.request.0 as u64,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    cartwheel_laws::laws! {
        fn a_stamp_survives_its_released_forms(
            state: u64,
            fence: u64,
            since: Option<u32>,
            due: u64,
            valid_from: u64,
        ) -> bool {
            let since = since.map(|since| WallTime(since.into()));
            let stamp = Stamp { state, fence, since, due: (due > 0).then_some(WallTime(due)) };
            split_dot_and_stamp(join_dot_and_stamp(None, Some(stamp))) == (None, Some(stamp))
                && from_merge(&to_merge(stamp, valid_from)) == Some(Update::Stamp { stamp, valid_from })
        }

        fn the_dot_of_a_member_is_no_stamp(node: u64, counter: u64) -> bool {
            let actor = Actor { node: NodeId(node.max(1)), store: StoreId(1), boot: 1, sequence: 1 };
            let dot = Some(Dot { actor, counter: counter.min(COUNTER) });
            split_dot_and_stamp(dot) == (dot, None)
        }
    }
}
