//! Remembers how many attempts an update with the program's own ID has used.
//!
//! An attempt supersedes only those with lower numbers. So a retry through another handle must continue the
//! count, or an attempt that is stranded on a node could bring a removed element back.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

const UPDATES_MAX: usize = 4_096;

/// The IDs of a client's latest updates in doubt, each with the highest attempt number so far.
#[derive(Debug, Default)]
pub(crate) struct OpenUpdates(Mutex<VecDeque<(Bytes, Arc<AtomicU32>)>>);

impl OpenUpdates {
    /// Returns the counter for `id`, set to the number of the next attempt.
    pub fn begin(&self, id: &Bytes) -> Arc<AtomicU32> {
        let mut updates = self.0.lock();
        if let Some((_, attempt)) = updates.iter().find(|(known, _)| known == id) {
            attempt.fetch_add(1, Ordering::Relaxed);
            return Arc::clone(attempt);
        }

        if updates.len() == UPDATES_MAX {
            updates.pop_front();
        }
        let attempt = Arc::default();
        updates.push_back((id.clone(), Arc::clone(&attempt)));
        attempt
    }

    pub fn forget(&self, id: &Bytes) {
        let mut updates = self.0.lock();
        updates.retain(|(known, _)| known != id);
    }
}
