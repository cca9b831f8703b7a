//! A node's configuration ([`Config`]), and what its store reports at startup ([`Boot`]).

mod setting;
mod settings;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

pub use self::setting::Setting;
pub use self::settings::{Config, TIME_MS, TIME_MS_OR_ZERO, UNLIMITED_RATE, VALUE_BYTES_MAX};
use crate::io::storage::HINT_PAGE_BYTES_MAX;
use crate::model::bucket::quorum::Quorum;
use crate::model::bucket::{EffectiveProps, HLL_PRECISION_DEFAULT, Numbers};
use crate::model::id::{NodeId, StoreId};
use crate::model::membership::Cluster;

/// The default `storage_wait_max` is the request timeout divided by this.
const STORAGE_WAITS_PER_TIMEOUT: u32 = 5;

impl Config {
    /// Sets `request_timeout`, and adapts the two settings whose defaults depend on it: `storage_wait_max` and
    /// `reap_after`.
    pub fn set_request_timeout(&mut self, timeout: Duration) {
        self.request_timeout = timeout;
        self.storage_wait_max = Some(timeout / STORAGE_WAITS_PER_TIMEOUT);
        self.reap_after = self.reap_after.map(|delay| delay.max(timeout));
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

    /// Returns the effective properties of a bucket that sets none. These are Riak's defaults, except that DW
    /// is 0: replicas acknowledge only durable writes, so W is sufficient.
    pub fn effective_props(&self) -> EffectiveProps {
        EffectiveProps {
            n: self.n,
            r: self.r,
            w: self.w,
            pr: Quorum::Count(0),
            pw: Quorum::Count(0),
            dw: Quorum::Count(0),
            node_confirms: 0,
            notfound_ok: true,
            basic_quorum: false,
            policy: self.policy,
            datatype: None,
            hll_precision: HLL_PRECISION_DEFAULT,
            write_once: false,
            numbers: Numbers::default(),
        }
    }

    /// Validates N, the default quorums, the intervals and the limits, and returns the first problem found.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let nodes = self.founders.len();
        // A joining node does not have to list all members.
        let is_founder = self.founders.contains(&self.node);
        if self.n == 0 || (is_founder && usize::from(self.n) > nodes) {
            return Err(ConfigError::Replicas { n: self.n, nodes });
        }

        for (name, quorum) in [("r", self.r), ("w", self.w)] {
            if quorum.resolve(Quorum::Majority, self.n).is_err() {
                return Err(ConfigError::Quorum {
                    name,
                    quorum,
                    n: self.n,
                });
            }
        }

        // The simulator can go beyond the other ends of the ranges.
        let is_wrongly_zero =
            |setting: &&Setting| (setting.get)(self) == Some(0) && !setting.range().contains(&0);
        if let Some(Setting { name, .. }) = Self::SETTINGS.iter().find(is_wrongly_zero) {
            return Err(ConfigError::Zero { name });
        }
        if self.swim_interval < Duration::from_millis(10) {
            return Err(ConfigError::Zero {
                name: "swim_interval",
            });
        }

        let min = self.background_rate_min;
        let max = self.background_rate_max;
        if min > max {
            Err(ConfigError::BackgroundRates { min, max })
        } else {
            Ok(())
        }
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

/// The mechanisms that make replicas converge. A real node uses all of them. The simulator switches some of
/// them off, because each one hides the failures of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RepairMechanisms {
    /// Whether homes compare their partitions. Even if not, a node still fetches the data of a lost disk, and
    /// the data that it lacks as a new home.
    pub anti_entropy: bool,
    /// Whether the coordinator of a get sends each stale home the data that it lacks.
    pub read_repair: bool,
    /// Whether a node stores a hint for each home that has not accepted a write. Even if not, a coordinator
    /// that is not a home stores a hint with its own copy.
    pub hints: bool,
}

impl Default for RepairMechanisms {
    fn default() -> Self {
        Self {
            anti_entropy: true,
            read_repair: true,
            hints: true,
        }
    }
}

/// An invalid setting, as reported by [`Config::validate`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigError {
    /// N must be in `1..=nodes`.
    Replicas {
        /// The configured N.
        n: u8,
        /// The number of founding members.
        nodes: usize,
    },
    /// A default quorum must be in `1..=n`.
    Quorum {
        /// The name of the setting.
        name: &'static str,
        /// Its value.
        quorum: Quorum,
        /// The configured N.
        n: u8,
    },
    /// `background_rate_min` must not exceed `background_rate_max`.
    BackgroundRates {
        /// The value of `background_rate_min`.
        min: u32,
        /// The value of `background_rate_max`.
        max: u32,
    },
    /// A setting must be positive, and `swim_interval` at least 10 ms.
    Zero {
        /// The name of the setting.
        name: &'static str,
    },
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replicas { n, nodes } => {
                write!(f, "n = {n}: must be in 1..={nodes} (the number of nodes)")
            }
            Self::Quorum { name, quorum, n } => {
                write!(
                    f,
                    "{name} = {quorum:?}: must be in 1..={n} (n), or one, quorum or all"
                )
            }
            Self::BackgroundRates { min, max } => {
                write!(
                    f,
                    "background_rate_min = {min}: must be in 1..={max} (background_rate_max)"
                )
            }
            Self::Zero { name } => write!(f, "{name} must be positive"),
        }
    }
}

impl core::error::Error for ConfigError {}

/// What the driver reports about the store when a node starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Boot {
    /// The ID of the data directory. A wiped or replaced disk gets a new one.
    pub store: StoreId,
    /// The boot count: how many times the store has been opened. The driver increments and syncs it before
    /// creating the node.
    pub number: u64,
    /// The earliest boot since which every shutdown was clean. After an unclean shutdown, this equals
    /// `number`.
    pub continuous_since: u64,
    /// The totals of the hints in the store, per home.
    pub hint_totals: Vec<(NodeId, HintTotal)>,
    /// The last saved cluster state, or `None` if the disk is new.
    pub cluster: Option<Arc<Cluster>>,
    /// The seed for all random numbers in this run.
    pub seed: [u8; 32],
}

impl Boot {
    /// Returns the boot ID, a random number that identifies this run. A run on a copy of the store may have
    /// the same `number`, but has a different boot ID.
    pub fn nonce(&self) -> u64 {
        first_actor(self.seed)
    }
}

/// Returns the random 48-bit number from which this boot numbers its actors. It takes seven bytes in a
/// version vector.
///
/// A boot on a stale copy of the store may have the same boot count, so only the random start keeps their
/// actors apart.
pub(crate) fn first_actor(mut seed: [u8; 32]) -> u64 {
    // Do not reuse the numbers that `Env` generates from the same seed.
    seed[31] ^= 1;
    ChaCha8Rng::from_seed(seed).next_u64() >> 16
}

/// The hints that a node stores for one home.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct HintTotal {
    /// The number of keys with a hint.
    pub keys: u64,
    /// The size of their values in bytes, measured when each hint was stored.
    pub bytes: u64,
}
