//! The index of each bucket's keys, and of the secondary index entries of their values.
//!
//! An [`Indexer`], a pure function supplied by the client API, determines the entries of a value. Each key
//! also has an entry of its own. An entry's [`Visibility`] records when it expires and whether the latest
//! version of its key has it, so the index stays valid when a bucket switches between returning all siblings
//! and returning one value.
//!
//! A marker records the index format, the indexer version, and the commit count at which the index was last
//! exact. On open, it reveals whether there is no index, a different indexer built it, or a release that
//! predates the index has changed records since. In each case, the store rebuilds the index from the records,
//! once, before the node starts serving.
//!
//! A newly built index has no entries for damaged records. Such a record is indexed as soon as it is rebuilt,
//! and any entries that an existing index still has for it are removed at that point.

use std::ops::Bound;

use bytes::Bytes;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{Entry, EntryPage, Indexer, PAGE_BYTES_MAX, Query, Scan, Span};
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::{Policy, Value};
use cartwheel_core::{Key, Record};
use cartwheel_wire::{
    decode_index_key, encode_index_key, encode_key, index_entry_bytes, index_key_fits, index_prefix,
};

use super::expiries::{self, expiry_entry, record_of_entry};
use super::visibility::Visibility;
use super::{Engine, RecordChange, decode_stored};
use crate::database::{Batch, BatchWriter, KeyRange, Keyspace, Sweep, end_of_prefix};
use crate::error::{EngineError, OpenError};

/// The name of the marker in `meta`.
pub const MARKER: &str = "index";

const FORMAT: u8 = 3;
/// Differs from `FORMAT` only in the entries of retained tombstones.
const FORMAT_OF_803FF86F: u8 = 2;

/// The most visible entries to scan for one page, including those of keys that the scan does not cover.
const SCANNED_MAX: usize = 16_384;

#[derive(Clone, Copy, Debug)]
pub struct Indexing {
    /// The indexer's version. An index built by a different version is rebuilt.
    pub version: u32,
    pub indexer: Indexer,
}

impl Default for Indexing {
    /// Returns an indexer that gives values no index entries. Keys can still be listed.
    fn default() -> Self {
        Self {
            version: 0,
            indexer: |_| Vec::new(),
        }
    }
}

impl Indexing {
    /// Returns the marker of an index that is exact after `commits` commits.
    pub fn marker(self, commits: u64) -> Vec<u8> {
        [&[FORMAT][..], &self.version.to_be_bytes(), &commits.to_be_bytes()].concat()
    }

    /// Returns the total size of the secondary index entries of each version, without building them.
    pub(crate) fn bytes(self, key: &Key, record: Option<&Record>) -> u64 {
        let versions = record.into_iter().flat_map(|record| record.siblings.versions());
        let entries = versions.flat_map(|version| self.terms(&version.value));
        entries
            .map(|(field, term)| index_entry_bytes(key, &field, &term))
            .sum()
    }

    fn terms(self, value: &Value) -> Vec<(Bytes, Bytes)> {
        match value {
            Value::Data(data) => (self.indexer)(data),
            Value::DataType(_) | Value::Tombstone => Vec::new(),
        }
    }

    /// Returns the index entries of `key` as disk keys with their values, in order.
    pub(super) fn entries(self, key: &Key, record: Option<&Record>) -> Vec<(Bytes, Bytes)> {
        let Some(record @ Record { siblings, .. }) = record else {
            return Vec::new();
        };

        let latest = siblings.visible(Policy::OneValue);
        let mut entries = Vec::with_capacity(siblings.versions().len());
        for version in siblings.versions() {
            let is_latest = latest.versions().iter().any(|latest| latest.dot == version.dot);
            let own = Visibility {
                of_any: version.expiry,
                of_latest: is_latest.then_some(version.expiry),
            };
            entries.extend(self.disk_keys(key, &version.value).map(|entry| (entry, own)));
        }

        // An entry that several siblings have is stored once, and lasts as long as any of them.
        entries.sort_by(|(one, _), (other, _)| one.cmp(other));
        entries.dedup_by(|(entry, own), (first, all)| {
            let is_repeated = entry == first;
            if is_repeated {
                all.of_any = all.of_any.max(own.of_any);
                all.of_latest = all.of_latest.or(own.of_latest);
            }
            is_repeated
        });

        let of_listings = entries
            .into_iter()
            .map(|(entry, visibility)| (entry, visibility.encode()));
        expiry_entry(key, record)
            .map(|entry| (entry, Bytes::new()))
            .into_iter()
            .chain(of_listings)
            .collect()
    }

