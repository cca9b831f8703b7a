//! The released form of a [`Stamp`], in which records and recordings store it: a dot that no store issues.

use alloc::vec;

use crate::id::{NodeId, RequestId, StoreId};
use crate::internal::{Stamp, Update};
use crate::time::WallTime;
use crate::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};

/// No member has this id.
const NO_NODE: NodeId = NodeId(0);
/// A real dot does not get this far.
const COUNTER: u64 = Dot::COUNTER_MAX;

/// Returns the one dot that released formats have for the dot and the stamp of a record or a change.
#[inline]
pub fn join_dot_and_stamp(dot: Option<Dot>, stamp: Option<Stamp>) -> Option<Dot> {
    stamp.map(to_dot).or(dot)
}

/// Reverses [`join_dot_and_stamp`].
#[inline]
pub fn split_dot_and_stamp(joined: Option<Dot>) -> (Option<Dot>, Option<Stamp>) {
    let stamp = joined.and_then(from_dot);
    (joined.filter(|_| stamp.is_none()), stamp)
}

#[inline]
fn from_dot(Dot { actor, counter }: Dot) -> Option<Stamp> {
    let due = (actor.sequence > 0).then_some(WallTime(actor.sequence));
    (actor.node == NO_NODE && counter == COUNTER).then_some(Stamp {
        state: actor.store.0,
        fence: actor.boot,
        due,
    })
}

#[inline]
fn to_dot(stamp: Stamp) -> Dot {
    let sequence = stamp.due.map_or(0, |due| due.0);
    Dot {
        actor: Actor { node: NO_NODE, store: StoreId(stamp.state), boot: stamp.fence, sequence },
        counter: COUNTER,
    }
}

/// Returns the merge that stands for an [`Update::Stamp`]: the stamp is the dot of its only version.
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
        owed: Some(NO_NODE),
        policy: Policy::KeepSiblings,
    }
}

/// Reverses [`to_merge`]. Returns `None` for any other update.
pub fn from_merge(update: &Update) -> Option<Update> {
    let Update::Merge { siblings, owed: Some(NO_NODE), .. } = update else { return None };
    let carrier = siblings.versions().first()?;
    Some(Update::Stamp { stamp: from_dot(carrier.dot)?, valid_from: carrier.request.0 as u64 })
}

#[cfg(test)]
mod tests {
    use super::*;

    cartwheel_laws::laws! {
        fn a_stamp_survives_its_released_forms(state: u64, fence: u64, due: u64, valid_from: u64) -> bool {
            let stamp = Stamp { state, fence, due: (due > 0).then_some(WallTime(due)) };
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
