//! Helpers for checking the invariants of the state machines.
//!
//! The simulator checks a node after every input, so a check must not allocate, and its cost must not grow
//! with the load or the cluster size. It looks at the two [`ends`] of a table, and scans only small tables. A
//! stuck or leaked operation eventually becomes the oldest in its table, and is detected then.

use crate::env::cx::Env;
use crate::env::deadlines::Timer;
use crate::env::peer_requests::Requester;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::model::flaw::Flaw;
use crate::model::id::OpId;
use crate::model::time::Instant;

/// A check that needs all entries of a table is skipped while the table is larger than this.
pub(crate) const SCAN_ENTRIES_MAX: usize = 8;

/// The shared state of a node between two inputs.
pub(crate) struct Inspection<'a> {
    pub env: &'a Env,
    /// Timers that have fired, but are delivered to their state machines only once the node is ready.
    pub postponed: &'a [Timer],
}

impl Inspection<'_> {
    pub fn has(&self, flaw: Flaw) -> bool {
        self.env.config.flaw == Some(flaw)
    }

    #[inline]
    pub fn has_timer(&self, at: impl Into<Option<Instant>>, timer: Timer) -> bool {
        at.into()
            .is_some_and(|at| self.env.deadlines.contains(at, &timer) || self.postponed.contains(&timer))
    }

    /// Returns whether `timer` is pending, or there are too many timers to search.
    #[inline]
    pub fn may_have_timer(&self, timer: Timer) -> bool {
        self.env.deadlines.may_contain(timer) || self.postponed.contains(&timer)
    }

    /// Returns whether a matching storage request is in flight, or there are too many requests to search.
    pub fn may_await_store(&self, is_wanted: impl Fn(&Waiter) -> bool) -> bool {
        let pending = &self.env.pending_storage;
        pending.in_flight() > SCAN_ENTRIES_MAX || pending.waiters().any(is_wanted)
    }

    pub fn may_await_update(&self, is_wanted: impl Fn(&UpdateWaiter) -> bool) -> bool {
        let pending = &self.env.pending_storage;
        pending.in_flight() > SCAN_ENTRIES_MAX || pending.update_waiters().any(is_wanted)
    }

    pub fn routes_replies(&self, op: OpId, to: Requester) -> bool {
        self.env.peer_requests.requester(op) == Some(to)
    }
}

/// Returns the first and the last entry.
#[inline]
pub(crate) fn ends<T>(
    table: impl IntoIterator<Item = T, IntoIter: DoubleEndedIterator>,
) -> impl Iterator<Item = T> {
    let mut entries = table.into_iter();
    (0..2).map_while(move |end| {
        if end == 0 {
            entries.next()
        } else {
            entries.next_back()
        }
    })
}

/// Returns whether the keys of `items` differ. Compares only the first [`SCAN_ENTRIES_MAX`], because the work
/// is quadratic.
pub(crate) fn are_distinct<T, K: PartialEq>(items: &[T], key: impl Fn(&T) -> K) -> bool {
    (1..items.len().min(SCAN_ENTRIES_MAX)).all(|index| {
        items[..index]
            .iter()
            .all(|earlier| key(earlier) != key(&items[index]))
    })
}
