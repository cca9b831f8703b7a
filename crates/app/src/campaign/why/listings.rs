//! Finds the write that a listing or an index query should have reflected.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel_core::listing::{Entry, Query};
use cartwheel_core::version::{Siblings, Value};

use super::reads::as_siblings;
use super::writes::Write;
use super::{Event, Finding, Inquiry, Kind, SUSPECTS_MAX};
use crate::gateway::entries_of;
use crate::run::Variation;
use crate::story::{Listed, entries_beside, term_in_words};

impl Inquiry<'_> {
    /// Examines the listings that satisfy `is_wanted`, latest first.
    pub(super) fn wrong_listing(&self, is_wanted: impl Fn(&Listed) -> bool) -> Option<Finding> {
        let listings = self.failed.story.listings.iter().enumerate().rev();
        let suspects = listings.filter(|(_, listed)| is_wanted(listed));
        for (index, listed) in suspects.take(SUSPECTS_MAX) {
            // A write of another visit matters as long as this one still acts on the result.
            let own = self.accesses.iter().filter(|access| access.who == listed.who);
            let used_until_ns = own.map(|access| access.ended_ns).fold(listed.ended_ns, u64::max);

            let matters = |write: &&Write<'_>| {
                let until_ns = if write.first.who == listed.who {
                    listed.at_ns
                } else {
                    used_until_ns
                };
                write.first.at_ns < until_ns && !self.is_redone(write)
            };
            let (stored, failed): (Vec<_>, Vec<_>) = self
                .writes
                .iter()
                .rev()
                .filter(matters)
                .partition(|write| write.has_taken_effect());

            let finding = stored
                .iter()
                .find_map(|write| self.unlisted(index, listed, &[write]))
                .or_else(|| self.unlisted_failure(index, listed, failed))
                .or_else(|| self.unmatched_key(index, listed, &stored));
            if finding.is_some() {
                return finding;
            }
        }
        None
    }

    /// Tests whether the failure goes away if the listing shows keys as `writes` have left them, and blames the first.
    fn unlisted(&self, index: usize, listed: &Listed, writes: &[&Write<'_>]) -> Option<Finding> {
        let mut entries = listed.entries.clone();
        let mut blamed = None;
        for write in writes.iter().rev() {
            let Some(state) = state_after(write) else { continue };
            let (shown, wanted) = entries_of(&listed.listing, &entries, write.key(), &state);
            if shown != wanted {
                entries.retain(|entry| !shown.contains(entry));
                entries.extend(wanted);
                entries.sort();
                blamed = Some(write);
            }
        }

        let write = blamed?;
        let proof = self.proof(index, entries)?;
        let mut finding = Finding::new(write.key(), self.why_unlisted(listed, write));
        let is_deleted =
            |later: &Write<'_>| later.replaces(write) && later.first.value() == Some(&Value::Tombstone);
        if self.writes_of(write.key()).any(is_deleted) {
            finding.kind = Kind::Ordinary;
        }
        finding.events.extend([
            Event::from(*write).blamed(),
            Event::from(listed).remark(proof).blamed(),
        ]);
        Some(finding)
    }

    /// Looks for failed writes that the application has taken for successful.
    fn unlisted_failure(
        &self,
        index: usize,
        listed: &Listed,
        mut failed: Vec<&Write<'_>>,
    ) -> Option<Finding> {
        failed.truncate(SUSPECTS_MAX);
        if let Some(finding) = failed
            .iter()
            .find_map(|write| self.unlisted(index, listed, &[write]))
        {
            return Some(finding);
        }

        // The listing may lack several keys. The shortest list that suffices needs its first write.
        (0..failed.len())
            .rev()
            .find_map(|first| self.unlisted(index, listed, &failed[first..]))
    }

    /// Looks for the one key that the application expects, although the query does not match it. `stored` has
    /// the latest write first.
    fn unmatched_key(&self, index: usize, listed: &Listed, stored: &[&Write<'_>]) -> Option<Finding> {
        let (Query::Keys { bucket, span } | Query::Index { bucket, span, .. }) = &listed.listing.query else {
            return None;
        };
        let term = match listed.listing.query {
            Query::Index { .. } => span.from.clone(),
            _ => Bytes::new(),
        };

        let mut known: BTreeSet<&[u8]> = listed.entries.iter().map(|entry| &entry.key[..]).collect();
        let mut findings = Vec::new();
        for write in stored
            .iter()
            .filter(|write| bucket.contains(write.key()))
            .take(SUSPECTS_MAX)
        {
            if !known.insert(write.key().key()) {
                continue;
            }
            let Some(why) = why_unmatched(listed, write) else {
                continue;
            };

            let mut entries = listed.entries.clone();
            entries.push(Entry {
                term: term.clone(),
                key: Bytes::copy_from_slice(write.key().key()),
            });
            if let Some(proof) = self.proof(index, entries) {
                let events = [
                    Event::from(*write).tail(why).blamed(),
                    Event::from(listed).remark(proof).blamed(),
                ];
                findings.push(Finding::new(write.key(), events));
            }
        }

        // A check that only counts passes with any key.
        if findings.len() == 1 { findings.pop() } else { None }
    }

    /// Says that the run passes if the listing returns `entries`, if it does.
    fn proof(&self, index: usize, mut entries: Vec<Entry>) -> Option<String> {
        entries.sort();
        let words = entries_beside(&entries, &self.failed.story.listings[index].entries);
        let proof = format!("If it returns {words}, the run passes");
        self.passes(Variation::Listing(index, entries)).then_some(proof)
    }

    fn why_unlisted(&self, listed: &Listed, write: &Write<'_>) -> Vec<Event> {
        let others = || {
            self.writes_of(write.key())
                .filter(|other| other.has_taken_effect() && other.first.at_ns < listed.ended_ns)
        };

        let remark = if !write.has_taken_effect() && write.last.ended_ns > listed.ended_ns {
            "It had not arrived when the query ended"
        } else if !write.has_taken_effect() {
            "The write has not taken effect"
        } else if write.acknowledgement().is_none() {
            "The write took effect, but the query does not show it"
        } else if write.last.ended_ns > listed.at_ns {
            "It had not been acknowledged when the query began. A query is not a lock"
        } else if let Some(later) = others().find(|other| other.replaces(write)) {
            let tail = format!(
                "and so replaced the value of {} and its index entries",
                write.first.who
            );
            return vec![Event::from(later).tail(tail).blamed()];
        } else if let Some(other) = others().find(|other| other.is_concurrent_with(write)) {
            let [earlier, later] = self.concurrency(other, write);
            return vec![earlier, later.remark("A query matches every value that is kept")];
        } else if write.has_ttl() {
            "It had a time to live. So it had expired, or the query's result was stale"
        } else {
            let remark = format!(
                "That result was stale, as any query can be: the write of {} was acknowledged before it began",
                write.first.who
            );
            return vec![Event::from(listed).remark(remark)];
        };
        vec![Event::from(write).remark(remark)]
    }
}

fn state_after(write: &Write<'_>) -> Option<Siblings> {
    match write.first.value() {
        Some(value) => Some(as_siblings([value].into_iter(), Default::default())),
        None => Some(write.acknowledgement()?.siblings.clone()),
    }
}

/// Says why the listing rightly omits the value of `write`, if it does.
fn why_unmatched(listed: &Listed, write: &Write<'_>) -> Option<String> {
    let Some(Value::Data(data)) = write.first.value() else {
        return None;
    };
    let state = state_after(write)?;
    let matches = |entries| {
        !entries_of(&listed.listing, entries, write.key(), &state)
            .1
            .is_empty()
    };
    if matches(&listed.entries) {
        return None;
    }
    if matches(&[]) {
        return Some("a key that is on a later page of the query's result".into());
    }

    let Query::Index { field, .. } = &listed.listing.query else {
        return Some("a key that is outside the query's range".into());
    };
    let mut terms = Vec::new();
    for (name, term) in cartwheel_riak::index::entries(data) {
        if name == field {
            terms.push(term_in_words(field, &term));
        }
    }
    if terms.is_empty() {
        return Some("without an entry in the queried index".into());
    }
    Some(format!(
        "indexed under {}, which is outside the query's range",
        terms.join(" and ")
    ))
}
