//! Keeps the N that operators want. This module has no side effects.
//!
//! The ring says which N is in force. A commit can lose against that of another operator, so the wanted N is kept as well, and the
//! members then raise it again by themselves.

use super::cluster::Cluster;
use super::plan::PlanError;
use crate::compat::metadata::RequestedN;
use crate::id::NodeId;
use crate::ring::{HOMES_MAX, PREFERENCE_LIST_MAX};

impl Cluster {
    /// Returns the number of homes of a key. While N is being raised, this is the new number, which puts already use.
    pub fn homes_per_key(&self) -> u8 {
        self.ring.n().unwrap_or(self.n)
    }

    /// Returns the number of homes that a get asks. While new homes fetch their data, this is the old number.
    pub fn homes_per_get(&self) -> u8 {
        self.homes_per_key().min(self.ring.n_of_read_and_joint()[0])
    }

    /// Returns the N that the next commit sets, if that is higher than the present one.
    pub fn staged_n(&self) -> Option<u8> {
        self.requested_n(RequestedN::Staged).filter(|n| *n > self.wanted_n())
    }

    /// Returns the N that the cluster has when all committed changes are over.
    pub fn wanted_n(&self) -> u8 {
        let next = self.homes_per_key().min(self.ring.n_of_sets()[1]);
        self.requested_n(RequestedN::Committed).unwrap_or(0).max(next)
    }

    pub fn stage_n(&mut self, by: NodeId, n: u8) -> Result<(), PlanError> {
        let n_max = PREFERENCE_LIST_MAX.min(HOMES_MAX / self.ring.partitions() as usize) as u8;
        if !(self.wanted_n().saturating_add(1)..=n_max).contains(&n) {
            return Err(PlanError::N { asked: n, now: self.wanted_n(), n_max });
        }
        self.set_requested_n(RequestedN::Staged, by, Some(n));
        Ok(())
    }

    pub(super) fn unstage_n(&mut self, by: NodeId) {
        self.set_requested_n(RequestedN::Staged, by, None);
    }

    /// `None` leaves N as the ring has it. The same commit writes the same state on every node.
    pub(super) fn want_n(&mut self, n: Option<u8>) {
        self.set_requested_n(RequestedN::Committed, NodeId(0), n);
    }
}
