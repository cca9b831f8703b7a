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
use crate::canonical::CanonicalBytes;
use crate::datatype::DataType;
use crate::id::RequestId;
use crate::time::WallTime;

/// The maximum number of siblings of one key that a coordinator leaves. Merges can exceed it, because coordinators that
/// do not know of each other's writes each accept this many.
pub const SIBLINGS_MAX: usize = 256;
/// From this length on, the past of a replaced version is not added again to that of its successor. Otherwise pasts
/// would grow for ever on homes that only merge.
const LONG_PAST_ENTRIES: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value {
    /// Bytes that only the client API interprets.
    Data(Bytes),
    /// A delete. It is a version like any other, so that a concurrent write survives the delete.
    Tombstone,
    /// A data type, whose concurrent versions merge automatically.
    DataType(Arc<DataType>),
}

/// The result of one write. Its dot identifies it. A version never changes, except that its past grows by the versions
/// that lose against it by their times, and that its value becomes a tombstone when it expires.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Version {
    pub dot: Dot,
    /// The versions that the client knew when it wrote. They never include `dot`.
    pub past: VersionVector,
    pub request: RequestId,
    /// The clock time of the node that received the client's request, raised to be later than all versions that the
    /// client had read. People can read this time. It decides under last-write-wins, and in buckets that show one
    /// value.
    pub written_at: WallTime,
    pub value: Value,
    pub expiry: Expiry,
}

/// Decides what happens to concurrent versions of a key. All replicas of a bucket must use the same policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Policy {
    /// A key keeps every concurrent version. The client that reads them reconciles them.
    #[default]
    KeepSiblings,
    /// A key keeps only the version with the latest time, and if times are equal, the one with the higher dot. **This
    /// loses acknowledged writes**: of two concurrent versions, one is dropped. It can be the one that was written
    /// later, by a clock that is behind. A write never loses against a version that its client had read.
    LastWriteWins,
    /// A planted bug ([`Flaw::TieByArrival`](crate::flaw::Flaw)): last-write-wins, but if times are equal, keep the
    /// version that arrived first.
    LastWriteWinsFirstOfEquals,
    /// Riak's `allow_mult = false`: keep every concurrent version, but show only the one with the latest time, and if
    /// times are equal, the one with the higher dot. If that is a tombstone, a store drops the others.
    ///
    /// A write replaces all versions that its coordinator stores, as if the client had read them. There is one
    /// exception: a forwarded write replaces only the versions in its context if a stored version is as late as the
    /// write, or later. The forwarded write may have been delayed, and the client that wrote the stored version may
    /// have read it.
    ///
    /// **This loses acknowledged writes**: of two concurrent versions, one is never shown, and the next write replaces
    /// both.
    OneValue,
}

/// Identifies the exact set of versions in a state: the xxh3-128 hash of their dots, in order. Expiries count too, so that
/// repairs spread the tombstone of an expired value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(pub u128);

