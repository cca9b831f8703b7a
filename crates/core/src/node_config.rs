//! Defines all settings of a node. [`Config`] cannot get further fields, because programs write it out.

use core::ops::{Deref, DerefMut};
use core::time::Duration;

use crate::config::Config;
use crate::internal::ReapLimits;

/// The settings for [`Node::start`](crate::Node::start). The fields of [`Config`] can be used like its own.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeConfig {
    /// The settings that all releases have.
    pub base: Config,
    /// The only founder listens this long on an empty disk before it founds a cluster, because it may have lost its disk. The time must
    /// exceed the longest pause between two calls of a peer, which depends on the driver. The default is 0.
    pub founding_wait: Duration,
    /// If homes cannot be reached, fallbacks without the key fill the quorum of a get that a whole home, or a node with a
    /// copy, has answered. Otherwise, such a get fails.
    pub fallbacks_fill_reads: bool,
    /// The node refuses new requests that would wait half of this time for its store, and the copies of other nodes' writes at the
    /// whole time. `None`: only the number and the size of the waiting requests are limited.
    pub storage_wait_max: Option<Duration>,
    /// The node announces all [features](crate::membership::Feature) to its peers. Its driver must support them.
    pub announces_features: bool,
    /// The driver passes [readings](crate::ClockReading) of the peers' clocks, and values expire by the majority's clock.
    /// Otherwise, they expire by this node's. The default is true if there is a [`Config::expiry_interval`].
    pub compares_clocks: bool,
    /// Tombstones stay this long after all members have agreed on them, so that a younger copy of a disk can be merged. This needs a
    /// [`Config::expiry_interval`], and a store that scans by [`Record::is_reapable`](crate::replica::Record::is_reapable) and
    /// [`Record::next_expiry`](crate::replica::Record::next_expiry). `None`, the default: they go at once. In such a store, a
    /// shorter retention applies only to later tombstones.
    pub tombstone_retention: Option<Duration>,
    pub(crate) reap_limits: ReapLimits,
    pub(crate) read_repairs_per_million: u32,
}

impl NodeConfig {
    /// Returns the settings of a node whose driver was written for [`Node::new`](crate::Node::new).
    pub fn of_former_driver(base: Config) -> Self {
        Self {
            base,
            founding_wait: Duration::ZERO,
            fallbacks_fill_reads: false,
            storage_wait_max: None,
            announces_features: false,
            compares_clocks: false,
            tombstone_retention: None,
            reap_limits: ReapLimits::default(),
            read_repairs_per_million: 1_000_000,
        }
    }

    /// Only the simulator lowers these limits.
    #[doc(hidden)]
    pub fn set_reap_limits(&mut self, limits: ReapLimits) {
        self.reap_limits = limits;
    }

    /// Lets only this many of a million gets repair the outdated homes that they find. Only the simulator sets this.
    #[doc(hidden)]
    pub fn set_read_repair_chance(&mut self, per_million: u32) {
        self.read_repairs_per_million = per_million;
    }
}

/// Gives the further settings their defaults.
impl From<Config> for NodeConfig {
    fn from(base: Config) -> Self {
        let storage_wait_max = Some(base.request_timeout / 5);
        let compares_clocks = base.expiry_interval.is_some();
        Self {
            base,
            founding_wait: Duration::ZERO,
            fallbacks_fill_reads: true,
            storage_wait_max,
            announces_features: true,
            compares_clocks,
            tombstone_retention: None,
            reap_limits: ReapLimits::default(),
            read_repairs_per_million: 1_000_000,
        }
    }
}

impl Deref for NodeConfig {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.base
    }
}

impl DerefMut for NodeConfig {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.base
    }
}
