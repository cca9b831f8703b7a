use std::path::{Path, PathBuf};

use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};

use super::{ConfigError, ConfigFile};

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

/// Returns whether a certificate can be issued for the node `name`.
pub fn is_provable(name: &str) -> bool {
    DnsName::try_from(name).is_ok()
}

impl ConfigFile {
    /// Resolves all paths against `dir`, the directory of the configuration file. A leading `~` is the home
    /// directory.
    pub(super) fn resolve(mut self, dir: &Path) -> Self {
        for path in self.paths() {
            *path = match (path.strip_prefix("~"), std::env::home_dir()) {
                // A node that has its data in a directory named `~` must not come up empty.
                (Ok(rest), Some(home)) if !dir.join(&*path).exists() => home.join(rest),
                _ => dir.join(&*path),
            };
        }
        self
    }

    /// Makes all paths relative to `dir`, undoing `resolve`.
    #[must_use]
    pub fn relative_to(mut self, dir: &Path) -> Self {
        for path in self.paths() {
            if let Ok(relative) = path.strip_prefix(dir) {
                *path = relative.to_owned();
            }
        }
        self
    }

    fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let peers = self
            .tls
            .iter_mut()
            .flat_map(|tls| [&mut tls.ca, &mut tls.certificate, &mut tls.key]);
        let clients = self.client_tls.iter_mut().flat_map(|tls| {
            [&mut tls.certificate, &mut tls.key]
                .into_iter()
                .chain(&mut tls.client_ca)
        });
        [&mut self.data, &mut self.backups]
            .into_iter()
            .chain(peers)
            .chain(clients)
            .chain(&mut self.security)
    }

    /// Checks that `https` and `client_tls` are consistent and, with peer TLS, that every node name can
    /// appear in a certificate.
    pub(super) fn check_tls(&self) -> Result<(), ConfigError> {
        match (&self.https, &self.client_tls) {
            (Some(_), None) => return Err(ConfigError::HttpsWithoutTls),
            (None, Some(_)) if self.pb.is_none() => return Err(ConfigError::UnusedClientTls),
            _ => {}
        }
        if self.tls.is_none() {
            return Ok(());
        }
        let named = self.members.iter().map(|member| ("member.name", &member.name));
        for (key, name) in named.chain([("node", &self.node)]) {
            if !is_provable(name) {
                return Err(ConfigError::NotADnsName {
                    key,
                    name: name.clone(),
                });
            }
        }
        Ok(())
    }
}
