//! Finds the increments of a map that were counted twice.
//!
//! The rule is that of a [counter](crate::model::datatype::counter) on its own, but the request IDs are in
//! the map's log, so that a request is stored once, however many counters it changes. A counter is only told
//! about the few requests that are *disputed*: remembered more than once. Counts that were written before all
//! members kept logs have IDs of their own, which can dispute a logged request too.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{LoggedRequest, RequestLog};
use crate::model::datatype::counter::CountedRequest;
use crate::model::datatype::{Counter, DataType, Field, RecentRequest};
use crate::model::version::Dot;

impl LoggedRequest {
    /// Returns what this request has added to `counter`, which is at `path`, unless that was removed since.
    pub(super) fn counted_in(&self, counter: &Counter, path: &[Field]) -> Option<CountedRequest> {
        let amount = self.effect.amounts[self.effect.counters.position(path)?]?;
        let is_removed = self.dot.counter <= counter.0.get(&self.dot.actor)?.origin.removed_up_to;
        Some(CountedRequest {
            request: self.request,
            actor: self.dot.actor,
            amount: if is_removed { 0 } else { amount },
            counter: self.dot.counter,
        })
    }
}

impl RequestLog {
    /// Returns what the changes after `seen` contribute to the count at `path`, if this log has all of them.
    /// `last` is the dot of the count.
    pub(in crate::model::datatype) fn added_since(
        &self,
        seen: u64,
        last: Dot,
        path: &[Field],
    ) -> Option<i128> {
        let mut added = 0;
        let mut dot = last;
        while dot.counter > seen {
            let effect = &self.entry(dot)?.effect;
            added += i128::from(effect.amounts[effect.counters.position(path)?]?);
            dot.counter = match effect.count_gap(path)? {
                0 => 0,
                gap => dot.counter.saturating_sub(gap),
            };
        }
        Some(added)
    }
}

impl DataType {
    /// Returns the logged increments whose request is remembered more than once, sorted by request.
    pub(super) fn disputed_requests(&self) -> Vec<Arc<LoggedRequest>> {
        let mut repeated = self.log.repeated_increments();
        if self.log.increments_bytes() > 0 && self.state.has_ids_in_counts() {
            let counters = paths_of(self.log.entries())
                .into_iter()
                .filter_map(|path| self.state.counter(path));
            repeated.extend(counters.flat_map(Counter::remembered).map(|known| known.request));
        }

        let attempts = self.log.attempts_of(repeated).into_iter();
        let mut disputed: Vec<_> = attempts.filter(|entry| entry.has_increments()).cloned().collect();
        disputed.sort_by_key(|entry| entry.request);
        disputed
    }

    /// Returns whether another actor has also counted the request of `entry`, and has not subtracted it yet.
    /// `attempts` are all the entries of that request.
    pub(super) fn is_counted_twice(&self, entry: &LoggedRequest, attempts: &[Arc<LoggedRequest>]) -> bool {
        for path in entry.effect.counters.paths() {
            let Some(counter) = self.state.counter(path) else {
                continue;
            };
            let logged = attempts
                .iter()
                .filter_map(|other| other.counted_in(counter, path));
            let has_rival = logged.chain(counter.remembered()).any(|other| {
                other.request == entry.request && other.actor != entry.dot.actor && other.amount != 0
            });
            if has_rival && entry.counted_in(counter, path).is_some() {
                return true;
            }
        }
        false
    }

    /// Returns a copy for readers, whose counts list the disputed requests, so that [`Counter::value`]
    /// includes each of them once. Returns `None` if there are none.
    pub(in crate::model::datatype) fn with_disputes_in_counts(&self) -> Option<Self> {
        let disputed = self.disputed_requests();
        if disputed.is_empty() {
            return None;
        }

        let paths = paths_of(disputed.iter());
        let mut readable = self.clone();
        readable.state.change(
            |selection| selection.add_fields(paths.iter().copied()),
            |state| {
                for path in &paths {
                    if let Some(counter) = state.counter_mut(path) {
                        list_in_counts(counter, path, &disputed);
                    }
                }
            },
        );
        Some(readable)
    }
}

fn list_in_counts(counter: &mut Counter, path: &[Field], entries: &[Arc<LoggedRequest>]) {
    for entry in entries {
        if let Some(CountedRequest {
            request,
            actor,
            amount,
            counter: at,
        }) = entry.counted_in(counter, path)
            && let Some(count) = counter.0.get_mut(&actor)
            // A response is merged for the client, and again by the protocol that encodes it.
            && count.recent.iter().all(|recent| recent.request != request)
        {
            count.recent.push(RecentRequest {
                request,
                amount,
                counter: at,
            });
        }
    }
}

/// Returns the counters that any of `entries` has incremented.
fn paths_of<'a>(entries: impl Iterator<Item = &'a Arc<LoggedRequest>>) -> BTreeSet<&'a [Field]> {
    let mut lists: Vec<_> = entries.map(|entry| &entry.effect.counters).collect();
    lists.dedup();
    lists
        .into_iter()
        .flat_map(|list| list.paths())
        .map(Vec::as_slice)
        .collect()
}
