//! The consistent hashing ring: the token space, its partitions, and the nodes that store them.
//!
//! This is strategy 3 of the Dynamo paper (sections 4.2, 4.3 and 6.2): Q equal partitions, with Q fixed when
//! the cluster is created. In the paper, the N *homes* (primary replicas) of a key follow from the order of
//! the partitions' owners. Here, the ring lists the homes of each partition explicitly, so that the claim
//! algorithm can choose each of them.

mod claim;
mod layout;
mod moves;
mod preference;
mod token;
mod transition;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

pub(crate) use self::claim::claim_with;
pub use self::claim::{Claimant, claim_homes};
use self::layout::Layout;
pub use self::moves::{Move, Moves, Shares};
pub use self::preference::PreferenceList;
pub use self::token::{Partition, Token};
pub use self::transition::{Phase, Placement, RingEpoch, RingVersion};
use crate::model::id::NodeId;

/// The maximum length of a preference list. If too few of its nodes are available, requests use other
/// members.
pub const PREFERENCE_LIST_MAX: usize = 32;
/// The maximum number of homes across all partitions. If N times the number of partitions exceeds it, the
/// ring lists fewer homes per partition, and the remaining homes are those of the following partitions.
pub const HOMES_MAX: usize = 1 << 19;

/// The assignment of partitions to their homes. During a ring change, it also holds the next assignment.
/// Cheap to clone.
///
/// ```
/// use cartwheel_core::{Key, id::NodeId, ring::Ring};
///
/// let members = ["n1", "n2", "n3", "n4", "n5"].map(NodeId::from_name);
/// let ring = Ring::new(&members, 64, 3).expect("a valid ring");
/// let token = Key::new(b"carts", b"alice").token();
/// assert_eq!(members.iter().filter(|node| ring.is_home(**node, token, 3)).count(), 3);
/// ```
#[derive(Clone)]
pub struct Ring(Arc<Table>);

struct Table {
    version: RingVersion,
    members: Vec<NodeId>,
    now: Arc<Layout>,
    next: Option<(Phase, Arc<Layout>)>,
    /// Not part of the version, because it is the same for all rings of a cluster.
    founding_n: Option<u8>,
}

/// Why a [`Ring`] could not be created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RingError {
    /// The number of partitions is not a power of two between [`Ring::PARTITIONS_MIN`] and
    /// [`Ring::PARTITIONS_MAX`].
    Partitions {
        /// The requested number of partitions.
        asked: u32,
    },
    /// The list of members is empty.
    NoMembers,
    /// This member is listed twice.
    DuplicateMember(NodeId),
}

impl Ring {
    /// The minimum number of partitions.
    pub const PARTITIONS_MIN: u32 = 8;
    /// The maximum number of partitions.
    pub const PARTITIONS_MAX: u32 = 1 << 16;

    /// Creates a ring with `partitions` partitions, each with `n` of the `members` as its homes. The order of
    /// `members` does not matter.
    pub fn new(members: &[NodeId], partitions: u32, n: u8) -> Result<Self, RingError> {
        if !Self::is_valid_partition_count(partitions) {
            return Err(RingError::Partitions { asked: partitions });
        }

        let mut members = members.to_vec();
        members.sort_unstable();
        if let Some(pair) = members.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(RingError::DuplicateMember(pair[0]));
        }
        if members.is_empty() {
            return Err(RingError::NoMembers);
        }

