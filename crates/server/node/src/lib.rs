//! The production node: the client ports, security, operators' reports, configuration and startup around
//! `cartwheel-driver`, which runs the sans-IO core on Tokio.

mod admin;
mod clients;
mod config;
mod error;
pub mod fuzzing;
mod health;
mod http;
mod lifecycle;
mod metrics;
mod pb;
mod security;
mod server;
mod surveys;
mod telemetry;

pub use admin::backups;
pub use admin::capacity;
pub use admin::cluster::{
    AcceptedLoss, AdminAnswer, Applied, BalanceReport, CancelRequest, ChangeKind, ChangeReport,
    ClusterReport, CommitRequest, ForcedStart, Liveness, MemberReport, MemberState, MoveReport, PlanReport,
    RaiseRequest, RingPhase, RingReport, TransferReport,
};
pub use admin::data;
pub use admin::disk::{DiskReport, RoundReport, Rounds};
pub use admin::error::{AdminError, AdminErrorKind};
pub use admin::health::{KnownHealth, MemberHealth, MemberNotes};
pub use admin::notes;
pub use admin::replicas::{ObjectReport, ReplicaReport, ReplicaState, VersionReport};
pub use admin::report::FlightReport;
pub use admin::report::{BackgroundReport, HintReport, NodeInfo, PartitionReport, PeerReport, Report};
pub use admin::top;
pub use admin::types::{TypeReport, TypeRequest};
pub use admin::waits;
pub use cartwheel_driver::PlantedBug;
pub use cartwheel_driver::RunError;
pub use cartwheel_driver::peers::clock_offset::ClockReport;
pub use cartwheel_driver::peers::endpoint::Endpoint;
pub use cartwheel_riak::props::ignored::describe_ignored_props;
pub use cartwheel_runtime::FileError;
pub use cartwheel_runtime::Resolver;
pub use cartwheel_runtime::tasks::Crash;
pub use cartwheel_store::{LOG_FILTER, Novelty, create_private_directory, raise_open_file_limit};
pub use cartwheel_tls::{
    Authorities, ByteStream, CERTIFICATE_WARNING_DAYS, CallerIdentity, CallerTls, CertificateId,
    CertificateReport, Revocation, Stream, TlsFileError, crypto_provider, hosts_of, tls_cause,
};
pub use cartwheel_toml::file as bounded_file;
pub use config::live::{LiveSettings, ReloadReport, Reloader};
pub use config::{
    ClientTls, ConfigError, ConfigFile, FlightValues, LogFormat, LogLevel, Member, PeerTls, QuorumSetting,
    ReadPolicySetting, Settings, SettingsError, is_inline_key, is_provable,
};
pub use health::{CheckReport, CheckState, Health, HealthReport, Phase};
pub use http::simulated;
pub use lifecycle::check::check;
pub use lifecycle::restore::{
    RestoreError, RestoreTarget, RestoredAccess, preview_read_back, read_back, restore, restore_as_empty,
};
pub use lifecycle::running::RunningNode;
pub use lifecycle::serve::{ServeError, block_on, serve};
pub use lifecycle::start::start;
pub use lifecycle::start_error::StartError;
pub use security::{
    DEV_CLUSTER, Grant, GrantReport, PROGRAM_HEADER, PasswordHash, Role, RoleReport, SecurityChange,
    SecurityCopy, SecurityFileError, SecurityReport, SecurityRequest, SourceReport, hash_password,
    is_empty_password,
};
pub use telemetry::counters::Counters;
pub use telemetry::machine::MemoryReport;
pub use telemetry::panics::log_panics;
pub use telemetry::rejections::RejectionReport;
