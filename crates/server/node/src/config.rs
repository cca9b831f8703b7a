//! A node's TOML configuration file. Unknown keys are errors. Every error is a single line that gives the
//! file, the key, the problem and the allowed values.

mod checks;
mod core_settings;
mod environment;
mod error;
mod exposure;
mod first_ring;
pub(crate) mod founders;
mod generation;
pub(crate) mod live;
mod notation;
mod paths;
mod quorum;
mod reachability;
mod tls;
pub(crate) mod web_origin;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

pub use cartwheel_core::VALUE_BYTES_MAX;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Share;
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::Policy;
use cartwheel_core::{Config, Setting, TIME_MS, TIME_MS_OR_ZERO};
use cartwheel_riak::limits::{BODY_BYTES_MAX, HEADER_BYTES_MAX};
pub use cartwheel_tls::{ClientTls, PeerTls};
use cartwheel_toml::Mistake;
pub use error::ConfigError;
pub(crate) use error::TomlError;
pub use quorum::QuorumSetting;
use serde::{Deserialize, Serialize};
use serde_json::json;
pub use tls::{is_inline_key, is_provable};

use self::checks::{REAP_LIMIT_MS, check_range};
use self::core_settings::{CoreSetting, config_file};
use self::live::{Reloader, Source};
use crate::health::Health;
use crate::telemetry::rejections::Rejections;
use cartwheel_driver::PlantedBug;
use cartwheel_driver::peers::addresses::Addresses;
use cartwheel_driver::peers::endpoint::Endpoint;
use cartwheel_runtime::FileError;
use cartwheel_runtime::Resolver;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadPolicySetting {
    #[default]
    AllAtOnce,
    Hedged,
}

/// A peer message carrying a value and all its siblings must fit into one frame, and the store rejects larger
/// records.
const BODY_BYTES_LIMIT: u64 = 32 << 20;
/// The smallest head buffer that hyper accepts.
const HEADER_BYTES_MIN: u64 = 8_192;

