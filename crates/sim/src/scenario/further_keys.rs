//! The keys that were added to sections after their types were released.

use std::sync::LazyLock;

use cartwheel_core::Limits;
use cartwheel_core::ReapLimits;
use serde::{Deserialize, Serialize, de};

use super::{
    FurtherNetworkKeys, LeaderReads, Probability, QuorumSpec, RateChange, Replication, RequestFile, Routing,
    SlowDisk, Span,
};

/// The additional keys of a scenario file, for which [`ScenarioFile`](crate::ScenarioFile) has no field. Each is
/// `None` unless the file sets it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct FurtherKeys {
    /// Settings for all nodes.
    pub cluster: FurtherClusterKeys,
    /// Settings for every kind of workload.
    pub workload: FurtherWorkloadKeys,
    /// Settings for individual disks.
    pub disk: FurtherDiskKeys,
    /// Settings for all links between nodes.
    pub network: FurtherNetworkKeys,
    /// Settings for the clocks of an application's clients.
    pub clock: FurtherClockKeys,
    /// Expectations that apply with or without a leader.
    pub expect: FurtherExpectKeys,
    /// The `[experiment]` table.
    #[serde(skip)]
    pub(crate) experiment: toml::Table,
    /// Whether the file has no `settle`.
    #[serde(skip)]
    pub(crate) has_default_settle: bool,
    /// Whether the file states `diverged_keys_max`, although it turns off what makes replicas converge.
    #[serde(skip)]
    pub(crate) limits_unrepaired_keys: bool,
}

/// The additional keys of the `[clock]` section.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherClockKeys {
    /// The maximum error of each application client's wall clock, in either direction.
    pub client_offset_max: Option<Span>,
    /// The mean interval at which a client's clock jumps to a new offset.
    pub client_jump_every: Option<Span>,
}

/// The additional keys of the `[expect]` section.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherExpectKeys {
    /// The maximum number of keys that do not behave like linearizable registers. By default, this is checked
    /// only in runs with a leader, where the limit is 0.
    pub nonlinearizable_keys_max: Option<u64>,
    /// The oracles that check nothing in this run, by name.
    pub oracles_off: Option<Vec<String>>,
    /// Whether a run can be green in which no get, or no write, succeeds. By default, it can only if the scenario
    /// has faults and lists its visits.
    pub all_may_fail: Option<bool>,
}

/// The additional keys of the `[disk]` section.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherDiskKeys {
    /// The disks that are slower than the others.
    pub slow: Option<Vec<SlowDisk>>,
}

/// The additional keys of the `[workload]` section.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherWorkloadKeys {
    /// Makes one in this many puts and deletes conditional on the key being as its client last saw it. 0
    /// disables this.
    pub conditional_every: Option<u32>,
    /// Enables the ledger: extra keys, next to the workload, that get requests of every kind, including
    /// exports and imports. The value is the mean pause between two tasks on one key. 0 disables the ledger.
    pub ledger_every: Option<Span>,
    /// The number of clients that concurrently update and delete each of three more data types in the ledger.
    pub ledger_writers: Option<u32>,
    /// Which node gets the first attempt of a request. Defaults to any node in the client's zone.
    pub routing: Option<Routing>,
    /// The maximum wait before the first retry. It doubles with each subsequent retry.
    pub backoff: Option<Span>,
    /// The upper limit on the wait before a retry. Defaults to 32 times `backoff`.
    pub backoff_max: Option<Span>,
    /// The size to which values are padded.
    pub value_bytes: Option<u32>,
    /// If set, sizes are log-normal with this sigma and a median of `value_bytes`.
    pub value_bytes_sigma: Option<f64>,
    /// Changes to the rate of an open loop. `rate` applies until the first one.
    pub rate_changes: Option<Vec<RateChange>>,
    /// A CSV or Parquet file to read the requests from.
    pub file: Option<String>,
    /// The time before which requests and bytes are left out of the figures. They are still checked.
    pub warmup: Option<Span>,
    /// The nodes to which clients send no first attempts.
    pub avoided_nodes: Option<Vec<u32>>,
    /// Whether requests have IDs, which is the default. Those of Riak's clients have none.
    pub request_ids: Option<bool>,
    /// The number up to which an open loop adds clients while all are busy. Defaults to `clients` if the file
    /// states those, and otherwise to 10,000.
    pub clients_max: Option<u32>,
    /// The number of keys that are written before time zero. By default, only YCSB loads its keys.
    pub preload: Option<u32>,
    /// The number of homes (primary replicas) that must answer a get.
    #[serde(default, deserialize_with = "QuorumSpec::deserialize_or_zero")]
    pub pr: Option<QuorumSpec>,
    /// The number of homes that must store a put.
    #[serde(default, deserialize_with = "QuorumSpec::deserialize_or_zero")]
    pub pw: Option<QuorumSpec>,
    /// The number of durable copies that a put needs.
    #[serde(default, deserialize_with = "QuorumSpec::deserialize_or_zero")]
    pub dw: Option<QuorumSpec>,
    /// The number of distinct nodes that must answer a request.
    pub node_confirms: Option<u8>,
    /// Whether "not found" from a replica counts towards R.
    pub notfound_ok: Option<bool>,
    /// Whether a get returns "not found" as soon as a majority has said so.
    pub basic_quorum: Option<bool>,
    /// Set by [`ScenarioFile::set_requests`](crate::ScenarioFile::set_requests).
    #[serde(skip)]
    pub(crate) requests: Option<RequestFile>,
}

