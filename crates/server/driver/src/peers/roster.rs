//! The set of nodes that the cluster knows. All other callers share a small number of slots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel_core::id::NodeId;
use parking_lot::RwLock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError};

/// The maximum number of connections from nodes that the cluster does not know. These can be joining nodes,
/// or anyone who knows the cluster's name.
pub const UNKNOWN_CALLERS_MAX: usize = 64;

/// Clones share the same state.
#[derive(Clone, Debug)]
pub struct Roster {
    /// Each node, and whether it has sent anything since [`Self::take_heard`].
    known: Arc<RwLock<BTreeMap<NodeId, AtomicBool>>>,
    unknown_callers: Arc<Semaphore>,
}

impl Default for Roster {
    fn default() -> Self {
        Self {
            known: Arc::default(),
            unknown_callers: Arc::new(Semaphore::new(UNKNOWN_CALLERS_MAX)),
        }
    }
}

impl Roster {
    pub fn knows(&self, node: NodeId) -> bool {
        self.known.read().contains_key(&node)
    }

    pub fn add(&self, node: NodeId) {
        self.known.write().entry(node).or_default();
    }

    /// Records that bytes have arrived on a link from `node`.
    pub fn on_heard(&self, node: NodeId) {
        self.replace_heard(node, true);
    }

    /// Returns whether `node` has sent anything since the last call.
    pub fn take_heard(&self, node: NodeId) -> bool {
        self.replace_heard(node, false)
    }

    fn replace_heard(&self, node: NodeId, is_heard: bool) -> bool {
        let known = self.known.read();
        known
            .get(&node)
            .is_some_and(|heard| heard.swap(is_heard, Ordering::Relaxed))
    }

    /// Reserves one of the [`UNKNOWN_CALLERS_MAX`] slots for `node`. Returns `Ok(None)` for a known node,
    /// which needs no slot.
    pub fn reserve_for_unknown(&self, node: NodeId) -> Result<Option<OwnedSemaphorePermit>, TryAcquireError> {
        if self.knows(node) {
            return Ok(None);
        }
        Arc::clone(&self.unknown_callers).try_acquire_owned().map(Some)
    }
}