config_file! {
    /// The contents of a configuration file. `docs/operate/configuration.md` describes each setting.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct ConfigFile {
        pub cluster: String,
        pub node: String,
        pub data: PathBuf,
        #[serde(default = "default_backups")]
        pub backups: PathBuf,
        pub http: SocketAddr,
        pub https: Option<SocketAddr>,
        pub pb: Option<SocketAddr>,
        pub peer: SocketAddr,
        pub advertise: Option<Endpoint>,
        #[serde(default = "number::<64, _>")]
        pub partitions: u32,
        #[serde(default = "default_n")]
        pub n: u8,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub first_homes: Vec<Vec<String>>,
        #[serde(default)]
        pub r: QuorumSetting,
        #[serde(default)]
        pub w: QuorumSetting,
        pub read_policy: Option<ReadPolicySetting>,
        pub hedge_after_ms: Option<u64> where TIME_MS_OR_ZERO,
        pub fallbacks_fill_reads: Option<bool> => fallbacks_fill_reads,
        pub request_timeout_ms: Option<u64> => request_timeout,
        pub replica_timeout_ms: Option<u64> => replica_timeout,
        pub forward_timeout_ms: Option<u64> => forward_timeout,
        pub probe_interval_ms: Option<u64> => probe_interval,
        pub hint_interval_ms: Option<u64> => hint_interval,
        pub anti_entropy_interval_ms: Option<u64> => anti_entropy_interval,
        pub gossip_interval_ms: Option<u64> => gossip_interval,
        pub swim_interval_ms: Option<u64> => swim_interval,
        pub start_wait_ms: Option<u64> => start_wait,
        pub founding_wait_ms: Option<u64> => founding_wait,
        pub stop_wait_ms: Option<u64> where TIME_MS_OR_ZERO,
        pub leave_wait_ms: Option<u64> => leave_wait,
        pub handoff_interval_ms: Option<u64> => handoff_interval,
        pub handoff_batch_max: Option<u32> => handoff_batch_max,
        pub reap_after_ms: Option<u64> => reap_after,
        pub hint_bytes_max: Option<u64> => hint_bytes_max,
        pub siblings_bytes_max: Option<u64> => siblings_bytes_max,
        pub data_type_bytes_max: Option<u64> => data_type_bytes_max,
        pub background_latency_target_ms: Option<u64> => background_latency_target,
        pub background_window_ms: Option<u64> => background_window,
        pub background_rate_min: Option<u32> => background_rate_min,
        pub background_rate_max: Option<u32> => background_rate_max,
        pub background_pause_factor: Option<u32> => background_pause_factor,
        pub past_entries_max: Option<u32> => past_entries_max,
        pub suspect_after: Option<u32> => suspect_after,
        pub requests_max: Option<u32> => requests_max,
        pub storage_wait_max_ms: Option<u64> => storage_wait_max,
        pub tombstone_retention_ms: Option<u64> => tombstone_retention,
        #[serde(default = "number::<10_000, _>")]
        pub connections_max: u32 where 1..=1 << 20,
        #[serde(default = "number::<{ HEADER_BYTES_MAX as u32 }, _>")]
        pub header_bytes_max: u32 where HEADER_BYTES_MIN..=1 << 20,
        #[serde(default = "number::<60_000, _>")]
        pub header_timeout_ms: u64 where TIME_MS,
        #[serde(default = "number::<30_000, _>")]
        pub body_timeout_ms: u64 where TIME_MS,
        #[serde(default = "number::<{ BODY_BYTES_MAX as u32 }, _>")]
        pub body_bytes_max: u32 where 1..=BODY_BYTES_LIMIT,
        #[serde(default = "number::<{ 256 << 20 }, _>")]
        pub bodies_bytes_max: u32 where 1..=1 << 31,
        #[serde(default = "number::<10_000, _>")]
        pub peer_queue_max: u32 where 1..=1 << 24,
        #[serde(default = "number::<{ 64 << 20 }, _>")]
        pub disk_reserve_bytes: u64,
        #[serde(default = "number::<86_400_000, _>")]
        pub scrub_interval_ms: u64 where 0..=REAP_LIMIT_MS,
        #[serde(default = "number::<{ 16 << 20 }, _>")]
        pub scrub_bytes_per_second: u64 where 1 << 10..=1 << 40,
        pub flight_bytes_max: Option<u64>,
        #[serde(default)]
        pub flight_values: FlightValues,
        #[serde(default)]
        pub log: LogFormat,
        pub log_level: Option<LogLevel>,
        #[serde(default = "number::<200, _>")]
        pub slow_request_ms: u64 where TIME_MS_OR_ZERO,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub riak_defaults: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub insecure: bool,
        pub security: Option<PathBuf>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub web_origins: Vec<String>,
        pub tls: Option<PeerTls>,
        pub client_tls: Option<ClientTls>,
        #[serde(rename = "member")]
        pub members: Vec<Member>,
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    pub name: String,
    pub peer: Endpoint,
    pub weight: Option<u16>,
    pub zone: Option<String>,
}

impl Member {
    pub fn new(name: String, peer: impl Into<Endpoint>) -> Self {
        Self {
            name,
            peer: peer.into(),
            weight: None,
            zone: None,
        }
    }

    pub(crate) fn id(&self) -> NodeId {
        NodeId::from_name(&self.name)
    }

