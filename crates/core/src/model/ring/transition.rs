//! Ring changes, which give partitions new homes without any read quorum missing a write.
//!
//! After the operator's commit, a change takes two steps, each with its own ring epoch:
//!
//! | phase | puts need a quorum of | gets read from | the next step follows when |
//! |---|---|---|---|
//! | [`Phase::Copying`] | the old and the new homes | the old homes | every new home has all data of the old ones |
//! | [`Phase::Switching`] | the old and the new homes | the new homes | every member knows this phase |
//! | settled | the (new) homes | the (new) homes | an operator commits a change |
//!
//! A step is taken only once **every member knows of the previous step, and has finished the requests that it
//! started before then**. At most two adjacent rows of the table are therefore in use at any time. The reads
//! of each row see the writes of its neighbours: no node reads from the new homes while another writes only
//! to the old ones, or vice versa.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use xxhash_rust::xxh3::Xxh3;

use super::layout::Layout;
use super::{HOMES_MAX, Partition, PreferenceList, Ring, RingError, Table, Token};
use crate::model::id::NodeId;

/// The sequence number of a ring state, starting at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RingEpoch(pub u64);

impl RingEpoch {
    pub const FIRST: Self = Self(1);

    fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// The identity of one ring state.
///
/// Two states can have the same epoch if operators commit changes on both sides of a network partition. All
/// nodes then choose the state with the higher fingerprint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RingVersion {
    pub epoch: RingEpoch,
    /// The xxh3-64 hash of the state.
    pub fingerprint: u64,
}

impl fmt::Display for RingVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "epoch {}, {:08x}", self.epoch.0, self.fingerprint >> 32)
    }
}

/// The phase of a ring change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// The new homes fetch the data that they lack. Gets read from the old homes.
    Copying,
    /// The new homes have all data. Gets read from the new homes.
    Switching,
}

/// The nodes that must receive a put.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The nodes that gets read from, which also coordinate puts. During a ring change, the last fallbacks
    /// are the nodes that appear only in the other set's preference list.
    pub list: PreferenceList,
    /// The other set of homes during a ring change. A put needs a quorum of these homes as well.
    pub joint: Option<PreferenceList>,
}

impl Placement {
    /// Returns all homes without duplicates. Those that gets read from come first.
    pub fn homes(&self) -> Vec<NodeId> {
        let mut homes = self.list.homes().to_vec();
        let others = self.joint.iter().flat_map(|joint| joint.homes()).copied();
        let new: Vec<NodeId> = others.filter(|home| !homes.contains(home)).collect();
        homes.extend(new);
        homes
    }
}

impl Ring {
    pub(super) fn settled(epoch: RingEpoch, now: Arc<Layout>) -> Self {
        Self::of(epoch, now, None, None)
    }

    /// Returns another state of the same cluster's ring.
    fn with_layouts(&self, epoch: RingEpoch, now: &Arc<Layout>, next: Option<(Phase, Arc<Layout>)>) -> Self {
        Self::of(epoch, Arc::clone(now), next, self.0.founding_n)
    }

    fn of(
        epoch: RingEpoch,
        now: Arc<Layout>,
        next: Option<(Phase, Arc<Layout>)>,
        founding_n: Option<u8>,
    ) -> Self {
        let mut members: Vec<NodeId> = now.homes().to_vec();
        members.extend(next.iter().flat_map(|(_, layout)| layout.homes()));
        members.sort_unstable();
        members.dedup();

        let version = RingVersion {
            epoch,
            fingerprint: fingerprint(&now, next.as_ref()),
        };
        Self(Arc::new(Table {
            version,
            members,
            now,
            next,
            founding_n,
        }))
    }

    /// Returns a settled ring with the same owners and an epoch lower than any other. A joining node uses it
    /// until it learns the current ring. All releases can read it.
    pub(crate) fn with_lowest_epoch(&self) -> Self {
        let owners = self.owners().to_vec();
        Self::settled(
            RingEpoch(0),
            Arc::new(Layout::new(owners, self.0.now.owners().len())),
        )
    }

