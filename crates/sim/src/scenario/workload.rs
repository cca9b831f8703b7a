//! A scenario's workload: what the clients do, to which keys, and how often.

mod file;
mod requests;

use serde::{Deserialize, Serialize};

pub(super) use self::file::{KINDS, SHARED_KEYS};
pub use self::requests::{ContextSpec, RequestMix, UnusualVisit};
use super::checks::check_range;
use super::key_error::{KeyError, invalid};
use super::{Latency, Probability, QuorumSpec, RateChange, RequestFile, Routing, Span};

/// The maximum number of clients, and of keys.
pub(super) const COUNT_MAX: u32 = 1_000_000;

/// The clients of a scenario. In a file, the section is named after the kind, such as `[workload.cart]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "file::File", into = "file::File")]
pub struct WorkloadSpec {
    /// What a visit (one client action) does.
    pub kind: KindSpec,
    /// The number of clients. Each has one request in flight at a time. An open loop can
    /// [add more](Self::clients_max).
    pub clients: u32,
    /// The number of keys, shared by all clients.
    pub keys: u32,
    /// The number of buckets over which the keys are evenly spread.
    pub buckets: u32,
    /// The timing of the visits: a closed or an open loop.
    pub arrivals: ArrivalSpec,
    /// How visits pick their key, or `None` for the default of the workload's kind.
    pub popularity: Option<PopularitySpec>,
    /// The probability that a visit deletes the key, with the context it read.
    pub delete: Probability,
    /// The probability that a request excludes fallbacks from its quorum (`sloppy` off).
    pub strict: Probability,
    /// The probability that a majority of the homes must answer (`pr`, `pw`), and a get does not accept "not
    /// found" as an answer.
    pub primary: Probability,
    /// The maximum number of retries for a failed request. Each retry goes to the next node, with the same
    /// request ID.
    pub retries: u32,
    /// The probability that a client crashes during a request. It retries with the same ID after restarting.
    pub crash: Probability,
    /// The time between a client's crash and its restart.
    pub restart_after: Latency,
    /// Unusual requests: custom timeouts, colliding IDs or wrong contexts.
    pub requests: RequestMix,
    /// Makes one in this many puts and deletes conditional on the key being as its client last saw it. 0
    /// disables this.
    pub conditional_every: Option<u32>,
    /// The probability that an update of a counter data type subtracts its amount.
    pub decrements: Option<Probability>,
    /// Enables the ledger: extra keys, next to the workload, that get requests of every kind, including
    /// exports and imports. The value is the mean pause between two tasks on one key. 0 disables the ledger.
    pub ledger_every: Option<Span>,
    /// The number of clients that concurrently update and delete each of three more data types in the ledger.
    pub ledger_writers: Option<u32>,
    /// The mean pause of two administrators between changes of users, grants and the properties of an unused bucket.
    pub settings_every: Option<Span>,
    /// The type of the buckets, which `set_type` faults must create and activate.
    pub bucket_type: Option<String>,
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
    pub pr: Option<QuorumSpec>,
    /// The number of homes that must store a put.
    pub pw: Option<QuorumSpec>,
    /// The number of durable copies that a put needs.
    pub dw: Option<QuorumSpec>,
    /// The number of distinct nodes that must answer a request.
    pub node_confirms: Option<u8>,
    /// Whether "not found" from a replica counts towards R.
    pub notfound_ok: Option<bool>,
    /// Whether a get returns "not found" as soon as a majority has said so.
    pub basic_quorum: Option<bool>,
    /// The contents of `file`, which [`ScenarioFile::set_requests`](crate::ScenarioFile::set_requests) attaches.
    pub request_file: Option<RequestFile>,
}

