//! The complete settings of a node. [`Config`] cannot gain fields, because programs construct it with a
//! struct literal.

use core::ops::{Deref, DerefMut};
use core::time::Duration;

use crate::io::config::Config;
use crate::io::storage::HINT_PAGE_BYTES_MAX;
use crate::model::limits::ReapLimits;

/// The settings for [`Node::start`](crate::Node::start): a [`Config`], to which this type dereferences, and
/// additional settings.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeConfig {
    /// The settings common to all releases.
    pub base: Config,
    /// How long a founding member with an empty disk listens for later members before it bootstraps a cluster,
    /// in case it has merely lost its disk. Must exceed the longest gap between a peer's connection attempts,
    /// which depends on the driver. Defaults to 0.
    pub founding_wait: Duration,
    /// Whether the driver knows that the cluster has never existed. A majority of the founding members then
    /// bootstraps it at once. Defaults to `false`.
    pub is_new_cluster: bool,
    /// Whether to allow sloppy reads. If homes are unreachable, fallbacks without the key then complete the
    /// quorum of a get, provided that a caught-up home or a node with a copy has replied. Otherwise, such a
    /// get fails.
    pub fallbacks_fill_reads: bool,
    /// The limit on the expected wait for the store. The node rejects new requests at half of it, and the
    /// replication of other nodes' writes at the full limit. With `None`, only the number and size of waiting
    /// requests are limited.
    pub storage_wait_max: Option<Duration>,
    /// Whether the node announces all optional protocol features to its peers. The driver must support them.
    pub announces_features: bool,
    /// Whether values expire by the majority's clock rather than this node's. The driver must then pass
    /// [readings](crate::ClockReading) of the peers' clocks. Defaults to `true` if
    /// [`Config::expiry_interval`] is set.
    pub compares_clocks: bool,
    /// How long tombstones are kept after all members have agreed on them, so that a disk snapshot younger
    /// than that can be merged. With `None`, the default, they are reaped immediately.
    ///
    /// Requires a [`Config::expiry_interval`], and a store that scans by
    /// [`Record::is_reapable`](crate::Record::is_reapable) and
    /// [`Record::next_expiry`](crate::Record::next_expiry). In such a store, shortening the
    /// retention affects only later tombstones.
    pub tombstone_retention: Option<Duration>,
    /// Whether the node lists its complete copies of partitions in the cluster state, which reveals when all
    /// copies of one are lost. Defaults to `false`.
    pub keeps_inventory: bool,
    /// How long a leaving member goes on serving clients once it is no longer a home, so that load balancers
    /// can drop it first. Defaults to 0.
    pub leave_wait: Duration,
    pub(crate) reap_limits: ReapLimits,
    pub(crate) read_repairs_per_million: u32,
    /// The most records that one step of a transfer sends to a peer.
    pub(crate) step_records_max: u32,
    /// The size of values at which such a step is full.
    pub(crate) step_bytes_max: u64,
}

impl NodeConfig {
    /// Returns `base` with every optional setting off.
    pub fn with_options_off(base: Config) -> Self {
        Self {
            base,
            founding_wait: Duration::ZERO,
            is_new_cluster: false,
            fallbacks_fill_reads: false,
            storage_wait_max: None,
            announces_features: false,
            compares_clocks: false,
            tombstone_retention: None,
            keeps_inventory: false,
            leave_wait: Duration::ZERO,
            reap_limits: ReapLimits::default(),
            read_repairs_per_million: 1_000_000,
            step_records_max: u32::MAX,
            step_bytes_max: HINT_PAGE_BYTES_MAX,
        }
    }

    /// Makes the steps of transfers fit a send queue with these limits, beside each other and client requests.
    pub fn fit_send_queue(&mut self, messages_max: usize, bytes_max: u64) {
        /// The steps of any transfer fit a queue with this many messages.
        const AMPLE_MESSAGES: usize = 4_096;

        if messages_max < AMPLE_MESSAGES {
            self.step_records_max = (messages_max as u32 / 4).max(1);
        }
        self.step_bytes_max = (bytes_max / 4).clamp(1, HINT_PAGE_BYTES_MAX);
    }

    /// Returns `base` with the defaults of a production node, which the simulator's real defaults share.
    pub fn for_production(mut base: Config) -> Self {
        base.expiry_interval = Some(Duration::from_secs(1));
        base.reap_after = base.reap_after.max(Some(base.request_timeout));
        base.siblings_bytes_max = Some(16 << 20);
        base.background_rate_max = UNLIMITED_RATE;
        Self {
            // Peers redial an unresponsive member at least every two seconds. A request that arrives during
            // this wait still succeeds, because the default request timeout is longer.
            founding_wait: Duration::from_millis(4_500),
            tombstone_retention: Some(Duration::from_hours(7 * 24)),
            ..Self::from(base)
        }
    }

    /// Only the simulator lowers these limits.
    pub fn set_reap_limits(&mut self, limits: ReapLimits) {
        self.reap_limits = limits;
    }

    /// Sets how many gets per million repair the stale homes that they find. Only the simulator uses this.
    pub fn set_read_repair_chance(&mut self, per_million: u32) {
        self.read_repairs_per_million = per_million;
    }
}

/// The settings of a [`Config`] that pace background work. Unlike the others, they can change while a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BackgroundLimits {
    /// See [`Config::background_latency_target`].
    pub latency_target: Option<Duration>,
    /// See [`Config::background_window`].
    pub window: Duration,
    /// See [`Config::background_rate_min`].
    pub rate_min: u32,
    /// See [`Config::background_rate_max`].
    pub rate_max: u32,
    /// See [`Config::background_pause_factor`].
    pub pause_factor: u32,
}

impl BackgroundLimits {
    /// Returns the limits with which a node starts.
    pub fn of(config: &Config) -> Self {
        Self {
            latency_target: config.background_latency_target,
            window: config.background_window,
            rate_min: config.background_rate_min,
            rate_max: config.background_rate_max,
            pause_factor: config.background_pause_factor,
        }
    }
}

/// Uses the defaults for the additional settings.
impl From<Config> for NodeConfig {
    fn from(base: Config) -> Self {
        let storage_wait_max = Some(base.request_timeout / 5);
        let compares_clocks = base.expiry_interval.is_some();
        Self {
            base,
            founding_wait: Duration::ZERO,
            is_new_cluster: false,
            fallbacks_fill_reads: true,
            storage_wait_max,
            announces_features: true,
            compares_clocks,
            tombstone_retention: None,
            keeps_inventory: false,
            leave_wait: Duration::ZERO,
            reap_limits: ReapLimits::default(),
            read_repairs_per_million: 1_000_000,
            step_records_max: u32::MAX,
            step_bytes_max: HINT_PAGE_BYTES_MAX,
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

/// A `background_rate_max` that no machine reaches, and that stands for no limit.
pub const UNLIMITED_RATE: u32 = 1_000_000_000;