    /// Returns the disk keys of all index entries for a value of `key`. Entries that are too long for a disk
    /// key are logged and skipped; the client APIs reject them.
    fn disk_keys(self, key: &Key, value: &Value) -> impl Iterator<Item = Bytes> {
        let terms = self.terms(value);
        let of_key = (!matches!(value, Value::Tombstone)).then(|| encode_index_key(key, b"", b""));
        of_key
            .into_iter()
            .chain(terms.into_iter().filter_map(move |(field, term)| {
                if field.is_empty() || !index_key_fits(key, &field, &term) {
                    tracing::error!(%key, bytes = term.len(), "skipped an index entry that is too long");
                    return None;
                }
                Some(encode_index_key(key, &field, &term))
            }))
    }
}

impl Engine {
    pub(super) fn index_entries(
        &self,
        batch: &mut Batch,
        RecordChange { key, before, now, .. }: &RecordChange,
    ) {
        // If only the hints have changed, the index entries stay the same.
        let [old, new] =
            [before, now].map(|record| record.as_ref().map(|record| (&record.siblings, record.stamp)));
        if old == new {
            return;
        }

        let before = self.indexing.entries(key, before.as_ref());
        let now = self.indexing.entries(key, now.as_ref());
        for (entry, _) in &before {
            if now.binary_search_by_key(&entry, |(entry, _)| entry).is_err() {
                batch.remove(Keyspace::Index, entry.clone());
            }
        }
        for entry in now {
            if before.binary_search(&entry).is_err() {
                let (disk_key, value) = entry;
                batch.insert(Keyspace::Index, disk_key, value);
            }
        }
    }

    /// Removes the index entries of a damaged record. Only the index still has them, so this scans all of the
    /// bucket's entries and all expiries.
    pub(super) fn unindex_entries(&self, batch: &mut Batch, key: &Key) -> Result<(), EngineError> {
        let prefix = index_prefix(&[key.bucket_type(), key.bucket()]);
        for entry in self.db.snapshot().prefix(Keyspace::Index, &prefix) {
            let (entry, _) = entry?;
            if decode_index_key(&entry).is_ok_and(|[.., indexed_key]| indexed_key == key.key()) {
                batch.remove(Keyspace::Index, entry);
            }
        }

        let disk_key = encode_key(key);
        for entry in self.db.snapshot().prefix(Keyspace::Index, expiries::PREFIX) {
            let (entry, _) = entry?;
            if record_of_entry(&entry) == Some(&disk_key[..]) {
                batch.remove(Keyspace::Index, entry);
            }
        }
        Ok(())
    }

    /// Rebuilds or migrates the index, unless its marker shows that it is exact and in the current format.
    pub fn complete_index(&self) -> Result<(), OpenError> {
        self.build_index().map_err(|error| {
            if error.is_damage() {
                OpenError::Blocks {
                    path: self.path().to_owned(),
                }
            } else {
                OpenError::engine(self.path())(error)
            }
        })
    }

    fn build_index(&self) -> Result<(), EngineError> {
        let marker = self.db.get(Keyspace::Meta, MARKER.as_bytes())?;
        let exact = self.indexing.marker(self.commits());
        // A marker's first byte is the format. If the rest differs, the index is stale whatever its format.
        let format = marker
            .filter(|marker| marker.get(1..) == exact.get(1..))
            .map(|marker| marker[0]);
        if format == Some(FORMAT) {
            return Ok(());
        }

        // There is no marker during the build, so the next start repeats one that a crash has interrupted.
        let mut writer = BatchWriter::new(&self.db, Batch::default());
        writer.add(|batch| batch.remove(Keyspace::Meta, MARKER))?;
        if format == Some(FORMAT_OF_803FF86F) {
            self.move_waiting_tombstones(&mut writer)?;
        } else {
            self.index_all_records(&mut writer)?;
        }
        writer.add(|batch| batch.insert(Keyspace::Meta, MARKER, self.indexing.marker(self.commits())))?;
        writer.finish()
    }

