//! Tracks the N that the cluster has actually reached. A node with a stale disk may believe in a lower one.

use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::RingVersion;

/// The latest ring that all members have moved to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SettledRing {
    version: RingVersion,
    n: u8,
}

impl SettledRing {
    pub fn new(n: u8) -> Self {
        Self { n, ..Self::default() }
    }

    pub fn n(self) -> u8 {
        self.n
    }

    pub fn on_ring_changed(&mut self, cluster: &Cluster) {
        if cluster.ring.phase().is_none() {
            let settled = Self {
                version: cluster.ring.version(),
                n: cluster.homes_per_get(),
            };
            *self = settled.max(*self);
        }
    }
}
