//! Encodes cluster-wide protocol state as entries of the drivers'
//! [`Metadata`](crate::model::membership::Metadata), which every release stores, merges and gossips without
//! understanding it. No name here can be that of a user or a grant, because those are JSON lists.

use alloc::vec;
use alloc::vec::Vec;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::disk_note;
use crate::model::id::{ClusterId, NodeId, StoreId};
use crate::model::membership::boots::{BootLog, LoggedBoot};
use crate::model::membership::copy_round::{CopyRound, CopyStage};
use crate::model::membership::{Cluster, MetadataValue, Register, Turn};

const ID_ENTRY: &[u8] = b"cluster-id";
/// Has the next prefix, which earlier releases exempt from their limits.
const TURN_ENTRY: &[u8] = b"cluster#turn";
/// Followed by the hash of a bucket.
const COMPETING_HOMES_PREFIX: [u8; 8] = *b"cluster#";
/// Followed by the ID of a store.
pub(super) const BOOT_LOG_PREFIX: [u8; 8] = *b"cluster@";
/// Followed by the ID of a member.
const STAYS_PREFIX: [u8; 8] = *b"cluster=";
const PENDING_PREFIX: [u8; 8] = *b"cluster?";

/// The writer of entries that must be identical on every node.
pub(super) const ANY_NODE: NodeId = NodeId(0);

/// A number that only increases. It is encoded as the count of its entry, because a merge keeps the higher
/// count.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Watermark {
    /// The highest fence under which tombstones were reaped.
    Reaping,
    /// The highest fence under which tombstones got retention timestamps.
    Stamping,
    /// Like `Reaping`, but the members need not have saved that fence: the reaping came before a restore from
    /// backups, or its node knew no other member.
    UnsharedReaping,
    /// The highest epoch of a ring that was restored from a backup.
    RestoredEpoch,
    /// The lowest fence of a valid retention timestamp.
    ValidStamps,
    /// The fence that the open or last [copy round](crate::model::membership::copy_round) is to replicate.
    Replicating,
    /// The fence that the last copy round has replicated.
    Replicated,
}

impl Watermark {
    const ALL: [Self; 7] = [
        Self::Reaping,
        Self::Stamping,
        Self::UnsharedReaping,
        Self::RestoredEpoch,
        Self::ValidStamps,
        Self::Replicating,
        Self::Replicated,
    ];

    fn name(self) -> &'static [u8] {
        match self {
            Self::Reaping => b"cluster-reaping",
            Self::Stamping => b"cluster-stamping",
            Self::UnsharedReaping => b"cluster-restored-reaping",
            Self::RestoredEpoch => b"cluster-restored-epoch",
            Self::ValidStamps => b"cluster-kept-copies",
            // 0.1.5 takes names with this prefix for protocol state.
            Self::Replicating => b"cluster#replicating",
            Self::Replicated => b"cluster#replicated",
        }
    }
}

/// A value of N that operators have asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RequestedN {
    Staged,
    Committed,
}

impl RequestedN {
    fn name(self) -> &'static [u8] {
        match self {
            Self::Staged => b"cluster-staged-n",
            Self::Committed => b"cluster-n",
        }
    }
}

/// Returns whether the entry `name` is protocol state that does not count towards the limits of the metadata.
pub(crate) fn is_exempt_from_limits(name: &[u8]) -> bool {
    let names = [RequestedN::Staged.name(), RequestedN::Committed.name()];
    let prefixes = [
        COMPETING_HOMES_PREFIX,
        BOOT_LOG_PREFIX,
        STAYS_PREFIX,
        PENDING_PREFIX,
    ];

    Watermark::ALL.iter().any(|watermark| watermark.name() == name)
        || names.contains(&name)
        || disk_note::ENTRIES.contains(&name)
        || prefixes.iter().any(|prefix| name.starts_with(prefix))
}

fn numbered_name(prefix: [u8; 8], number: u64) -> [u8; 16] {
    let mut name = [0; 16];
    name[..8].copy_from_slice(&prefix);
    name[8..].copy_from_slice(&number.to_be_bytes());
    name
}

/// The name is a hash, so that gets can look it up without allocating. A collision only makes them wait for
/// more replies.
fn competing_homes_name(bucket_type: &[u8], bucket: &[u8]) -> [u8; 16] {
    numbered_name(
        COMPETING_HOMES_PREFIX,
        xxh3_64_with_seed(bucket, xxh3_64(bucket_type)),
    )
}

/// Shares the prefix of [`competing_homes_name`], which earlier releases already exempt from their limits.
fn steady_homes_name(bucket_type: &[u8], bucket: &[u8]) -> [u8; 16] {
    numbered_name(
        COMPETING_HOMES_PREFIX,
        !xxh3_64_with_seed(bucket, xxh3_64(bucket_type)),
    )
}

/// Shares that prefix too.
fn copied_name(bucket_type: &[u8], bucket: &[u8]) -> Vec<u8> {
    [&competing_homes_name(bucket_type, bucket)[..], b"copied"].concat()
}

