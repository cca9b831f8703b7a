//! Checks that a certificate works for clients, and that a renewed one still does.
//!
//! The node cannot know which names and authorities its clients expect, but the previous certificate had them.

use std::net::IpAddr;
use std::path::PathBuf;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::files::{TlsFileError, authorities, chain, provider};
use crate::config::reload::FileContent;
use crate::error::FileError;

/// The certificate that the node presents to clients.
pub(super) struct ServerCertificate {
    path: PathBuf,
    own: CertificateDer<'static>,
    /// Whether a client that trusts the authorities in `client_ca` accepts it.
    is_from_client_ca: bool,
}

impl ServerCertificate {
    pub fn read(
        certificate: &FileContent,
        client_ca: Option<&FileContent>,
    ) -> Result<Self, FileError<TlsFileError>> {
        let mut intermediates = chain(certificate)?;
        let own = intermediates.remove(0);

        let mut is_from_client_ca = false;
        if let Some(ca) = client_ca
            && let Ok(parsed) = ParsedCertificate::try_from(&own)
        {
            let roots = authorities(ca)?;
            let algorithms = provider().signature_verification_algorithms.all;
            let now = UnixTime::now();
            is_from_client_ca =
                verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &intermediates, now, algorithms)
                    .is_ok();
        }
        Ok(Self {
            path: certificate.path.clone(),
            own,
            is_from_client_ca,
        })
    }

    /// Returns why clients that accept the `previous` certificate may reject this one.
    pub fn problem_after(&self, previous: &Self) -> Option<FileError<TlsFileError>> {
        // A change of `client_ca` alone must take effect, because it may revoke an authority.
        if self.own == previous.own {
            return None;
        }

        let mut names = previous.names();
        names.retain(|name| !self.covers(name));
        let error = if !names.is_empty() {
            TlsFileError::LacksNames(names)
        } else if previous.is_from_client_ca && !self.is_from_client_ca {
            TlsFileError::OtherAuthority
        } else {
            return None;
        };
        Some(FileError::invalid(&self.path, error))
    }

    /// Returns why a client that connects to `host` would reject this certificate, if it would.
    pub fn problem_for(&self, host: &str) -> Option<FileError<TlsFileError>> {
        let (_, parsed) = X509Certificate::from_der(&self.own).ok()?;
        let purposes = parsed.extended_key_usage().ok().flatten();
        let error = if purposes.is_some_and(|purposes| !purposes.value.server_auth) {
            TlsFileError::NotForServers
        } else if !self.covers(host) {
            TlsFileError::LacksHost(host.to_owned())
        } else {
            return None;
        };
        Some(FileError::invalid(&self.path, error))
    }

    fn covers(&self, name: &str) -> bool {
        match (ParsedCertificate::try_from(&self.own), ServerName::try_from(name)) {
            (Ok(parsed), Ok(name)) => verify_server_name(&parsed, &name).is_ok(),
            // The name has a wildcard.
            _ => self.names().iter().any(|own| own == name),
        }
    }

    fn names(&self) -> Vec<String> {
        hosts_of(&self.own)
    }
}

/// Returns the DNS names and IP addresses of a certificate in DER format.
pub fn hosts_of(certificate: &[u8]) -> Vec<String> {
    let Ok((_, parsed)) = X509Certificate::from_der(certificate) else {
        return Vec::new();
    };
    let Ok(Some(extension)) = parsed.subject_alternative_name() else {
        return Vec::new();
    };
    extension.value.general_names.iter().filter_map(host_in).collect()
}

fn host_in(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(&[a, b, c, d]) => Some(IpAddr::from([a, b, c, d]).to_string()),
        GeneralName::IPAddress(bytes) => Some(IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_string()),
        _ => None,
    }
}
