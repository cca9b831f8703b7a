//! The state of a key, which is a set of concurrent versions, and how two states merge.

#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::Hash;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use super::context::Context;
use super::dot::{Actor, Dot};
use super::expiry::Expiry;
use super::vector::VersionVector;
use crate::model::canonical::CanonicalBytes;
use crate::model::datatype::{DataType, RemovedCounts};
use crate::model::id::RequestId;
use crate::model::time::WallTime;

/// The maximum number of siblings that a put can leave in one key.
///
/// Merges can exceed it, because coordinators that have not seen each other's writes each accept this many.
pub const SIBLINGS_MAX: usize = 256;
/// From this length on, the causal history of a replaced version is not added to that of its successor again.
/// Otherwise histories would grow forever on homes that only merge.
const LONG_PAST_ENTRIES: usize = 64;

/// The content of a [`Version`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value {
    /// Bytes that only the client API interprets.
    Data(Bytes),
    /// A delete. It is a version like any other, so a concurrent write survives it.
    Tombstone,
    /// A data type (CRDT), whose concurrent versions merge automatically.
    DataType(Arc<DataType>),
}

impl Value {
    /// Returns the size of the content, in bytes.
    #[inline]
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Data(data) => data.len() as u64,
            Self::Tombstone => 0,
            Self::DataType(value) => value.value_bytes(),
        }
    }
}

/// The result of one write.
///
/// A version is immutable, with four exceptions: its causal history absorbs the versions that lose to it by
/// timestamp, a renewal postpones its expiry, its value becomes a tombstone when it expires, and it forgets the
/// totals that have been subtracted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Version {
    /// The unique name of the write.
    pub dot: Dot,
    /// The causal history: the versions that the client had read, which this one replaces. It never contains
    /// `dot`.
    pub past: VersionVector,
    /// The ID of the client's request, by which retries are recognized.
    pub request: RequestId,
    /// The timestamp: the wall-clock time of the node that received the request, raised to be later than all
    /// versions that the client had read. It only picks a winner under last-write-wins, and in buckets that
    /// show one value.
    pub written_at: WallTime,
    /// What the client wrote.
    pub value: Value,
    /// When the value turns into a tombstone.
    pub expiry: Expiry,
    /// For a delete or plain value, the totals of the counters that it has replaced.
    pub removed: RemovedCounts,
}

impl Version {
    #[inline]
    pub(crate) fn is_tombstone(&self) -> bool {
        matches!(self.value, Value::Tombstone)
    }

    #[inline]
    pub(crate) fn is_data_type(&self) -> bool {
        matches!(self.value, Value::DataType(_))
    }

    /// Estimates the memory that the value and the totals of removed counts take, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let value = match &self.value {
            Value::DataType(value) => value.memory_bytes(),
            value => value.bytes(),
        };
        value + self.removed.memory_bytes()
    }

    /// Returns the highest counter of `actor` in the dot, the causal history and the data type's clock.
    fn counter(&self, actor: Actor) -> u64 {
        let own = if self.dot.actor == actor {
            self.dot.counter
        } else {
            0
        };
        let merged = match &self.value {
            Value::DataType(value) => value.clock().counter(actor),
            Value::Data(_) | Value::Tombstone => 0,
        };
        own.max(self.past.counter(actor)).max(merged)
    }
}

/// What happens to concurrent versions of a key. All replicas of a bucket must use the same policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Policy {
    /// Keep every concurrent version, and let the client that reads them reconcile them.
    #[default]
    KeepSiblings,
    /// Keep only the version with the latest timestamp. Ties go to the higher dot.
    ///
    /// **This loses acknowledged writes**: of two concurrent versions, one is dropped. That can be the one
    /// that was written later, if its node's clock was behind. But a write never loses to a version that its
    /// client had read.
    LastWriteWins,
    /// A planted bug, only for tests: last-write-wins, but ties go to the version that arrived first.
    LastWriteWinsFirstOfEquals,
    /// Riak's `allow_mult = false`: keep every concurrent version, but show only the one with the latest
    /// timestamp.
    ///
    /// Ties go to the higher dot. If the winner is a tombstone, the store drops the others.
    ///
    /// A write replaces all versions that its coordinator has, as if the client had read them. The exception
    /// is a forwarded write that finds a version at least as recent. It may have been delayed, and the writer
    /// of that version may have read it, so it only replaces the versions in its context.
    ///
    /// **This loses acknowledged writes**: of two concurrent versions, one is never shown, and the next write
    /// replaces both.
    OneValue,
}