/// Shares that prefix too.
fn copy_stage_name(node: NodeId) -> Vec<u8> {
    [&numbered_name(COMPETING_HOMES_PREFIX, node.0)[..], b"stage"].concat()
}

/// Shares that prefix too.
fn step_report_name(node: NodeId) -> Vec<u8> {
    [&numbered_name(COMPETING_HOMES_PREFIX, node.0)[..], b"step"].concat()
}

fn id_entry(id: &Register<ClusterId>) -> Register<Option<MetadataValue>> {
    Register {
        count: id.count,
        by: id.by,
        value: Some(MetadataValue(id.value.0.to_be_bytes().into())),
    }
}

pub(super) fn encode_boots(boots: &[LoggedBoot]) -> Vec<u8> {
    let words = boots
        .iter()
        .flat_map(|boot| [boot.number, boot.nonce, boot.fence]);
    words.flat_map(u64::to_be_bytes).collect()
}

pub(super) fn decode_boots(bytes: &[u8]) -> Vec<LoggedBoot> {
    let (boots, _) = bytes.as_chunks::<8>().0.as_chunks::<3>();
    let decode = |words: &[[u8; 8]; 3]| {
        let [number, nonce, fence] = words.map(u64::from_be_bytes);
        LoggedBoot { number, nonce, fence }
    };
    boots.iter().map(decode).collect()
}

impl Cluster {
    /// Returns the metadata without the protocol state.
    pub(crate) fn driver_metadata(
        &self,
    ) -> impl Iterator<Item = (&Vec<u8>, &Register<Option<MetadataValue>>)> {
        self.metadata
            .iter()
            .filter(|(name, _)| *name != ID_ENTRY && !is_exempt_from_limits(name))
    }

    pub(crate) fn has_same_driver_metadata(&self, other: &Self) -> bool {
        self.driver_metadata().eq(other.driver_metadata())
    }

    /// Returns the latest turn that any node is known to have taken.
    pub(crate) fn turn(&self) -> Turn {
        let entry = self.metadata.get(TURN_ENTRY);
        entry.map_or_default(|entry| Turn {
            number: entry.count,
            by: entry.by,
        })
    }

    /// Returns whether the latest turn may still have to write.
    pub(crate) fn is_turn_open(&self) -> bool {
        self.metadata
            .get(TURN_ENTRY)
            .is_some_and(|entry| entry.value.is_none())
    }

    pub(crate) fn end_turn(&mut self) {
        if let Some(entry) = self.metadata.get_mut(TURN_ENTRY) {
            entry.value = Some(MetadataValue(Vec::new()));
        }
    }

    pub(crate) fn set_turn(&mut self, Turn { number, by }: Turn) {
        self.metadata
            .entry(TURN_ENTRY.into())
            .or_default()
            .merge(&Register {
                count: number,
                by,
                value: None,
            });
    }

    /// Returns 0 if it was never raised.
    pub(crate) fn watermark(&self, watermark: Watermark) -> u64 {
        self.metadata.get(watermark.name()).map_or(0, |entry| entry.count)
    }

    pub(crate) fn raise_watermark(&mut self, watermark: Watermark, to: u64) {
        self.raise_count(watermark.name(), to);
    }

    pub(crate) fn take_watermark(&mut self, watermark: Watermark) -> Option<u64> {
        self.metadata.remove(watermark.name()).map(|entry| entry.count)
    }

    fn raise_count(&mut self, name: &[u8], count: u64) {
        self.metadata.entry(name.into()).or_default().merge(&Register {
            count,
            ..Register::default()
        });
    }

    /// Returns whether two versions of a bucket's properties are known to differ in `n_val`. An empty
    /// `bucket` means the bucket type.
    pub(crate) fn had_competing_homes(&self, bucket_type: &[u8], bucket: &[u8]) -> bool {
        self.metadata
            .contains_key(&competing_homes_name(bucket_type, bucket)[..])
    }

    pub(crate) fn set_competing_homes(&mut self, bucket_type: &[u8], bucket: &[u8]) {
        self.raise_count(&competing_homes_name(bucket_type, bucket), 1);
    }

    /// Returns the last version of a bucket's properties up to which `n_val` is known not to have changed.
    pub(crate) fn steady_homes_until(&self, bucket_type: &[u8], bucket: &[u8]) -> u64 {
        let entry = self.metadata.get(&steady_homes_name(bucket_type, bucket)[..]);
        entry.map_or(1, |entry| entry.count)
    }

    pub(crate) fn set_steady_homes_until(&mut self, bucket_type: &[u8], bucket: &[u8], version: u64) {
        self.raise_count(&steady_homes_name(bucket_type, bucket), version);
    }

