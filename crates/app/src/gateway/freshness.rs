//! Detection of stale reads: those that miss a write that was acknowledged before they started.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, Listing, Query, Scan};
use cartwheel_core::version::{Expiry, Policy, Siblings, Value, Version};
use cartwheel_core::{Answer, Key};

/// How many of the latest written keys each listing is compared with, which bounds its cost.
const RECENT_KEYS_MAX: usize = 64;

/// What the clients have written to each key.
#[derive(Default)]
pub struct Acknowledged(BTreeMap<Key, Writes>);

#[derive(Default)]
struct Writes {
    /// The acknowledged versions that no other acknowledged version has replaced.
    versions: Vec<Version>,
    acknowledged_ns: u64,
    /// The writes that are in flight or have failed, and so may show at any time.
    unacknowledged: BTreeSet<RequestId>,
}

impl Writes {
    /// Returns whether the key has certainly had just one version, which never expires, since `since_ns`.
    fn is_settled(&self, since_ns: u64) -> bool {
        self.acknowledged_ns <= since_ns
            && self.unacknowledged.is_empty()
            && matches!(&self.versions[..], [only] if only.expiry == Expiry::NEVER)
    }
}

impl Acknowledged {
    pub fn on_sent(&mut self, key: &Key, request: RequestId) {
        self.0
            .entry(key.clone())
            .or_default()
            .unacknowledged
            .insert(request);
    }

    /// Records the response to a write.
    pub fn insert(&mut self, key: &Key, answer: &Answer, now_ns: u64) {
        let siblings = answer.siblings.versions();
        let Some(own) = siblings.iter().find(|version| Some(version.dot) == answer.dot) else {
            return;
        };

        let writes = self.0.entry(key.clone()).or_default();
        writes.acknowledged_ns = now_ns;
        writes.unacknowledged.remove(&own.request);
        writes.versions.retain(|version| !own.past.contains(version.dot));
        writes.versions.push(own.clone());
    }

    pub fn of(&self, key: &Key) -> Vec<Version> {
        self.0
            .get(key)
            .map(|writes| writes.versions.clone())
            .unwrap_or_default()
    }

    /// Returns the result of `listing` if each key that was ever written is in the state that `state_of` gives.
    pub fn list(&self, listing: &Listing, state_of: impl Fn(&Key) -> Siblings) -> Vec<Entry> {
        let mut entries = BTreeSet::new();
        for key in self.0.keys() {
            let (_, wanted) = entries_of(listing, &[], key, &state_of(key));
            entries.extend(wanted);
        }
        entries.into_iter().collect()
    }

    /// Returns whether a listing is out of date for a recently written key. Only keys that have been
    /// [settled](Writes::is_settled) since the listing began count, because others have no single right
    /// state.
    pub fn contradicts(&self, listing: &Listing, began_ns: u64, entries: &[Entry]) -> bool {
        let settled = self.0.iter().filter(|(_, writes)| writes.is_settled(began_ns));
        let mut recent = Vec::from_iter(settled);
        recent.sort_by_key(|(_, writes)| Reverse(writes.acknowledged_ns));

        recent.into_iter().take(RECENT_KEYS_MAX).any(|(key, writes)| {
            let state = Siblings::from_versions(writes.versions.clone());
            let (shown, wanted) = entries_of(listing, entries, key, &state);
            shown != wanted
        })
    }
}

/// Returns those of a listing's `entries` that are about `key`, and the ones that it would have for `state`.
pub fn entries_of(
    listing: &Listing,
    entries: &[Entry],
    key: &Key,
    state: &Siblings,
) -> (Vec<Entry>, Vec<Entry>) {
    // Any ring size will do, because the scan covers just this key's partition.
    const PARTITIONS: u32 = 8;
    let partitions = [key.token().partition(PARTITIONS)].into();
    let scan = Scan::new(listing.query.clone(), partitions, listing.after.clone(), u32::MAX);
    let mut wanted = scan
        .of(
            [(key, state)].into_iter(),
            PARTITIONS,
            cartwheel_riak::index::entries,
        )
        .entries;

    // A full page says nothing about the entries after its last one.
    if listing.limit.is_some_and(|limit| entries.len() >= limit as usize) {
        wanted.retain(|entry| Some(entry) <= entries.last());
    }

    let shown = entries.iter().filter(|entry| match &listing.query {
        // Other keys can keep a bucket in the list.
        Query::Buckets { .. } => wanted.contains(entry),
        Query::Keys { bucket, .. } | Query::Index { bucket, .. } => {
            entry.key == key.key() && bucket.contains(key)
        }
    });
    (shown.cloned().collect(), wanted)
}

/// Returns whether `read` contains neither `version` nor anything that replaced it.
pub fn lacks(read: &Answer, version: &Version, policy: Policy) -> bool {
    let shown = read.siblings.versions();
    let may_be_reaped = version.value == Value::Tombstone || version.expiry != Expiry::NEVER;
    let has_lost_by_time =
        policy != Policy::KeepSiblings && shown.iter().any(|other| other.written_at >= version.written_at);
    // A write that was applied twice has two dots.
    let is_known =
        read.context().0.contains(version.dot) || shown.iter().any(|other| other.request == version.request);
    !(is_known || has_lost_by_time || may_be_reaped && shown.is_empty())
}
