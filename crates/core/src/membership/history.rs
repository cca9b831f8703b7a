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
use crate::id::NodeId;
use crate::ring::RingEpoch;

const REAPING_ENTRY: &[u8] = b"cluster-reaping";
const STAMPING_ENTRY: &[u8] = b"cluster-stamping";
const RESTORED_REAPING_ENTRY: &[u8] = b"cluster-restored-reaping";
const RESTORED_EPOCH_ENTRY: &[u8] = b"cluster-restored-epoch";
const KEPT_COPIES_ENTRY: &[u8] = b"cluster-kept-copies";
const LONE_BOOTS_ENTRY: &[u8] = b"cluster-lone-boots";
/// As the writer of that entry, this stands for [`LoneBoots::are_shared`].
const SHARED: NodeId = NodeId(1);
/// These two are registers with values, which `raise.rs` reads and writes.
pub(super) const WANTED_N_ENTRY: &[u8] = b"cluster-n";
pub(super) const STAGED_N_ENTRY: &[u8] = b"cluster-staged-n";
const HOMES_ENTRY_PREFIX: [u8; 8] = *b"cluster#";
/// The ID of a store follows. These entries have values, which `boot_log.rs` reads and writes.
pub(super) const BOOT_LOG_PREFIX: [u8; 8] = *b"cluster@";
/// The ID of a member follows. These entries have values, which `cancel.rs` reads and writes.
pub(super) const STAYS_PREFIX: [u8; 8] = *b"cluster=";

impl Cluster {
    /// Returns the highest [fence](Self::fence) under which the members had agreed on a tombstone that is reaped by now.
    pub(crate) fn reaping_fence(&self) -> u64 {
        self.fact(REAPING_ENTRY)
    }

    pub(super) fn record_reaping(&mut self, fence: u64) {
        self.record(REAPING_ENTRY, fence);
    }

    /// Returns a fence that every member has saved, so that a disk with a lower one is an old copy.
    pub(super) fn fence_saved_by_all(&self) -> u64 {
        self.reaping_fence().max(self.fact(STAMPING_ENTRY))
    }

    pub(crate) fn record_stamping(&mut self, fence: u64) {
        self.record(STAMPING_ENTRY, fence);
    }

    /// Checks whether a disk with `fence` may hold a value whose tombstone was reaped.
    pub(super) fn has_reaped_since(&self, fence: u64) -> bool {
        self.reaping_fence().max(self.fact(RESTORED_REAPING_ENTRY)) >= fence.max(1)
    }

    /// Returns the highest epoch of a ring that was restored from a backup, unless that was the first one.
    pub(super) fn restored_epoch(&self) -> u64 {
        self.fact(RESTORED_EPOCH_ENTRY)
    }

    /// Afterwards, no backup counts as an old copy because of its fence.
    pub(super) fn record_restore(&mut self) {
        if self.ring.epoch() > RingEpoch::FIRST {
            self.record(RESTORED_EPOCH_ENTRY, self.ring.epoch().0);
        }
        if let Some(reaping) = self.metadata.remove(REAPING_ENTRY) {
            self.record(RESTORED_REAPING_ENTRY, reaping.count);
        }
        if self.metadata.remove(STAMPING_ENTRY).is_some() {
            self.void_stamps();
        }
    }

    /// Returns the lowest fence of a valid stamp.
    pub(crate) fn stamps_valid_from(&self) -> u64 {
        self.fact(KEPT_COPIES_ENTRY).max(1)
    }

    /// Call this when a member keeps an old copy. Its disk then has old values under the present fence, and may be copied again.
    pub(super) fn void_stamps(&mut self) {
        self.record(KEPT_COPIES_ENTRY, self.fence.saturating_add(1));
    }

    /// Removes and returns the lone boots of the node that has saved this state. Unlike the other facts, they are only on
    /// the disk of that node.
    pub(crate) fn take_lone_boots(self: &mut Arc<Self>) -> Option<LoneBoots> {
        let entry = self.metadata.get(LONE_BOOTS_ENTRY)?;
        let boots = LoneBoots {
            first: entry.count,
            were_heard: entry.value.is_some(),
            are_shared: entry.by == SHARED,
        };
        Arc::make_mut(self).metadata.remove(LONE_BOOTS_ENTRY);
        Some(boots)
    }

    /// Returns the state to save.
    pub(super) fn with_lone_boots(mut self: Arc<Self>, boots: Option<LoneBoots>) -> Arc<Self> {
        // An earlier release spreads the entry, if it is started on such a disk.
        self.take_lone_boots();
        if let Some(LoneBoots { first, were_heard, are_shared }) = boots {
            let value = were_heard.then(|| MetadataValue(Vec::new()));
            let entry =
                Register { count: first, value, by: if are_shared { SHARED } else { NodeId::default() } };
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

    fn fact(&self, name: &[u8]) -> u64 {
        self.metadata.get(name).map_or(0, |entry| entry.count)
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
    [
        REAPING_ENTRY,
        STAMPING_ENTRY,
        RESTORED_REAPING_ENTRY,
        RESTORED_EPOCH_ENTRY,
        KEPT_COPIES_ENTRY,
        LONE_BOOTS_ENTRY,
        WANTED_N_ENTRY,
        STAGED_N_ENTRY,
    ]
    .contains(&name)
        || name.starts_with(&HOMES_ENTRY_PREFIX)
        || name.starts_with(&BOOT_LOG_PREFIX)
        || name.starts_with(&STAYS_PREFIX)
}