    fn share(&self) -> Share {
        Share {
            weight: self.weight.unwrap_or(1),
            zone: self.zone.clone().unwrap_or_default(),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    #[default]
    Text,
    Json,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogLevel {
    Error,
    Warn,
    #[default]
    Info,
    Debug,
    Trace,
}

impl From<LogLevel> for tracing::Level {
    fn from(level: LogLevel) -> Self {
        match level {
            LogLevel::Error => Self::ERROR,
            LogLevel::Warn => Self::WARN,
            LogLevel::Info => Self::INFO,
            LogLevel::Debug => Self::DEBUG,
            LogLevel::Trace => Self::TRACE,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FlightValues {
    /// No inputs are recorded, only summaries.
    #[default]
    None,
    Whole,
    /// The value's length and a hash, in place of its content.
    Hashes,
}

fn default_backups() -> PathBuf {
    PathBuf::from("backups")
}

fn default_n() -> u8 {
    3
}

/// Returns `DEFAULT`. Serde takes a default only as the path of a function.
fn number<const DEFAULT: u32, T: From<u32>>() -> T {
    DEFAULT.into()
}

/// A validated configuration, and the core's settings that follow from it.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The configuration, with paths relative to the process's working directory.
    pub file: ConfigFile,
    pub core: Config,
    /// Shared between clones, so that these counters are not reset when a process restarts its node.
    pub(crate) storage_failures: Arc<AtomicU64>,
    pub(crate) damaged_files: Arc<AtomicU64>,
    pub(crate) rejections: Arc<Rejections>,
    pub health: Health,
    pub reloader: Reloader,
    /// The commit that the binary was built from, for the metrics.
    pub commit: Option<&'static str>,
    /// Whether the node has already run in this process, so that its file may have changed since it was read.
    pub(crate) has_run: bool,
    /// For tests only.
    pub planted_bug: Option<PlantedBug>,
    /// For tests only.
    pub resolver: Resolver,
}

pub type SettingsError = FileError<ConfigError>;

impl Settings {
    /// Reads and validates a configuration file. The error describes the first problem in one line.
    pub fn load(path: &Path) -> Result<Self, SettingsError> {
        Self::load_with(path, [])
    }

    /// Reads a configuration file, and applies overrides from `environment`: `CARTWHEEL_SET_HTTP` overrides
    /// `http`, and `CARTWHEEL_SET_TLS__CA` overrides `ca` in the `tls` table. Errors state whether the
    /// problem is in the file or in the environment.
    pub fn load_with(
        path: &Path,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, SettingsError> {
        let fail = |mut error| {
            // Move the line number out of the inner error, so that the message does not show it twice.
            let line = match &mut error {
                ConfigError::Toml(error) | ConfigError::Unquoted { error, .. } => error.line.take(),
                _ => None,
            };
            FileError::Invalid {
                path: path.to_owned(),
                line,
                error: Box::new(error),
            }
        };

        let text = cartwheel_toml::file::read_to_string(path).map_err(|error| FileError::Unreadable {
            path: path.to_owned(),
            error,
        })?;
        let environment: Vec<_> = environment.into_iter().collect();
        let file = environment::parse_with(&text, environment.clone()).map_err(fail)?;
        let mut settings = Self::new(file.resolve(path.parent().unwrap_or(Path::new("")))).map_err(fail)?;
        settings.reloader.source = Some(Source {
            path: path.to_owned(),
            environment: environment.into(),
        });
        Ok(settings)
    }

    /// Validates `file`. Errors give the key, the problem and the allowed values.
    pub fn new(file: ConfigFile) -> Result<Self, ConfigError> {
        file.check()?;
        let ring = file.first_ring()?;
        let core = file.core(ring)?;
        core.validate()?;

        Ok(Self {
            reloader: Reloader::new(&file, &core),
            file,
            core,
            storage_failures: Arc::default(),
            damaged_files: Arc::default(),
            rejections: Arc::default(),
            health: Health::default(),
            commit: None,
            has_run: false,
            planted_bug: None,
            resolver: Resolver::default(),
        })
    }

    /// Returns the configuration with defaults filled in for all omitted settings, except for
    /// `flight_bytes_max`, whose default depends on the disk size.
    pub fn with_defaults(&self) -> ConfigFile {
        self.file.with_defaults(&self.core)
    }

    /// Returns how long the node goes on serving after it is told to stop.
    pub fn stop_wait(&self) -> Duration {
        Duration::from_millis(self.file.stop_wait_ms.unwrap_or(0))
    }
}

impl ConfigFile {
    /// Creates a configuration with the given settings, and defaults for all others.
    pub fn new(
        cluster: String,
        node: String,
        http: SocketAddr,
        peer: SocketAddr,
        members: Vec<Member>,
    ) -> Self {
        let required =
            json!({ "cluster": "", "node": "", "data": "data", "http": http, "peer": peer, "member": [] });
        let file: Self = serde_json::from_value(required).expect("all other settings have a default");
        Self {
            cluster,
            node,
            members,
            ..file
        }
    }

    fn with_defaults(&self, core: &Config) -> Self {
        let mut file = self.clone();
        file.read_policy.get_or_insert_default();
        file.hedge_after_ms.get_or_insert(0);
        file.stop_wait_ms.get_or_insert(0);
        file.log_level.get_or_insert_default();
        file.copy_from(core);
        file
    }

    /// Describes the settings that are fixed when a cluster is bootstrapped.
    pub(crate) fn shape_text(&self) -> String {
        format!("{} partitions, n = {}", self.partitions, self.n)
    }

    /// Returns `true` if the configuration lists this node as a member. Otherwise, the node has to join.
    pub fn is_founder(&self) -> bool {
        self.own_entry().is_some()
    }

    fn own_entry(&self) -> Option<&Member> {
        self.members.iter().find(|member| member.name == self.node)
    }

    /// Returns the addresses at which other nodes and clients reach this node.
    pub(crate) fn addresses(&self) -> Result<Addresses, ConfigError> {
        let peer = match (&self.advertise, self.own_entry()) {
            (Some(advertise), _) => advertise.clone(),
            (None, Some(member)) => member.peer.clone(),
            (None, None) => self.peer.into(),
        };
        if peer.ip().is_some_and(|ip| ip.is_unspecified()) {
            return Err(ConfigError::Unreachable { peer });
        }

        let public_address = |address: SocketAddr| {
            if address.ip().is_unspecified() {
                peer.with_port(address.port())
            } else {
                address.into()
            }
        };
        let http = Some(public_address(self.http));
        let https = self.https.map(public_address);
        Ok(Addresses { peer, http, https })
    }

    /// Returns room for two values of the maximum size. The upper bound exists because partitioned nodes may
    /// each accept this much, and all of it must later fit into one record.
    fn bytes_of_two_siblings(&self) -> u64 {
        (2 * u64::from(self.body_bytes_max)).min(48 << 20)
    }

    /// Returns the core's settings: its production defaults, overridden by whatever the file sets.
    fn core(&self, ring: Ring) -> Result<Config, ConfigError> {
        let mut core = Config::new(NodeId::from_name(&self.node), ring);
        core.founders = self.members.iter().map(Member::id).collect();
        core.shares = self
            .members
            .iter()
            .map(|member| (member.id(), member.share()))
            .collect::<BTreeMap<_, _>>();
        core.contact = self.addresses()?.contact(&self.node);
        core.n = self.n;
        core.r = self.r.0;
        core.w = self.w.0;
        if self.riak_defaults {
            core.policy = Policy::OneValue;
        }

        if let Some(ms) = self.request_timeout_ms {
            core.set_request_timeout(Duration::from_millis(ms));
        }
        core.siblings_bytes_max = core.siblings_bytes_max.max(Some(self.bytes_of_two_siblings()));

        self.copy_to(&mut core);

        if self.read_policy == Some(ReadPolicySetting::Hedged) {
            let after = self
                .hedge_after_ms
                .filter(|ms| *ms > 0)
                .map(Duration::from_millis);
            core.read_policy = ReadPolicy::Hedged { after };
        }
        Ok(core)
    }
}

fn parse(text: &str) -> Result<ConfigFile, ConfigError> {
    notation::parse(text).map_err(|mistake| match mistake {
        Mistake::Syntax { line, message } => syntax_error(text, line, message),
        Mistake::Value { path, mut message } => {
            // A line at the end of a file belongs to its last table.
            if path.contains(['.', '[']) && message.starts_with("unknown field") {
                message += "; a setting of the node must be above the first table";
            }
            TomlError::at_key(text, path, message).into()
        }
    })
}

/// Creates a syntax error such as `line 3: http: invalid float`. The parser does not report the key, so it is
/// extracted from the line.
fn syntax_error(text: &str, line: usize, message: String) -> ConfigError {
    let (key, value) = text
        .lines()
        .nth(line - 1)
        .unwrap_or_default()
        .split_once('=')
        .unwrap_or_default();
    let key = key.trim();
    let value = value.split('#').next().unwrap_or_default().trim();
    let error = TomlError {
        line: Some(line),
        key: key.to_owned(),
        message,
    };

    let is_bare_text = !value.is_empty() && !value.contains(['"', '\'', '[', ']', '{', '}', '=']);
    let quoted = format!("{key} = {}", toml::Value::from(value));
    if is_bare_text && !key.contains("password") && is_fixed_by(text, line, &quoted) {
        ConfigError::Unquoted {
            error,
            value: value.to_owned(),
        }
    } else {
        error.into()
    }
}

/// Returns whether replacing line `number` with `replacement` would fix the error on that line.
fn is_fixed_by(text: &str, number: usize, replacement: &str) -> bool {
    let mut lines: Vec<&str> = text.lines().collect();
    lines[number - 1] = replacement;
    let key = replacement.split(' ').next().unwrap_or_default();
    match notation::parse(&lines.join("\n")) {
        Ok(_) => true,
        Err(Mistake::Value { path, .. }) => path.rsplit('.').next() != Some(key),
        // Another syntax error, possibly on the same line, kept the parser from checking types.
        Err(Mistake::Syntax { line, .. }) => line != number,
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Quorum;

    use super::*;

    const GOOD: &str = r#"
        cluster = "shop"
        node = "n1"
        data = "data"
        http = "127.0.0.1:8098"
        peer = "127.0.0.1:8099"
        n = 1
        w = "all"
        r = 1
        [[member]]
        name = "n1"
        peer = "127.0.0.1:8099"
    "#;

    fn error_of(text: &str) -> String {
        match parse(text).and_then(Settings::new) {
            Ok(settings) => panic!("accepted: {settings:?}"),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_valid_file_survives_a_round_trip() {
        let settings = parse(GOOD).and_then(Settings::new).expect("valid");
        assert_eq!(
            (settings.core.w, settings.core.r),
            (Quorum::All, Quorum::Count(1))
        );
        assert_eq!(settings.core.ring.members(), [NodeId::from_name("n1")]);
        let written = toml::to_string(&settings.file).expect("serializable");
        assert_eq!(
            parse(&written),
            Ok(settings.file),
            "`serve` can read what `dev` writes"
        );
    }

    #[test]
    fn explicit_defaults_are_equivalent_to_omitted_settings() {
        let settings = parse(GOOD).and_then(Settings::new).expect("valid");
        let written = toml::to_string(&settings.with_defaults()).expect("serializable");
        let page = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/operate/configuration.md"
        );
        let page = std::fs::read_to_string(page).expect("the page about the configuration");
        for key in settings_in(&page).filter(|key| key.ends_with("_ms") || key.ends_with("_max")) {
            assert!(
                key == "flight_bytes_max" || written.contains(&format!("{key} = ")),
                "{key} is missing"
            );
        }
        let again = parse(&written).and_then(Settings::new).expect("valid");
        assert_eq!(format!("{:?}", again.core), format!("{:?}", settings.core));
    }

    /// Returns the names of the settings in the last TOML example of a page.
    fn settings_in(page: &str) -> impl Iterator<Item = &str> {
        let example = page
            .split("```toml\n")
            .last()
            .and_then(|rest| rest.split("```").next());
        let lines = example.expect("an example").lines();
        lines.filter_map(|line| Some(line.trim_start_matches("# ").split_once(" = ")?.0))
    }

    #[test]
    fn a_node_outside_the_list_of_members_is_a_new_node() {
        let text = GOOD
            .replace("node = \"n1\"", "node = \"n9\"")
            .replace("8098", "9098");
        let text = text.replacen("8099", "9099", 1).replace("n = 1", "n = 3");
        let settings = parse(&text).and_then(Settings::new).expect("valid");
        assert!(!settings.file.is_founder());
        assert_eq!(
            settings.core.contact.address,
            "peer=127.0.0.1:9099,http=127.0.0.1:9098"
        );
        assert_eq!(settings.core.founders, [NodeId::from_name("n1")]);
    }

    #[test]
    fn the_ring_depends_on_the_weights_of_the_members() {
        let text = format!(
            "{GOOD}\nweight = 3\nzone = \"east\"\n[[member]]\nname = \"n2\"\npeer = \"127.0.0.1:1\"\n\
             zone = \"west\""
        );
        let settings = parse(&text).and_then(Settings::new).expect("valid");
        let owns = |name| {
            let owners = settings.core.ring.owners().iter();
            owners.filter(|owner| **owner == NodeId::from_name(name)).count()
        };
        assert_eq!((owns("n1"), owns("n2")), (48, 16));
        assert_eq!(settings.core.shares[&NodeId::from_name("n2")].zone, "west");
        let written = toml::to_string(&settings.file).expect("serializable");
        assert_eq!(parse(&written), Ok(settings.file));
    }

    #[test]
    fn paths_are_relative_to_the_file() {
        let text = GOOD.replace(
            "n = 1",
            "https = \"127.0.0.1:8443\"\nsecurity = \"users.toml\"\nn = 1",
        ) + "[tls]\nca = \"../ca.pem\"\ncertificate = \"n1.pem\"\nkey = \"/keys/n1.key\"\n"
            + "[client_tls]\ncertificate = \"n1.pem\"\nkey = \"n1.key\"\nclient_ca = \"ca.pem\"";
        let file = parse(&text).expect("valid");
        let resolved = file.clone().resolve(Path::new("/etc/n1"));
        assert_eq!(
            resolved.security.as_deref(),
            Some(Path::new("/etc/n1/users.toml"))
        );
        let tls = resolved.tls.as_ref().expect("TLS is configured");
        assert_eq!(
            [&tls.ca, &tls.key],
            [Path::new("/etc/n1/../ca.pem"), Path::new("/keys/n1.key")]
        );
        let client_tls = resolved.client_tls.as_ref().expect("TLS is configured");
        assert_eq!(client_tls.client_ca.as_deref(), Some(Path::new("/etc/n1/ca.pem")));
        assert_eq!(resolved.relative_to(Path::new("/etc/n1")), file);
        assert_eq!(parse(&toml::to_string(&file).expect("serializable")), Ok(file));
    }

    #[test]
    fn zero_disables_and_a_missing_value_keeps_the_default() {
        let with = |line: &str| {
            let text = GOOD.replace("n = 1", &format!("{line}\nn = 1"));
            let core = parse(&text).and_then(Settings::new).expect("valid").core;
            (core.reap_after, core.background_latency_target)
        };
        let reap = Some(Duration::from_secs(10));
        let target = Some(Duration::from_millis(50));
        assert_eq!(with("reap_after_ms = 0"), (None, target));
        assert_eq!(
            with("reap_after_ms = 20000"),
            (Some(Duration::from_secs(20)), target)
        );
        assert_eq!(
            with("request_timeout_ms = 20000"),
            (Some(Duration::from_secs(20)), target)
        );
        assert_eq!(with("background_latency_target_ms = 0"), (reap, None));
        assert_eq!(with(""), (reap, target));
    }

    #[test]
    fn deletes_are_retained_for_a_week_whatever_the_delay_of_reaping() {
        let settings = parse(&format!("reap_after_ms = 10000{GOOD}")).and_then(Settings::new);
        let retention = settings.expect("valid").core.tombstone_retention;
        assert_eq!(retention, Some(Duration::from_hours(7 * 24)));
    }

    #[test]
    fn the_wait_for_the_disk_follows_the_request_timeout_unless_it_is_set() {
        let with = |line: &str| {
            parse(&format!("{line}{GOOD}"))
                .and_then(Settings::new)
                .expect("valid")
                .core
        };
        let default = with("").storage_wait_max.expect("a limit");
        assert_eq!(
            with("request_timeout_ms = 10000").storage_wait_max,
            Some(default * 2)
        );
        assert_eq!(
            with("storage_wait_max_ms = 70").storage_wait_max,
            Some(Duration::from_millis(70))
        );
        assert_eq!(with("storage_wait_max_ms = 0").storage_wait_max, None);
    }

    #[test]
    fn fallbacks_fill_reads_unless_that_is_turned_off() {
        let with = |line: &str| {
            parse(&format!("{line}{GOOD}"))
                .and_then(Settings::new)
                .expect("valid")
                .core
        };
        assert!(with("").fallbacks_fill_reads);
        assert!(!with("fallbacks_fill_reads = false").fallbacks_fill_reads);
    }

    fn assert_refused(cases: &[(String, &str)]) {
        for (text, expected) in cases {
            let why = error_of(text);
            assert!(why.contains(*expected), "{why:?} should say {expected:?}");
            assert_eq!(why.lines().count(), 1, "{why:?}");
        }
    }

    #[test]
    fn tls_settings_and_request_limits_are_checked() {
        assert_refused(&[
            (
                GOOD.replace("n = 1", "https = \"127.0.0.1:8443\"\nn = 1"),
                "https: needs a [client_tls] with certificate and key",
            ),
            (
                format!("{GOOD}\n[client_tls]\ncertificate = \"a\"\nkey = \"b\""),
                "client_tls: no listener uses it; set https or pb",
            ),
            (
                format!("{GOOD}\n[tls]\nca = \"a\"\ncertificate = \"b\"\nkey = \"c\"")
                    .replace("\"n1\"", "\"n 1\""),
                "member.name: a certificate cannot name \"n 1\"; [tls] requires DNS names",
            ),
            (
                format!("{GOOD}\n[tls]\nca = \"a\"\nkey = \"c\""),
                "missing field `certificate`",
            ),
            (
                GOOD.replace("n = 1", "header_bytes_max = 100\nn = 1"),
                "header_bytes_max: 100 is not allowed; expected 8192..=1048576",
            ),
            (
                GOOD.replace("n = 1", "bodies_bytes_max = 1000\nn = 1"),
                "bodies_bytes_max: 1000 is not allowed; expected 8388608 (body_bytes_max)..=",
            ),
        ]);
    }

    #[test]
    fn every_error_is_one_line_with_the_key_and_the_allowed_values() {
        let cases = [
            (
                GOOD.replace("w = \"all\"", "ww = 1"),
                "ww: unknown field `ww`, expected one of `cluster`, `node`",
            ),
            (
                GOOD.replace("w = \"all\"", "w = \"some\""),
                "w: invalid value: string \"some\", expected an integer",
            ),
            (
                GOOD.replace("n = 1", "n = 300"),
                "n: invalid value: integer `300`, expected u8",
            ),
            (GOOD.replace("n = 1", "n = 2"), "n = 2: must be in 1..=1"),
            (
                GOOD.replace("n = 1", "reap_after_ms = 5\nn = 1"),
                "reap_after_ms: 5 is not allowed; expected 0 (never)",
            ),
            (
                GOOD.replace("n = 1", "background_rate_min = 9\nbackground_rate_max = 8\nn = 1"),
                "background_rate_min = 9: must be in 1..=8 (background_rate_max)",
            ),
            (
                GOOD.replace("n = 1", "background_rate_max = 0\nn = 1"),
                "background_rate_max: 0 is not allowed; expected 1..=",
            ),
            (
                GOOD.replace("n = 1", "swim_interval_ms = 9\nn = 1"),
                "swim_interval_ms: 9 is not allowed; expected 10..=",
            ),
            (
                format!("{GOOD}\nweight = 0"),
                "member.weight: 0 is not allowed; expected 1..=65535",
            ),
            (GOOD.replace("data = \"data\"", ""), "missing field `data`"),
            (
                GOOD.replace("n = 1", "partitions = 100\nn = 1"),
                "partitions: 100; must be a power of two from 8 to 65536",
            ),
            (
                GOOD.replace("n = 1", "body_bytes_max = 0\nn = 1"),
                "body_bytes_max: 0 is not allowed; expected 1..=",
            ),
            (
                GOOD.replace("r = 1", "r = 2"),
                "r: 2 is not allowed; expected 1..=1 (n), one, quorum, all",
            ),
            (
                GOOD.replace("r = 1", "hint_interval_ms = 0"),
                "hint_interval_ms: 0 is not allowed; expected 1..=",
            ),
            (
                format!("{GOOD}\n[[member]]\nname = \"n1\"\npeer = \"127.0.0.1:1\""),
                "member.name: \"n1\" is listed twice",
            ),
        ];
        assert_refused(&cases);
    }

    #[test]
    fn an_unusable_address_is_refused_with_its_key() {
        let cases = [
            (
                GOOD.replace("n = 1", "pb = \"127.0.0.1:8098\"\nn = 1"),
                "pb: 127.0.0.1:8098 is already used by http; choose another address",
            ),
            (
                GOOD.replace("node = \"n1\"", "node = \"n9\""),
                "peer: 127.0.0.1:8099 belongs to member \"n1\"",
            ),
            (
                GOOD.replace("n = 1", "advertise = \"10.0.0.1:8099\"\nn = 1"),
                "advertise: 10.0.0.1:8099 is not the address that members use for this node; use \
                 127.0.0.1:8099",
            ),
            (
                GOOD.replace("node = \"n1\"", "node = \"n9\"").replace(
                    "peer = \"127.0.0.1:8099\"\n        n",
                    "peer = \"0.0.0.0:1\"\n        n",
                ),
                "peer: 0.0.0.0:1 is not an address that other nodes can reach; set advertise",
            ),
            (
                GOOD.replace("8098", "port"),
                "http: cannot listen on \"127.0.0.1:port\"",
            ),
        ];
        assert_refused(&cases);
    }

    #[test]
    fn quotes_are_suggested_only_where_they_help() {
        let hint = |line: &str| {
            let error = error_of(&GOOD.replace("data = \"data\"", line));
            error
                .split_once("; strings need quotes: ")
                .map(|(_, hint)| hint.to_owned())
        };
        assert_eq!(hint("data = C:\\data").as_deref(), Some("data = 'C:\\data'"));
        assert_eq!(hint("data = \"data\"\npartitions = 64,"), None);
        assert_eq!(
            hint("data = \"data\"\nheader_bytes_max = 64 KiB").as_deref(),
            Some("header_bytes_max = \"64 KiB\"")
        );
        assert_eq!(hint("data = \"data\"\npartitions = 64\npartitions = 64"), None);
    }

    #[test]
    fn a_syntax_error_reports_the_line_and_the_key() {
        let cases = [
            (GOOD.replace("n = 1", "n = = 1"), "line 7: n: "),
            (
                GOOD.replace("\"127.0.0.1:8098\"", "127.0.0.1:8098 # for clients"),
                "; strings need quotes: http = \"127.0.0.1:8098\"",
            ),
            (
                GOOD.replace("\"127.0.0.1:8098\"", "127.0.0.1:8098"),
                "line 5: http: ",
            ),
            (GOOD.replace("\"data\"", "\"data"), "line 4: data: "),
            (
                GOOD.replace("w = \"all\"", "w = \"all\"\nw = \"one\""),
                "line 9: w: duplicate key",
            ),
            (GOOD.replace("n = 1", "n = 1\nn = 2"), "line 8: n: duplicate key"),
            (GOOD.replace("[[member]]", "[[member]"), "line 10: "),
        ];
        assert_refused(&cases);
    }
}
