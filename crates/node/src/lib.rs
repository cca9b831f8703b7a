//! Runs the production node: tokio carries out what the core decides.
//!
//! One task, the server task (`server`), owns the core's `Node`. It receives all inputs through bounded channels:
//!
//! - requests of clients, from the HTTP and protocol buffers connections (`http`, `pb`),
//! - messages of peers, from the incoming peer connections (`peer_listener`),
//! - completions, from the threads of the store.
//!
//! It sends the node's outputs to the store, to the queues of the outgoing peer connections (`peers`, `peer`), and to
//! the waiting clients. The only other state that tasks share is the list of nodes that the cluster knows. The flight
//! recorder also receives the node's inputs (`flight`), and never delays the server task.

mod callers;
mod client_api;
mod client_connection;
mod client_port;
mod clocks;
mod cluster;
mod config;
mod connection_limiter;
mod contact;
mod counters;
mod current_n;
pub mod data;
pub mod degraded;
mod disk;
mod endpoint;
mod events;
mod flight;
mod frame;
#[doc(hidden)]
pub mod fuzzing;
mod generation;
mod half_closed;
mod handshake;
mod http;
mod ignored_props;
mod inquiry;
mod linger;
mod listing;
mod metrics;
mod pb;
mod peer;
mod peer_listener;
mod peers;
mod planted_bugs;
mod printable;
mod rejections;
mod reload;
mod replicas;
mod report;
mod restore;
mod roster;
mod runtime;
mod saved_cluster;
mod security;
mod server;
mod slow_requests;
mod start;
mod status_page;
mod stop;
mod tls;
mod types;
mod web_origin;
mod write_timeout;

pub use cartwheel_store::{Novelty, VerifiedBackup, create_private_directory};
pub use clocks::ClockReport;
pub use cluster::{
    AdminAnswer, AdminError, BalanceReport, CancelRequest, ChangeKind, ChangeReport, ClusterReport,
    CommitRequest, MemberReport, MoveReport, PlanReport, RaiseRequest, RingReport, TransferReport,
};
pub use config::{
    ClientTls, ConfigFile, FlightValues, LogFormat, Member, PeerTls, QuorumSetting, ReadPolicySetting,
    Settings, SettingsError, is_provable,
};
pub use counters::Counters;
pub use disk::{DiskReport, RoundReport, Rounds};
pub use endpoint::Endpoint;
pub use flight::FlightReport;
pub use metrics::MemoryReport;
#[doc(hidden)]
pub use planted_bugs::PlantedBug;
pub use rejections::RejectionReport;
pub use replicas::{ObjectReport, ReplicaReport, ReplicaState, VersionReport};
pub use report::{
    BackgroundReport, BackupReport, BackupRequest, HintReport, NodeInfo, PartitionReport, PeerReport, Report,
};
pub use restore::{RestoreTarget, read_back, restore, verify_backup};
pub use security::{
    Grant, GrantReport, PasswordHash, Role, RoleReport, SecurityReport, SecurityRequest, SourceReport,
    hash_password,
};
pub use slow_requests::{SlowReport, SlowRequest, WaitReport};
pub use start::{RunError, RunningNode, StartError, check_files, rebuild, set_aside, start};
pub use tls::{ByteStream, CallerTls, CertificateReport, Stream};
pub use types::{TypeReport, TypeRequest};
