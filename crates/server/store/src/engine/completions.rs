//! How the store's threads report their results.

use std::sync::Arc;

use cartwheel_core::storage::{StorageCompletion, StorageError, Ticket};

/// The node's callback for completions. Any of the store's threads may call it.
pub type Completions = Arc<dyn Fn(Vec<StorageCompletion>) + Send + Sync>;

pub fn failed_update(ticket: Ticket) -> StorageCompletion {
    StorageCompletion::Applied {
        ticket,
        result: Err(StorageError::Failed),
    }
}
