//! A node's configuration ([`Config`]), and what its store reports at startup ([`Boot`]).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::io::read_policy::ReadPolicy;
use crate::io::storage::HINT_PAGE_BYTES_MAX;
use crate::model::bucket::quorum::Quorum;
use crate::model::bucket::{EffectiveProps, HLL_PRECISION_DEFAULT};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, StoreId};
use crate::model::limits::ReapLimits;
use crate::model::membership::{Cluster, Contact, Share};
use crate::model::ring::Ring;
use crate::model::version::Policy;

/// A `background_rate_max` that no machine reaches, and that stands for no limit.
pub const UNLIMITED_RATE: u32 = 1_000_000_000;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The default `storage_wait_max` is the request timeout divided by this.
const STORAGE_WAITS_PER_TIMEOUT: u32 = 5;

/// The configuration of a node.
///
/// The names of limits end in `_max` and include the unit. A client request that would exceed a limit is
/// rejected with an error that reports the limit.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node's ID. Must stay the same across restarts, even after the loss of the disk.
    pub node: NodeId,
    /// The name and address at which other nodes reach this node.
    pub contact: Contact,
    /// The founding members of the cluster, which must all have the same settings. Any other node is a
    /// joining node, and asks them to admit it.
    pub founders: Vec<NodeId>,
    /// The ring with which the cluster was bootstrapped. The current ring is part of the cluster state.
    pub ring: Ring,
    /// The weights and zones of the founding members. A member without an entry has weight 1 and no zone.
    pub shares: BTreeMap<NodeId, Share>,
    /// N, the number of homes (primary replicas) of a key.
    pub n: u8,
    /// R, if neither the get nor its bucket sets it.
    pub r: Quorum,
    /// W, if neither the put nor its bucket sets it.
    pub w: Quorum,
    /// The policy for concurrent versions, if the bucket does not set one.
    pub policy: Policy,
    /// How a get chooses the homes to contact first.
    pub read_policy: ReadPolicy,
    /// Whether to allow sloppy reads. If homes are unreachable, fallbacks without the key then complete the
    /// quorum of a get, provided that a caught-up home or a node with a copy has replied. Otherwise, such a
    /// get fails.
    pub fallbacks_fill_reads: bool,
    /// The time limit of a client request that does not set one.
    pub request_timeout: Duration,
    /// How long to wait for a replica's reply before another node stands in for it.
    pub replica_timeout: Duration,
    /// How long a coordinator has to accept a forwarded put before the next one is tried. A store that
    /// completes no update for four times as long is considered hung, and other nodes coordinate its puts.
    pub forward_timeout: Duration,
    /// The number of consecutive requests without a reply after which a peer is suspected.
    pub suspect_after: u32,
    /// The interval at which this node probes one other member on behalf of all members (the protocol period
    /// of SWIM).
    pub swim_interval: Duration,
    /// The interval at which this node pings suspected peers.
    pub probe_interval: Duration,
    /// The interval at which this node looks for hints and delivers them.
    pub hint_interval: Duration,
    /// The maximum number of hints in flight to one home.
    pub hint_batch_max: u32,
    /// The maximum total size of the values for which this node stores hints, per home. A tombstone or an
    /// empty value counts as one byte. Beyond the limit, the node rejects hints, and the home has to wait for
    /// anti-entropy.
    pub hint_bytes_max: u64,
    /// The maximum total size of the values of one key's siblings. Beyond this size, or beyond
    /// [`SIBLINGS_MAX`](crate::model::version::SIBLINGS_MAX) siblings, the node rejects client writes that
    /// would add a sibling. It still accepts writes that leave no siblings, and everything that other nodes
    /// send. Keys whose siblings exceed a quarter of either limit are reported. `None` disables both limits.
    pub siblings_bytes_max: Option<u64>,
    /// The maximum estimated size of a data type (CRDT), or `None` for no limit. The node rejects operations
    /// that would grow a value beyond it, but accepts everything that other nodes send.
    pub data_type_bytes_max: Option<u64>,
    /// The minimum size of a key's values at which a home may answer this node's gets with a digest instead.
    /// With `None`, this node neither requests nor sends digests.
    pub digest_reply_bytes_min: Option<u64>,
    /// The interval at which this node compares one partition with another home of that partition.
    pub anti_entropy_interval: Duration,
    /// The interval at which this node sends the digest of the cluster state to one random peer.
    pub gossip_interval: Duration,
    /// The maximum time that a restarted node waits for its peers before it starts serving. Does not apply to
    /// a new disk.
    pub start_wait: Duration,
    /// How long a founding member with an empty disk listens for later members before it bootstraps a cluster,
    /// in case it has merely lost its disk. Must exceed the longest gap between a peer's connection attempts,
    /// which depends on the driver.
    pub founding_wait: Duration,
    /// Whether the driver knows that the cluster has never existed. A majority of the founding members then
    /// bootstraps it at once.
    pub is_new_cluster: bool,
    /// How long a leaving member goes on serving clients once it is no longer a home, so that load balancers
    /// can drop it first.
    pub leave_wait: Duration,
    /// Whether the node lists its complete copies of partitions in the cluster state, which reveals when all
    /// copies of one are lost.
    pub keeps_inventory: bool,
    /// The interval at which this node looks for records that belong to other nodes.
    pub handoff_interval: Duration,
    /// The maximum number of records in flight during ownership handoff, while clients use the node.
    pub handoff_batch_max: u32,
    /// The maximum number of records that one step of a transfer sends to a peer.
    pub step_records_max: u32,
    /// The size of values at which such a step is full.
    pub step_bytes_max: u64,
    /// The delay before a node asks all members whether a tombstone can be reaped, and again before it asks
    /// them to confirm. Safety does not depend on it, but members do not agree while a request for the key is
    /// in flight. With `None`, tombstones are kept forever.
    pub reap_after: Option<Duration>,
    /// The sizes of the reaper's batches and queues. Only the simulator lowers them.
    pub reap_limits: ReapLimits,
    /// How long tombstones are kept after all members have agreed on them, so that a disk snapshot younger
    /// than that can be merged. With `None`, they are reaped immediately.
    ///
    /// Requires an `expiry_interval`, and a store that scans by
    /// [`Record::is_reapable`](crate::Record::is_reapable) and
    /// [`Record::is_due`](crate::Record::is_due). In such a store, shortening the retention affects
    /// only later tombstones.
    pub tombstone_retention: Option<Duration>,
    /// The interval at which this node looks for expired values and frees their space. With `None`, they stay
    /// on disk, but reads still do not return them.
    pub expiry_interval: Option<Duration>,
    /// Whether values expire by the majority's clock rather than this node's. The driver must then pass
    /// [readings](crate::ClockReading) of the peers' clocks.
    pub compares_clocks: bool,
    /// The target for the 99th percentile of the time that foreground requests wait for a replica. The node
    /// throttles background work while the percentile exceeds it. Must be longer than a network round trip.
    /// With `None`, background work is never throttled.
    pub background_latency_target: Option<Duration>,
    /// The trailing window over which that percentile is calculated. The node adjusts the rate sixty times
    /// per window.
    pub background_window: Duration,
    /// The rate below which background work is never throttled, in records per second. It ensures that hints
    /// are delivered even when the cluster is overloaded.
    pub background_rate_min: u32,
    /// The rate of background work when it is not throttled, in records per second.
    pub background_rate_max: u32,
    /// While the node is serving requests, background work pauses after each step for this multiple of the
    /// step's duration, up to 50 ms. There are no pauses without a latency target.
    pub background_pause_factor: u32,
    /// The number of entries beyond which a version's causal history (its version vector) is pruned, once every
    /// member has answered that it does not need them. Each restart of a home can add an entry. The Dynamo
    /// paper suggests 10, but there a restart does not add entries.
    pub past_entries_max: u32,
    /// Whether histories are pruned without asking the members, as in the paper. **Replaced and deleted values
    /// can then return**, so this is only for studies.
    pub truncates_histories: bool,
    /// The maximum number of client requests that this node coordinates or forwards at a time.
    pub requests_max: u32,
    /// The maximum number of storage requests in flight.
    pub storage_inflight_max: u32,
    /// The limit on the expected wait for the store. The node rejects new requests at half of it, and the
    /// replication of other nodes' writes at the full limit. With `None`, only the number and size of waiting
    /// requests are limited.
    pub storage_wait_max: Option<Duration>,
    /// The maximum number of completed requests that this node remembers, so that it does not execute a retry
    /// again. A request is forgotten after a minute, unless it is among the last 4,096.
    pub request_memory_max: u32,
    /// The repair mechanisms to use. Real nodes use all of them, and the simulator switches some off.
    pub repair: RepairMechanisms,
    /// How many gets per million repair the stale homes that they find. Only the simulator lowers this.
    pub read_repairs_per_million: u32,
    /// A bug to inject deliberately, to test that it is detected. Only the simulator sets this.
    pub flaw: Option<Flaw>,
}

