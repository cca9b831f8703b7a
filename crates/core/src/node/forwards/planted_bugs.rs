//! The [planted bugs](crate::model::flaw) in the receiver of a forwarded put.

use crate::model::time::WallTime;
use crate::model::version::Context;

/// Removes the time from `context`, so that the write is timestamped on arrival.
pub(super) fn without_time(context: Context) -> Context {
    Context(context.0.with_latest(WallTime::default()))
}
