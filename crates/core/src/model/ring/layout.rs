//! The homes of all partitions, and the preference lists derived from them.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::preference::{self, PreferenceList};
use super::token::Partition;
use crate::model::id::NodeId;

pub(super) struct Layout {
    /// The homes of all partitions, concatenated in partition order. Every partition has the same number.
    ///
    /// Rings created by older releases list one home per partition, its owner, and the remaining homes are
    /// the owners of the following partitions. The same rule applies to all rings: a preference list that
    /// needs more nodes than are listed for its partition continues with the homes of the next one.
    homes: Vec<NodeId>,
    /// The first home of each partition.
    owners: Vec<NodeId>,
    homes_each: u8,
    /// The preference list of each partition: the distinct homes of that partition and the following ones, at
    /// most [`PREFERENCE_LIST_MAX`](super::PREFERENCE_LIST_MAX).
    preference_lists: Vec<Arc<[NodeId]>>,
}

impl Layout {
    /// The length of `homes` must be a multiple of `partitions`.
    pub fn new(homes: Vec<NodeId>, partitions: usize) -> Self {
        debug_assert!(
            !homes.is_empty() && homes.len().is_multiple_of(partitions),
            "the table of homes does not fit the ring"
        );

        let homes_each = homes.len() / partitions;
        let owners = homes.iter().step_by(homes_each).copied().collect();
        let preference_lists = preference::distinct_homes(&homes, homes_each);
        Self {
            homes,
            owners,
            homes_each: u8::try_from(homes_each).unwrap_or(u8::MAX),
            preference_lists,
        }
    }

    pub fn homes(&self) -> &[NodeId] {
        &self.homes
    }

    pub fn homes_each(&self) -> u8 {
        self.homes_each
    }

    pub fn owners(&self) -> &[NodeId] {
        &self.owners
    }

    pub fn preference_list(&self, partition: Partition, n: u8) -> PreferenceList {
        PreferenceList::new(Arc::clone(&self.preference_lists[partition.index()]), n)
    }

    /// Returns the homes in the [preference list](Self::preference_list) of `partition`.
    #[inline]
    pub fn homes_of(&self, partition: Partition, n: u8) -> &[NodeId] {
        let nodes = &self.preference_lists[partition.index()];
        &nodes[..nodes.len().min(usize::from(n))]
    }
}