/// A hash that identifies the exact set of versions in a state.
///
/// It is the xxh3-128 hash of their dots, in order. Expiries are included, so that repairs spread the
/// tombstone of an expired value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(pub u128);

/// The state of one key: its concurrent versions, sorted by dot. It is cheap to clone.
///
/// No version's causal history contains the dot of another. A state is also *closed*: if it covers a dot, as
/// a version or in a history, it covers every earlier dot of the same actor. That is why a version vector can
/// represent a history exactly. States stay closed because nodes only send complete states to each other.
///
/// ```
/// # use cartwheel_core::id::{NodeId, RequestId, StoreId};
/// # use cartwheel_core::time::WallTime;
/// # use cartwheel_core::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version};
/// # let write = |node: u64, value: &'static str, read: &Siblings| {
/// #     let actor = Actor { node: NodeId(node), store: StoreId(1), boot: 1, sequence: 0 };
/// #     let version = Version {
/// #         dot: Dot { actor, counter: read.counter(actor) + 1 },
/// #         past: read.context().0,
/// #         value: Value::Data(value.into()),
/// #         request: RequestId(value.len() as u128),
/// #         written_at: WallTime(0),
/// #         expiry: Expiry::NEVER,
/// #         removed: Default::default(),
/// #     };
/// #     read.with(version, Policy::KeepSiblings)
/// # };
/// // `write(node, value, read)` returns the state after a write whose client has read `read`.
/// let milk = write(1, "milk", &Siblings::default());
/// let tea = write(2, "tea", &Siblings::default());
/// let both = milk.merge(&tea, Policy::KeepSiblings);
/// assert_eq!(both.versions().len(), 2);
///
/// let reconciled = write(1, "milk, tea", &both);
/// assert_eq!(reconciled.merge(&tea, Policy::KeepSiblings).versions().len(), 1);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Siblings(Arc<[Version]>);

impl Siblings {
    /// Creates a state from arbitrary versions. Sorts them, and drops those that another version has
    /// replaced.
    pub fn from_versions(mut versions: Vec<Version>) -> Self {
        if let [only] = versions.as_slice()
            && !only.past.contains(only.dot)
        {
            return Self(Arc::from(versions));
        }

        versions.sort_by_key(|version| version.dot);
        versions.dedup_by_key(|version| version.dot);

        // The highest dot of each of their actors in any causal history.
        let mut replaced: Vec<Dot> = versions
            .iter()
            .map(|version| Dot {
                counter: 0,
                ..version.dot
            })
            .collect();
        replaced.dedup();
        for dot in versions.iter().flat_map(|version| version.past.entries()) {
            if let Ok(index) = replaced.binary_search_by_key(&dot.actor, |highest| highest.actor) {
                replaced[index].counter = replaced[index].counter.max(dot.counter);
            }
        }

        versions.retain(|Version { dot, .. }| {
            let index = replaced.partition_point(|highest| highest.actor < dot.actor);
            dot.counter > replaced[index].counter
        });
        Self(Arc::from(versions))
    }

    /// Returns the versions, sorted by dot. They can include tombstones.
    #[inline]
    pub fn versions(&self) -> &[Version] {
        &self.0
    }

    /// Returns the dots of the versions, without their causal histories.
    pub(crate) fn dots(&self) -> VersionVector {
        self.0.iter().map(|version| version.dot).collect()
    }

    /// Returns whether there are no versions, not even tombstones.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the key has a value: at least one version that is not a tombstone.
    #[inline]
    pub fn is_found(&self) -> bool {
        self.0.iter().any(|version| !version.is_tombstone())
    }

    pub(super) fn data_types(&self) -> impl Iterator<Item = &Version> {
        self.0.iter().filter(|version| version.is_data_type())
    }

