//! Tells the tasks of clients the cluster's present N, against which they check requests.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use cartwheel_riak::http::Defaults;

static OF_EACH_N: [Defaults; 256] = {
    let (mut all, mut n) = ([const { Defaults { n: 0 } }; 256], 0);
    while n < all.len() {
        all[n].n = n as u8;
        n += 1;
    }
    all
};

/// All clones share the number.
#[derive(Clone, Debug)]
pub(crate) struct CurrentN(Arc<AtomicU8>);

impl CurrentN {
    pub fn new(n: u8) -> Self {
        Self(Arc::new(n.into()))
    }

    pub fn set(&self, n: u8) {
        self.0.store(n, Ordering::Relaxed);
    }
}

impl Deref for CurrentN {
    type Target = Defaults;

    fn deref(&self) -> &Defaults {
        &OF_EACH_N[usize::from(self.0.load(Ordering::Relaxed))]
    }
}