    fn index_all_records(&self, writer: &mut BatchWriter<'_>) -> Result<(), EngineError> {
        self.clear(Keyspace::Index, writer)?;

        let mut keys = 0_u64;
        for entry in self.db.snapshot().iter(Keyspace::Records) {
            let (disk_key, encoded) = entry?;
            let Some((key, record)) = decode_stored(&disk_key, encoded) else {
                continue;
            };
            let entries = self.indexing.entries(&key, Some(&record));
            keys += u64::from(!entries.is_empty());
            writer.add(|batch| {
                for (entry, value) in entries {
                    batch.insert(Keyspace::Index, entry, value);
                }
            })?;
        }

        if keys > 0 {
            tracing::info!(keys, "built the key index and the secondary indexes");
        }
        Ok(())
    }

    fn clear(&self, keyspace: Keyspace, writer: &mut BatchWriter<'_>) -> Result<(), EngineError> {
        for entry in self.db.snapshot().iter(keyspace) {
            let (key, _) = entry?;
            writer.add(|batch| batch.remove(keyspace, key))?;
        }
        Ok(())
    }

    pub fn scan(&self, scan: &Scan) -> Result<EntryPage, StorageError> {
        self.check_not_fenced()?;
        match &scan.query {
            Query::Buckets { bucket_type } => self.scan_buckets(bucket_type, scan),
            Query::Keys { bucket, span } => self.scan_entries(bucket, b"", span, scan),
            Query::Index { bucket, field, span } => self.scan_entries(bucket, field, span, scan),
        }
    }

    /// Lists the entries of the secondary index `field`, or the bucket's keys if `field` is empty.
    fn scan_entries(
        &self,
        bucket: &Bucket,
        field: &[u8],
        span: &Span,
        scan: &Scan,
    ) -> Result<EntryPage, StorageError> {
        let range = listing_range(bucket, field, span, scan.after.as_ref());
        let mut page = PageBuilder::new(scan);
        for found in self.visible_entries(&bucket.name, range, scan) {
            let (found, _) = found.map_err(|error| self.read_failed(&error))?;
            let Some((key, entry)) = decode_index_entry(&found) else {
                continue;
            };
            if page.is_full() {
                return Ok(page.page);
            }
            page.add(1, entry, self.is_covered(scan, &key));
        }
        Ok(page.into_last_page())
    }

    /// Lists buckets, reading each one's keys only until it finds one that the scan covers.
    fn scan_buckets(&self, bucket_type: &[u8], scan: &Scan) -> Result<EntryPage, StorageError> {
        let of_type = index_prefix(&[bucket_type]);
        let mut from = scan
            .after
            .as_ref()
            .map_or(of_type.to_vec(), |after| end_of_bucket(bucket_type, &after.key));

        let mut page = PageBuilder::new(scan);
        loop {
            let rest = (Bound::Included(from), end_of_prefix(&of_type));
            let first = self
                .db
                .sweep_with(Keyspace::Index, rest, Visibility::any_version(scan.now))
                .next();
            let Some(first) = first else { break };
            let (first, _) = first.map_err(|error| self.read_failed(&error))?;
            let Some((key, _)) = decode_index_entry(&first) else {
                break;
            };

            if page.is_full() {
                return Ok(page.page);
            }
            let (scanned, is_covered) = self.has_covered_key(&key, scan)?;
            let entry = Entry {
                term: Bytes::new(),
                key: Bytes::copy_from_slice(key.bucket()),
            };
            page.add(scanned, entry, is_covered);
            from = end_of_bucket(bucket_type, key.bucket());
        }
        Ok(page.into_last_page())
    }