    /// Returns the context with which a write replaces all these versions.
    pub fn context(&self) -> Context {
        let mut seen = VersionVector::EMPTY;
        for version in self.versions() {
            seen.join(&version.past);
            seen.insert(version.dot);
        }

        let mut seen = seen.without_generations();
        for version in self.versions() {
            if let Value::DataType(value) = &version.value {
                // Removals need the dots of the content itself, and so do deletes on earlier releases.
                seen.join(value.clock());
            }
        }

        let seen = seen.with_receipts(self.receipts(|_| true));
        Context(seen.with_latest(self.latest_time().unwrap_or_default()))
    }

    /// Returns the digest of this state, by which replicas compare their copies without sending values.
    pub fn digest(&self) -> Digest {
        if self.has_expiry() {
            let mut bytes = CanonicalBytes::with_capacity(256);
            self.0.len().hash(&mut bytes);
            for version in self.versions() {
                (version.dot, version.expiry_state()).hash(&mut bytes);
            }
            return Digest(xxh3_128(bytes.as_slice()));
        }

        if let [version] = self.versions() {
            return Digest(xxh3_128(&version.dot.to_bytes()));
        }

        // A few dots fit on the stack.
        if let Some(dots) = [[0; 40]; 6].get_mut(..self.0.len()) {
            for (dot, version) in dots.iter_mut().zip(self.versions()) {
                *dot = version.dot.to_bytes();
            }
            return Digest(xxh3_128(dots.as_flattened()));
        }

        let dots: Vec<[u8; 40]> = self
            .versions()
            .iter()
            .map(|version| version.dot.to_bytes())
            .collect();
        Digest(xxh3_128(dots.as_flattened()))
    }

    /// Returns whether both states have the same versions. This is faster than comparing their
    /// [digests](Self::digest).
    pub fn is_same_set(&self, other: &Self) -> bool {
        let identity = |version: &Version| (version.dot, version.expiry_state());
        Arc::ptr_eq(&self.0, &other.0) || self.0.iter().map(identity).eq(other.0.iter().map(identity))
    }

    /// Returns the versions that a client sees under `policy`.
    ///
    /// The client must still get the [context](Self::context) of the full state, so that its next write also
    /// replaces the hidden versions.
    #[must_use]
    pub fn visible(&self, policy: Policy) -> Self {
        if policy == Policy::KeepSiblings || self.0.len() < 2 {
            return self.clone();
        }
        Self(latest_of(self.0.iter()).cloned().into_iter().collect())
    }

    /// Returns the total [memory](Version::memory_bytes) of the versions.
    pub fn memory_bytes(&self) -> u64 {
        self.versions().iter().map(Version::memory_bytes).sum()
    }

    /// Returns the total size of the values, and of the totals of the counts that they have removed, in bytes.
    #[inline]
    pub fn value_bytes(&self) -> u64 {
        let bytes = |version: &Version| version.value.bytes() + version.removed.value_bytes();
        self.versions().iter().map(bytes).sum()
    }

    /// Returns whether there are several values, and their total size exceeds both `bytes_max` and `before`,
    /// the earlier size of the key.
    ///
    /// A single value is allowed whatever its size, so that a write can always reduce the key to one version.
    pub(crate) fn outgrows(&self, before: u64, bytes_max: u64) -> bool {
        self.value_count() > 1 && self.value_bytes() > before.max(bytes_max)
    }

    /// Returns the number of versions that are not tombstones.
    pub(crate) fn value_count(&self) -> usize {
        self.0.iter().filter(|version| !version.is_tombstone()).count()
    }

    /// Returns whether the number of versions exceeds both `max` and `before`, the earlier number.
    pub(crate) fn outnumbers(&self, before: usize, max: usize) -> bool {
        self.versions().len() > before.max(max)
    }

    /// Returns the highest counter of `actor` that this state covers, or 0 if there is none.
    ///
    /// This includes the clocks of data types, which contain every merged dot even if the causal histories
    /// were pruned.
    pub fn counter(&self, actor: Actor) -> u64 {
        self.versions()
            .iter()
            .map(|version| version.counter(actor))
            .max()
            .unwrap_or(0)
    }

    /// Returns the version that `request` wrote, unless it has been replaced.
    pub fn by_request(&self, request: RequestId) -> Option<&Version> {
        self.versions().iter().find(|version| version.request == request)
    }

