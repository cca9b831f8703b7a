//! Finds the write that a listing or an index query should have reflected.

use cartwheel_core::version::Siblings;

use super::reads::{as_siblings, concurrency_in_words};
use super::writes::Write;
use super::{Finding, Inquiry, SUSPECTS_MAX};
use crate::gateway::entries_of;
use crate::run::Variation;
use crate::story::{Listed, entries_in_words};

impl Inquiry<'_> {
    /// Examines the listings that satisfy `is_wanted`, latest first.
    pub(super) fn wrong_listing(&self, is_wanted: impl Fn(&Listed) -> bool) -> Option<Finding> {
        let listings = self.failed.story.listings.iter().enumerate().rev();
        let suspects = listings.filter(|(_, listed)| is_wanted(listed));
        for (index, listed) in suspects.take(SUSPECTS_MAX) {
            // A write of another visit matters as long as this one still acts on the result.
            let own = self.accesses.iter().filter(|access| access.who == listed.who);
            let used_until_ns = own.map(|access| access.ended_ns).fold(listed.ended_ns, u64::max);

            for write in self.writes.iter().rev() {
                let matters_until_ns = if write.first.who == listed.who {
                    listed.at_ns
                } else {
                    used_until_ns
                };
                if write.has_taken_effect()
                    && write.first.at_ns < matters_until_ns
                    && let Some(finding) = self.unlisted_write(index, listed, write)
                {
                    return Some(finding);
                }
            }
        }
        None
    }

    /// Tests whether the failure goes away if the listing shows a key as `write` has left it.
    fn unlisted_write(&self, index: usize, listed: &Listed, write: &Write<'_>) -> Option<Finding> {
        let state: Siblings = match write.first.value() {
            Some(value) => as_siblings([value].into_iter(), Default::default()),
            None => write.acknowledgement()?.siblings.clone(),
        };
        let mut entries = listed.entries.clone();
        let (shown, wanted) = entries_of(&listed.listing, &entries, write.key(), &state);
        if shown == wanted {
            return None;
        }

        entries.retain(|entry| !shown.contains(entry));
        entries.extend(wanted);
        entries.sort();
        let proof = format!("If it returns {}, the run passes", entries_in_words(&entries));
        if !self.passes(Variation::Listing(index, entries)) {
            return None;
        }

        Some(Finding::new(
            write.key(),
            [listed.in_words(), self.why_unlisted(listed, write), proof],
        ))
    }

    fn why_unlisted(&self, listed: &Listed, write: &Write<'_>) -> String {
        let wrote = write.first.in_words();
        let others = || {
            self.writes_of(write.key())
                .filter(|other| other.has_taken_effect() && other.first.at_ns < listed.ended_ns)
        };

        if write.acknowledgement().is_none() {
            format!("{wrote}, and got an error. The write took effect, but the result does not show it")
        } else if write.last.ended_ns > listed.at_ns {
            format!("{wrote}, which had not been acknowledged when the query began. A query is not a lock")
        } else if let Some(later) = others().find(|other| other.replaces(write)) {
            format!(
                "{wrote}. Then {}, which replaced that value and its index entries",
                later.first.in_words()
            )
        } else if let Some(other) = others().find(|other| other.is_concurrent_with(write)) {
            format!(
                "{}. A query matches every value that is kept",
                concurrency_in_words(other, write)
            )
        } else if write.has_ttl() {
            format!("{wrote}, with a time to live. It had expired, or the result was stale")
        } else {
            format!(
                "That result was stale, as any query can be: {wrote}, which was acknowledged before \
                 the query began"
            )
        }
    }
}
