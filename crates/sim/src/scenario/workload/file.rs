//! The `[workload]` section of scenario files. It holds the shared keys, and a subsection that is named after
//! the workload's kind.

use serde::{Deserialize, Serialize};

use super::{ArrivalSpec, KindSpec, Mix, PopularitySpec, RequestMix, TypeSpec, WorkloadSpec};
use crate::scenario::{Latency, Probability, QuorumSpec, RateChange, Routing, Span, count};

/// Defines the subsection of each kind of workload: its name, its word for keys, and its specific settings.
macro_rules! kinds {
    ($($kind:ident as $name:ident counts $keys:ident with {
        $($(#[$meta:meta])* $specific:ident: $type:ty),* $(,)?
    })*) => {
        /// The names of the subsections.
        pub const KINDS: &[&str] = &[$(stringify!($name)),*];

        $(
            #[derive(Serialize, Deserialize)]
            #[serde(deny_unknown_fields)]
            struct $kind {
                #[serde(default = "count::<CLIENTS>")]
                clients: u32,
                #[serde(default = "count::<KEYS>")]
                $keys: u32,
                #[serde(default = "count::<1>")]
                buckets: u32,
                #[serde(default, skip_serializing_if = "Option::is_none")]
                think: Option<Latency>,
                #[serde(default, skip_serializing_if = "Option::is_none")]
                rate: Option<f64>,
                #[serde(default, skip_serializing_if = "Option::is_none")]
                popularity: Option<PopularitySpec>,
                $($(#[$meta])* $specific: $type,)*
                #[serde(default)]
                delete: Probability,
                #[serde(default)]
                strict: Probability,
                #[serde(default)]
                primary: Probability,
                #[serde(default = "count::<RETRIES>")]
                retries: u32,
                #[serde(default)]
                crash: Probability,
                #[serde(default = "default_restart_after")]
                restart_after: Latency,
                #[serde(default, skip_serializing_if = "RequestMix::is_default")]
                requests: RequestMix,
            }

            impl $kind {
                fn into_spec(self) -> Result<WorkloadSpec, String> {
                    Ok(WorkloadSpec {
                        kind: KindSpec::$kind { $($specific: self.$specific),* },
                        clients: self.clients,
                        keys: self.$keys,
                        buckets: self.buckets,
                        arrivals: arrivals(self.think, self.rate)?,
                        popularity: self.popularity,
                        delete: self.delete,
                        strict: self.strict,
                        primary: self.primary,
                        retries: self.retries,
                        crash: self.crash,
                        restart_after: self.restart_after,
                        requests: self.requests,
                        ..WorkloadSpec::default()
                    })
                }
            }
        )*

        impl File {
            /// Returns the workload that the subsection describes, without the shared keys.
            fn take_kind(&mut self) -> Result<WorkloadSpec, String> {
                $(if let Some(section) = self.$name.take() {
                    return section.into_spec();
                })*
                Ok(WorkloadSpec::default())
            }

            /// Returns a section that has only the subsection.
            fn of_kind(spec: WorkloadSpec) -> Self {
                let (think, rate) = match spec.arrivals {
                    ArrivalSpec::Closed { think } => (Some(think), None),
                    ArrivalSpec::Open { rate } => (None, Some(rate)),
                };

                let mut file = Self::default();
                match spec.kind {
                    $(KindSpec::$kind { $($specific),* } => file.$name = Some($kind {
                        clients: spec.clients,
                        $keys: spec.keys,
                        buckets: spec.buckets,
                        think,
                        rate,
                        popularity: spec.popularity,
                        $($specific,)*
                        delete: spec.delete,
                        strict: spec.strict,
                        primary: spec.primary,
                        retries: spec.retries,
                        crash: spec.crash,
                        restart_after: spec.restart_after,
                        requests: spec.requests,
                    }),)*
                }
                file
            }
        }
    };
}

/// Defines the section from its shared keys, each of which is also a field of [`WorkloadSpec`].
macro_rules! shared_keys {
    ($($(#[$meta:meta])* $key:ident: $type:ty,)*) => {
        /// The keys that belong in `[workload]` itself.
        pub const SHARED_KEYS: &[&str] = &[$(stringify!($key)),*];

        /// The parser ensures that a file has exactly one of the subsections.
        #[derive(Default, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub(super) struct File {
            cart: Option<Cart>,
            registers: Option<Registers>,
            counters: Option<Counters>,
            data_types: Option<DataTypes>,
            ycsb: Option<Ycsb>,
            $($(#[$meta])* $key: $type,)*
        }

        impl Default for WorkloadSpec {
            fn default() -> Self {
                let never = Probability::default();
                let think = Latency::Exponential { min: Span::default(), mean: Span::from_ms(100) };
                Self {
                    kind: KindSpec::Cart { remove: never, blind: never },
                    clients: CLIENTS,
                    keys: KEYS,
                    buckets: 1,
                    arrivals: ArrivalSpec::Closed { think },
                    popularity: None,
                    delete: never,
                    strict: never,
                    primary: never,
                    retries: RETRIES,
                    crash: never,
                    restart_after: default_restart_after(),
                    requests: RequestMix::default(),
                    request_file: None,
                    $($key: None,)*
                }
            }
        }

        impl TryFrom<File> for WorkloadSpec {
            type Error = String;

            fn try_from(mut file: File) -> Result<Self, String> {
                let of_kind = file.take_kind()?;
                Ok(Self { $($key: file.$key,)* ..of_kind }.with_no_clients_as_no_load())
            }
        }

        impl From<WorkloadSpec> for File {
            fn from(mut spec: WorkloadSpec) -> Self {
                Self { $($key: spec.$key.take(),)* ..Self::of_kind(spec) }
            }
        }
    };
}

impl WorkloadSpec {
    /// Turns `clients = 0` into one client without visits, which preloading needs.
    fn with_no_clients_as_no_load(self) -> Self {
        if self.clients > 0 || self.file.is_some() {
            return self;
        }
        Self {
            clients: 1,
            arrivals: ArrivalSpec::Open { rate: 0.0 },
            rate_changes: None,
            ..self
        }
    }
}

const CLIENTS: u32 = 5;
const KEYS: u32 = 10;
const RETRIES: u32 = 2;

shared_keys! {
    conditional_every: Option<u32>,
    decrements: Option<Probability>,
    ledger_every: Option<Span>,
    ledger_writers: Option<u32>,
    settings_every: Option<Span>,
bucket_type: Option<String>,
    routing: Option<Routing>,
    backoff: Option<Span>,
    backoff_max: Option<Span>,
    value_bytes: Option<u32>,
    value_bytes_sigma: Option<f64>,
    rate_changes: Option<Vec<RateChange>>,
    file: Option<String>,
    warmup: Option<Span>,
    avoided_nodes: Option<Vec<u32>>,
    request_ids: Option<bool>,
    clients_max: Option<u32>,
    preload: Option<u32>,
    #[serde(default, deserialize_with = "QuorumSpec::deserialize_or_zero")]
    pr: Option<QuorumSpec>,
    #[serde(default, deserialize_with = "QuorumSpec::deserialize_or_zero")]
    pw: Option<QuorumSpec>,
    #[serde(default, deserialize_with = "QuorumSpec::deserialize_or_zero")]
    dw: Option<QuorumSpec>,
    node_confirms: Option<u8>,
    notfound_ok: Option<bool>,
    basic_quorum: Option<bool>,
}

kinds! {
    Cart as cart counts carts with {
        #[serde(default)]
        remove: Probability,
        #[serde(default)]
        blind: Probability,
    }
    Registers as registers counts keys with {
        #[serde(default = "half")]
        read: Probability,
    }
    Counters as counters counts keys with {
        #[serde(default)]
        read: Probability,
    }
    DataTypes as data_types counts keys with {
        #[serde(default)]
        of: TypeSpec,
        #[serde(default)]
        read: Probability,
        #[serde(default)]
        remove: Probability,
    }
    Ycsb as ycsb counts keys with {
        #[serde(default)]
        mix: Mix,
        #[serde(default = "count::<10>")]
        scan_max: u32,
    }
}

fn arrivals(think: Option<Latency>, rate: Option<f64>) -> Result<ArrivalSpec, String> {
    match (think, rate) {
        (Some(think), None) => Ok(ArrivalSpec::Closed { think }),
        (None, Some(rate)) => Ok(ArrivalSpec::Open { rate }),
        (None, None) => Err("neither `think` nor `rate`; allowed: one of them".into()),
        (Some(_), Some(_)) => Err("both `think` and `rate`; allowed: one of them".into()),
    }
}

fn default_restart_after() -> Latency {
    Latency::Exponential {
        min: Span::default(),
        mean: Span::from_ms(500),
    }
}

fn half() -> Probability {
    Probability::new(0.5).unwrap_or_default()
}
