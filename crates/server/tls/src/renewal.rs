//! Checks that a certificate works for clients, and that a renewed one still does.
//!
//! The node cannot know which names and authorities its clients expect, but the previous certificate had them.

use std::net::IpAddr;
use std::ops::Range;
use std::path::PathBuf;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};
use x509_parser::asn1_rs::{Any, Oid};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::files::{TlsFileError, authorities, chain, crypto_provider};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

/// Longer than a signature of P-384 and shorter than one of RSA-2048, so the issuer has P-521 or a weak RSA key.
const UNSUPPORTED_SIGNATURE_BYTES: Range<usize> = 105..256;

/// The certificate that the node presents to clients.
pub(super) struct ServerCertificate {
    path: PathBuf,
    own: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    /// Whether a client that trusts the authorities in `client_ca` accepts it.
    is_from_client_ca: bool,
}

impl ServerCertificate {
    pub fn read(
        certificate: &FileContent,
        client_ca: Option<&FileContent>,
    ) -> Result<Self, FileError<TlsFileError>> {
        let mut intermediates = chain(certificate)?;
        let mut read = Self {
            path: certificate.path.clone(),
            own: intermediates.remove(0),
            intermediates,
            is_from_client_ca: false,
        };
        if let Some(ca) = client_ca {
            read.is_from_client_ca = read.verify(&*authorities(ca)?).is_ok();
        }
        Ok(read)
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
        } else if previous.defect().is_none() {
            self.defect()?
        } else {
            return None;
        };
        Some(FileError::invalid(&self.path, error))
    }

    /// Returns why a client that connects to `host`, or to any host, would reject this certificate, if it would.
    pub fn problem_for(&self, host: Option<&str>) -> Option<FileError<TlsFileError>> {
        let missing = host.filter(|host| !self.covers(host));
        let lacks_host = missing.map(|host| TlsFileError::LacksHost(host.to_owned()));
        Some(FileError::invalid(&self.path, self.defect().or(lacks_host)?))
    }

    /// Returns why a client would reject this certificate even if it trusted the last one of the chain.
    fn defect(&self) -> Option<TlsFileError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates([self.intermediates.last().unwrap_or(&self.own).clone()]);
        let Err(Error::InvalidCertificate(error)) = self.verify(&roots) else {
            return None;
        };

        match error {
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                Some(TlsFileError::NotForServers)
            }
            _ if !self.has_supported_signature() => Some(TlsFileError::UnsupportedSignature),
            // Only clients have the issuer, which may have the same name. `Expiry` reports the dates.
            CertificateError::UnknownIssuer
            | CertificateError::BadSignature
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYetContext { .. } => None,
            other => Some(TlsFileError::RejectedByClients(other)),
        }
    }

    fn verify(&self, roots: &RootCertStore) -> Result<(), Error> {
        let own = ParsedCertificate::try_from(&self.own)?;
        let algorithms = crypto_provider().signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &own,
            roots,
            &self.intermediates,
            UnixTime::now(),
            algorithms,
        )
    }

    /// Needs no issuer, unlike [`Self::verify`].
    fn has_supported_signature(&self) -> bool {
        let Ok((_, parsed)) = X509Certificate::from_der(&self.own) else {
            return false;
        };
        let used = &parsed.signature_algorithm;
        let is_used = |id: &[u8]| {
            Oid::from_der(id).is_ok_and(|(rest, oid)| {
                let parameters = Any::from_der(rest).ok().map(|(_, parameters)| parameters.data);
                oid == used.algorithm && parameters == used.parameters.as_ref().map(|own| own.data)
            })
        };

        let mut supported = crypto_provider().signature_verification_algorithms.all.iter();
        supported.any(|algorithm| is_used(&algorithm.signature_alg_id()))
            && !UNSUPPORTED_SIGNATURE_BYTES.contains(&parsed.signature_value.data.len())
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
