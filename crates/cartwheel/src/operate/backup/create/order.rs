//! The order in which the members' copies of a partition are read.
//!
//! Records move while a backup runs: a node that is not a home of a key passes its copy to the homes, and then
//! drops it. Say that n4 has a hint for n1. If n1 is read first, and n4 delivers the hint before its own turn,
//! the backup finds that copy on neither. So members are read in the direction in which records move:
//! fallbacks, then the homes that a ring change is replacing, then the homes that remain.
//!
//! That direction is the same in all phases of one ring change. Only another change, or a cancel, can reverse
//! it, and either gives the cluster a new [`target`].

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Partition, Ring};

/// Returns the ring in which the current change ends, or `ring` itself if it is settled.
pub fn target(ring: &Ring) -> Ring {
    let mut ring = ring.clone();
    while ring.phase().is_some() {
        ring = ring.advanced();
    }
    ring
}

/// The rings that decide where records move.
pub struct Order {
    pub target: Ring,
    /// The rings that the members use. A member that lags behind still delivers hints to former homes.
    pub in_use: Vec<Ring>,
    pub n: u8,
}

impl Order {
    /// Returns whether the member `name` is a home of `partition` in any of the rings.
    pub fn is_home(&self, name: &str, partition: Partition) -> bool {
        let mut rings = self.in_use.iter().chain([&self.target]);
        rings.any(|ring| ring.is_home_of(NodeId::from_name(name), partition, self.n))
    }

    /// Sorts the `members` into the order in which to read `partition` from them.
    pub fn sort(&self, partition: Partition, members: &mut [String]) {
        let list = self.target.partition_preference_list(partition, self.n);
        members.sort_by_key(|name| {
            let node = NodeId::from_name(name);
            let remains = list.homes().contains(&node);
            let is_home = self.is_home(name, partition);

            // In a bucket with a lower `n_val`, later homes are the fallbacks of earlier ones.
            let place_from_back = list.nodes().iter().rev().position(|listed| *listed == node);
            (is_home, remains, place_from_back)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring_of(names: &[&str]) -> Ring {
        let nodes: Vec<NodeId> = names.iter().map(|name| NodeId::from_name(name)).collect();
        Ring::new(&nodes, 64, 3).unwrap()
    }

    #[test]
    fn in_every_phase_a_member_that_drops_records_is_read_before_those_that_get_them() {
        let next = ring_of(&["n1", "n2", "n3", "n4", "n6", "n7"]);
        let copying = ring_of(&["n1", "n2", "n3", "n4", "n5"]).moving_to(next.homes().to_vec());
        let phases = [copying.clone(), copying.advanced(), copying.advanced().advanced()];
        let order = Order {
            target: target(&copying),
            in_use: vec![copying],
            n: 3,
        };

        for partition in (0..64).map(Partition) {
            let mut members: Vec<String> = (1..=7).map(|number| format!("n{number}")).collect();
            order.sort(partition, &mut members);
            for ring in &phases {
                assert_eq!(target(ring), order.target);
                let is_home = |name: &String| ring.is_home_of(NodeId::from_name(name), partition, 3);
                assert!(members.iter().map(is_home).is_sorted(), "{members:?} in {ring:?}");
            }
        }
    }
}
