//! Encodes the expiry that a client has fixed for its put in the put's context, because `WriteOptions` has
//! only whole seconds from now. The node that receives the put takes it out, so no peer or disk sees it.

use crate::model::id::{NodeId, StoreId};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Context, Dot, Expiry, VersionVector};

/// Adds `expiry` to the context of a put, where it overrides the time to live.
pub fn insert_fixed_expiry(context: &mut Context, expiry: Expiry) {
    context.0.insert(to_dot(expiry));
}

/// Removes the fixed expiry from the context of a put, and returns it.
pub fn take_fixed_expiry(context: &mut Context) -> Option<Expiry> {
    let (last, others) = context.0.entries().split_last()?;
    let expiry = Expiry(WallTime(last.actor.sequence));
    if *last != to_dot(expiry) {
        return None;
    }

    let others: VersionVector = others.iter().copied().collect();
    context.0 = others.with_latest(context.0.latest());
    Some(expiry)
}

/// Returns a dot that sorts after those of all real actors.
fn to_dot(Expiry(time): Expiry) -> Dot {
    let actor = Actor {
        node: NodeId(u64::MAX),
        store: StoreId(u64::MAX),
        boot: u64::MAX,
        sequence: time.0,
    };
    Dot { actor, counter: 1 }
}
