//! Removes what the earlier attempts of a retried request wrote.
//!
//! | event | node A | node B |
//! |---|---|---|
//! | A adds milk for request R, adds tea for another, and is cut off. | milk `A:1`, tea `A:2` | |
//! | The client retries R on B. | | milk `B:1` |
//! | The client removes the milk. | | nothing |
//!
//! The remove never saw `A:1`, so a merge would bring the milk back. But the merged log shows that `B:1` was
//! a later attempt of the same request. So the dot `A:1` is *withdrawn*, and the tea stays.
//!
//! An add overwrites the earlier dots of its element, and from then on stands for those adds too. So **an
//! attempt is withdrawn only if each dot that it overwrote was seen by the retry, is deleted, or is withdrawn
//! itself.** Otherwise, another client's acknowledged add would be lost with it.
//!
//! A retry can have a later attempt too. Other attempts may have been withdrawn in its favour, which leaves
//! it as the only one that stands for what they overwrote. So **a retry is withdrawn only if the later attempt
//! has also seen what the withdrawn dots under it had overwritten.**

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use super::{LoggedRequest, RequestLog};
use crate::model::datatype::dots::DotStore;
use crate::model::datatype::form::Form;
use crate::model::datatype::{Counter, DataType, Field, FieldValue, Kind, Map, Set, State};
use crate::model::encodings::attempt::RequestHash;
use crate::model::id::RequestId;
use crate::model::version::{Actor, Dot, VersionVector, WriteHash};

/// The latest known attempt of a request.
#[derive(Clone, Copy)]
struct Retry<'a> {
    attempt: u64,
    seen: &'a VersionVector,
    /// `None` if a delete has seen the retry, and is all that remains of it.
    entry: Option<&'a LoggedRequest>,
}

impl DataType {
    /// Returns whether merging `earlier` adds nothing to what readers see of this value, now or after a remove.
    /// The only write in `earlier` that this value has not seen must be an earlier attempt of `request`.
    pub(crate) fn absorbs_attempt(&self, earlier: &Self, request: RequestId) -> bool {
        let mut unseen = earlier
            .clock
            .entries()
            .iter()
            .filter(|dot| !self.clock.contains(**dot));
        let (Some(&dot), None) = (unseen.next(), unseen.next()) else {
            return false;
        };
        let RequestHash(request) = RequestHash::of(request);
        if let Form::Small(State::Counter(counter)) = &self.state {
            return counter.remembered().any(|known| known.request == request);
        }
        if matches!(self.kind(), Kind::GSet | Kind::Hll) {
            // This value may have expired since the retry, and begun again without its elements.
            return self.has_content_of(earlier);
        }

        let Some(attempt) = earlier.log.entry(dot) else {
            // A remove puts no dot into the content.
            let dots = BTreeSet::from([dot]);
            let mut rest = earlier.state.clone();
            rest.change(
                |selection| selection.add_with_dots(&dots),
                |state| state.withdraw(&dots, &[]),
            );
            return rest == earlier.state;
        };

        let retries = self.log.attempts_of([request]).into_iter();
        let Some(retry) = retries
            .map(|entry| &entry.effect)
            .max_by_key(|effect| effect.attempt)
        else {
            return false;
        };
        let has_seen_count =
            |gap: &u64| *gap == 0 || retry.seen.counter(dot.actor) >= dot.counter.saturating_sub(*gap);
        // A retry that was itself a duplicate has counted nothing, and so cannot show that its count was removed.
        retry.attempt > attempt.effect.attempt
            && retry.counters == attempt.effect.counters
            && attempt.effect.count_gaps.iter().all(has_seen_count)
            && self
                .log
                .may_withdraw(attempt, |dot| retry.seen.contains(dot), &BTreeSet::new())
    }

    /// Returns this value without the content of earlier attempts, or `None` if it has none. `deleted` is
    /// what its siblings have deleted.
    pub(in crate::model::datatype) fn without_earlier_attempts(
        &self,
        deleted: &VersionVector,
    ) -> Option<Self> {
        if self.log.is_empty() {
            return None;
        }
        let deleted = deleted.with_generations_of(&self.clock);
        let earlier = self.log.earlier_attempts(&deleted);
        if earlier.is_empty() {
            return None;
        }

        let dots = self.log.withdrawable(&earlier, &deleted);
        let mut counts = Vec::new();
        for (entry, _) in &earlier {
            for path in entry.effect.counters.paths() {
                if self.is_count_removed(path, entry.dot, &earlier) {
                    counts.push((path.as_slice(), entry.dot.actor));
                }
            }
        }
        if dots.is_empty() && counts.is_empty() {
            return None;
        }

        let mut value = self.clone();
        value.state.change(
            |selection| {
                selection.add_with_dots(&dots);
                selection.add_fields(counts.iter().map(|(path, _)| *path));
            },
            |state| state.withdraw(&dots, &counts),
        );

        let mut withdrawn = Vec::new();
        for entry in dots.iter().filter_map(|&dot| self.log.entry(dot)) {
            let mut entry = Arc::new(entry.clone());
            entry.effect_mut().is_withdrawn = true;
            withdrawn.push(entry);
        }
        value.log = self.log.with_entries(withdrawn);
        Some(value)
    }

