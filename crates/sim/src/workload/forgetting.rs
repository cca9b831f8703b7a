//! Discarding of old writes from the clients' records. `run/checkpoints.rs` decides which.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Operation, Outcome};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Siblings, Value};

use super::Clients;
use super::client::{Action, PendingWrite};
use crate::util::index::{ClientIndex, KeyIndex};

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

    /// Returns the writes in flight, as if their clients had given up now.
    pub(crate) fn pending_writes(&self) -> impl Iterator<Item = Operation> {
        ClientIndex::all(self.clients.len())
            .zip(&self.clients)
            .filter_map(|(client, state)| {
                let pending = state.pending.as_ref()?;
                let Action::Writing(write) = &pending.action else {
                    return None;
                };
                Some(self.operation(client, pending.key, write.clone(), Outcome::Unknown, u64::MAX))
            })
    }

    pub(super) fn operation(
        &self,
        client: ClientIndex,
        key: KeyIndex,
        write: PendingWrite,
        outcome: Outcome,
        ended_ns: u64,
    ) -> Operation {
        Operation {
            id: write.id,
            client: client.number(),
            key: self.keyspace.name(key).to_owned(),
            seen: write.seen.writes,
            deletes: write.value == Value::Tombstone,
            what: write.what,
            outcome,
            ended_ns,
            acked_by: Vec::new(),
        }
    }

    /// Discards the obsolete writes. `is_old` returns whether all nodes have finished with a request.
    pub(crate) fn forget(&mut self, obsolete: &Obsolete, is_old: impl Fn(RequestId) -> bool) {
        self.truth.forget(obsolete, is_old);
        let truth = &self.truth;
        self.history.retain(|write| !truth.is_forgotten(write.id));
        self.overwrites.retain(|write, _| !truth.is_forgotten(*write));
        self.statistics.forget(truth);
        self.log.forget(truth, obsolete);
    }
}