        let claimants: Vec<Claimant> = members
            .iter()
            .map(|&node| Claimant {
                node,
                weight: 1,
                zone: 0,
            })
            .collect();
        Ok(Self::founded(&claimants, partitions, n))
    }

    fn is_valid_partition_count(partitions: u32) -> bool {
        partitions.is_power_of_two() && (Self::PARTITIONS_MIN..=Self::PARTITIONS_MAX).contains(&partitions)
    }

    /// Creates the first ring of a cluster. Panics where [`Ring::new`] would return an error.
    pub fn founded(claimants: &[Claimant], partitions: u32, n: u8) -> Self {
        let homes = claim_homes(&[], claimants, partitions, n);
        Self::settled(
            RingEpoch::FIRST,
            Arc::new(Layout::new(homes, partitions as usize)),
        )
    }

    /// Returns all nodes that are a home of some partition, now or after the current ring change, sorted by
    /// ID.
    pub fn members(&self) -> &[NodeId] {
        &self.0.members
    }

    /// Returns the number of partitions.
    #[inline]
    pub fn partitions(&self) -> u32 {
        u32::try_from(self.0.now.owners().len()).unwrap_or(u32::MAX)
    }

    /// Returns the partition that contains `token`.
    #[inline]
    pub fn partition(&self, token: Token) -> Partition {
        token.partition(self.partitions())
    }

    /// Returns the owner of each partition, in order. The owner is the first home.
    pub fn owners(&self) -> &[NodeId] {
        self.0.now.owners()
    }

    /// Returns the homes that this ring lists, concatenated in partition order. Every partition has the same
    /// number.
    ///
    /// Rings created by older releases list only the owner of each partition. Use [`Ring::preference_list`]
    /// to find the homes of a key in any ring.
    pub fn homes(&self) -> &[NodeId] {
        self.0.now.homes()
    }

    /// Returns the owner of `partition`, which is its first home.
    pub fn owner(&self, partition: Partition) -> NodeId {
        self.owners()[partition.index()]
    }

    /// Returns the nodes from which to *read* a key with this token: `n` homes, then fallbacks. During a ring
    /// change, a new home that may still lack data appears only as a fallback, if at all.
    pub fn preference_list(&self, token: Token, n: u8) -> PreferenceList {
        self.partition_preference_list(self.partition(token), n)
    }

    /// Returns the [preference list](Self::preference_list) shared by all keys in `partition`.
    pub fn partition_preference_list(&self, partition: Partition, n: u8) -> PreferenceList {
        self.partition_placement(partition, n).list
    }

    /// Returns the homes in the [preference list](Self::partition_preference_list) of `partition`, without
    /// building the list.
    #[inline]
    pub fn read_homes(&self, partition: Partition, n: u8) -> &[NodeId] {
        match &self.0.next {
            Some((Phase::Switching, next)) => self.homes_in(next, partition, n),
            Some((Phase::Copying, _)) | None => self.homes_in(&self.0.now, partition, n),
        }
    }

    /// Returns each set of homes in which a put to `partition` needs a quorum. During a ring change there are
    /// two sets, which may be equal.
    #[inline]
    pub fn write_home_sets(&self, partition: Partition, n: u8) -> impl Iterator<Item = &[NodeId]> {
        let next = self
            .0
            .next
            .as_ref()
            .map(|(_, next)| self.homes_in(next, partition, n));
        core::iter::once(self.homes_in(&self.0.now, partition, n)).chain(next)
    }

    /// Returns whether `node` is one of the `n` homes of `token`, now or after the current ring change.
    pub fn is_home(&self, node: NodeId, token: Token, n: u8) -> bool {
        self.is_home_of(node, self.partition(token), n)
    }

    /// Returns whether `node` is one of the `n` homes of `partition`, now or after the current ring change.
    pub fn is_home_of(&self, node: NodeId, partition: Partition, n: u8) -> bool {
        let is_home = |layout: &Layout| self.homes_in(layout, partition, n).contains(&node);
        is_home(&self.0.now) || self.0.next.as_ref().is_some_and(|(_, next)| is_home(next))
    }
}

impl PartialEq for Ring {
    fn eq(&self, other: &Self) -> bool {
        self.0.version == other.0.version
    }
}

impl Eq for Ring {}

/// Hashes only the version, because it identifies the content.
impl core::hash::Hash for Ring {
    fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
        self.0.version.hash(state);
    }
}

