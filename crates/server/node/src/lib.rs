//! The production node, which runs the sans-IO core on Tokio.
//!
//! A single task, the server task (`server`), owns the core's `Node`. It receives all inputs through
//! channels, which are bounded unless the core limits their messages itself:
//!
//! - client requests, from the HTTP and protocol buffers connections (`http`, `pb`),
//! - peer messages, from the incoming peer connections (`peers::listener`),
//! - storage completions, from the store's threads.
//!
//! It routes the node's outputs to the store, the outgoing peer queues (`peers::outgoing`) and the waiting
//! clients. The flight recorder also receives the node's inputs (`server::flight`), but never delays the
//! server task.

mod admin;
mod clients;
mod config;
mod connection_limiter;
mod error;
#[doc(hidden)]
pub mod fuzzing;
mod health;
mod http;
mod lifecycle;
mod metrics;
mod pb;
mod peers;
mod planted_bugs;
mod runtime;
mod security;
mod server;
mod sync;
mod tls;

pub use admin::backups;
pub use admin::capacity;
pub use admin::cluster::{
    AcceptedLoss, AdminAnswer, AdminError, BalanceReport, CancelRequest, ChangeKind, ChangeReport,
    ClusterReport, CommitRequest, MemberReport, MoveReport, PlanReport, RaiseRequest, RingReport,
    TransferReport,
};
pub use admin::data;
pub use admin::disk::{DiskReport, RoundReport, Rounds};
pub use admin::health::MemberHealth;
pub use admin::replicas::{ObjectReport, ReplicaReport, ReplicaState, VersionReport};
pub use admin::report::{
    BackgroundReport, BackupReport, BackupRequest, HintReport, NodeInfo, PartitionReport, PeerReport, Report,
};
pub use admin::types::{TypeReport, TypeRequest};
pub use cartwheel_store::{LOG_FILTER, Novelty, create_private_directory, raise_open_file_limit};
pub use clients::ignored_props::describe_ignored_props;
pub use config::endpoint::Endpoint;
pub use config::{
    ClientTls, ConfigError, ConfigFile, FlightValues, LogFormat, Member, PeerTls, QuorumSetting,
    ReadPolicySetting, Settings, SettingsError, is_provable,
};
pub use error::FileError;
pub use health::{CheckReport, CheckState, HealthReport};
pub use lifecycle::degraded;
pub use lifecycle::restore::{
    RestoreError, RestoreTarget, preview_read_back, read_back, restore, restore_as_empty,
};
pub use lifecycle::start::{RunError, RunningNode, StartError, check_files, rebuild, set_aside, start};
pub use metrics::MemoryReport;
pub use metrics::counters::Counters;
pub use metrics::rejections::RejectionReport;
pub use metrics::slow_requests::{SlowReport, SlowRequest, WaitReport};
pub use peers::clocks::ClockReport;
#[doc(hidden)]
pub use planted_bugs::PlantedBug;
pub use security::{
    Grant, GrantReport, PasswordHash, Role, RoleReport, SecurityFileError, SecurityReport, SecurityRequest,
    SourceReport, hash_password,
};
pub use server::flight::FlightReport;
pub use tls::{ByteStream, CallerTls, CertificateReport, Stream, TlsFileError};
