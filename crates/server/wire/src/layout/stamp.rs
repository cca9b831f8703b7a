//! Records and recordings store a [`Stamp`] in their field for a dot, as a dot that no store issues.

use cartwheel_core::Stamp;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot};

/// No member has this ID.
const NO_NODE: NodeId = NodeId(0);
/// The counter of a stamp's dot is `COUNTER - (since + 1)`, or `COUNTER` itself if `since` is unknown.
const COUNTER: u64 = Dot::COUNTER_MAX;
/// Neither a time nor the counter of a real dot gets this large.
const SINCE_MAX: u64 = COUNTER / 2;

/// Returns the one dot that represents `stamp`, or else `dot`.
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

#[cfg(test)]
mod tests {
    use super::*;

    cartwheel_laws::laws! {
        fn a_stamp_survives_as_a_dot(state: u64, fence: u64, since: Option<u32>, due: u64) -> bool {
            let since = since.map(|since| WallTime(since.into()));
            let stamp = Stamp { state, fence, since, due: (due > 0).then_some(WallTime(due)) };
            split_dot_and_stamp(join_dot_and_stamp(None, Some(stamp))) == (None, Some(stamp))
        }

        fn the_dot_of_a_member_is_no_stamp(node: u64, counter: u64) -> bool {
            let actor = Actor { node: NodeId(node.max(1)), store: StoreId(1), boot: 1, sequence: 1 };
            let dot = Some(Dot { actor, counter: counter.min(COUNTER) });
            split_dot_and_stamp(dot) == (dot, None)
        }
    }
}
