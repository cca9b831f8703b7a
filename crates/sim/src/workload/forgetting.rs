//! Discarding of old writes from the clients' records. `run/checkpoints.rs` decides which.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::WriteId;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Siblings;

use super::Clients;
use super::client::Action;
use crate::util::index::KeyIndex;

/// The writes and changes that a run is about to forget.
#[derive(Debug, Default)]
pub(crate) struct Obsolete {
    /// For some keys, the position of the first write that remains.
    pub floors: BTreeMap<KeyIndex, usize>,
    pub changes: BTreeSet<RequestId>,
    /// The increments that absorb the forgotten ones of their counter, each with its new amount.
    pub sums: BTreeMap<RequestId, i64>,
}

impl Clients {
    /// Returns the number of requests that each client has started.
    pub(crate) fn requests_begun(&self) -> Vec<u64> {
        self.clients.iter().map(|client| client.requests).collect()
    }

    /// Returns whether any client is still waiting for one of the requests counted in `begun`.
    pub(crate) fn waits_for_any(&self, begun: &[u64]) -> bool {
        self.clients
            .iter()
            .zip(begun)
            .any(|(client, begun)| client.pending.is_some() && client.requests == *begun)
    }

    /// Returns the states whose contexts clients may send later.
    pub(crate) fn earlier_reads(&self) -> impl Iterator<Item = (KeyIndex, &Siblings)> {
        let reads = self.clients.iter().flat_map(|client| &client.earlier_reads);
        reads.map(|(key, (answer, _))| (*key, &answer.siblings))
    }

    /// Returns the puts and deletes in flight.
    pub(crate) fn pending_writes(&self) -> impl Iterator<Item = WriteId> {
        self.clients
            .iter()
            .filter_map(|client| match &client.pending.as_ref()?.action {
                Action::Writing(write) => Some(write.id),
                _ => None,
            })
    }

    /// Discards the obsolete writes. `is_old` returns whether all nodes have finished with a request.
    pub(crate) fn forget(&mut self, obsolete: &Obsolete, is_old: impl Fn(RequestId) -> bool) {
        self.truth.forget(obsolete, is_old);
        let truth = &self.truth;

        self.overwrites.retain(|write, _| !truth.is_forgotten(*write));
        self.statistics.forget(truth);
        self.log.forget(truth, obsolete);
    }
}