    /// Creates a ring as older releases do, listing only the owner of each partition. The remaining homes are
    /// the owners of the following partitions.
    pub fn from_parts(
        epoch: RingEpoch,
        owners: Vec<NodeId>,
        next: Option<(Phase, Vec<NodeId>)>,
    ) -> Result<Self, RingError> {
        let partitions = u32::try_from(owners.len()).unwrap_or(u32::MAX);
        if next.as_ref().is_some_and(|(_, next)| next.len() != owners.len()) {
            return Err(RingError::Partitions { asked: partitions });
        }
        Self::from_homes(epoch, partitions, owners, next)
    }

    /// Reassembles a ring from its [`Ring::homes`] and [`Ring::next_homes`], as sent by another node.
    pub fn from_homes(
        epoch: RingEpoch,
        partitions: u32,
        homes: Vec<NodeId>,
        next: Option<(Phase, Vec<NodeId>)>,
    ) -> Result<Self, RingError> {
        let is_valid = Self::is_valid_partition_count(partitions);
        let len = partitions as usize;
        let fits = |homes: &[NodeId]| {
            !homes.is_empty() && homes.len() <= HOMES_MAX && homes.len().is_multiple_of(len)
        };
        if !is_valid || !fits(&homes) || next.as_ref().is_some_and(|(_, next)| !fits(next)) {
            return Err(RingError::Partitions { asked: partitions });
        }

        let next = next.map(|(phase, homes)| (phase, Arc::new(Layout::new(homes, len))));
        Ok(Self::of(epoch, Arc::new(Layout::new(homes, len)), next, None))
    }

    pub fn version(&self) -> RingVersion {
        self.0.version
    }

    pub fn epoch(&self) -> RingEpoch {
        self.0.version.epoch
    }

    /// Returns `None` if no ring change is in progress.
    pub fn phase(&self) -> Option<Phase> {
        self.0.next.as_ref().map(|(phase, _)| *phase)
    }

    /// Returns the owners after the current ring change, or `None` if there is none.
    pub fn next_owners(&self) -> Option<&[NodeId]> {
        self.0.next.as_ref().map(|(_, next)| next.owners())
    }

    /// Returns the homes after the current ring change in the form of [`Ring::homes`], or `None` if there is
    /// none.
    pub fn next_homes(&self) -> Option<&[NodeId]> {
        self.0.next.as_ref().map(|(_, next)| next.homes())
    }

    /// Returns the owners after the current ring change, or the current owners if there is none.
    pub(crate) fn base_owners(&self) -> &[NodeId] {
        self.next_owners().unwrap_or(self.owners())
    }

    /// Returns this ring as it will be once any current change completes, but with the lowest epoch. New
    /// plans start from it.
    pub(crate) fn base(&self) -> Self {
        let base = self.0.next.as_ref().map_or(&self.0.now, |(_, next)| next);
        self.with_layouts(RingEpoch(0), base, None)
    }

    /// Returns the `n` homes of each partition in the form of [`Ring::homes`], even if this ring lists only
    /// their owners.
    pub fn homes_of_all(&self, n: u8) -> Vec<NodeId> {
        let homes_max = HOMES_MAX / self.owners().len();
        let mut all = Vec::new();
        for partition in (0..self.partitions()).map(Partition) {
            let list = self.list_in(&self.0.now, partition, n.max(1));
            all.extend(list.homes().iter().take(homes_max));
        }
        all
    }

    /// Returns the successor of a settled ring, in which the partitions start moving to `homes`, given in the
    /// form of [`Ring::homes`].
    #[must_use]
    pub fn moving_to(&self, homes: Vec<NodeId>) -> Self {
        debug_assert!(self.phase().is_none(), "a ring change is already in progress");

        let next = if homes == self.homes() {
            None
        } else {
            Some((Phase::Copying, Arc::new(Layout::new(homes, self.owners().len()))))
        };
        self.with_layouts(self.epoch().next(), &self.0.now, next)
    }