impl FurtherWorkloadKeys {
    pub(crate) fn has_request_file(&self) -> bool {
        self.file.is_some() || self.requests.is_some()
    }
}

/// The additional keys of the `[cluster]` section.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FurtherClusterKeys {
    /// The source of the settings that the file does not state. Defaults to `simulator`.
    pub defaults: Option<super::Defaults>,
    /// Whether fallbacks without the key count towards the quorum of a get whose other homes are unreachable
    /// (a sloppy read). Defaults to `true`.
    pub fallbacks_fill_reads: Option<bool>,
    /// The storage queue delay at which a node rejects new work. 0 means no limit. Defaults to that of a real
    /// node.
    pub storage_wait_max: Option<Span>,
    /// How long tombstones are retained after all nodes have agreed on them. Defaults to 0.
    pub tombstone_retention: Option<Span>,
    /// The number of keys per reaping round, and per page of tombstones or expired values. Cannot exceed a
    /// real node's limit.
    pub reap_batch_max: Option<u32>,
    /// The number of tombstones that a node reaps concurrently. Cannot exceed a real node's limit.
    pub reap_candidates_max: Option<u32>,
    /// The backlog of tombstones to delete or timestamp at which a node pauses reaping. Cannot exceed a real
    /// node's limit.
    pub reap_waiting_drops_max: Option<u32>,
    /// If set, a sole founding member keeps its configuration, and listens this long before it bootstraps a
    /// cluster on an empty disk. By default it does not wait, and an operator adds the other members to its
    /// configuration.
    pub founding_wait: Option<Span>,
    /// Whether operators avoid commits and cancels that would need an unreachable node, and restart a node
    /// only if `ok-to-stop` allows it.
    pub careful_operators: Option<bool>,
    /// Whether a joining node reuses the name and address of one that has left.
    pub reuses_names: Option<bool>,
    /// The replication design. Defaults to `leaderless`.
    pub replication: Option<Replication>,
    /// A group elects a new leader after 1 to 1.5 times this long without a heartbeat. Defaults to 500 ms.
    pub election_timeout: Option<Span>,
    /// How a leader serves gets. Defaults to `log`.
    pub leader_reads: Option<LeaderReads>,
    /// The number of increment request IDs that a counter remembers per node. Cannot exceed a real node's
    /// limit.
    pub counter_names_max: Option<u32>,
    /// The number of numbered retries that a key remembers. Defaults to that of a real node.
    pub retries_remembered_max: Option<u32>,
    /// The number of removes in one value that can wait for updates they have seen. Cannot exceed a real
    /// node's limit.
    pub deferred_removes_max: Option<u32>,
    /// The number of completed puts that a node remembers. Defaults to that of a real node.
    pub puts_remembered_max: Option<u32>,
    /// Whether nodes track their complete copies of partitions, as real nodes do. Defaults to `false`.
    pub keeps_inventory: Option<bool>,
    /// The probability that a get repairs the stale homes it finds. A get that needs all homes always does.
    /// Defaults to 1.
    pub read_repair_chance: Option<Probability>,
    /// Whether each seed shuffles the founding members in the first ring, so that a fault on fixed nodes hits
    /// random ring positions.
    pub shuffle_homes: Option<bool>,
    /// Whether keys keep concurrent versions as siblings. Defaults to `true`.
    pub allow_mult: Option<bool>,
}

impl FurtherClusterKeys {
    pub(crate) fn record_limits(&self) -> Limits {
        let mut limits = Limits::default();
        if let Some(max) = self.counter_names_max {
            limits.names_max = max as usize;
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

/// Every additional key with its section, in the order in which errors list them.
pub(super) static FURTHER_PATHS: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let mut paths = Vec::new();
    for (section, keys) in [
        ("cluster", field_names::<FurtherClusterKeys>()),
        ("workload", field_names::<FurtherWorkloadKeys>()),
        ("clock", field_names::<FurtherClockKeys>()),
        ("disk", field_names::<FurtherDiskKeys>()),
        ("expect", field_names::<FurtherExpectKeys>()),
        ("network", field_names::<FurtherNetworkKeys>()),
    ] {
        paths.extend(keys.iter().map(|key| (section, *key)));
    }

    // Errors list `ordered` first and `defaults` last.
    paths.sort_by_key(|&(_, key)| (key != "ordered", key == "defaults"));
    paths
});

/// Returns the names of the fields that serde reads for the struct `T`.
fn field_names<T: de::DeserializeOwned>() -> &'static [&'static str] {
    let mut names = FieldNames(&[]);
    _ = T::deserialize(&mut names);
    names.0
}

/// A deserializer that notes which fields it is asked for, and then fails.
struct FieldNames(&'static [&'static str]);

impl<'de> de::Deserializer<'de> for &mut FieldNames {
    type Error = de::value::Error;

    fn deserialize_struct<V: de::Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.0 = fields;
        self.deserialize_any(visitor)
    }

    fn deserialize_any<V: de::Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("there is no data"))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
