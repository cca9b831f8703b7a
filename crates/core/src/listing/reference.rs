//! Defines the result of a [`Scan`] as a pure function of all stored records.
//!
//! Simulated disks use this implementation. The real store has an index instead, and is tested against it.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{ENTRIES_PER_PAGE_MAX, Entry, EntryPage, PAGE_BYTES_MAX, Query, Scan};
use crate::key::Key;
use crate::version::{Policy, Siblings, Value};

/// Returns the index entries of a value as pairs of field and term. For a value that it cannot read, it returns none.
/// The function must be pure, and its result for a value must never change. Otherwise existing indexes become wrong.
pub type Indexer = fn(&Bytes) -> Vec<(Bytes, Bytes)>;

impl Scan {
    /// Returns the page for a store that contains `records`, and a ring with `partitions` partitions.
    pub fn of<'a>(
        &self,
        records: impl Iterator<Item = (&'a Key, &'a Siblings)>,
        partitions: u32,
        indexer: Indexer,
    ) -> EntryPage {
        let shown = |(key, siblings): (&'a Key, &Siblings)| {
            let is_one_value = self.one_value.contains(key.bucket());
            let shown = siblings.expired(self.now).visible(if is_one_value {
                Policy::OneValue
            } else {
                Policy::KeepSiblings
            });
            shown.is_found().then_some((key, shown))
        };
        let included =
            records.filter(|(key, _)| self.covers(key.token().partition(partitions))).filter_map(shown);
        let after = |entry: &Entry| self.after.as_ref().is_none_or(|after| after < entry);
        let all = included.flat_map(|(key, siblings)| self.entries(key, &siblings, indexer));
        let mut rest = all.filter(after).collect::<BTreeSet<Entry>>().into_iter();
        let (mut entries, mut bytes): (Vec<Entry>, usize) = (Vec::new(), 0);
        while entries.len() < self.most() && bytes < PAGE_BYTES_MAX {
            let Some(entry) = rest.next() else { break };
            bytes += entry.bytes();
            entries.push(entry);
        }
        let next = rest.next().and_then(|_| entries.last().cloned());
        EntryPage { entries, next }
    }

    pub fn most(&self) -> usize {
        (self.limit as usize).clamp(1, ENTRIES_PER_PAGE_MAX)
    }

    fn entries(&self, key: &Key, siblings: &Siblings, indexer: Indexer) -> Vec<Entry> {
        let copy = Bytes::copy_from_slice;
        let is_of = |bucket: &crate::bucket::Bucket| {
            (key.bucket_type(), key.bucket()) == (&bucket.bucket_type[..], &bucket.name[..])
        };
        match &self.query {
            Query::Buckets { bucket_type } if key.bucket_type() == &bucket_type[..] => {
                alloc::vec![Entry { term: Bytes::new(), key: copy(key.bucket()) }]
            }
            Query::Keys { bucket, span } if is_of(bucket) && span.contains(key.key()) => {
                alloc::vec![Entry { term: Bytes::new(), key: copy(key.key()) }]
            }
            Query::Index { bucket, field, span } if is_of(bucket) => {
                let terms = index_entries(siblings, indexer).into_iter();
                let terms = terms.filter(|(of, term)| of == field && span.contains(term));
                terms.map(|(_, term)| Entry { term, key: copy(key.key()) }).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Returns the index entries of all concurrent values of a key, without duplicates.
pub fn index_entries(siblings: &Siblings, indexer: Indexer) -> BTreeSet<(Bytes, Bytes)> {
    let data = siblings.versions().iter().filter_map(|version| match &version.value {
        Value::Data(data) => Some(data),
        // Data types and tombstones have no index entries.
        _ => None,
    });
    data.flat_map(indexer).collect()
}
