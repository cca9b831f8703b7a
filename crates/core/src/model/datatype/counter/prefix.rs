//! Takes the earliest increments out of a count, when a client has [removed](crate::model::datatype::removed_counts)
//! them.
//!
//! The *total* of a count is the sum of all increments since it was created. A count stores only what is left
//! of that, which is what a release without this rule reads, and beside it what was taken out.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Count, Counter, REQUESTS_MAX};
use crate::model::datatype::Edit;
use crate::model::version::Actor;

/// The number of anonymous increments that a count remembers. It only has to cover the time between a client's read
/// and its remove.
const STEPS_MAX: usize = 16;

/// The increments of one count up to some dot. A longer prefix compares greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CountPrefix {
    /// The counter of that dot.
    pub counter: u64,
    /// The [`Origin::first`] of the count. An actor whose count was removed starts another one, from zero.
    pub first: u64,
    pub total: i128,
}

/// Where a count began, and what was taken out of it since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The counter of the dot that created the count, or 0 if a release that does not record this has written it.
    pub first: u64,
    /// The counter of the dot up to which increments are removed, or 0.
    pub removed_up_to: u64,
    pub removed_total: i128,
    /// The later increments that were subtracted as duplicates: the counter of each one's dot, and its amount.
    pub duplicates: Vec<(u64, i64)>,
    /// The latest increments, if they were anonymous and so are remembered nowhere else, oldest first: how far
    /// each has raised the counter of the count's dot, and its amount.
    pub steps: Vec<(u64, i64)>,
}

impl Counter {
    /// Returns whether [`Self::remove_prefixes`] would change anything.
    pub(in crate::model::datatype) fn includes_any(&self, prefixes: &BTreeMap<Actor, CountPrefix>) -> bool {
        let is_included = |(actor, prefix)| self.0.get(actor).is_some_and(|count| count.includes(prefix));
        prefixes.iter().any(is_included)
    }

    pub(in crate::model::datatype) fn remove_prefixes(&mut self, prefixes: &BTreeMap<Actor, CountPrefix>) {
        for (actor, prefix) in prefixes {
            if let Some(count) = self.0.get_mut(actor).filter(|count| count.includes(prefix)) {
                count.remove_prefix(prefix);
            }
        }
    }
}

impl Count {
    /// Returns the counter of the first dot that this count is known to include.
    pub(super) fn first(&self) -> u64 {
        match self.origin.first {
            0 => self.counter,
            first => first,
        }
    }

    /// Returns whether the sums may include a change of this actor with at most the counter `seen`.
    pub(in crate::model::datatype) fn includes_changes_up_to(&self, seen: u64) -> bool {
        seen >= self.origin.first && seen > self.origin.removed_up_to
    }

    /// Returns what the changes after `seen` contribute to the sums, if this count remembers all of them.
    pub(in crate::model::datatype) fn added_since(&self, seen: u64) -> Option<i128> {
        let mut counter = self.counter;
        let mut added = 0;
        for &(gap, amount) in self.origin.steps.iter().rev() {
            if counter > seen {
                counter = counter.saturating_sub(gap);
                added += i128::from(amount);
            }
        }

        let later = || self.recent.iter().filter(|recent| recent.counter > seen);
        let has_all = later().count() as u64 == counter.saturating_sub(seen);
        has_all.then(|| added + later().map(|recent| i128::from(recent.amount)).sum::<i128>())
    }

    /// Records that `edit` adds `amount`. Must be called before the count takes the new dot.
    pub(super) fn note_step(&mut self, edit: &Edit<'_>, amount: i64) {
        let steps = &mut self.origin.steps;
        if !edit.request.is_anonymous() {
            return steps.clear();
        }
        if steps.len() >= STEPS_MAX {
            steps.remove(0);
        }
        steps.push((edit.dot.counter - self.counter, amount));
    }

    /// Returns the changes up to `seen`, given what the later ones have `added` to the sums.
    pub(in crate::model::datatype) fn prefix(&self, seen: u64, added: i128) -> CountPrefix {
        let counter = seen.min(self.counter);
        CountPrefix {
            counter,
            first: self.first(),
            total: self
                .net()
                .wrapping_add(self.origin.taken_out_up_to(counter))
                .wrapping_sub(added),
        }
    }

    fn includes(&self, prefix: &CountPrefix) -> bool {
        prefix.first == self.first()
            && prefix.counter > self.origin.removed_up_to
            && prefix.counter < self.counter
    }

    fn remove_prefix(&mut self, prefix: &CountPrefix) {
        let included = prefix
            .total
            .wrapping_sub(self.origin.taken_out_up_to(prefix.counter));
        self.set_net(self.net().wrapping_sub(included));

        self.origin.removed_up_to = prefix.counter;
        self.origin.removed_total = prefix.total;
        self.origin
            .duplicates
            .retain(|(counter, _)| *counter > prefix.counter);

        // A removed request must not be subtracted again if it turns out to be a duplicate.
        for recent in self
            .recent
            .iter_mut()
            .filter(|recent| recent.counter <= prefix.counter)
        {
            recent.amount = 0;
        }
    }

    pub(super) fn net(&self) -> i128 {
        self.increments.wrapping_sub(self.decrements).cast_signed()
    }

    pub(super) fn set_net(&mut self, net: i128) {
        self.increments = net.max(0).unsigned_abs();
        self.decrements = net.min(0).unsigned_abs();
    }
}

impl Origin {
    /// Records that the increment with `counter` was subtracted as a duplicate.
    pub(super) fn add_duplicate(&mut self, counter: u64, amount: i64) {
        self.duplicates.push((counter, amount));
        if self.duplicates.len() > REQUESTS_MAX {
            // The next remove has most likely seen the oldest, and then needs only its amount.
            let (_, amount) = self.duplicates.remove(0);
            self.removed_total = self.removed_total.wrapping_add(amount.into());
        }
    }

    fn taken_out_up_to(&self, counter: u64) -> i128 {
        let duplicates = self.duplicates.iter().filter(|(at, _)| *at <= counter);
        duplicates.fold(self.removed_total, |sum, (_, amount)| {
            sum.wrapping_add((*amount).into())
        })
    }
}
