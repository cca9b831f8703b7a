//! The reference implementation of a [`Scan`], as a pure function of all stored records.
//!
//! Simulated disks use it. The real store has an index instead, and is tested against it.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Ordering;

use bytes::Bytes;

use super::{ENTRIES_PER_PAGE_MAX, Entry, EntryPage, PAGE_BYTES_MAX, Query, Scan};
use crate::model::key::Key;
use crate::model::order::compare_bytes;
use crate::model::version::{Policy, Siblings, Value};

/// A function that extracts a value's index entries as `(field, term)` pairs, or none if it cannot parse the
/// value. It must be pure, and its result for a value must never change, or existing indexes become wrong.
pub type Indexer = fn(&Bytes) -> Vec<(Bytes, Bytes)>;

impl Scan {
    /// Returns the page for a store that contains `records`, in a ring with `partitions` partitions.
    pub fn of<'a>(
        &self,
        records: impl Iterator<Item = (&'a Key, &'a Siblings)>,
        partitions: u32,
        indexer: Indexer,
    ) -> EntryPage {
        let mut all = Vec::new();
        for (key, siblings) in records.filter(|(key, _)| self.covers(key.token().partition(partitions))) {
            self.entries(key, siblings, indexer, |term, name| {
                if self.is_after_start(&term, name) {
                    all.push((term, name));
                }
            });
        }

        all.sort_unstable_by(|a, b| compare_entries((&a.0, a.1), (&b.0, b.1)));
        all.dedup_by(|a, b| compare_entries((&a.0, a.1), (&b.0, b.1)).is_eq());
        self.first_page(all)
    }

    fn is_after_start(&self, term: &[u8], name: &[u8]) -> bool {
        self.after
            .as_ref()
            .is_none_or(|after| compare_entries((&after.term, &after.key), (term, name)).is_lt())
    }

    fn first_page(&self, sorted: Vec<(Bytes, &[u8])>) -> EntryPage {
        let mut rest = sorted.into_iter();
        let mut entries: Vec<Entry> = Vec::new();
        let mut bytes: usize = 0;
        while entries.len() < self.most() && bytes < PAGE_BYTES_MAX {
            let Some((term, name)) = rest.next() else { break };
            let entry = Entry {
                term,
                key: Bytes::copy_from_slice(name),
            };
            bytes += entry.bytes();
            entries.push(entry);
        }

        let has_more = rest.next().is_some();
        let next = if has_more { entries.last().cloned() } else { None };
        EntryPage { entries, next }
    }

    /// Returns the maximum number of entries in the page.
    pub fn most(&self) -> usize {
        (self.limit as usize).clamp(1, ENTRIES_PER_PAGE_MAX)
    }

    /// Calls `add` with the term and name of each entry of `key`.
    fn entries<'a>(
        &self,
        key: &'a Key,
        siblings: &Siblings,
        indexer: Indexer,
        mut add: impl FnMut(Bytes, &'a [u8]),
    ) {
        let shown = || self.visible_versions(key, siblings);
        match &self.query {
            Query::Buckets { bucket_type } if key.bucket_type() == &bucket_type[..] && shown().is_found() => {
                add(Bytes::new(), key.bucket());
            }
            Query::Keys { bucket, span }
                if bucket.contains(key) && span.contains(key.key()) && shown().is_found() =>
            {
                add(Bytes::new(), key.key());
            }
            Query::Index { bucket, field, span } if bucket.contains(key) => {
                for (indexed_field, term) in index_entries(&shown(), indexer) {
                    if indexed_field == field && span.contains(&term) {
                        add(term, key.key());
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns the versions that a get of `key` would see at the time of the scan.
    fn visible_versions(&self, key: &Key, siblings: &Siblings) -> Siblings {
        let policy = if self.one_value.contains(key.bucket()) {
            Policy::OneValue
        } else {
            Policy::KeepSiblings
        };
        siblings.expired(self.now).visible(policy)
    }
}

/// Compares two `(term, name)` pairs in the order of [`Entry`].
fn compare_entries(a: (&[u8], &[u8]), b: (&[u8], &[u8])) -> Ordering {
    compare_bytes(a.0, b.0).then_with(|| a.1.cmp(b.1))
}

/// Returns the index entries of all concurrent values of a key, without duplicates.
pub fn index_entries(siblings: &Siblings, indexer: Indexer) -> BTreeSet<(Bytes, Bytes)> {
    all_index_entries(siblings, indexer).collect()
}

/// Like [`index_entries`], but in any order and with duplicates.
pub(crate) fn all_index_entries(
    siblings: &Siblings,
    indexer: Indexer,
) -> impl Iterator<Item = (Bytes, Bytes)> {
    let data = siblings
        .versions()
        .iter()
        .filter_map(|version| match &version.value {
            Value::Data(data) => Some(data),
            // Data types and tombstones have no index entries.
            _ => None,
        });
    data.flat_map(indexer)
}
