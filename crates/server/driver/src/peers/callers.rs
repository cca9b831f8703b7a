//! Tracking of which run of each peer's process this node accepts messages from. All connections share one
//! [`PeerAdmission`].

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{BootConflict, BootId, PeerAdmission};
use parking_lot::Mutex;

use cartwheel_runtime::Clock;

/// The boot IDs that this node accepts messages from. Clones share the same state.
#[derive(Clone, Debug)]
pub struct CallerTable {
    clock: Clock,
    state: Arc<Mutex<CallerState>>,
}

#[derive(Debug, Default)]
struct CallerState {
    callers: PeerAdmission,
    /// The number of open connections per boot ID. A reconnecting peer may briefly have two.
    connections: BTreeMap<(NodeId, BootId), u32>,
}

impl Default for CallerTable {
    fn default() -> Self {
        Self {
            clock: Clock::start(),
            state: Arc::default(),
        }
    }
}

impl CallerTable {
    /// Checks that this node may accept a connection from the process with boot ID `boot`, which claims to be
    /// `node`.
    pub fn admit(&self, node: NodeId, boot: BootId) -> Result<(), BootConflict> {
        self.state
            .lock()
            .callers
            .admit(self.clock.now().monotonic, node, boot)
    }

    /// Counts a connection from an admitted process until the returned value is dropped.
    pub fn open_connection(&self, node: NodeId, boot: BootId) -> CallerConnection {
        *self.state.lock().connections.entry((node, boot)).or_default() += 1;
        CallerConnection {
            table: self.clone(),
            node,
            boot,
        }
    }
}

#[derive(Debug)]
pub struct CallerConnection {
    table: CallerTable,
    node: NodeId,
    boot: BootId,
}

impl CallerConnection {
    pub fn record_message(&self) {
        let now = self.table.clock.now().monotonic;
        self.table.state.lock().callers.heard(now, self.node, self.boot);
    }
}

impl Drop for CallerConnection {
    fn drop(&mut self) {
        let mut state = self.table.state.lock();
        let key = (self.node, self.boot);
        if let Some(open) = state.connections.get_mut(&key) {
            *open -= 1;
            if *open == 0 {
                state.connections.remove(&key);
                state.callers.ended(self.node, self.boot);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::StoreId;

    use super::*;

    #[test]
    fn closing_the_last_connection_admits_another_boot() {
        let table = CallerTable::default();
        let node = NodeId(1);
        let [original, copy] = [1, 2].map(|nonce| BootId {
            store: StoreId(7),
            nonce,
        });
        assert_eq!(table.admit(node, original), Ok(()));
        let first = table.open_connection(node, original);
        let second = table.open_connection(node, original);
        drop(first);
        assert_eq!(
            table.admit(node, copy),
            Err(BootConflict {
                by: original,
                is_proven: false
            })
        );
        drop(second);
        assert_eq!(table.admit(node, copy), Ok(()));
    }
}