    /// Returns this state with a new `version`. The versions in its causal history are dropped, and the
    /// others become its siblings.
    ///
    /// The dot must be new. [`Update::Coordinate`](crate::Update::Coordinate) issues such
    /// dots.
    ///
    /// # Panics
    ///
    /// Panics if the history of `version` contains its own dot.
    #[must_use]
    pub fn with(&self, version: Version, policy: Policy) -> Self {
        assert!(
            !version.past.contains(version.dot),
            "a write is in its own causal history: {:?}",
            version.dot
        );
        self.merge(&Self(Arc::new([version])), policy)
    }

    /// Maps each version. `change` must keep the dot, and must not add to the causal history.
    pub(crate) fn map(&self, change: impl Fn(&Version) -> Version) -> Self {
        Self(self.versions().iter().map(change).collect())
    }

    /// Merges two states of a key, and keeps the versions that neither has replaced.
    ///
    /// Merging is commutative, associative and idempotent, so the result does not depend on the order in
    /// which states arrive. That also holds under last-write-wins, but there the result depends on clocks,
    /// and writes are lost.
    #[must_use]
    pub fn merge(&self, other: &Self, policy: Policy) -> Self {
        if Arc::ptr_eq(&self.0, &other.0) || other.is_empty() {
            return self.clone();
        }
        if self.is_empty() {
            return other.clone();
        }

        if let Some(merged) = self.merge_by_receipts(other, policy) {
            return merged;
        }

        if let Some([ours, theirs]) = self.without_earlier_attempts(other, policy) {
            // An attempt may have gone only because the other copy of its successor has the longer history.
            let merged = ours.merge(&theirs, policy);
            return Self::with_pasts_of_copies(merged.versions().to_vec(), &theirs);
        }

        // The merge keeps only one copy of each version, so both copies must first agree on its expiry.
        if self.has_expiry() || other.has_expiry() {
            let ours = self.with_expiries_of(other);
            let theirs = other.with_expiries_of(self);
            return ours.merge_by(&theirs, policy);
        }

        self.merge_by(other, policy)
    }

    fn merge_by(&self, other: &Self, policy: Policy) -> Self {
        match policy {
            Policy::KeepSiblings => self.merge_causally(other),
            Policy::OneValue => self
                .merge_causally(other)
                .with_pasts_of(self.0.iter().chain(other.versions())),
            Policy::LastWriteWins => self.merge_last_write_wins(other),
            Policy::LastWriteWinsFirstOfEquals if self.latest_time() == other.latest_time() => self.clone(),
            Policy::LastWriteWinsFirstOfEquals => self.merge_last_write_wins(other),
        }
    }

    /// Returns the versions of this state that `other` has not replaced.
    fn kept_by(&self, other: &Self) -> impl Iterator<Item = &Version> {
        // No version replaces another in the same state, so one that is in both states needs no search.
        self.0
            .iter()
            .filter(|version| other.by_dot(version.dot).is_some() || !is_superseded(version.dot, &other.0))
    }

    /// Returns the versions of this state that `other` neither has nor has replaced.
    fn new_to(&self, other: &Self) -> impl Iterator<Item = &Version> {
        self.0
            .iter()
            .filter(|version| other.by_dot(version.dot).is_none() && !is_superseded(version.dot, &other.0))
    }

    fn merge_causally(&self, other: &Self) -> Self {
        let kept = self.kept_by(other).count();
        let added = other.new_to(self).count();

        // The result usually equals one of the two states, which can be returned without copying.
        if added == 0 && kept == self.0.len() {
            return self.clone();
        }

        // Each state has replaced all versions of the other. Suppose that B overwrote A, but has the earlier
        // timestamp because its client's context had no time. On some node, A can then win against B and
        // add B to its own history. The key must not become empty, so the timestamps decide.
        if kept + added == 0 {
            return self.merge_last_write_wins(other);
        }

        if kept == 0 && added == other.0.len() {
            return other.clone();
        }

        let mut merged = Vec::with_capacity(kept + added);
        merged.extend(self.kept_by(other).cloned());
        merged.extend(other.new_to(self).cloned());
        merged.sort_by_key(|version| version.dot);
        Self::with_pasts_of_copies(merged, other)
    }