impl fmt::Debug for Ring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Ring({} of {} partitions on {:?})",
            self.0.version,
            self.partitions(),
            self.members()
        )
    }
}

impl fmt::Display for RingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Partitions { asked } => write!(
                f,
                "{asked}; must be a power of two from {} to {}",
                Ring::PARTITIONS_MIN,
                Ring::PARTITIONS_MAX
            ),
            Self::NoMembers => write!(f, "a ring needs at least one member"),
            Self::DuplicateMember(node) => write!(f, "member {node} is listed twice"),
        }
    }
}

impl core::error::Error for RingError {}

/// The number of homes of a key, in a cluster whose N can be raised.
///
/// If a ring lists more homes per partition than the cluster was bootstrapped with, that number is its N.
/// Raising N is thus an ordinary ring change to a larger set of homes: the new homes fetch the data before
/// any get asks them, and until the change completes, a put needs a quorum in both sets.
impl Ring {
    /// Returns this ring for a cluster that was bootstrapped with N = `n`. Without this, a key has as many
    /// homes as the caller asks for.
    #[must_use]
    pub fn with_founding_n(&self, n: u8) -> Self {
        if self.0.founding_n == Some(n) {
            return self.clone();
        }

        Self(Arc::new(Table {
            version: self.0.version,
            members: self.0.members.clone(),
            now: Arc::clone(&self.0.now),
            next: self.0.next.clone(),
            founding_n: Some(n),
        }))
    }

    /// Returns the N of each set of homes, in the order of [`Ring::write_home_sets`]. They are equal unless a
    /// change is in progress.
    pub fn n_of_sets(&self) -> [u8; 2] {
        let next = self.0.next.as_ref().map_or(&self.0.now, |(_, next)| next);
        [self.n_of(&self.0.now), self.n_of(next)]
    }

    /// Returns the N of the homes that gets read from, and then that of the other set.
    pub(crate) fn n_of_read_and_joint(&self) -> [u8; 2] {
        let [now, next] = self.n_of_sets();
        if self.phase() == Some(Phase::Switching) {
            [next, now]
        } else {
            [now, next]
        }
    }

    /// Returns the number of homes that a put goes to, or `None` if the ring belongs to no cluster.
    pub(crate) fn n(&self) -> Option<u8> {
        self.0.founding_n.and(self.n_of_sets().into_iter().max())
    }

    #[inline]
    fn n_of(&self, layout: &Layout) -> u8 {
        self.0.founding_n.map_or(u8::MAX, |n| n.max(layout.homes_each()))
    }

    #[inline]
    fn homes_in<'a>(&self, layout: &'a Layout, partition: Partition, n: u8) -> &'a [NodeId] {
        layout.homes_of(partition, n.min(self.n_of(layout)))
    }

    fn list_in(&self, layout: &Layout, partition: Partition, n: u8) -> PreferenceList {
        layout.preference_list(partition, n.min(self.n_of(layout)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    cartwheel_laws::laws! {
        fn the_borrowed_homes_are_those_of_the_placement(before: u8, after: u8, n: u8) -> bool {
            let ring = |count: u8| {
                Ring::new(&(0..=u64::from(count % 7)).map(NodeId).collect::<Vec<_>>(), 8, 3).unwrap()
            };
            let copying = ring(before).moving_to(ring(after).homes().to_vec());
            [ring(before), copying.advanced(), copying].iter().all(|ring| {
                (0..8).map(Partition).all(|partition| {
                    let Placement { list, joint } = ring.partition_placement(partition, n % 5);
                    let sets: BTreeSet<_> = joint.iter().chain([&list]).map(PreferenceList::homes).collect();
                    ring.read_homes(partition, n % 5) == list.homes()
                        && sets == ring.write_home_sets(partition, n % 5).collect()
                })
            })
        }
    }
}