    /// Returns the last version of a bucket's properties under which all its keys are known to have reached all
    /// their homes, or 0.
    pub(crate) fn copied_until(&self, bucket_type: &[u8], bucket: &[u8]) -> u64 {
        let entry = self.metadata.get(&copied_name(bucket_type, bucket));
        entry.map_or(0, |entry| entry.count)
    }

    pub(crate) fn set_copied_until(&mut self, bucket_type: &[u8], bucket: &[u8], version: u64) {
        self.raise_count(&copied_name(bucket_type, bucket), version);
    }

    /// Returns the last stage that `node` has reported in `round`.
    pub(crate) fn copy_stage(&self, node: NodeId, round: CopyRound) -> Option<CopyStage> {
        let entry = self.metadata_of(&copy_stage_name(node))?;
        let stage = entry.strip_prefix(&round.0.to_be_bytes())?;
        CopyStage::ALL.into_iter().find(|known| stage == [*known as u8])
    }

    pub(crate) fn set_copy_stage(&mut self, node: NodeId, round: CopyRound, stage: CopyStage) {
        let value = [&round.0.to_be_bytes()[..], &[stage as u8]].concat();
        let entry = self.metadata.entry(copy_stage_name(node)).or_default();
        entry.set(node, Some(MetadataValue(value)));
    }

    pub(crate) fn has_step_report(&self, node: NodeId, digest: u64) -> bool {
        self.metadata_of(&step_report_name(node)) == Some(&digest.to_be_bytes())
    }

    pub(crate) fn set_step_report(&mut self, node: NodeId, digest: u64) {
        let entry = self.metadata.entry(step_report_name(node)).or_default();
        entry.set(node, Some(MetadataValue(digest.to_be_bytes().into())));
    }

    pub(crate) fn requested_n(&self, which: RequestedN) -> Option<u8> {
        self.metadata_of(which.name())?.first().copied()
    }

    pub(crate) fn set_requested_n(&mut self, which: RequestedN, by: NodeId, n: Option<u8>) {
        if self.requested_n(which) != n {
            self.metadata
                .entry(which.name().into())
                .or_default()
                .set(by, n.map(|n| MetadataValue(vec![n])));
        }
    }

    /// Returns whether the last leave of `node` was cancelled.
    pub(crate) fn stays(&self, node: NodeId) -> bool {
        self.metadata_of(&numbered_name(STAYS_PREFIX, node.0)).is_some()
    }

    pub(crate) fn set_stays(&mut self, node: NodeId, stays: bool) {
        let entry = self
            .metadata
            .entry(numbered_name(STAYS_PREFIX, node.0).into())
            .or_default();
        entry.set(ANY_NODE, stays.then(|| MetadataValue(Vec::new())));
    }

    /// Returns whether the last change staged for `node` has been neither committed nor cleared, or `None` if
    /// there is no record of one.
    pub(crate) fn is_pending(&self, node: NodeId) -> Option<bool> {
        let entry = self.metadata.get(&numbered_name(PENDING_PREFIX, node.0)[..])?;
        Some(entry.value.is_some())
    }

    pub(crate) fn set_pending(&mut self, node: NodeId, is_pending: bool) {
        let entry = self.metadata.entry(numbered_name(PENDING_PREFIX, node.0).into());
        entry
            .or_default()
            .set(ANY_NODE, is_pending.then(|| MetadataValue(Vec::new())));
    }

    /// Returns the cluster's proposed or settled ID.
    pub(crate) fn id_register(&self) -> Option<Register<ClusterId>> {
        let Register { count, by, value } = self.metadata.get(ID_ENTRY)?;
        let bytes = value.as_ref()?.0.as_slice().try_into().ok()?;
        Some(Register {
            count: *count,
            by: *by,
            value: ClusterId(u64::from_be_bytes(bytes)),
        })
    }

    pub(crate) fn merge_id_register(&mut self, id: &Register<ClusterId>) {
        self.metadata
            .entry(ID_ENTRY.into())
            .or_default()
            .merge(&id_entry(id));
    }

    pub(crate) fn overwrite_id(&mut self, count: u64, id: ClusterId) {
        self.metadata.insert(
            ID_ENTRY.into(),
            id_entry(&Register {
                count,
                by: ANY_NODE,
                value: id,
            }),
        );
    }

    pub(crate) fn boot_log(&self, store: StoreId) -> BootLog {
        let Some(entry) = self.metadata.get(&numbered_name(BOOT_LOG_PREFIX, store.0)[..]) else {
            return BootLog::default();
        };

        let bytes = entry.value.as_ref().map_or(&[][..], |value| &value.0);
        BootLog(Register {
            count: entry.count,
            by: entry.by,
            value: decode_boots(bytes),
        })
    }

    pub(crate) fn set_boot_log(&mut self, store: StoreId, BootLog(log): &BootLog) {
        let value = Some(MetadataValue(encode_boots(&log.value)));
        self.metadata.insert(
            numbered_name(BOOT_LOG_PREFIX, store.0).into(),
            Register {
                count: log.count,
                by: log.by,
                value,
            },
        );
    }
}
