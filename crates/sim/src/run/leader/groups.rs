//! The division of the ring into groups, one per set of homes.

use std::collections::BTreeMap;
use std::ops::Deref;

use cartwheel_core::Key;
use cartwheel_core::ring::{Partition, Ring};

use crate::scenario::file::ScenarioFile;
use crate::streams::Streams;
use crate::util::index::NodeIndex;

#[derive(Debug)]
pub struct Groups {
    pub ring: Ring,
    groups: Vec<Group>,
    /// The index of each partition's group.
    of_partition: Vec<usize>,
}

#[derive(Debug)]
pub struct Group {
    /// The members. Paxos identifies each by its one-based position in this list.
    pub homes: Vec<NodeIndex>,
    pub first_leader: NodeIndex,
}

impl Groups {
    /// Builds the groups. Each group's first leader is the home that leads the fewest groups so far, with
    /// ties going to the lowest number.
    pub fn of(scenario: &ScenarioFile, streams: Streams) -> Self {
        let ring = scenario.first_ring_of_run(streams);
        let mut groups = Vec::new();
        let mut by_homes = BTreeMap::new();
        let mut leaderships = vec![0_u32; scenario.cluster.nodes as usize];
        let mut of_partition = Vec::new();

        for partition in 0..ring.partitions() {
            let list = ring.partition_preference_list(Partition(partition), scenario.cluster.n);
            let mut homes: Vec<NodeIndex> = list.homes().iter().copied().map(NodeIndex::from_id).collect();
            homes.sort_unstable();
            if let Some(&group) = by_homes.get(&homes) {
                of_partition.push(group);
                continue;
            }

            let least_busy = homes.iter().min_by_key(|home| leaderships[home.position()]);
            let first_leader = *least_busy.expect("a partition has homes");
            leaderships[first_leader.position()] += 1;

            of_partition.push(groups.len());
            by_homes.insert(homes.clone(), groups.len());
            groups.push(Group { homes, first_leader });
        }

        Self {
            ring,
            groups,
            of_partition,
        }
    }

    pub fn of_key(&self, key: &Key) -> usize {
        self.of_partition[self.ring.partition(key.token()).0 as usize]
    }
}

impl Deref for Groups {
    type Target = [Group];

    fn deref(&self) -> &[Group] {
        &self.groups
    }
}

impl Group {
    pub fn home(&self, pid: u64) -> NodeIndex {
        self.homes[pid as usize - 1]
    }

    pub fn pid(&self, home: NodeIndex) -> u64 {
        self.homes.binary_search(&home).expect("the node is a home") as u64 + 1
    }
}
