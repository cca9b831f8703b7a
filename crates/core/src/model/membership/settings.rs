//! The order of the writes of *settings*: bucket properties, bucket types and the drivers' metadata.
//!
//! A node changes settings in a [`Turn`], which is a ballot of Paxos. The writes take the turn's number as their
//! count, so the merge of [`Register`]s, which every release has, keeps the write of the latest turn. The high bits
//! of a count rank a withdrawal above all writes that did not know of it:
//!
//! | bits | count of |
//! |---|---|
//! | 52 to 63 | writes without a majority |
//! | 40 to 51 | removals |
//! | 0 to 39 | turns |

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::cluster::Cluster;
use super::register::Register;
use crate::model::bucket::BucketType;
use crate::model::canonical;
use crate::model::id::NodeId;
use crate::model::time::WallTime;

pub(super) const REMOVAL_RANK: u64 = 1 << 40;
pub(super) const FORCED_RANK: u64 = 1 << 52;
const TURN_MICROSECONDS: u64 = 100_000;

/// A node's claim to make the next changes. It is void once a member knows a later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Turn {
    /// 0 if there has been no turn.
    pub number: u64,
    pub by: NodeId,
}

/// The hash of the names and values in the drivers' metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MetadataDigest(pub u128);

impl<T: Clone + Ord> Register<T> {
    /// Writes `value` in `turn`. An unchanged value is written too, because a write of an earlier turn may still be
    /// on its way, and must not replace it.
    pub(crate) fn set_in(&mut self, turn: Turn, value: T) {
        let written = self.turn();
        if turn.number > written.number || (turn == written && turn.number > 0) {
            *self = Self {
                count: self.count - written.number + turn.number,
                by: turn.by,
                value,
            };
        } else {
            // Releases without turns count on from any write.
            self.set_if_different(turn.by, value);
        }
    }

    fn turn(&self) -> Turn {
        Turn {
            number: self.count % REMOVAL_RANK,
            by: self.by,
        }
    }
}

impl Cluster {
    /// Gives `node` a turn whose number is `lead` above that of all known turns and writes.
    ///
    /// The number also follows the clock. A majority needs no clock, but this usually ranks a change above earlier ones
    /// that the majority does not know: those of a node of 0.2.0, or those that were lost with rolled-back disks.
    pub(crate) fn take_turn(&mut self, node: NodeId, lead: u64, now: WallTime) {
        let props = self.props.values().map(Register::turn);
        let types = self.types.values().map(|of_type| of_type.props.turn());
        let entries = self.driver_metadata().map(|(_, entry)| entry.turn());
        let latest = props.chain(types).chain(entries).fold(self.turn(), Turn::max);

        let by_clock = (now.0 / TURN_MICROSECONDS).min(REMOVAL_RANK / 2);
        self.set_turn(Turn {
            number: (latest.number.max(by_clock).saturating_add(lead)).min(REMOVAL_RANK - 1),
            by: node,
        });
    }

    /// Returns the turn in which `node` writes. Its number is 0 unless the latest turn is that of `node`.
    pub(crate) fn turn_of(&self, node: NodeId) -> Turn {
        let turn = self.turn();
        Turn {
            number: if turn.by == node { turn.number } else { 0 },
            by: node,
        }
    }

    /// Returns whether this state has all settings of `other`, or later ones.
    pub fn has_settings_of(&self, other: &Self) -> bool {
        let has_type = |(name, theirs): (_, &BucketType)| {
            let ours = self.types.get(name);
            ours.is_some_and(|ours| ours.props >= theirs.props && ours.is_active >= theirs.is_active)
        };
        has_all(&self.props, other.props.iter())
            && other.types.iter().all(has_type)
            && has_all(&self.metadata, other.driver_metadata())
    }

    /// Returns whether the settings and the turn are the same.
    pub(crate) fn has_same_settings(&self, other: &Self) -> bool {
        self.props == other.props
            && self.types == other.types
            && (self.metadata == other.metadata
                || (self.turn() == other.turn() && self.has_same_driver_metadata(other)))
    }

    /// Returns the digest on which an [`AdminOp::SetMetadata`](crate::AdminOp::SetMetadata) is based.
    pub fn metadata_digest(&self) -> MetadataDigest {
        let values = self.driver_metadata().map(|(name, entry)| (name, &entry.value));
        MetadataDigest(canonical::digest(&Vec::from_iter(values)))
    }

    /// Returns whether `nodes` are all members, or those of them that have a vote are a majority.
    pub(crate) fn is_majority(&self, nodes: &BTreeSet<NodeId>, has_vote: impl Fn(NodeId) -> bool) -> bool {
        let is_majority_of = |members: BTreeSet<NodeId>| {
            let votes = members.intersection(nodes).filter(|node| has_vote(**node));
            2 * votes.count() > members.len() || members.is_subset(nodes)
        };

        // New members could outnumber those that have a change. They have heard from all of those by the time that
        // they become homes.
        let homes = self.ring.homes().iter().copied();
        is_majority_of(self.active().collect())
            && is_majority_of(homes.filter(|home| self.is_active(*home)).collect())
    }
}

fn has_all<'a, K: Ord + 'a, V: Ord + 'a>(
    ours: &BTreeMap<K, V>,
    mut theirs: impl Iterator<Item = (&'a K, &'a V)>,
) -> bool {
    theirs.all(|(key, value)| ours.get(key) >= Some(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turn((number, by): (u8, u8)) -> Turn {
        Turn {
            number: u64::from(number % 4) + 1,
            by: NodeId((by % 3).into()),
        }
    }

    cartwheel_laws::laws! {
        fn the_write_of_the_later_turn_wins(a: (u8, u8), b: (u8, u8), values: (u8, u8), removals: u8) -> bool {
            let written = |turn, value| {
                let mut register = Register { count: u64::from(removals) * REMOVAL_RANK, ..Register::default() };
                register.set_in(turn, value);
                register
            };
            let first = written(turn(a), values.0);
            let second = written(turn(b), values.1);
            turn(a) == turn(b) || (first < second) == (turn(a) < turn(b))
        }

        fn writes_in_one_turn_have_one_count(only: (u8, u8), values: (u8, u8)) -> bool {
            let mut register = Register::default();
            register.set_in(turn(only), values.0);
            register.set_in(turn(only), values.1);
            register.turn() == turn(only) && register.value == values.1
        }
    }
}
