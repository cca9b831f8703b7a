//! A recording stores [`WriteOptions::expires_at`](cartwheel_core::WriteOptions::expires_at) as a dot in the
//! context of its put.

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Dot, Expiry, VersionVector};

pub fn with_fixed_expiry(context: &Context, expiry: Option<Expiry>) -> Context {
    let mut context = context.clone();
    if let Some(expiry) = expiry {
        context.0.insert(to_dot(expiry));
    }
    context
}

/// Removes the fixed expiry from the context of a put, and returns it.
pub fn take_fixed_expiry(context: &mut Context) -> Option<Expiry> {
    let (last, others) = context.0.entries().split_last()?;
    let expiry = Expiry(WallTime(last.actor.sequence));
    if *last != to_dot(expiry) {
        return None;
    }

    let others: VersionVector = others.iter().copied().collect();
    let receipts = context.0.receipts().clone();
    context.0 = others.with_latest(context.0.latest()).with_receipts(receipts);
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
