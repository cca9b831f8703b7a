//! The `[tls]` and `[client_tls]` tables.

use std::path::Path;

use rustls::pki_types::DnsName;

use super::{ConfigError, ConfigFile};

/// Returns whether a certificate can be issued for the node `name`.
pub fn is_provable(name: &str) -> bool {
    DnsName::try_from(name).is_ok()
}

/// Returns whether `path` is the text of a private key. An error about that file would repeat it.
pub fn is_inline_key(path: &Path) -> bool {
    path.to_string_lossy().contains("PRIVATE KEY-----")
}

impl ConfigFile {
    /// Checks that `https` and `client_tls` are consistent and, with peer TLS, that every node name can
    /// appear in a certificate.
    pub(super) fn check_tls(&self) -> Result<(), ConfigError> {
        match (&self.https, &self.client_tls) {
            (Some(_), None) => return Err(ConfigError::HttpsWithoutTls),
            (None, Some(_)) if self.pb.is_none() => return Err(ConfigError::UnusedClientTls),
            _ => {}
        }

        if self.tls.as_ref().is_some_and(|tls| is_inline_key(&tls.key)) {
            return Err(ConfigError::InlineKey { key: "tls.key" });
        }
        if self
            .client_tls
            .as_ref()
            .is_some_and(|tls| is_inline_key(&tls.key))
        {
            return Err(ConfigError::InlineKey {
                key: "client_tls.key",
            });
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
