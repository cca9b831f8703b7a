//! The final reads: one read of every key that clients wrote, after the cluster has converged. They are the
//! checkers' only view of the final state.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cartwheel_core::id::CallId;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Answer, ClientError};

use crate::util::index::{KeyIndex, NodeIndex};
use crate::workload::Clients;

#[derive(Debug, Default)]
pub(crate) struct FinalReads {
    /// The keys not yet read, or `None` until the reads start.
    unread: Option<VecDeque<KeyIndex>>,
    /// The key and node of each read in flight.
    running: BTreeMap<CallId, (KeyIndex, NodeIndex)>,
    /// The keys that have a value.
    pub found: BTreeSet<KeyIndex>,
    /// The time of the last successful read.
    pub last_ns: u64,
}

impl FinalReads {
    /// Returns the number of keys that have not been read successfully yet.
    pub fn missing(&self) -> usize {
        self.unread.as_ref().map_or(0, VecDeque::len) + self.running.len()
    }

    pub fn are_complete(&self) -> bool {
        self.unread.is_some() && self.missing() == 0
    }

    /// Takes up to `count` unread keys.
    pub fn next_keys(&mut self, clients: &Clients, count: usize) -> Vec<KeyIndex> {
        let written = || {
            KeyIndex::all(clients.keys().len())
                .filter(|key| clients.is_written(*key))
                .collect()
        };
        let unread = self.unread.get_or_insert_with(written);
        unread.drain(..count.min(unread.len())).collect()
    }

    pub fn begin(&mut self, call: CallId, key: KeyIndex, node: NodeIndex) {
        self.running.insert(call, (key, node));
    }

    /// Handles the response to `call` if it is a final read. A failed read is retried later.
    pub fn on_response(
        &mut self,
        now_ns: u64,
        clients: &mut Clients,
        call: CallId,
        result: Option<Result<Answer, ClientError>>,
    ) {
        let Some((key, node)) = self.running.remove(&call) else {
            return;
        };

        let answer = match result {
            Some(Ok(answer)) => answer,
            // Such a key has no value. The checkers report a violation if a write to it was acknowledged.
            Some(Err(ClientError::NoType)) if clients.serves_application() => Answer {
                siblings: Siblings::default(),
                seen: None,
                dot: None,
                by: Vec::new(),
            },
            _ => {
                self.unread.get_or_insert_default().push_back(key);
                return;
            }
        };

        self.last_ns = now_ns;
        if answer.siblings.is_found() {
            self.found.insert(key);
        }
        clients.add_final_read(key, node, now_ns, &answer);
    }
}