/// The state of one key: its concurrent versions, ordered by dot. No version's past contains the dot of another
/// version. A state is cheap to clone. It is *closed*: if it knows a dot (as a version or in a past), it also knows
/// every earlier dot of the same actor. Therefore a version vector can represent a past exactly. States stay closed
/// because nodes only send whole states to each other.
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
    /// Creates a state from any versions. It sorts them, and drops those that another version supersedes.
    pub fn from_versions(mut versions: Vec<Version>) -> Self {
        versions.sort_by_key(|version| version.dot);
        versions.dedup_by_key(|version| version.dot);
        let keep: Vec<bool> = versions.iter().map(|version| !is_superseded(version.dot, &versions)).collect();
        let mut keep = keep.into_iter();
        versions.retain(|_| keep.next().unwrap_or(false));
        Self(Arc::from(versions))
    }

    pub fn versions(&self) -> &[Version] {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks whether the key has a value: at least one version that is not a tombstone.
    #[inline]
    pub fn is_found(&self) -> bool {
        self.0.iter().any(|version| !matches!(version.value, Value::Tombstone))
    }

    pub fn context(&self) -> Context {
        let mut seen = VersionVector::EMPTY;
        for version in self.versions() {
            seen.join(&version.past);
            seen.insert(version.dot);
        }
        let mut seen = seen.without_generations();
        for version in self.versions() {
            if let Value::DataType(value) = &version.value {
                // Removes need the dots of the content themselves, and so do the deletes of earlier releases.
                seen.join(value.clock());
            }
        }
        Context(seen.with_latest(self.latest_time().unwrap_or_default()))
    }

    pub fn digest(&self) -> Digest {
        if self.has_expiry() {
            let mut bytes = CanonicalBytes::with_capacity(256);
            self.0.len().hash(&mut bytes);
            self.0.iter().for_each(|version| (version.dot, version.expiry_state()).hash(&mut bytes));
            return Digest(xxh3_128(bytes.as_slice()));
        }
        if let [version] = self.versions() {
            return Digest(xxh3_128(&version.dot.to_bytes()));
        }
        // A few dots fit on the stack.
        if let Some(dots) = [[0; 40]; 6].get_mut(..self.0.len()) {
            dots.iter_mut().zip(self.versions()).for_each(|(dot, version)| *dot = version.dot.to_bytes());
            return Digest(xxh3_128(dots.as_flattened()));
        }
        let dots: Vec<[u8; 40]> = self.versions().iter().map(|version| version.dot.to_bytes()).collect();
        Digest(xxh3_128(dots.as_flattened()))
    }

    /// Checks whether both have the same versions. This is faster than a comparison of their [digests](Self::digest).
    pub fn is_same_set(&self, other: &Self) -> bool {
        let [own, theirs] =
            [self, other].map(|state| state.0.iter().map(|version| (version.dot, version.expiry_state())));
        Arc::ptr_eq(&self.0, &other.0) || own.eq(theirs)
    }

    /// Returns the versions that a client gets under `policy`. The client must get the [context](Self::context) of the
    /// whole state nevertheless, so that its next write also replaces the versions that it did not get.
    #[must_use]
    pub fn visible(&self, policy: Policy) -> Self {
        match policy {
            Policy::KeepSiblings => self.clone(),
            _ if self.0.len() < 2 => self.clone(),
            _ => Self::latest_of(self.versions().iter()),
        }
    }

    pub fn value_bytes(&self) -> u64 {
        let bytes = |version: &Version| match &version.value {
            Value::Data(data) => data.len() as u64,
            Value::Tombstone => 0,
            Value::DataType(value) => value.value_bytes(),
        };
        self.versions().iter().map(bytes).sum()
    }

    /// Checks whether the values of several siblings take more than `bytes_max`, and also more than the `before` bytes
    /// that the key had earlier. A single value is always allowed, whatever its size. Otherwise no write could reduce
    /// the key to one version again.
    pub fn outgrows(&self, before: u64, bytes_max: u64) -> bool {
        self.value_count() > 1 && self.value_bytes() > before.max(bytes_max)
    }

    /// Returns the number of versions that are not tombstones.
    pub(crate) fn value_count(&self) -> usize {
        self.0.iter().filter(|version| !matches!(version.value, Value::Tombstone)).count()
    }

    /// Checks whether there are more than `max` versions, and also more than the `before` versions that the key had
    /// earlier.
    pub(crate) fn outnumbers(&self, before: usize, max: usize) -> bool {
        self.versions().len() > before.max(max)
    }

    /// Returns the highest counter of `actor` that this state knows, or 0 if it knows none. This includes the clocks
    /// of data types, which contain every dot that was merged, even if pasts are pruned.
    pub fn counter(&self, actor: Actor) -> u64 {
        let highest = |version: &Version| {
            let own = if version.dot.actor == actor { version.dot.counter } else { 0 };
            let merged = match &version.value {
                Value::DataType(value) => value.clock().counter(actor),
                Value::Data(_) | Value::Tombstone => 0,
            };
            own.max(version.past.counter(actor)).max(merged)
        };
        self.versions().iter().map(highest).max().unwrap_or(0)
    }

    pub fn by_request(&self, request: RequestId) -> Option<&Version> {
        self.versions().iter().find(|version| version.request == request)
    }

    /// Returns this state with one more write. The versions in the past of the write are dropped, and the others become
    /// its siblings. The dot must be new. The caller issues it (see [`Record`](crate::replica::Record)).
    #[must_use]
    pub fn with(&self, version: Version, policy: Policy) -> Self {
        assert!(!version.past.contains(version.dot), "a write is not in its own past: {:?}", version.dot);
        self.merge(&Self(Arc::new([version])), policy)
    }

    /// `change` must keep the dot, and must not add to the past.
    pub(super) fn map(&self, change: impl Fn(&Version) -> Version) -> Self {
        Self(self.versions().iter().map(change).collect())
    }

    /// The result does not depend on clocks, nor on the order in which states arrive: merging is commutative,
    /// associative and idempotent. So is the choice of the winner under last-write-wins, but that uses clocks and loses writes.
    #[must_use]
    pub fn merge(&self, other: &Self, policy: Policy) -> Self {
        if Arc::ptr_eq(&self.0, &other.0) || other.is_empty() {
            return self.clone();
        }
        if self.is_empty() {
            return other.clone();
        }
        if let Some([ours, theirs]) = self.without_earlier_attempts(other) {
            return ours.merge(&theirs, policy);
        }
        if self.has_expiry() || other.has_expiry() {
            return self.with_expiries_of(other).merge_by(&other.with_expiries_of(self), policy);
        }
        self.merge_by(other, policy)
    }

    fn merge_by(&self, other: &Self, policy: Policy) -> Self {
        match policy {
            Policy::KeepSiblings => self.merge_causally(other),
            Policy::OneValue => {
                self.merge_causally(other).with_pasts_of(self.0.iter().chain(other.versions()))
            }
            Policy::LastWriteWins => self.merge_last_write_wins(other),
            Policy::LastWriteWinsFirstOfEquals if self.latest_time() == other.latest_time() => self.clone(),
            Policy::LastWriteWinsFirstOfEquals => self.merge_last_write_wins(other),
        }
    }

    fn merge_causally(&self, other: &Self) -> Self {
        // No version of a state supersedes another one of it. So a version that both states have needs no search.
        let is_kept =
            |ours: &&Version| other.by_dot(ours.dot).is_some() || !is_superseded(ours.dot, &other.0);
        let is_added =
            |theirs: &&Version| self.by_dot(theirs.dot).is_none() && !is_superseded(theirs.dot, &self.0);
        let kept = self.0.iter().filter(is_kept).count();
        let added = other.0.iter().filter(is_added).count();
        // Usually the result equals one of the two states. Return that one without a copy.
        if added == 0 && kept == self.0.len() {
            return self.clone();
        }
        // Two versions can replace each other if one has won by its time against a context that had no time.
        if kept + added == 0 {
            return self.merge_last_write_wins(other);
        }
        let is_theirs = |ours: &Version| other.by_dot(ours.dot) == Some(ours);
        if kept + added == other.0.len() && (kept == 0 || self.0.iter().filter(is_kept).all(is_theirs)) {
            return other.clone();
        }
        let mut merged = Vec::with_capacity(kept + added);
        merged.extend(self.0.iter().filter(is_kept).cloned());
        merged.extend(other.0.iter().filter(is_added).cloned());
        merged.sort_by_key(|version| version.dot);
        Self::with_pasts_of_copies(merged, other)
    }

    /// The copy of a version in `other` may have won against versions and attempts that ours has not met.
    fn with_pasts_of_copies(mut versions: Vec<Version>, other: &Self) -> Self {
        for ours in &mut versions {
            other.by_dot(ours.dot).into_iter().for_each(|theirs| ours.past.join(&theirs.past));
        }
        Self(Arc::from(versions))
    }

    /// Adds the past of each of `versions` that was replaced to the version that has replaced it. A version that has won by its time
    /// has more in its past than its readers have seen, and that must not return.
    fn with_pasts_of<'a>(mut self, versions: impl Iterator<Item = &'a Version>) -> Self {
        for replaced in versions.filter(|version| version.past.entries().len() < LONG_PAST_ENTRIES) {
            let is_heir = |heir: &Version| heir.past.contains(replaced.dot);
            let Some(at) = self.0.iter().position(is_heir) else { continue };
            let has_survivor = self.0.iter().any(|version| replaced.past.contains(version.dot));
            if !has_survivor && !self.0[at].past.covers(&replaced.past) {
                let mut merged = self.0.to_vec();
                merged[at].past.join(&replaced.past);
                self = Self(Arc::from(merged));
            }
        }
        self
    }

    pub(super) fn by_dot(&self, dot: Dot) -> Option<&Version> {
        self.0.iter().find(|version| version.dot == dot)
    }

    fn merge_last_write_wins(&self, other: &Self) -> Self {
        Self::replaced_by_latest(&self.versions().iter().chain(other.versions()))
    }

    /// Returns this state as a store keeps it. If the bucket shows one value, and that is a tombstone, the values behind
    /// it go. Otherwise they would stay for ever, because no client writes a key again that it has deleted.
    #[must_use]
    pub(crate) fn without_values_behind_tombstone(self, policy: Policy) -> Self {
        let is_one_of_several = policy == Policy::OneValue && self.0.len() > 1;
        if is_one_of_several && self.is_found() && !self.visible(policy).is_found() {
            return Self::replaced_by_latest(&self.0.iter());
        }
        self
    }

    /// Keeps only the latest of `versions`, and adds the others to its past. So they do not return from a node that was
    /// away, even if the bucket keeps siblings by then.
    fn replaced_by_latest<'a>(versions: &(impl Iterator<Item = &'a Version> + Clone)) -> Self {
        let Some(latest) = versions.clone().max_by_key(|version| (version.written_at, version.dot)) else {
            return Self::default();
        };
        // A long past that the latest version has replaced may have been pruned on purpose.
        let is_pruned = |version: &&Version| {
            version.past.entries().len() >= LONG_PAST_ENTRIES && latest.past.contains(version.dot)
        };
        let known = versions
            .clone()
            .filter(|version| !is_pruned(version))
            .flat_map(|version| version.past.entries().iter().chain([&version.dot]));
        // A past can only contain the earlier dots of its own actor.
        let before_latest = |dot: &Dot| {
            if dot.actor == latest.dot.actor {
                Dot { counter: dot.counter.min(latest.dot.counter - 1), ..*dot }
            } else {
                *dot
            }
        };
        let mut winner = latest.clone();
        known.map(before_latest).filter(|dot| dot.counter > 0).for_each(|dot| winner.past.insert(dot));
        Self(Arc::new([winner]))
    }

    pub(crate) fn latest_time(&self) -> Option<WallTime> {
        self.versions().iter().map(|version| version.written_at).max()
    }

    fn latest_of<'a>(versions: impl Iterator<Item = &'a Version>) -> Self {
        let latest = versions.max_by_key(|version| (version.written_at, version.dot)).cloned();
        Self(latest.into_iter().collect())
    }
}

fn is_superseded(dot: Dot, versions: &[Version]) -> bool {
    versions.iter().any(|version| version.past.contains(dot))
}