/// The kind of a workload. `read` is the probability that a visit only reads, and `remove` that it removes
/// something.
#[allow(missing_docs, reason = "the fields are described above and below")]
#[derive(Clone, Debug, PartialEq)]
pub enum KindSpec {
    /// Shopping carts (section 4.4 of the Dynamo paper). A visit reads the cart, merges its versions by
    /// union, adds or removes an item, and writes the cart back. With the probability `blind`, it adds an
    /// item without reading first.
    Cart { remove: Probability, blind: Probability },
    /// A visit puts a new value without reading first.
    Registers { read: Probability },
    /// A visit reads the key, takes the union of the increments in all versions, adds one, and writes them
    /// back.
    Counters { read: Probability },
    /// A visit either updates a value without reading first, with a request that counts once even if retried,
    /// or reads the value and removes something from it using the context.
    DataTypes {
        of: TypeSpec,
        read: Probability,
        remove: Probability,
    },
    /// One of the core workloads of YCSB. A scan reads at most `scan_max` keys.
    Ycsb { mix: Mix, scan_max: u32 },
}

/// The `of` of a data type workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TypeSpec {
    /// Counters that only increase.
    #[default]
    Counter,
    /// Sets with a few elements.
    Set,
    /// Maps that contain a counter, a set, a register, and another map with a set.
    Map,
}

/// The core workloads of YCSB, named by their letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mix {
    /// 50 % reads, 50 % updates.
    #[default]
    A,
    /// 95 % reads, 5 % updates.
    B,
    /// 100 % reads.
    C,
    /// 95 % reads, mostly of new keys, and 5 % inserts.
    D,
    /// 95 % scans, 5 % inserts. Cartwheel has no scans, so a scan consists of several gets of consecutive
    /// keys.
    E,
    /// 50 % reads, 50 % read-modify-writes.
    F,
}

/// How visits arrive. A scenario file sets either `think` for a closed loop or `rate` for an open loop, but
/// not both.
#[allow(missing_docs, reason = "the fields are described below")]
#[derive(Clone, Debug, PartialEq)]
pub enum ArrivalSpec {
    /// A closed loop: each client pauses after each visit.
    Closed { think: Latency },
    /// An open loop: `rate` visits per second arrive across all clients, even if earlier ones are still
    /// running.
    Open { rate: f64 },
}

/// The distribution from which each visit's key is sampled.
#[allow(missing_docs, reason = "the fields are described below")]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PopularitySpec {
    /// All keys are equally likely.
    Uniform,
    /// Zipf's law: the i-th most popular key is 1 / i^theta times as popular as the first one. The order of
    /// the keys depends on the seed. With a `theta` of 0 all keys are equally popular. YCSB uses 0.99.
    Zipfian {
        #[serde(default = "PopularitySpec::default_theta")]
        theta: f64,
    },
    /// The first keys get most of the visits. `keys` is their fraction of all keys, and `operations` their
    /// fraction of the visits.
    Hotspot {
        keys: Probability,
        operations: Probability,
    },
    /// Like `zipfian`, but newer keys are more popular. The most recently inserted key ranks first.
    Latest {
        #[serde(default = "PopularitySpec::default_theta")]
        theta: f64,
    },
}

impl PopularitySpec {
    fn default_theta() -> f64 {
        0.99
    }

    /// Returns the key of an invalid parameter, and a message with the allowed values.
    fn problem(&self) -> Option<(&'static str, String)> {
        match self {
            Self::Zipfian { theta } | Self::Latest { theta } if !(0.0..=10.0).contains(theta) => {
                let key = if let Self::Latest { .. } = self {
                    "latest.theta"
                } else {
                    "zipfian.theta"
                };
                Some((key, format!("{theta}; allowed: 0 to 10")))
            }
            Self::Hotspot { keys, .. } if keys.value() <= 0.0 => {
                Some(("hotspot.keys", "0; allowed: above 0, up to 1".into()))
            }
            _ => None,
        }
    }
}

