//! Verification of a new certificate before it is written.
//!
//! Nodes verify with rustls, which trusts an authority regardless of what its certificate says. OpenSSL
//! clients also check the authority's validity period and key usage, so this module does both.

use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

pub struct Verifier {
    pub authority: CertificateDer<'static>,
    /// The earliest expiry of the authority and of its issuers in the same file.
    pub expires: SystemTime,
    certifies_servers: bool,
    certifies_clients: bool,
}

impl Verifier {
    /// Checks the authority that has `public_key`, and those of its issuers that are also in `pem`.
    pub fn new(pem: &str, public_key: &[u8]) -> Result<Self> {
        let encoded: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
        let encoded = encoded.map_err(|error| anyhow!("contains no CA certificate: {error}"))?;
        let all = encoded.iter().map(parse).collect::<Result<Vec<_>, _>>()?;

        let own = (0..all.len())
            .filter(|index| all[*index].public_key().subject_public_key.data == public_key)
            .max_by_key(|index| rank(&all[*index]))
            .context("contains no certificate for the key in ca.key")?;
        let mut verifier = Self {
            authority: encoded[own].clone(),
            expires: time(all[own].validity().not_after),
            certifies_servers: true,
            certifies_clients: true,
        };

        // The length is limited, because authorities that sign each other form a cycle.
        let chain = std::iter::successors(Some(&all[own]), |certificate| issuer_of(certificate, &all));
        for certificate in chain.take(all.len()) {
            check_authority(certificate)
                .map_err(|why| anyhow!("the authority \"{}\" {why}", certificate.subject()))?;
            verifier.expires = verifier.expires.min(time(certificate.validity().not_after));
            if let Ok(Some(purposes)) = certificate.extended_key_usage() {
                verifier.certifies_servers &= purposes.value.server_auth;
                verifier.certifies_clients &= purposes.value.client_auth;
            }
        }
        Ok(verifier)
    }

    /// Verifies a certificate as its TLS peers would. `hosts` is `None` for a client certificate.
    pub fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        name: &str,
        hosts: Option<&[String]>,
    ) -> Result<()> {
        ensure!(
            self.certifies_clients,
            "the authority may not certify TLS clients"
        );
        if hosts.is_some() && !self.certifies_servers {
            bail!("the authority may not certify TLS servers");
        }

        let parsed = parse(certificate)?;
        let subject = parsed.subject().to_string();
        if subject.eq_ignore_ascii_case(&parsed.issuer().to_string()) {
            bail!("it has the same name as its authority");
        }

        let mut roots = RootCertStore::empty();
        roots.add(self.authority.clone())?;
        let roots = Arc::new(roots);
        let provider = cartwheel_node::crypto_provider();
        let now = UnixTime::now();
        let server = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build()?;
        server.verify_client_cert(certificate, &[], now)?;

        let Some(hosts) = hosts else { return Ok(()) };
        let client = WebPkiServerVerifier::builder_with_provider(roots, provider).build()?;
        for host in hosts.iter().map(String::as_str).chain([name]) {
            client.verify_server_cert(certificate, &[], &ServerName::try_from(host)?, &[], now)?;
        }
        Ok(())
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>> {
    let parsed = X509Certificate::from_der(certificate).map(|(_, parsed)| parsed);
    parsed.map_err(|error| anyhow!("contains no readable certificate: {error}"))
}

/// Returns the issuer of `certificate` among `all`. A root has none.
fn issuer_of<'a, 'der>(
    certificate: &X509Certificate<'der>,
    all: &'a [X509Certificate<'der>],
) -> Option<&'a X509Certificate<'der>> {
    if certificate.subject() == certificate.issuer() {
        return None;
    }
    all.iter()
        .filter(|issuer| issuer.subject() == certificate.issuer())
        .max_by_key(|issuer| rank(issuer))
}

/// Ranks the certificates of a renewed authority: valid ones first, then by latest expiry.
fn rank(certificate: &X509Certificate<'_>) -> (bool, ASN1Time) {
    let validity = certificate.validity();
    (validity.is_valid(), validity.not_after)
}

fn time(at: ASN1Time) -> SystemTime {
    at.to_datetime().into()
}

fn check_authority(certificate: &X509Certificate<'_>) -> Result<()> {
    let may_sign = certificate
        .key_usage()
        .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()));
    // A version 1 certificate has no extensions to mark it as an authority, and OpenSSL accepts it as a root.
    let is_old_root = certificate.version().0 == 0 && certificate.subject() == certificate.issuer();
    let is_authority = certificate.is_ca() || is_old_root;
    ensure!(may_sign && is_authority, "may not sign certificates");

    let validity = certificate.validity();
    let now = ASN1Time::now();
    if validity.not_after < now {
        bail!(
            "has expired on {}; create a new one with `cartwheel cert authority NEW_DIR`, and give it to all \
             nodes and clients (docs/operate/security.md)",
            validity.not_after
        );
    }
    if validity.not_before > now {
        bail!(
            "is not valid yet (valid from {}); check the clock",
            validity.not_before
        );
    }
    Ok(())
}
