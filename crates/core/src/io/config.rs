//! A node's configuration ([`Config`]), and what its store reports at startup ([`Boot`]).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::io::read_policy::ReadPolicy;
use crate::model::bucket::quorum::Quorum;
use crate::model::bucket::{EffectiveProps, HLL_PRECISION_DEFAULT};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, StoreId};
use crate::model::membership::{Cluster, Contact, Share};
use crate::model::ring::Ring;
use crate::model::version::Policy;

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
    /// With `None`, this node neither requests nor sends digests, like older releases.
    pub digest_reply_bytes_min: Option<u64>,
    /// The interval at which this node compares one partition with another home of that partition.
    pub anti_entropy_interval: Duration,
    /// The interval at which this node sends the digest of the cluster state to one random peer.
    pub gossip_interval: Duration,
    /// The maximum time that a restarted node waits for its peers before it starts serving. Does not apply to
    /// a new disk.
    pub start_wait: Duration,
    /// The interval at which this node looks for records that belong to other nodes.
    pub handoff_interval: Duration,
    /// The maximum number of records in flight during ownership handoff, while clients use the node.
    pub handoff_batch_max: u32,
    /// The delay before a node asks all members whether a tombstone can be reaped, and again before it asks
    /// them to confirm. Safety does not depend on it, but members do not agree while a request for the key is
    /// in flight. With `None`, tombstones are kept forever.
    pub reap_after: Option<Duration>,
    /// The interval at which this node looks for expired values and frees their space. With `None`, they stay
    /// on disk, but reads still do not return them.
    pub expiry_interval: Option<Duration>,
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
    /// The maximum number of entries in a version's causal history (its version vector), which is pruned when
    /// the version is written. Each restart of a home can add an entry. If a home was down for longer than
    /// the history reaches back, its copy can resurrect deleted values. The Dynamo paper suggests 10, but
    /// there a restart does not add entries.
    pub past_entries_max: u32,
    /// The maximum number of client requests that this node coordinates or forwards at a time.
    pub requests_max: u32,
    /// The maximum number of storage requests in flight.
    pub storage_inflight_max: u32,
    /// The maximum number of completed requests that this node remembers, so that it does not execute a retry
    /// again. A request is forgotten after a minute, unless it is among the last 4,096.
    pub request_memory_max: u32,
    /// The repair mechanisms to use. Real nodes use all of them, and the simulator switches some off.
    pub healing: RepairMechanisms,
    /// A bug to inject deliberately, to test that it is detected. Only the simulator sets this.
    pub flaw: Option<Flaw>,
}

impl Config {
    /// Returns the default settings for `node`. Where Riak has a default, it is the same: N = 3, majority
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
            request_timeout: Duration::from_secs(5),
            replica_timeout: Duration::from_millis(250),
            forward_timeout: Duration::from_millis(250),
            suspect_after: 3,
            swim_interval: Duration::from_secs(1),
            probe_interval: Duration::from_millis(500),
            hint_interval: Duration::from_secs(1),
            hint_batch_max: 64,
            hint_bytes_max: 1 << 30,
            siblings_bytes_max: None,
            data_type_bytes_max: Some(48 << 20),
            digest_reply_bytes_min: Some(512),
            anti_entropy_interval: Duration::from_secs(1),
            contact: Contact::default(),
            shares: BTreeMap::new(),
            gossip_interval: Duration::from_secs(1),
            start_wait: Duration::from_secs(1),
            handoff_interval: Duration::from_secs(1),
            handoff_batch_max: 64,
            reap_after: Some(Duration::from_secs(10)),
            expiry_interval: None,
            background_latency_target: Some(Duration::from_millis(50)),
            background_window: Duration::from_secs(60),
            background_rate_min: 100,
            background_rate_max: 10_000,
            background_pause_factor: 3,
            past_entries_max: 256,
            requests_max: 10_000,
            storage_inflight_max: 50_000,
            request_memory_max: 250_000,
            healing: RepairMechanisms::default(),
            flaw: None,
        }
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
    pub owed: Vec<(NodeId, HintTotal)>,
    /// The last saved cluster state, or `None` if the disk is new.
    pub cluster: Option<Arc<Cluster>>,
    /// The seed for all random numbers in this run.
    pub seed: [u8; 32],
}

impl Boot {
    /// Returns the boot ID, a random number that identifies this run. A run on a copy of the store may have
    /// the same `number`, but has a different boot ID.
    pub fn life(&self) -> u64 {
        first_mint(self.seed)
    }
}

/// Returns the random 48-bit number from which this boot numbers its actors. It takes seven bytes in a
/// version vector.
///
/// A boot on a stale copy of the store may have the same boot count, so only the random start keeps their
/// actors apart.
pub(crate) fn first_mint(mut seed: [u8; 32]) -> u64 {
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
