//! Records facts about the cluster's past that must outlive the restarts of all nodes. This module has no side effects.
//!
//! Each fact is an entry of the cluster's [`Metadata`](super::Metadata), so releases that do not know it still store it
//! and pass it on. The fact is the count of the entry, of which a merge keeps the higher one.

use alloc::sync::Arc;
use alloc::vec::Vec;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::cluster::Cluster;
use super::lone_writes::LoneBoots;
use super::metadata::MetadataValue;
use super::register::Register;
use crate::bucket::Props;

const REAPING_ENTRY: &[u8] = b"cluster-reaping";
const KEPT_COPIES_ENTRY: &[u8] = b"cluster-kept-copies";
const LONE_BOOTS_ENTRY: &[u8] = b"cluster-lone-boots";
/// These two are registers with values, which `raise.rs` reads and writes.
pub(super) const WANTED_N_ENTRY: &[u8] = b"cluster-n";
pub(super) const STAGED_N_ENTRY: &[u8] = b"cluster-staged-n";
const HOMES_ENTRY_PREFIX: [u8; 8] = *b"cluster#";

impl Cluster {
    /// Returns the highest [fence](Self::fence) under which tombstones were reaped. Every member had saved this fence
    /// before, so a disk with a lower one is an old copy.
    pub(crate) fn reaping_fence(&self) -> u64 {
        self.metadata.get(REAPING_ENTRY).map_or(0, |entry| entry.count)
    }

    pub(super) fn record_reaping(&mut self, fence: u64) {
        self.record(REAPING_ENTRY, fence);
    }

    pub(super) fn forget_reapings(&mut self) {
        self.metadata.remove(REAPING_ENTRY);
    }

    /// Returns a number that rises when a member keeps an old copy of its disk.
    pub(super) fn kept_copies(&self) -> u64 {
        self.metadata.get(KEPT_COPIES_ENTRY).map_or(0, |entry| entry.count)
    }

    pub(super) fn record_kept_copy(&mut self) {
        self.record(KEPT_COPIES_ENTRY, self.kept_copies().saturating_add(1));
    }

    /// Removes and returns the lone boots of the node that has saved this state. Unlike the other facts, they are only on
    /// the disk of that node.
    pub(crate) fn take_lone_boots(self: &mut Arc<Self>) -> Option<LoneBoots> {
        let entry = self.metadata.get(LONE_BOOTS_ENTRY)?;
        let boots = LoneBoots { first: entry.count, were_heard: entry.value.is_some() };
        Arc::make_mut(self).metadata.remove(LONE_BOOTS_ENTRY);
        Some(boots)
    }

    /// Returns the state to save.
    pub(super) fn with_lone_boots(mut self: Arc<Self>, boots: Option<LoneBoots>) -> Arc<Self> {
        // An earlier release spreads the entry, if it is started on such a disk.
        self.take_lone_boots();
        if let Some(LoneBoots { first, were_heard }) = boots {
            let value = were_heard.then(|| MetadataValue(Vec::new()));
            let entry = Register { count: first, value, ..Register::default() };
            Arc::make_mut(&mut self).metadata.insert(LONE_BOOTS_ENTRY.into(), entry);
        }
        self
    }

    /// Records the buckets and bucket types whose first properties have another `n_val` in `other`. Call this before
    /// the two are merged: the properties that win do not show that keys were written under those that lose.
    pub(super) fn record_competing_homes(&mut self, other: &Self) {
        let competes = |ours: &Register<Props>, theirs: Option<&Register<Props>>| {
            ours.count == 1 && theirs.is_some_and(|it| it.count == 1 && it.value.n_val != ours.value.n_val)
        };
        let buckets = self.props.iter().filter(|(bucket, ours)| competes(ours, other.props.get(bucket)));
        let buckets = buckets.map(|(bucket, _)| homes_entry(&bucket.bucket_type, &bucket.name));
        let theirs = |name: &[u8]| other.types.get(name).map(|theirs| &theirs.props);
        let types = self.types.iter().filter(|(name, ours)| competes(&ours.props, theirs(name)));
        let types = types.map(|(name, _)| homes_entry(name, b""));
        for name in buckets.chain(types).collect::<Vec<_>>() {
            self.record(&name, 1);
        }
    }

    /// Checks whether two first settings of a bucket had different `n_val`. An empty name stands for the bucket type.
    pub(crate) fn had_competing_homes(&self, bucket_type: &[u8], bucket: &[u8]) -> bool {
        self.metadata.contains_key(&homes_entry(bucket_type, bucket)[..])
    }

    fn record(&mut self, name: &[u8], count: u64) {
        self.metadata.entry(name.into()).or_default().merge(&Register { count, ..Register::default() });
    }
}

/// The name is a hash, so that gets can look it up without an allocation. A collision only costs replies.
fn homes_entry(bucket_type: &[u8], bucket: &[u8]) -> [u8; 16] {
    let mut name = [0; 16];
    name[..8].copy_from_slice(&HOMES_ENTRY_PREFIX);
    name[8..].copy_from_slice(&xxh3_64_with_seed(bucket, xxh3_64(bucket_type)).to_be_bytes());
    name
}

/// Checks whether an entry with this name is a fact of this module.
pub(super) fn is_history(name: &[u8]) -> bool {
    [REAPING_ENTRY, KEPT_COPIES_ENTRY, LONE_BOOTS_ENTRY, WANTED_N_ENTRY, STAGED_N_ENTRY].contains(&name)
        || name.starts_with(&HOMES_ENTRY_PREFIX)
}
