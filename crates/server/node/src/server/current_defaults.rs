//! The cluster's current N and context format, shared with client tasks, which validate requests against
//! them.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cartwheel_core::Status;
use cartwheel_core::membership::ClusterDigest;
use cartwheel_riak::http::Defaults;
use cartwheel_wire::ContextFormat;

/// [`ALL`] has an entry for each N with plain contexts, followed from this index by one for each N with
/// packed contexts.
const PACKED: usize = 256;

/// Every possible value of the defaults, so that an atomic index can share the current one without a lock.
static ALL: [Defaults; 2 * PACKED] = {
    let mut all = [Defaults::new(0); 2 * PACKED];
    let mut n = 0;
    while n < PACKED {
        all[n].n = n as u8;
        all[PACKED + n] = Defaults {
            n: n as u8,
            context_format: ContextFormat::Packed,
        };
        n += 1;
    }
    all
};

/// A handle to the defaults, shared by all its clones.
#[derive(Clone, Debug)]
pub(crate) struct CurrentDefaults {
    /// The position of the current defaults in [`ALL`].
    index: Arc<AtomicUsize>,
    /// The digest of the cluster state that [`Self::follow`] last saw.
    followed: Option<ClusterDigest>,
}

impl CurrentDefaults {
    pub fn new(n: u8) -> Self {
        Self {
            index: Arc::new(usize::from(n).into()),
            followed: None,
        }
    }

    /// Updates the defaults from the cluster state. Cheap if that state has not changed.
    pub fn follow(&mut self, status: Status<'_>) {
        let digest = status.cluster_digest();
        if self.followed == Some(digest) {
            return;
        }
        self.followed = Some(digest);

        let first = match ContextFormat::of(status.cluster()) {
            ContextFormat::Plain => 0,
            ContextFormat::Packed => PACKED,
        };
        let n = usize::from(status.cluster().homes_per_key());
        self.index.store(first + n, Ordering::Relaxed);
    }
}

impl Deref for CurrentDefaults {
    type Target = Defaults;

    fn deref(&self) -> &Defaults {
        &ALL[self.index.load(Ordering::Relaxed)]
    }
}
