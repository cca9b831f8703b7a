//! The `[cluster]` section.

use cartwheel_core::Config;
use cartwheel_core::{Limits, ReapLimits};
use serde::{Deserialize, Serialize};

use super::node_config::NodeSetting;
use super::{
    Defaults, LeaderReads, Probability, QuorumSpec, ReadPolicySpec, Replication, Span, TargetSpec, equals,
};

/// Each line has a key, its type, and its default in the simulator unless that is the type's. `=> field` makes it set
/// that field of the core's `Config`.
macro_rules! cluster_spec {
    ($($(#[$attribute:meta])* $key:ident: $type:ty $(= $default:expr)? $(=> $field:ident)?,)+) => {
        /// The `[cluster]` section, whose settings apply to all nodes.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct ClusterSpec {
            $(
                $(#[$attribute])*
                $(#[doc = concat!("Sets [`Config::", stringify!($field), "`].")])?
                pub $key: $type,
            )+
        }

        impl Default for ClusterSpec {
            fn default() -> Self {
                Self { $($key: [$($default)?].into_iter().next().unwrap_or_default(),)+ }
            }
        }

        impl ClusterSpec {
            pub(super) fn apply_to(&self, config: &mut Config) {
                $($(self.$key.apply_to(&mut config.$field);)?)+
            }

            /// Gives the selected keys the values that they have in `config`.
            pub(super) fn adopt(&mut self, config: &Config, is_selected: impl Fn(&str) -> bool) {
                $($(if is_selected(stringify!($key)) {
                    self.$key.adopt(&config.$field);
                })?)+
            }
        }
    };
}

cluster_spec! {
    /// The number of founding members, named n1, n2 and so on.
    nodes: u32 = 5,
    /// Q, the number of partitions. Must be a power of two.
    partitions: u32 = 64,
    n: u8 = 3 => n,
    /// Whether the cluster starts with the ring format of earlier releases, which lists only each partition's
    /// owner until the first membership change.
    old_ring: bool,
    /// The number of zones, or 0 for none. Nodes are assigned round-robin: n1 to the first, n2 to the second,
    /// and so on.
    zones: u32,
    /// The weights of n1, n2 and so on. A short list is repeated. By default, all nodes have the same weight.
    weights: Vec<u16>,
    /// The N homes of each partition in the first ring, as node numbers from 1. A short list is repeated. By
    /// default, the founding members are assigned round-robin.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    homes: Vec<Vec<u32>>,
    /// How a get chooses which homes to ask first.
    read_policy: ReadPolicySpec,
    /// How long a hedged get waits before asking the other homes. With 0, the delay adapts to the homes'
    /// latencies.
    hedge_after: Span,
    r: QuorumSpec => r,
    w: QuorumSpec => w,
    /// Whether a key keeps only the version with the latest timestamp. This loses acknowledged writes.
    last_write_wins: bool,
    request_timeout: Span = Span::from_ms(1_000) => request_timeout,
    /// How long to wait for a replica before using a fallback. Also the default of `forward_timeout`.
    replica_timeout: Span = Span::from_ms(100) => replica_timeout,
    suspect_after: u32 = 3 => suspect_after,
    /// The interval between hint delivery passes, and between pings of a suspected peer.
    hint_interval: Span = Span::from_ms(500) => hint_interval,
    past_entries_max: u32 = 10 => past_entries_max,
    hint_bytes_max: u64 = 1 << 30 => hint_bytes_max,
    siblings_bytes_max: Option<u64> => siblings_bytes_max,
    data_type_bytes_max: Option<u64> => data_type_bytes_max,
    digest_reply_bytes_min: u32 = 4_096 => digest_reply_bytes_min,
    /// The number of nodes that operators can add to the cluster. They are numbered after the founding
    /// members.
    spares: u32,
    swim_interval: Span = Span::from_ms(1_000) => swim_interval,
    /// The interval between a node's gossip messages. After a restart, a node waits at most this long for its
    /// peers.
    gossip_interval: Span = Span::from_ms(500) => gossip_interval,
    reap_after: Span = Span::from_ms(2_500) => reap_after,
    anti_entropy_interval: Span = Span::from_ms(100) => anti_entropy_interval,
    background_latency_target: TargetSpec => background_latency_target,
    background_window: Span = Span::from_ms(60_000) => background_window,
    background_rate_min: u32 = 100 => background_rate_min,
    background_rate_max: u32 = 10_000 => background_rate_max,
    #[serde(skip_serializing_if = "equals::<0>")]
    background_pause_factor: u32 => background_pause_factor,
    /// Whether homes compare their partitions with each other.
    #[serde(skip_serializing_if = "Clone::clone")]
    anti_entropy: bool = true,
    /// Whether gets send missing data to the homes.
    #[serde(skip_serializing_if = "Clone::clone")]
    read_repair: bool = true,
    /// Whether nodes store hints for homes that missed a write.
    #[serde(skip_serializing_if = "Clone::clone")]
    hints: bool = true,
    /// The source of the settings that the file does not state. Defaults to `simulator`.
    defaults: Option<Defaults>,
    forward_timeout: Option<Span> => forward_timeout,
    probe_interval: Option<Span> => probe_interval,
    handoff_interval: Option<Span> => handoff_interval,
    handoff_batch_max: Option<u32> => handoff_batch_max,
    /// The number of hints that a node delivers to one home at a time.
    hint_batch_max: Option<u32> => hint_batch_max,
    /// The number of requests that may wait for a node's store.
    storage_inflight_max: Option<u32> => storage_inflight_max,
    /// How often a node looks for expired values and tombstones, if there can be any.
    expiry_interval: Option<Span>,
    start_wait: Option<Span> => start_wait,
    leave_wait: Option<Span> => leave_wait,
    requests_max: Option<u32> => requests_max,
    fallbacks_fill_reads: Option<bool> => fallbacks_fill_reads,
    storage_wait_max: Option<Span> => storage_wait_max,
    tombstone_retention: Option<Span> => tombstone_retention,
    /// The number of keys per reaping round, and per page of tombstones or expired values. Cannot exceed a
    /// real node's limit.
    reap_batch_max: Option<u32>,
    /// The number of tombstones that a node reaps concurrently. Cannot exceed a real node's limit.
    reap_candidates_max: Option<u32>,
    /// The backlog of tombstones to delete or timestamp at which a node pauses reaping. Cannot exceed a real
    /// node's limit.
    reap_waiting_drops_max: Option<u32>,
    /// If set, a sole founding member keeps its configuration, and listens this long before it bootstraps a
    /// cluster on an empty disk. By default it does not wait, and an operator adds the other members to its
    /// configuration.
    founding_wait: Option<Span> => founding_wait,
    /// Whether operators avoid commits and cancels that would need an unreachable node, and restart a node
    /// only if `ok-to-stop` allows it.
    careful_operators: Option<bool>,
    /// Whether a joining node reuses the name and address of one that has left.
    reuses_names: Option<bool>,
    /// The replication design. Defaults to `leaderless`.
    replication: Option<Replication>,
    /// A group elects a new leader after 1 to 1.5 times this long without a heartbeat. Defaults to 500 ms.
    election_timeout: Option<Span>,
    /// How a leader serves gets. Defaults to `log`.
    leader_reads: Option<LeaderReads>,
    /// The number of increment request IDs that a counter remembers per node. Cannot exceed a real node's
    /// limit.
    counter_names_max: Option<u32>,
    /// The number of numbered retries that a key remembers. Defaults to that of a real node.
    retries_remembered_max: Option<u32>,
    /// The number of removes in one value that can wait for updates they have seen. Cannot exceed a real
    /// node's limit.
    deferred_removes_max: Option<u32>,
    puts_remembered_max: Option<u32> => request_memory_max,
    keeps_inventory: Option<bool> => keeps_inventory,
    /// Whether histories are pruned without asking the members, as in the Dynamo paper. Defaults to `false`,
    /// unless `past_entries_max` is below the paper's 10.
    truncates_histories: Option<bool> => truncates_histories,
    /// The probability that a get repairs the stale homes it finds. A get that needs all homes always does.
    /// Defaults to 1.
    read_repair_chance: Option<Probability>,
    /// Whether each seed shuffles the founding members in the first ring, so that a fault on fixed nodes hits
    /// random ring positions.
    shuffle_homes: Option<bool>,
    /// Whether keys keep concurrent versions as siblings. Defaults to `true`.
    allow_mult: Option<bool>,
}

impl ClusterSpec {
    /// Returns a cluster with this many nodes and default settings.
    pub fn of(nodes: u32) -> Self {
        Self {
            nodes,
            ..Self::default()
        }
    }

    /// Returns whether all homes of a key eventually reach the same state, which requires anti-entropy or
    /// read repair.
    pub(crate) fn converges(&self) -> bool {
        self.anti_entropy || self.read_repair
    }

    pub(crate) fn record_limits(&self) -> Limits {
        let mut limits = Limits::default();
        if let Some(max) = self.counter_names_max {
            limits.request_ids_max = max as usize;
        }
        if let Some(max) = self.retries_remembered_max {
            limits.retries_max = max as usize;
        }
        if let Some(max) = self.deferred_removes_max {
            limits.deferred_max = max as usize;
        }
        limits
    }

    pub(crate) fn reap_limits(&self) -> ReapLimits {
        let real = ReapLimits::default();
        ReapLimits {
            batch_max: self.reap_batch_max.unwrap_or(real.batch_max),
            candidates_max: self.reap_candidates_max.unwrap_or(real.candidates_max),
            waiting_drops_max: self.reap_waiting_drops_max.unwrap_or(real.waiting_drops_max),
        }
    }
}
