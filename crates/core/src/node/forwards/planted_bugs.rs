//! Contains the bodies of the [planted bugs](crate::flaw) in the receiver of a forward.

use crate::time::WallTime;
use crate::version::Context;

/// A write with such a context gets the time of its arrival.
pub(super) fn without_time(context: Context) -> Context {
    Context(context.0.with_latest(WallTime::default()))
}
