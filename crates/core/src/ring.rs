//! Defines the ring of consistent hashing: the token space, its partitions, and the nodes that own them.
//!
//! This is strategy 3 of the Dynamo paper (sections 4.2, 4.3 and 6.2): Q equal partitions, whose number is fixed when
//! the cluster is created. In the paper, the homes of a key follow from the order of the partitions' owners. Here, the
//! ring contains the N homes of each partition, so the claim can choose each of them.

mod claim;
mod layout;
mod moves;
mod preference;
mod replicas;
mod token;
mod transition;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

#[expect(deprecated, reason = "programs for earlier releases use the old name")]
#[doc(hidden)]
pub use crate::compat::former_names::claim;
pub(crate) use claim::claim_with;
pub use claim::{Claimant, claim_homes};
pub use moves::{Move, Moves, Shares};
pub use preference::PreferenceList;
pub use token::{Partition, Token};
pub use transition::{Phase, Placement, RingEpoch, RingVersion};

use self::layout::Layout;
use crate::id::NodeId;

/// The maximum length of a preference list of the ring. If too few of these nodes are available, requests use other members.
pub const PREFERENCE_LIST_MAX: usize = 32;
/// The maximum number of homes of all partitions together. If N times the number of partitions exceeds it, the ring
/// contains fewer homes per partition. The other homes are then those of the partitions that follow.
pub const HOMES_MAX: usize = 1 << 19;

/// The homes of all partitions in one [`RingEpoch`]. During a ring change, it also contains the next homes. A ring is
/// cheap to clone.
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
    /// This is no part of the version, because it is the same for all rings of a cluster.
    founding_n: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RingError {
    /// The number of partitions is not a power of two between [`Ring::PARTITIONS_MIN`] and [`Ring::PARTITIONS_MAX`].
    Partitions {
        asked: u32,
    },
    NoMembers,
    DuplicateMember(NodeId),
}

impl Ring {
    pub const PARTITIONS_MIN: u32 = 8;
    pub const PARTITIONS_MAX: u32 = 1 << 16;

    /// Creates a ring with `partitions` partitions, each with `n` of the `members` as its homes. The order of `members`
    /// does not matter.
    pub fn new(members: &[NodeId], partitions: u32, n: u8) -> Result<Self, RingError> {
        if !partitions.is_power_of_two()
            || !(Self::PARTITIONS_MIN..=Self::PARTITIONS_MAX).contains(&partitions)
        {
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
        let claimants: Vec<Claimant> =
            members.iter().map(|&node| Claimant { node, weight: 1, zone: 0 }).collect();
        Ok(Self::founded(&claimants, partitions, n))
    }

    /// Creates the first ring of a cluster. It panics if [`Ring::new`] would return an error.
    pub fn founded(claimants: &[Claimant], partitions: u32, n: u8) -> Self {
        let homes = claim_homes(&[], claimants, partitions, n);
        Self::settled(RingEpoch::FIRST, Arc::new(Layout::new(homes, partitions as usize)))
    }

    /// Returns all nodes that are a home of a partition now or after the current ring change, in order.
    pub fn members(&self) -> &[NodeId] {
        &self.0.members
    }

    #[inline]
    pub fn partitions(&self) -> u32 {
        u32::try_from(self.0.now.owners().len()).unwrap_or(u32::MAX)
    }

    #[inline]
    pub fn partition(&self, token: Token) -> Partition {
        token.partition(self.partitions())
    }

    /// Returns the owner of each partition, in order. The owner is the first home.
    pub fn owners(&self) -> &[NodeId] {
        self.0.now.owners()
    }

    /// Returns the homes that this ring lists: those of the first partition, then those of the second one, and so on.
    /// All partitions have equally many.
    ///
    /// Rings of earlier releases list only the owner of each partition. Use [`Ring::preference_list`] to find the
    /// homes of a key in any ring.
    pub fn homes(&self) -> &[NodeId] {
        self.0.now.homes()
    }

    pub fn owner(&self, partition: Partition) -> NodeId {
        self.owners()[partition.index()]
    }

    /// Returns the nodes from which to *read* a key with this token: `n` homes, then fallbacks. No new home that may still
    /// lack data counts as a home here, but it can be a fallback.
    pub fn preference_list(&self, token: Token, n: u8) -> PreferenceList {
        self.partition_preference_list(self.partition(token), n)
    }

    pub fn partition_preference_list(&self, partition: Partition, n: u8) -> PreferenceList {
        self.partition_placement(partition, n).list
    }

    /// Returns the homes in the [preference list](Self::partition_preference_list) of `partition`, without building
    /// the list.
    #[inline]
    pub fn read_homes(&self, partition: Partition, n: u8) -> &[NodeId] {
        match &self.0.next {
            Some((Phase::Switching, next)) => self.homes_in(next, partition, n),
            Some((Phase::Copying, _)) | None => self.homes_in(&self.0.now, partition, n),
        }
    }

    /// Returns each set of homes of which a put to `partition` needs a quorum. During a ring change, there are two sets,
    /// which may be equal.
    #[inline]
    pub fn write_home_sets(&self, partition: Partition, n: u8) -> impl Iterator<Item = &[NodeId]> {
        let next = self.0.next.as_ref().map(|(_, next)| self.homes_in(next, partition, n));
        core::iter::once(self.homes_in(&self.0.now, partition, n)).chain(next)
    }

    /// Checks whether `node` is a home of `token`, now or after the current ring change.
    pub fn is_home(&self, node: NodeId, token: Token, n: u8) -> bool {
        self.is_home_of(node, self.partition(token), n)
    }

    /// Checks whether `node` is a home of `partition`, now or after the current ring change.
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
        write!(f, "Ring({} of {} partitions on {:?})", self.0.version, self.partitions(), self.members())
    }
}

impl fmt::Display for RingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Partitions { asked } => write!(
                f,
                "{asked}; allowed: a power of two from {} to {}",
                Ring::PARTITIONS_MIN,
                Ring::PARTITIONS_MAX
            ),
            Self::NoMembers => write!(f, "a ring needs at least one member"),
            Self::DuplicateMember(node) => write!(f, "member {node} is named twice"),
        }
    }
}

impl core::error::Error for RingError {}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    cartwheel_laws::laws! {
        fn the_borrowed_homes_are_those_of_the_placement(before: u8, after: u8, n: u8) -> bool {
            let ring = |count: u8| Ring::new(&(0..=u64::from(count % 7)).map(NodeId).collect::<Vec<_>>(), 8, 3).unwrap();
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
