use std::path::{Path, PathBuf};

use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};

use super::ConfigFile;

/// The certificates for connections between peers, in PEM format. Their paths are relative to the configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerTls {
    /// The authority that signs the certificates of all nodes.
    pub ca: PathBuf,
    /// The DNS names in the certificate must contain the name of the node.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The certificates for connections of clients, in PEM format. Their paths are relative to the configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientTls {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The authority that signs the certificates of clients. Without it, the node does not ask clients for
    /// certificates.
    pub client_ca: Option<PathBuf>,
}

/// Checks whether a certificate can be issued for the node `name`.
pub fn is_provable(name: &str) -> bool {
    DnsName::try_from(name).is_ok()
}

impl ConfigFile {
    /// `dir` is the directory of the configuration file.
    pub(super) fn resolve(mut self, dir: &Path) -> Self {
        self.paths().for_each(|path| *path = dir.join(&*path));
        self
    }

    /// Makes all paths relative to `dir` again, and so undoes `resolve`.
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
        let peers = self.tls.iter_mut().flat_map(|tls| [&mut tls.ca, &mut tls.certificate, &mut tls.key]);
        let clients = self
            .client_tls
            .iter_mut()
            .flat_map(|tls| [&mut tls.certificate, &mut tls.key].into_iter().chain(&mut tls.client_ca));
        [&mut self.data, &mut self.backups].into_iter().chain(peers).chain(clients).chain(&mut self.security)
    }

    /// Checks that `https` and `client_tls` fit together. With TLS between peers, each node also needs a name that a
    /// certificate can contain.
    pub(super) fn check_tls(&self) -> Result<(), String> {
        match (&self.https, &self.client_tls) {
            (Some(_), None) => {
                return Err("https: needs a [client_tls] with certificate and key".to_owned());
            }
            (None, Some(_)) if self.pb.is_none() => {
                return Err("client_tls: no listener uses it; set https or pb".to_owned());
            }
            _ => {}
        }
        if self.tls.is_none() {
            return Ok(());
        }
        let named = self.members.iter().map(|member| ("member.name", &member.name));
        for (key, name) in named.chain([("node", &self.node)]) {
            if !is_provable(name) {
                return Err(format!(
                    "{key}: a certificate cannot name {name:?}; [tls] requires DNS names: letters, digits, - and ."
                ));
            }
        }
        Ok(())
    }
}
