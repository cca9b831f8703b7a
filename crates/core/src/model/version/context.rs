//! A client's context: the versions that it had read when it wrote. The context also determines the timestamp
//! of the write.
//!
//! Timestamps decide under last-write-wins, and in buckets that show one value. Two rules ensure that a write
//! never loses to a version that its client had read:
//!
//! - A write is later than everything in its context, whatever the clocks say ([`Context::write_time`]).
//! - A write keeps the timestamp from the node that received the client's request, whichever node coordinates
//!   it. So a delay does not make a forwarded write look newer.

use super::vector::VersionVector;
use crate::model::time::WallTime;

/// The versions that a client had read when it wrote.
///
/// It is the union of their dots and causal histories, with the timestamp of the latest. The client gets it
/// from a get, treats it as opaque, and sends it back with its put (section 4.4 of the Dynamo paper).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Context(pub VersionVector);

/// How far a context can move a write ahead of this node's clock: 100 years, in microseconds. A machine that
/// has lost its date can be decades behind. But without any limit, a client could claim a time so late that
/// no other write could ever replace its own.
const AHEAD_MAX_US: u64 = 100 * 366 * 24 * 60 * 60 * 1_000_000;

impl Context {
    /// The context of a client that has read nothing. Its write is concurrent with all versions.
    pub const EMPTY: Self = Self(VersionVector::EMPTY);

    /// Returns the timestamp of a write with this context that reaches the first node at `now`. It is later
    /// than every version in the context, even if the clock is behind.
    pub(crate) fn write_time(&self, now: WallTime) -> WallTime {
        if self.0.latest() == WallTime(0) {
            return now;
        }

        // Every release adds two, so that the order of writes does not depend on which node received them.
        let after_context = self.0.latest().0.saturating_add(2);
        let limited = after_context.min(now.0.saturating_add(AHEAD_MAX_US));
        now.max(WallTime(limited))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context_at(latest: u64) -> Context {
        Context(VersionVector::EMPTY.with_latest(WallTime(latest)))
    }

    cartwheel_laws::laws! {
        fn a_write_is_later_than_its_context_and_not_before_the_clock(latest: u32, now: u32) -> bool {
            let time = context_at(latest.into()).write_time(WallTime(now.into()));
            time.0 >= now.into() && (latest == 0 || time.0 > latest.into())
        }

        fn a_write_can_always_be_replaced_whatever_time_its_context_claims(claimed: u64, now: u32) -> bool {
            let time = context_at(claimed).write_time(WallTime(now.into()));
            context_at(time.0).write_time(WallTime(u64::from(now) + 1)) > time
        }
    }

    #[test]
    fn a_write_without_a_context_has_the_time_of_the_clock() {
        assert_eq!(Context::EMPTY.write_time(WallTime(0)), WallTime(0));
    }
}