    /// Returns the next state of the current ring change, or the same state if there is none.
    #[must_use]
    pub fn advanced(&self) -> Self {
        let epoch = self.epoch().next();
        match &self.0.next {
            None => self.clone(),
            Some((Phase::Copying, next)) => {
                self.with_layouts(epoch, &self.0.now, Some((Phase::Switching, Arc::clone(next))))
            }
            Some((Phase::Switching, next)) => self.with_layouts(epoch, next, None),
        }
    }

    /// Returns the state that rolls back [`Phase::Copying`]: puts still go to both sets of homes, and gets to
    /// the old ones.
    ///
    /// Another member may take the next step concurrently, so this state skips an epoch in order to win
    /// against it. The two can safely coexist, because the puts of both reach both sets. No member gets any
    /// further, since this node never acknowledges that step.
    pub(crate) fn reversed(&self) -> Self {
        let Some((Phase::Copying, next)) = &self.0.next else {
            return self.clone();
        };
        self.with_layouts(
            self.epoch().next().next(),
            next,
            Some((Phase::Switching, Arc::clone(&self.0.now))),
        )
    }

    pub fn placement(&self, token: Token, n: u8) -> Placement {
        self.partition_placement(self.partition(token), n)
    }

    pub fn partition_placement(&self, partition: Partition, n: u8) -> Placement {
        let now = self.list_in(&self.0.now, partition, n);
        let Some((phase, next)) = &self.0.next else {
            return Placement {
                list: now,
                joint: None,
            };
        };

        let next = self.list_in(next, partition, n);
        let (list, joint) = match phase {
            Phase::Copying => (now, next),
            Phase::Switching => (next, now),
        };

        let moves = list.homes() != joint.homes();
        Placement {
            list: list.with_fallbacks_of(&joint),
            joint: moves.then_some(joint),
        }
    }

    /// Returns the new homes that must fetch `partition`, and the old homes that have its data. The first
    /// list is empty if no node has to fetch the partition.
    pub fn transfer(&self, partition: Partition, n: u8) -> (Vec<NodeId>, Vec<NodeId>) {
        if self.phase() != Some(Phase::Copying) {
            return (Vec::new(), Vec::new());
        }
        (
            self.gaining_homes(partition, n).collect(),
            self.homes_in(&self.0.now, partition, n).to_vec(),
        )
    }

    /// Returns the new homes that must fetch `partition`.
    pub(crate) fn gaining_homes(&self, partition: Partition, n: u8) -> impl Iterator<Item = NodeId> + '_ {
        let old = self.homes_in(&self.0.now, partition, n);
        let new = match &self.0.next {
            Some((Phase::Copying, next)) => self.homes_in(next, partition, n),
            Some((Phase::Switching, _)) | None => &[],
        };
        new.iter().copied().filter(move |home| !old.contains(home))
    }
}

/// Returns the xxh3-64 hash of the homes, the phase and the next homes. This must never change.
fn fingerprint(now: &Layout, next: Option<&(Phase, Arc<Layout>)>) -> u64 {
    let mut hasher = Xxh3::new();
    hash_nodes(&mut hasher, now.homes());

    if let Some((phase, next)) = next {
        let phase_tag = match phase {
            Phase::Copying => 1,
            Phase::Switching => 2,
        };
        hash_nodes(&mut hasher, &[NodeId(phase_tag)]);
        hash_nodes(&mut hasher, next.homes());
    }
    hasher.digest()
}

