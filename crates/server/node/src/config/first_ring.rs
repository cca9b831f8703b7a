//! The initial ring with which the founding members bootstrap a cluster.

use std::collections::BTreeSet;

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Claimant, HOMES_MAX, PREFERENCE_LIST_MAX, Ring, RingEpoch, RingError};

use super::{ConfigError, ConfigFile, Member};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FirstHomesError {
    #[error("{list:?} is not allowed; expected {length} different members")]
    InvalidList { list: Vec<String>, length: usize },
    #[error("{lists} lists are too many; the limit is {partitions} (partitions)")]
    TooManyLists { lists: usize, partitions: usize },
    #[error("{length} names in a list are too many; the limit is {length_max}")]
    ListTooLong { length: usize, length_max: usize },
    #[error(transparent)]
    Ring(#[from] RingError),
}

impl ConfigFile {
    pub(super) fn first_ring(&self) -> Result<Ring, ConfigError> {
        // This ring is only built for its errors, on which `Ring::founded` would panic.
        let members: Vec<NodeId> = self.members.iter().map(Member::id).collect();
        Ring::new(&members, self.partitions, self.n).map_err(ConfigError::Partitions)?;

        // A joining node may list only some of the members, and learns the ring from them.
        if !self.first_homes.is_empty() && self.is_founder() {
            return self.listed_ring().map_err(ConfigError::FirstHomes);
        }

        let claimants: Vec<Claimant> = self
            .members
            .iter()
            .map(|member| member.share().claimant(member.id()))
            .collect();
        Ok(Ring::founded(&claimants, self.partitions, self.n))
    }

    /// Builds the ring from `first_homes`, whose lists repeat until every partition has one.
    fn listed_ring(&self) -> Result<Ring, FirstHomesError> {
        let lists = &self.first_homes;
        let partitions = self.partitions as usize;
        let founders: BTreeSet<&String> = self.members.iter().map(|member| &member.name).collect();
        // Either every list names only a partition's owner, or every list names all N of its homes.
        let length = if lists.iter().all(|list| list.len() == 1) {
            1
        } else {
            usize::from(self.n)
        };

        // An unknown or repeated name makes the number of founders in a list less than its length.
        let is_valid = |list: &&Vec<String>| {
            list.len() == length && founders.iter().filter(|name| list.contains(name)).count() == length
        };
        if let Some(list) = lists.iter().find(|list| !is_valid(list)) {
            return Err(FirstHomesError::InvalidList {
                list: list.clone(),
                length,
            });
        }
        if lists.len() > partitions {
            return Err(FirstHomesError::TooManyLists {
                lists: lists.len(),
                partitions,
            });
        }
        let length_max = PREFERENCE_LIST_MAX.min(HOMES_MAX / partitions);
        if length > length_max {
            return Err(FirstHomesError::ListTooLong { length, length_max });
        }

        let homes = lists
            .iter()
            .cycle()
            .take(partitions)
            .flatten()
            .map(|name| NodeId::from_name(name));
        Ok(Ring::from_homes(
            RingEpoch::FIRST,
            self.partitions,
            homes.collect(),
            None,
        )?)
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use cartwheel_core::ring::Partition;

    use super::*;

    fn ring(lists: &[&str]) -> Result<Ring, ConfigError> {
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let members = (1..)
            .zip(["a", "b", "c"])
            .map(|(port, name)| Member::new(name.into(), address(port)));
        let file = ConfigFile::new(
            "shop".into(),
            "a".into(),
            address(9),
            address(1),
            members.collect(),
        );
        let first_homes = lists
            .iter()
            .map(|list| list.chars().map(String::from).collect())
            .collect();
        ConfigFile {
            partitions: 8,
            n: 2,
            first_homes,
            ..file
        }
        .first_ring()
    }

    #[test]
    fn a_short_list_of_homes_or_owners_is_repeated() {
        let homes = |lists| ring(lists).expect("valid").read_homes(Partition(5), 2).to_vec();
        assert_eq!(homes(&["ab", "cb"]), ["c", "b"].map(NodeId::from_name));
        assert_eq!(homes(&["a", "b", "c"]), ["c", "a"].map(NodeId::from_name));
    }

    #[test]
    fn wrong_lists_of_homes_are_refused() {
        for (lists, why) in [
            (&["ab", "cc"][..], "2 different members"),
            (&["ab", "cd"], "2 different members"),
            (&["ab", "c"], "2 different members"),
            (&["abc"], "2 different members"),
            (&["ab", "bc", "ca"].repeat(3), "9 lists are too many"),
        ] {
            assert!(
                ring(lists).is_err_and(|error| error.to_string().contains(why)),
                "{lists:?}"
            );
        }
    }
}
