//! The N that operators have requested. This module has no side effects.
//!
//! The ring determines which N is in effect. But a commit can lose to that of another operator, so the
//! requested N is stored as well, and the members then raise N again automatically.

use super::cluster::Cluster;
use super::plan::PlanError;
use crate::model::encodings::metadata::RequestedN;
use crate::model::id::NodeId;
use crate::model::ring::{HOMES_MAX, PREFERENCE_LIST_MAX};

impl Cluster {
    /// Returns the number of homes of a key. While N is being raised, this is the new number, which puts
    /// already use.
    pub fn homes_per_key(&self) -> u8 {
        self.ring.n().unwrap_or(self.n)
    }

    /// Returns the number of homes that a get reads from. While new homes are fetching their data, this is
    /// the old number.
    pub fn homes_per_get(&self) -> u8 {
        let [read, _] = self.ring.n_of_read_and_joint();
        self.homes_per_key().min(read)
    }

    /// Returns the N that the next commit sets, if it is higher than the current one.
    pub fn staged_n(&self) -> Option<u8> {
        self.requested_n(RequestedN::Staged)
            .filter(|n| *n > self.wanted_n())
    }

    /// Returns the N that the cluster will have when all committed changes have finished.
    pub fn wanted_n(&self) -> u8 {
        let [_, next] = self.ring.n_of_sets();
        let next = self.homes_per_key().min(next);
        self.requested_n(RequestedN::Committed).unwrap_or(0).max(next)
    }

    pub(crate) fn stage_n(&mut self, by: NodeId, n: u8) -> Result<(), PlanError> {
        let n_max = PREFERENCE_LIST_MAX.min(HOMES_MAX / self.ring.partitions() as usize) as u8;
        if !(self.wanted_n().saturating_add(1)..=n_max).contains(&n) {
            return Err(PlanError::N {
                asked: n,
                now: self.wanted_n(),
                n_max,
            });
        }

        self.set_requested_n(RequestedN::Staged, by, Some(n));
        Ok(())
    }

    pub(super) fn unstage_n(&mut self, by: NodeId) {
        self.set_requested_n(RequestedN::Staged, by, None);
    }

    /// Records the committed N. `None` leaves N as it is in the ring. The same commit writes the same state
    /// on every node.
    pub(super) fn want_n(&mut self, n: Option<u8>) {
        self.set_requested_n(RequestedN::Committed, NodeId(0), n);
    }
}