impl KindSpec {
    /// Returns the word after `workload.` in the section header, such as `cart`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Cart { .. } => "cart",
            Self::Registers { .. } => "registers",
            Self::Counters { .. } => "counters",
            Self::DataTypes { .. } => "data_types",
            Self::Ycsb { .. } => "ycsb",
        }
    }

    /// Returns the word for keys in scenario files.
    pub(crate) fn keys_name(&self) -> &'static str {
        if let Self::Cart { .. } = self {
            "carts"
        } else {
            "keys"
        }
    }

    /// Returns a name such as `carts` for bucket 0, and `carts-1` for bucket 1.
    pub fn bucket(&self, number: u32) -> String {
        let name = match self {
            Self::Cart { .. } => "carts",
            Self::Registers { .. } => "registers",
            Self::Counters { .. } => "counters",
            Self::DataTypes { .. } => "types",
            Self::Ycsb { .. } => "records",
        };
        if number == 0 {
            name.to_owned()
        } else {
            format!("{name}-{number}")
        }
    }

    /// Returns the word for a single key in reports.
    pub fn noun(&self) -> &'static str {
        match self {
            Self::Cart { .. } => "cart",
            Self::Registers { .. } => "register",
            Self::Counters { .. } => "counter",
            Self::DataTypes { .. } => "value",
            Self::Ycsb { .. } => "record",
        }
    }

    fn default_popularity(&self) -> PopularitySpec {
        let theta = PopularitySpec::default_theta();
        match self {
            Self::Ycsb { mix: Mix::D, .. } => PopularitySpec::Latest { theta },
            Self::Ycsb { .. } => PopularitySpec::Zipfian { theta },
            _ => PopularitySpec::Uniform,
        }
    }
}

impl WorkloadSpec {
    pub(crate) fn bucket_type(&self) -> &[u8] {
        self.bucket_type
            .as_ref()
            .map_or(cartwheel_core::Key::DEFAULT_TYPE, String::as_bytes)
    }

    /// Returns the key distribution, falling back to the default of the workload's kind.
    pub fn popularity(&self) -> PopularitySpec {
        self.popularity
            .clone()
            .unwrap_or_else(|| self.kind.default_popularity())
    }

    pub(crate) fn has_request_file(&self) -> bool {
        self.file.is_some() || self.request_file.is_some()
    }

    /// Returns the number of keys in use at the start. A workload that inserts keys starts with half of them.
    pub(crate) fn initial_keys(&self) -> u32 {
        match self.kind {
            KindSpec::Ycsb {
                mix: Mix::D | Mix::E, ..
            } => self.keys.div_ceil(2),
            _ => self.keys,
        }
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        let section = format!("workload.{}", self.kind.name());
        let wrong = |key: &str, message: String| invalid(format!("{section}.{key}"), message);

        let keys = format!("{section}.{}", self.kind.keys_name());
        check_range(&format!("{section}.clients"), self.clients, 1..=COUNT_MAX, None)?;
        check_range(&keys, self.keys, 1..=COUNT_MAX, None)?;
        check_range(
            &format!("{section}.buckets"),
            self.buckets,
            1..=self.keys,
            Some(&keys),
        )?;

        match &self.arrivals {
            ArrivalSpec::Closed { think } => think.check(&format!("{section}.think"))?,
            ArrivalSpec::Open { rate } if *rate != 0.0 && !(0.001..=1e6).contains(rate) => {
                return wrong(
                    "rate",
                    format!("{rate}; allowed: 0, or 0.001 to 1000000 visits a second"),
                );
            }
            ArrivalSpec::Open { .. } => {}
        }

        self.restart_after.check(&format!("{section}.restart_after"))?;
        if let Some(timeout) = &self.requests.timeout {
            timeout.check(&format!("{section}.requests.timeout"))?;
        }
        if let Some((key, message)) = self.popularity.as_ref().and_then(PopularitySpec::problem) {
            return wrong(&format!("popularity.{key}"), message);
        }

        match self.kind {
            KindSpec::DataTypes { .. } if self.delete.value() > 0.0 => wrong(
                "delete",
                format!("{}; allowed: only 0 for data types", self.delete.value()),
            ),
            KindSpec::DataTypes { .. } if self.requests.blind_delete.value() > 0.0 => {
                let given = self.requests.blind_delete.value();
                wrong(
                    "requests.blind_delete",
                    format!("{given}; allowed: only 0 for data types"),
                )
            }
            KindSpec::Ycsb { scan_max: 0, .. } => wrong("scan_max", "0; allowed: 1 or more".into()),
            _ => Ok(()),
        }
    }
}
