//! The cluster's current N, shared with client tasks, which validate requests against it.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use cartwheel_core::Status;
use cartwheel_riak::http::Defaults;

/// The defaults for every N, so that an atomic index can share the current ones without a lock.
static ALL: [Defaults; 256] = {
    let mut all = [Defaults::new(0); 256];
    let mut n = 0;
    while n < all.len() {
        all[n].n = n as u8;
        n += 1;
    }
    all
};

/// A handle to the defaults, shared by all its clones.
#[derive(Clone, Debug)]
pub(crate) struct CurrentDefaults {
    n: Arc<AtomicU8>,
}

impl CurrentDefaults {
    pub fn new(n: u8) -> Self {
        Self {
            n: Arc::new(n.into()),
        }
    }

    /// Updates the defaults from the cluster state.
    pub fn follow(&self, status: Status<'_>) {
        self.n.store(status.cluster().homes_per_key(), Ordering::Relaxed);
    }
}

impl Deref for CurrentDefaults {
    type Target = Defaults;

    fn deref(&self) -> &Defaults {
        &ALL[usize::from(self.n.load(Ordering::Relaxed))]
    }
}
