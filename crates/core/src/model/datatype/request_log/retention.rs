//! Bounds the log.
//!
//! An entry is needed until all attempts of its request have met. While the members are in contact, that
//! takes a moment, and a node notices within [`RECENT_SECONDS`] if they are not. Increments stay longer,
//! because a late retry must not count again.
//!
//! | a node keeps | in contact with all members | otherwise |
//! |---|---|---|
//! | its requests with increments | the latest 256 | also the oldest, up to 4,096 |
//! | its other requests | the latest 256, for a few seconds | also the oldest 256 |
//! | numbered retries | those that the key's causal history has | all |
//!
//! The oldest entries matter most, because they were in flight when the contact ended.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::LoggedRequest;
use super::chunks::Chunk;
use crate::model::datatype::counter::KEPT_REQUESTS_MAX;
use crate::model::datatype::{DataType, Edit};
use crate::model::limits::KeptIds;
use crate::model::version::{Dot, VersionVector};

const RECENT_SECONDS: u64 = 3;

/// The most entries of one kind that a node keeps, whatever the reasons.
const ENTRIES_MAX: usize = 2 * KEPT_REQUESTS_MAX;

impl DataType {
    /// Forgets the requests that are no longer needed after `edit`. `deleted` is what the siblings have deleted.
    pub(in crate::model::datatype) fn forget_requests(&mut self, edit: &Edit<'_>, deleted: &VersionVector) {
        if self.log.is_empty() {
            return;
        }
        let limit_in_outage = match edit.limits.kept_ids {
            Some(KeptIds::UpTo(limit)) => Some(limit),
            _ => None,
        };
        let pinned = self.pinned_dots(edit, deleted);
        let latest = edit.limits.request_ids_max;

        let (counted, others): (Vec<_>, Vec<_>) = self
            .own_entries(edit)
            .into_iter()
            .partition(|entry| entry.has_increments());
        let mut forgotten = BTreeSet::new();
        if let Some(limit) = limit_in_outage {
            // The limit can fall during an outage. The log then keeps the length that it had before `edit`.
            let before = counted.iter().filter(|entry| entry.dot != edit.dot).count();
            forgotten.extend(excess(&counted, latest, limit.max(before), &pinned));
            assert!(
                forgotten.is_empty() || counted.len() > limit,
                "a log with room forgets an increment during an outage"
            );
            forgotten.extend(excess(&others, latest, 2 * latest, &pinned));
        } else {
            forgotten.extend(excess(&counted, latest, latest, &pinned));
            forgotten.extend(excess(&others, latest, latest, &pinned));
            let may_be_old = |chunk: &&Arc<Chunk>| {
                let mut seconds = chunk.uncounted_seconds.iter().flatten();
                seconds.any(|second| second.abs_diff(edit.second) > RECENT_SECONDS)
            };
            for entry in self
                .log
                .chunks()
                .iter()
                .filter(may_be_old)
                .flat_map(|chunk| &chunk.entries)
            {
                let is_old = entry.second.abs_diff(edit.second) > RECENT_SECONDS;
                if is_old && !entry.has_increments() && !pinned.contains(&entry.dot) {
                    forgotten.insert(entry.dot);
                }
            }
        }

        self.log = self.log.without(&forgotten);
    }

    /// Returns the entries of the editing node, newest first.
    fn own_entries(&self, edit: &Edit<'_>) -> Vec<&LoggedRequest> {
        let actor = edit.dot.actor;
        let mut chunks: Vec<_> = self.log.chunks_of(actor.node).rev().collect();
        chunks.sort_by_key(|chunk| chunk.first().dot.actor != actor);
        let entries = chunks.into_iter().flat_map(|chunk| chunk.entries.iter().rev());
        entries.map(Arc::as_ref).collect()
    }

    /// Returns the entries that stay however old they are: the attempts of numbered retries, and the
    /// increments that are still counted twice, or despite their removal.
    fn pinned_dots(&self, edit: &Edit<'_>, deleted: &VersionVector) -> BTreeSet<Dot> {
        let is_out_of_contact = matches!(edit.limits.kept_ids, Some(KeptIds::UpTo(_)));
        let mut retried: BTreeSet<u64> = edit.retries.iter().map(|attempt| attempt.request.0).collect();
        let removed = self.removed_increments(deleted, edit.retries);
        retried.extend(removed.iter().map(|increment| increment.attempt.request));

        let mut pinned = BTreeSet::new();
        pinned.extend(self.log.attempts_of(retried).iter().map(|entry| entry.dot));
        if is_out_of_contact {
            pinned.extend(self.log.retries().map(|entry| entry.dot));
        }
        for attempts in self
            .disputed_requests()
            .chunk_by(|one, next| one.request == next.request)
        {
            let open = attempts
                .iter()
                .filter(|entry| self.is_counted_twice(entry, attempts));
            pinned.extend(open.map(|entry| entry.dot));
        }
        pinned
    }
}

/// Returns the entries to forget so that `capacity` remain: those that come just before the `latest`.
/// `entries` are sorted newest first.
fn excess(entries: &[&LoggedRequest], latest: usize, capacity: usize, pinned: &BTreeSet<Dot>) -> Vec<Dot> {
    let may_pin = entries.len() <= ENTRIES_MAX;
    entries
        .iter()
        .skip(latest)
        .map(|entry| entry.dot)
        .filter(|dot| !(may_pin && pinned.contains(dot)))
        .take(entries.len().saturating_sub(capacity))
        .collect()
}
