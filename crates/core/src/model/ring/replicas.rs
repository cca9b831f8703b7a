//! The number of homes of a key, in a cluster whose N can be raised.
//!
//! If a ring lists more homes per partition than the cluster was bootstrapped with, that number is its N.
//! Raising N is thus an ordinary ring change to a larger set of homes: the new homes fetch the data before
//! any get asks them, and until the change completes, a put needs a quorum in both sets.

use alloc::sync::Arc;

use super::layout::Layout;
use super::{Partition, Phase, PreferenceList, Ring, Table};
use crate::model::id::NodeId;

impl Ring {
    /// Returns this ring for a cluster that was bootstrapped with N = `n`. Without this, a key has as many
    /// homes as the caller asks for.
    #[doc(hidden)]
    #[must_use]
    pub fn with_founding_n(&self, n: u8) -> Self {
        if self.0.founding_n == Some(n) {
            return self.clone();
        }
        let Table { version, members, now, next, .. } = &*self.0;
        let members = members.clone();
        let now = Arc::clone(now);
        let next = next.clone();
        Self(Arc::new(Table { version: *version, members, now, next, founding_n: Some(n) }))
    }

    /// Returns the N of each set of homes, in the order of [`Ring::write_home_sets`]. They are equal unless a
    /// change is in progress.
    #[doc(hidden)]
    pub fn n_of_sets(&self) -> [u8; 2] {
        let next = self.0.next.as_ref().map_or(&self.0.now, |(_, next)| next);
        [self.n_of(&self.0.now), self.n_of(next)]
    }

    /// Returns the N of the homes that gets read from, and then that of the other set.
    pub(crate) fn n_of_read_and_joint(&self) -> [u8; 2] {
        let [now, next] = self.n_of_sets();
        if self.phase() == Some(Phase::Switching) { [next, now] } else { [now, next] }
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
    pub(super) fn homes_in<'a>(&self, layout: &'a Layout, partition: Partition, n: u8) -> &'a [NodeId] {
        layout.homes_of(partition, n.min(self.n_of(layout)))
    }

    pub(super) fn list_in(&self, layout: &Layout, partition: Partition, n: u8) -> PreferenceList {
        layout.preference_list(partition, n.min(self.n_of(layout)))
    }
}