    /// Returns the number of entries read, and whether the bucket of `key` has a key that the scan covers.
    fn has_covered_key(&self, key: &Key, scan: &Scan) -> Result<(usize, bool), StorageError> {
        let prefix = index_prefix(&[key.bucket_type(), key.bucket(), b""]);
        let keys = (Bound::Included(prefix.to_vec()), end_of_prefix(&prefix));
        let mut scanned = 0;
        for found in self.visible_entries(key.bucket(), keys, scan) {
            let (found, _) = found.map_err(|error| self.read_failed(&error))?;
            scanned += 1;
            if decode_index_entry(&found).is_some_and(|(key, _)| self.is_covered(scan, &key)) {
                return Ok((scanned, true));
            }
        }
        Ok((scanned, false))
    }

    /// Returns the entries of the versions that a get would return. `range` must lie within `bucket`.
    fn visible_entries(&self, bucket: &[u8], range: KeyRange, scan: &Scan) -> Sweep<'_> {
        let filter = if scan.one_value.contains(bucket) {
            Visibility::latest_version(scan.now)
        } else {
            Visibility::any_version(scan.now)
        };
        self.db.sweep_with(Keyspace::Index, range, filter)
    }

    /// Returns whether `key` is in one of the scan's partitions.
    fn is_covered(&self, scan: &Scan, key: &Key) -> bool {
        let partitions = self.trees.get().map_or(0, |trees| trees.partitions);
        partitions > 0 && scan.covers(key.token().partition(partitions))
    }
}

struct PageBuilder {
    /// The next page starts after the last entry that was scanned.
    page: EntryPage,
    bytes: usize,
    limit: usize,
    scanned: usize,
}

impl PageBuilder {
    fn new(scan: &Scan) -> Self {
        let page = EntryPage {
            entries: Vec::new(),
            next: None,
        };
        Self {
            page,
            bytes: 0,
            limit: scan.most(),
            scanned: 0,
        }
    }

    fn is_full(&self) -> bool {
        self.page.entries.len() >= self.limit || self.bytes >= PAGE_BYTES_MAX || self.scanned >= SCANNED_MAX
    }

    /// Moves the page's end to `entry`, which took `scanned` reads to find, and lists it if it `is_covered`.
    fn add(&mut self, scanned: usize, entry: Entry, is_covered: bool) {
        self.scanned += scanned;
        self.page.next = Some(entry.clone());
        if is_covered {
            self.bytes += entry.bytes();
            self.page.entries.push(entry);
        }
    }

    fn into_last_page(self) -> EntryPage {
        EntryPage {
            next: None,
            ..self.page
        }
    }
}

/// Returns the disk keys of the entries of `field` that are within `span` and follow `after`.
fn listing_range(bucket: &Bucket, field: &[u8], span: &Span, after: Option<&Entry>) -> KeyRange {
    let of_field = [&bucket.bucket_type[..], &bucket.name, field];
    let prefix = |parts: &[&[u8]]| index_prefix(&[&of_field[..], parts].concat()).to_vec();
    // A key's own entry has an empty field and term, so there the span limits the key.
    let position = |bound: &[u8]| {
        if field.is_empty() {
            prefix(&[b"", bound])
        } else {
            prefix(&[bound])
        }
    };

    let first = position(&span.from);
    let last = match &span.to {
        Some(to) => position(to),
        None => prefix(&[]),
    };
    let from = match after.map(|after| prefix(&[&after.term, &after.key])) {
        Some(after) if after >= first => Bound::Excluded(after),
        _ => Bound::Included(first),
    };
    (from, end_of_prefix(&last))
}

/// Returns a position after all entries of a bucket, and before the next bucket. Each part of a disk key ends
/// with the bytes 00 01.
fn end_of_bucket(bucket_type: &[u8], bucket: &[u8]) -> Vec<u8> {
    let mut position = index_prefix(&[bucket_type, bucket]).to_vec();
    if let Some(end) = position.last_mut() {
        *end += 1;
    }
    position
}

pub(super) fn decode_index_entry(disk_key: &[u8]) -> Option<(Key, Entry)> {
    let parts = decode_index_key(disk_key)
        .inspect_err(|error| tracing::error!(%error, "skipped an unreadable index entry"))
        .ok()?;
    let [bucket_type, bucket, _, term, key] = parts;
    Some((
        Key::typed(&bucket_type, &bucket, &key),
        Entry {
            term: term.into(),
            key: key.into(),
        },
    ))
}

#[cfg(test)]
mod tests;