fn hash_nodes(hasher: &mut Xxh3, nodes: &[NodeId]) {
    hasher.update(&(nodes.len() as u64).to_le_bytes());
    for node in nodes {
        hasher.update(&node.0.to_le_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    const A: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn owners(nodes: &[NodeId]) -> Vec<NodeId> {
        nodes.iter().copied().cycle().take(8).collect()
    }

    fn moving() -> (Ring, Ring) {
        let ring = Ring::from_parts(RingEpoch(4), owners(&A), None).unwrap();
        let copying = ring.moving_to(owners(&[NodeId(1), NodeId(2), NodeId(4)]));
        (ring, copying)
    }

    #[test]
    fn a_change_takes_two_steps_and_gets_switch_one_step_after_puts() {
        let (ring, copying) = moving();
        let partition = Partition(0);
        let switching = copying.advanced();
        let settled = switching.advanced();
        let homes = |ring: &Ring| {
            let Placement { list, joint } = ring.partition_placement(partition, 3);
            (list.homes().to_vec(), joint.map(|joint| joint.homes().to_vec()))
        };
        let new = vec![NodeId(1), NodeId(2), NodeId(4)];
        assert_eq!(homes(&ring), (A.to_vec(), None));
        assert_eq!(homes(&copying), (A.to_vec(), Some(new.clone())));
        assert_eq!(homes(&switching), (new.clone(), Some(A.to_vec())));
        assert_eq!(homes(&settled), (new, None));
        assert_eq!(settled.epoch(), RingEpoch(7));
        assert_eq!(settled.advanced(), settled);
        assert_eq!(copying.transfer(partition, 3), (vec![NodeId(4)], A.to_vec()));
        assert_eq!(switching.transfer(partition, 3).0, []);
    }

    /// Without the joining member, a cluster of three would have no fallbacks during the ring change.
    #[test]
    fn a_joining_member_is_a_fallback_before_it_is_a_home() {
        let (ring, copying) = moving();
        let fallbacks = |ring: &Ring| {
            ring.partition_preference_list(Partition(0), 3)
                .fallbacks()
                .to_vec()
        };
        assert_eq!(fallbacks(&ring), []);
        assert_eq!(fallbacks(&copying), [NodeId(4)]);
        assert_eq!(fallbacks(&copying.advanced()), [NodeId(3)]);
        assert_eq!(fallbacks(&copying.advanced().advanced()), []);
    }

    /// In any two neighbouring states, a read quorum of one state overlaps a write quorum of the other.
    #[test]
    fn reads_in_each_state_see_the_writes_of_its_neighbours() {
        let (ring, copying) = moving();
        let states = [
            ring,
            copying.clone(),
            copying.advanced(),
            copying.advanced().advanced(),
        ];
        for partition in (0..8).map(Partition) {
            let reads = |ring: &Ring| ring.partition_preference_list(partition, 3).homes().to_vec();
            let writes = |ring: &Ring| {
                let Placement { list, joint } = ring.partition_placement(partition, 3);
                let sets: Vec<Vec<NodeId>> = [Some(list), joint]
                    .iter()
                    .flatten()
                    .map(|list| list.homes().to_vec())
                    .collect();
                sets
            };
            for pair in states.windows(2) {
                for (reader, writer) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
                    let read = reads(reader);
                    assert!(
                        writes(writer)
                            .iter()
                            .any(|set| set.iter().all(|home| read.contains(home))),
                        "{partition:?}: {reader:?} reads what {writer:?} does not write"
                    );
                }
            }
        }
    }

    #[test]
    fn a_plan_starts_from_the_owners_after_the_current_change() {
        let (ring, copying) = moving();
        assert_eq!(ring.base_owners(), ring.owners());
        for ring in [&copying, &copying.advanced(), &copying.advanced().advanced()] {
            assert_eq!(ring.base_owners(), copying.next_owners().unwrap());
        }
    }

    #[test]
    fn the_version_depends_on_the_content() {
        let (ring, copying) = moving();
        let again = Ring::from_parts(
            copying.epoch(),
            copying.owners().to_vec(),
            Some((Phase::Copying, copying.next_owners().unwrap().to_vec())),
        );
        assert_eq!(again.as_ref(), Ok(&copying));
        assert!(copying.version() > ring.version());
        assert_ne!(
            copying.version().fingerprint,
            copying.advanced().version().fingerprint
        );
    }
}