impl Config {
    /// Returns the defaults of a production node. Where Riak has a default, it is the same: N = 3, majority
    /// quorums, and siblings are kept.
    pub fn new(node: NodeId, ring: Ring) -> Self {
        Self {
            node,
            founders: ring.members().to_vec(),
            ring,
            n: 3,
            r: Quorum::Majority,
            w: Quorum::Majority,
            policy: Policy::KeepSiblings,
            read_policy: ReadPolicy::AllAtOnce,
            fallbacks_fill_reads: true,
            request_timeout: REQUEST_TIMEOUT,
            replica_timeout: Duration::from_millis(250),
            forward_timeout: Duration::from_millis(250),
            suspect_after: 3,
            swim_interval: Duration::from_secs(1),
            probe_interval: Duration::from_millis(500),
            hint_interval: Duration::from_secs(1),
            hint_batch_max: 64,
            hint_bytes_max: 1 << 30,
            siblings_bytes_max: Some(16 << 20),
            data_type_bytes_max: Some(48 << 20),
            digest_reply_bytes_min: Some(512),
            anti_entropy_interval: Duration::from_secs(1),
            contact: Contact::default(),
            shares: BTreeMap::new(),
            gossip_interval: Duration::from_secs(1),
            start_wait: Duration::from_secs(1),
            // Peers redial an unresponsive member at least every two seconds. A request that arrives during
            // this wait still succeeds, because the default request timeout is longer.
            founding_wait: Duration::from_millis(4_500),
            is_new_cluster: false,
            // Longer than the six seconds in which HAProxy's default checks drop a server, and the second
            // that the node takes to fail them.
            leave_wait: Duration::from_secs(10),
            keeps_inventory: true,
            handoff_interval: Duration::from_secs(1),
            handoff_batch_max: 64,
            step_records_max: u32::MAX,
            step_bytes_max: HINT_PAGE_BYTES_MAX,
            reap_after: Some(Duration::from_secs(10)),
            reap_limits: ReapLimits::default(),
            tombstone_retention: Some(Duration::from_hours(7 * 24)),
            expiry_interval: Some(Duration::from_secs(1)),
            compares_clocks: true,
            background_latency_target: Some(Duration::from_millis(50)),
            background_window: Duration::from_secs(60),
            background_rate_min: 100,
            background_rate_max: UNLIMITED_RATE,
            background_pause_factor: 3,
            past_entries_max: 256,
            truncates_histories: false,
            requests_max: 10_000,
            storage_inflight_max: 50_000,
            storage_wait_max: Some(REQUEST_TIMEOUT / STORAGE_WAITS_PER_TIMEOUT),
            request_memory_max: 250_000,
            repair: RepairMechanisms::default(),
            read_repairs_per_million: 1_000_000,
            flaw: None,
        }
    }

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
            ttl: 0,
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