    /// Returns whether the count at `path` ends at `last`, and only `earlier` attempts keep it alive,
    /// although the counter was removed after their retries.
    ///
    /// A count is a sum, so it can go only if a retry, and hence the remove, had seen all its other
    /// increments.
    fn is_count_removed(&self, path: &[Field], last: Dot, earlier: &[(&LoggedRequest, Retry<'_>)]) -> bool {
        let Some(counter) = self.state.counter(path) else {
            return false;
        };
        if !counter.dots().any(|dot| dot == last) {
            return false;
        }

        // Go back through the increments of the count.
        let mut dot = last;
        let mut seen = 0;
        while let Ok(index) = earlier.binary_search_by_key(&dot, |(entry, _)| entry.dot) {
            let (entry, retry) = earlier[index];
            let Some(gap) = entry.effect.count_gap(path) else {
                return false;
            };
            if !retry.is_removed_from(counter, path) {
                return false;
            }

            seen = retry.seen.counter(dot.actor).max(seen);
            dot.counter = dot.counter.saturating_sub(gap);
            if gap == 0 || dot.counter <= seen {
                return true;
            }
        }
        false
    }
}

impl Retry<'_> {
    /// Returns whether this retry has incremented `counter`, and a client has removed that increment.
    fn is_removed_from(self, counter: &Counter, path: &[Field]) -> bool {
        self.entry.is_none_or(|entry| {
            !entry.effect.is_withdrawn
                && entry.effect.counters.position(path).is_some()
                && entry.counted_in(counter, path).is_none()
        })
    }
}

impl RequestLog {
    /// Returns the entries that have a later attempt, in order, each with the latest.
    fn earlier_attempts<'a>(&'a self, deleted: &'a VersionVector) -> Vec<(&'a LoggedRequest, Retry<'a>)> {
        let mut retries = BTreeMap::new();
        for attempt in deleted.attempts().iter() {
            let retry = Retry {
                attempt: attempt.number,
                seen: deleted,
                entry: None,
            };
            retries.insert(attempt.request.0, retry);
        }
        for entry in self.retries() {
            let write = WriteHash::of_update(RequestHash(entry.request));
            let retry = if deleted.receipts().contains(write) {
                // A delete that has seen one attempt supersedes them all.
                Retry {
                    attempt: u64::MAX,
                    seen: deleted,
                    entry: None,
                }
            } else {
                Retry {
                    attempt: entry.effect.attempt,
                    seen: &entry.effect.seen,
                    entry: Some(entry),
                }
            };
            if retries
                .get(&entry.request)
                .is_none_or(|known| known.attempt < retry.attempt)
            {
                retries.insert(entry.request, retry);
            }
        }

        self.attempts_of(retries.keys().copied())
            .into_iter()
            .filter_map(|entry| Some((&**entry, *retries.get(&entry.request)?)))
            .filter(|(entry, retry)| entry.effect.attempt < retry.attempt)
            .collect()
    }

    /// Returns the dots of those `earlier` attempts that can be withdrawn, and have not been yet.
    fn withdrawable(
        &self,
        earlier: &[(&LoggedRequest, Retry<'_>)],
        deleted: &VersionVector,
    ) -> BTreeSet<Dot> {
        if earlier.iter().all(|(entry, _)| entry.effect.is_withdrawn) {
            return BTreeSet::new();
        }
        let marked = self.entries().filter(|entry| entry.effect.is_withdrawn);
        let before: BTreeSet<Dot> = marked.map(|entry| entry.dot).collect();

        // Withdrawing one attempt can free another that has overwritten it.
        let mut withdrawn = before.clone();
        loop {
            let count = withdrawn.len();
            for (entry, retry) in earlier {
                let is_covered = |dot| retry.seen.contains(dot) || deleted.contains(dot);
                if !withdrawn.contains(&entry.dot) && self.may_withdraw(entry, is_covered, &withdrawn) {
                    withdrawn.insert(entry.dot);
                }
            }
            if withdrawn.len() == count {
                return &withdrawn - &before;
            }
        }
    }

    /// Returns whether no add is lost if `attempt` gives way to a later one. An add `is_covered` if that one has
    /// seen it, or if it was deleted.
    pub(super) fn may_withdraw(
        &self,
        attempt: &LoggedRequest,
        is_covered: impl Fn(Dot) -> bool,
        withdrawn: &BTreeSet<Dot>,
    ) -> bool {
        let is_retry = attempt.effect.attempt > 0;
        let mut visited = BTreeSet::new();
        let mut pending = vec![attempt];

        while let Some(LoggedRequest { effect, .. }) = pending.pop() {
            if !effect
                .replaced_earlier
                .entries()
                .iter()
                .all(|dot| is_covered(*dot))
            {
                return false;
            }
            for &dot in effect.replaced.iter().filter(|dot| !is_covered(**dot)) {
                if !withdrawn.contains(&dot) {
                    return false;
                }
                if is_retry && visited.insert(dot) {
                    pending.extend(self.entry(dot));
                }
            }
        }
        true
    }
}

impl State {
    fn withdraw(&mut self, dots: &BTreeSet<Dot>, counts: &[(&[Field], Actor)]) {
        for (path, actor) in counts {
            if let Some(counter) = self.counter_mut(path) {
                counter.0.remove(actor);
            }
        }

        match self {
            Self::Set(set) => set.withdraw(dots),
            Self::Map(map) => map.withdraw(dots),
            Self::Counter(_) | Self::Hll(_) | Self::GSet(_) => {}
        }
    }
}

impl Set {
    fn withdraw(&mut self, dots: &BTreeSet<Dot>) {
        self.0.retain(|_, own| {
            own.remove_all(dots);
            !own.is_empty()
        });
    }
}

impl Map {
    fn withdraw(&mut self, dots: &BTreeSet<Dot>) {
        self.0.retain(|_, entry| {
            entry.presence.remove_all(dots);
            match &mut entry.value {
                FieldValue::Register(register) => register.0.retain(|dot, _| !dots.contains(dot)),
                FieldValue::Map(map) => map.withdraw(dots),
                FieldValue::Flag(flag) => flag.0.remove_all(dots),
                FieldValue::Set(set) => set.withdraw(dots),
                FieldValue::Counter(_) => {}
            }
            !entry.is_empty()
        });
    }
}
