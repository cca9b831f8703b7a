//! The set of nodes that the cluster knows. All other callers share a small number of slots.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError, RwLock};

use cartwheel_core::id::NodeId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError};

/// The maximum number of connections from nodes that the cluster does not know. These can be joining nodes,
/// or anyone who knows the cluster's name.
pub(crate) const UNKNOWN_CALLERS_MAX: usize = 64;

/// Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct Roster {
    known: Arc<RwLock<BTreeSet<NodeId>>>,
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
        self.known
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .contains(&node)
    }

    pub fn add(&self, node: NodeId) {
        self.known
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(node);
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