        let positive = [
            ("request_timeout", !self.request_timeout.is_zero()),
            ("replica_timeout", !self.replica_timeout.is_zero()),
            ("forward_timeout", !self.forward_timeout.is_zero()),
            ("swim_interval", self.swim_interval >= Duration::from_millis(10)),
            ("probe_interval", !self.probe_interval.is_zero()),
            ("hint_interval", !self.hint_interval.is_zero()),
            ("anti_entropy_interval", !self.anti_entropy_interval.is_zero()),
            ("gossip_interval", !self.gossip_interval.is_zero()),
            ("handoff_interval", !self.handoff_interval.is_zero()),
            (
                "expiry_interval",
                self.expiry_interval.is_none_or(|span| !span.is_zero()),
            ),
            ("handoff_batch_max", self.handoff_batch_max > 0),
            (
                "background_latency_target",
                self.background_latency_target.is_none_or(|span| !span.is_zero()),
            ),
            ("background_window", !self.background_window.is_zero()),
            ("background_rate_min", self.background_rate_min > 0),
            ("suspect_after", self.suspect_after > 0),
            ("hint_batch_max", self.hint_batch_max > 0),
            ("requests_max", self.requests_max > 0),
            ("hint_bytes_max", self.hint_bytes_max > 0),
            ("siblings_bytes_max", self.siblings_bytes_max != Some(0)),
            ("data_type_bytes_max", self.data_type_bytes_max != Some(0)),
            ("storage_inflight_max", self.storage_inflight_max > 0),
        ];
        if let Some((name, _)) = positive.iter().find(|(_, holds)| !holds) {
            return Err(ConfigError::Zero { name });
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