    /// Joins each causal history with that of the copy in `other`, which may have won against versions and
    /// attempts that ours has not encountered. That copy may also have forgotten some totals.
    fn with_pasts_of_copies(mut versions: Vec<Version>, other: &Self) -> Self {
        for ours in &mut versions {
            if let Some(theirs) = other.by_dot(ours.dot) {
                ours.past.join(&theirs.past);
                ours.removed.forget_with(&theirs.removed);
            }
        }
        Self(Arc::from(versions))
    }

    /// For each of `versions` that has been replaced, adds its causal history to the version that replaced
    /// it.
    ///
    /// Suppose that a client reads A and overwrites it with C, while on another node A wins by timestamp
    /// against B. Only the history of that copy of A shows that B has lost, so without it B would reappear.
    fn with_pasts_of<'a>(mut self, versions: impl Iterator<Item = &'a Version>) -> Self {
        for replaced in versions.filter(|version| version.past.entries().len() < LONG_PAST_ENTRIES) {
            if self.by_dot(replaced.dot).is_some() {
                continue;
            }
            let is_successor = |version: &Version| version.past.contains(replaced.dot);
            let Some(index) = self.0.iter().position(is_successor) else {
                continue;
            };

            // No history may contain the dot of a version that stays in the state.
            let has_survivor = self.0.iter().any(|version| replaced.past.contains(version.dot));
            if !has_survivor && !self.0[index].past.covers(&replaced.past) {
                let mut merged = self.0.to_vec();
                merged[index].past.join(&replaced.past);
                self = Self(Arc::from(merged));
            }
        }
        self
    }

    pub(super) fn by_dot(&self, dot: Dot) -> Option<&Version> {
        let index = self.0.binary_search_by_key(&dot, |version| version.dot).ok()?;
        Some(&self.0[index])
    }

    fn merge_last_write_wins(&self, other: &Self) -> Self {
        Self::replaced_by_latest(&self.versions().iter().chain(other.versions()))
    }

    /// Returns this state as a store keeps it. If the bucket shows one value and that is a tombstone, the
    /// hidden values are dropped. Otherwise they would stay forever, because a deleted key may never be
    /// written again.
    #[must_use]
    pub(crate) fn without_values_behind_tombstone(self, policy: Policy) -> Self {
        let is_one_of_several = policy == Policy::OneValue && self.0.len() > 1;
        if is_one_of_several && self.is_found() && !self.visible(policy).is_found() {
            return Self::replaced_by_latest(&self.0.iter());
        }
        self
    }

    /// Keeps only the latest of `versions`, and adds the others to its causal history. So they do not
    /// reappear from a node that was down, even if the bucket keeps siblings by then.
    pub(super) fn replaced_by_latest<'a>(versions: &(impl Iterator<Item = &'a Version> + Clone)) -> Self {
        let Some(latest) = latest_of(versions.clone()) else {
            return Self::default();
        };

        let mut winner = latest.clone();
        for version in versions.clone() {
            winner.past.join_receipts(&version.past);

            // If the latest version has replaced one with a long history, it may have pruned that history on
            // purpose.
            if version.past.entries().len() >= LONG_PAST_ENTRIES && latest.past.contains(version.dot) {
                continue;
            }

            for mut dot in version.past.entries().iter().copied().chain([version.dot]) {
                // Of its own actor, a history can only contain earlier dots.
                if dot.actor == latest.dot.actor {
                    dot.counter = dot.counter.min(latest.dot.counter - 1);
                }
                // An earlier attempt must remain one, so that a client that has read the retry replaces it.
                if dot.counter > 0 && !latest.is_own_attempt(dot) {
                    winner.past.insert(dot);
                }
            }
        }
        Self(Arc::new([winner]))
    }

    pub(crate) fn latest_time(&self) -> Option<WallTime> {
        self.versions().iter().map(|version| version.written_at).max()
    }
}

/// Returns the version with the latest timestamp. Ties go to the higher dot.
fn latest_of<'a>(versions: impl Iterator<Item = &'a Version>) -> Option<&'a Version> {
    versions.max_by_key(|version| (version.written_at, version.dot))
}

fn is_superseded(dot: Dot, versions: &[Version]) -> bool {
    versions.iter().any(|version| version.past.contains(dot))
}
