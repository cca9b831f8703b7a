//! Tells the tasks of clients the cluster's present N, against which they check requests, and its format of contexts.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cartwheel_core::Status;
use cartwheel_core::membership::ClusterDigest;
use cartwheel_riak::http::Defaults;
use cartwheel_wire::ContextFormat;

/// [`ALL`] has each N with plain contexts, and from this place on with packed ones.
const PACKED: usize = 256;

static ALL: [Defaults; 2 * PACKED] = {
    let mut all = [Defaults::new(0); 2 * PACKED];
    let mut n = 0;
    while n < PACKED {
        all[n].n = n as u8;
        all[PACKED + n] = Defaults { n: n as u8, context_format: ContextFormat::Packed };
        n += 1;
    }
    all
};

/// All clones share the defaults.
#[derive(Clone, Debug)]
pub(crate) struct CurrentDefaults {
    place: Arc<AtomicUsize>,
    followed: Option<ClusterDigest>,
}

impl CurrentDefaults {
    pub fn new(n: u8) -> Self {
        Self { place: Arc::new(usize::from(n).into()), followed: None }
    }

    /// This costs nothing while the cluster's state stays the same.
    pub fn follow(&mut self, status: Status<'_>) {
        if self.followed.replace(status.cluster_digest()) != Some(status.cluster_digest()) {
            let first = match ContextFormat::of(status.cluster()) {
                ContextFormat::Plain => 0,
                ContextFormat::Packed => PACKED,
            };
            self.place.store(first + usize::from(status.cluster().homes_per_key()), Ordering::Relaxed);
        }
    }
}

impl Deref for CurrentDefaults {
    type Target = Defaults;

    fn deref(&self) -> &Defaults {
        &ALL[self.place.load(Ordering::Relaxed)]
    }
}
