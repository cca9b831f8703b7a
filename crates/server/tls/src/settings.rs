//! The tables `[tls]` and `[client_tls]` of a node's configuration.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The PEM files for peer connections. Paths are relative to the configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerTls {
    /// The certificate authority that signs all node certificates.
    pub ca: PathBuf,
    /// The node's certificate, whose DNS names must include the node's name.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The PEM files for client connections. Paths are relative to the configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientTls {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The certificate authority that signs client certificates. If unset, the node does not request client
    /// certificates.
    pub client_ca: Option<PathBuf>,
}
