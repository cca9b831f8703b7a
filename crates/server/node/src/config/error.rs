//! The errors in a node's configuration.

use std::fmt;
use std::net::SocketAddr;

use cartwheel_core::ring::RingError;
use cartwheel_wire::limits::NAME_BYTES_MAX;

use super::checks::{FLIGHT_BYTES_MAX, FLIGHT_BYTES_MIN, REAP_LIMIT_MS};
use super::environment::PREFIX;
use super::first_ring::FirstHomesError;
use super::web_origin::InvalidOrigin;
use cartwheel_driver::peers::endpoint::Endpoint;

/// An invalid configuration. Each message is one line that gives the key, the problem and the allowed values.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error(transparent)]
    Toml(#[from] TomlError),
    #[error("{error}; strings need quotes: {} = {}", error.key, toml::Value::from(value.as_str()))]
    Unquoted { error: TomlError, value: String },
    /// An error caused by an environment variable. `name` excludes the prefix.
    #[error("{PREFIX}{name}={:?} (environment): {error}", unless_secret(name, value))]
    Variable {
        name: String,
        value: String,
        error: Box<Self>,
    },
    #[error("{key} is not a table")]
    NotATable { key: String },

    #[error("{key}: must not be empty")]
    EmptyName { key: &'static str },
    #[error("{key}: {bytes} bytes is too long; the limit is {NAME_BYTES_MAX}")]
    NameTooLong { key: &'static str, bytes: usize },
    #[error("member: none is listed; list the founding members or, for a joining node, a running member")]
    NoMembers,
    #[error("member.name: {name:?} is listed twice; names must be unique")]
    DuplicateName { name: String },

    #[error("{key}: {address} is already used by {other}; choose another address")]
    ListenerConflict {
        key: &'static str,
        address: SocketAddr,
        other: &'static str,
    },
    #[error("member.peer: {address} is listed twice; each node needs its own address")]
    DuplicateAddress { address: Endpoint },
    #[error(
        "advertise: {advertise} is not the address that members use for this node; use {listed} (its \
         member.peer)"
    )]
    WrongAdvertise { advertise: Endpoint, listed: Endpoint },
    #[error(
        "peer: {peer} is not the address that members use for this node; use port {listed_port}, or \
         set advertise"
    )]
    WrongPeerPort { peer: SocketAddr, listed_port: u16 },
    #[error("peer: {address} belongs to member {member:?}; {node:?} is not a member and needs its own")]
    AddressOfMember {
        address: Endpoint,
        member: String,
        node: String,
    },
    #[error("peer: {peer} is not an address that other nodes can reach; set advertise")]
    Unreachable { peer: Endpoint },
    #[error("web_origins: {0}")]
    WebOrigin(InvalidOrigin),

    #[error("https: needs a [client_tls] with certificate and key")]
    HttpsWithoutTls,
    #[error("{key}: must be the path of a file, not its content")]
    InlineKey { key: &'static str },
    #[error("client_tls: no listener uses it; set https or pb")]
    UnusedClientTls,
    #[error("{key}: a certificate cannot name {name:?}; [tls] requires DNS names: letters, digits, - and .")]
    NotADnsName { key: &'static str, name: String },

    #[error("{key}: {value} is not allowed; expected {min}..={max}")]
    OutOfRange {
        key: &'static str,
        value: u64,
        min: u64,
        max: u64,
    },
    #[error("{key}: {count} is not allowed; expected 1..={n} (n), one, quorum, all")]
    Quorum { key: &'static str, count: u8, n: u8 },
    #[error("bodies_bytes_max: {value} is not allowed; expected {min} (body_bytes_max)..=2147483648")]
    BodiesBytes { value: u32, min: u32 },
    #[error(
        "flight_bytes_max: {value} is not allowed; expected 0 (no flight recorder) or \
         {FLIGHT_BYTES_MIN}..={FLIGHT_BYTES_MAX}"
    )]
    FlightBytes { value: u64 },
    #[error(
        "reap_after_ms: {value} is not allowed; expected 0 (never) or {min} \
         (request_timeout_ms)..={REAP_LIMIT_MS}"
    )]
    ReapAfter { value: u64, min: u64 },

    #[error("partitions: {0}")]
    Partitions(RingError),
    #[error("first_homes: {0}")]
    FirstHomes(FirstHomesError),
    #[error(transparent)]
    Core(#[from] cartwheel_core::ConfigError),
}

fn unless_secret<'a>(name: &str, value: &'a str) -> &'a str {
    let name = name.to_ascii_uppercase();
    if ["PASSWORD", "SECRET", "KEY"]
        .iter()
        .any(|word| name.contains(word))
    {
        "..."
    } else {
        value
    }
}

/// An error from the TOML parser, such as `line 3: n: invalid value ..`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct TomlError {
    pub line: Option<usize>,
    /// The path of the setting, or empty if it is unknown or the error concerns the whole file.
    pub key: String,
    /// The parser's own message.
    pub message: String,
}

impl TomlError {
    /// Creates an error about the setting `key`, and looks up its line in `text`.
    pub(crate) fn at_key(text: &str, key: String, message: String) -> Self {
        Self {
            line: cartwheel_toml::find_line(text, &key),
            key,
            message,
        }
    }
}

impl fmt::Display for TomlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        if !self.key.is_empty() {
            write!(f, "{}: ", self.key)?;
        }
        f.write_str(&self.message)
    }
}
