//! Parsing of certificates and keys from PEM files.

use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{Error, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::config::reload::FileContent;

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Reads a certificate, and any intermediates between it and its CA.
pub(super) fn chain(file: &FileContent) -> Result<Vec<CertificateDer<'static>>, String> {
    let read: Result<Vec<_>, Error> = CertificateDer::pem_slice_iter(&file.bytes).collect();
    match read {
        Ok(chain) if chain.is_empty() => Err(error_line(file, "contains no PEM certificate")),
        Ok(chain) => Ok(chain),
        Err(error) => Err(error_line(file, &format!("is not PEM: {error}"))),
    }
}

pub(super) fn key(file: &FileContent) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(&file.bytes).map_err(|error| match error {
        Error::NoItemsFound => error_line(file, "contains no PEM private key"),
        error => error_line(file, &format!("is not PEM: {error}")),
    })
}

pub(super) fn authorities(file: &FileContent) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in chain(file)? {
        roots
            .add(certificate)
            .map_err(|error| error_line(file, &format!("contains no CA certificate: {error}")))?;
    }
    Ok(Arc::new(roots))
}

pub(super) fn mismatch(certificate: &FileContent, key: &FileContent, error: &rustls::Error) -> String {
    match error {
        rustls::Error::InconsistentKeys(_) => {
            let certificate = certificate.path.display();
            error_line(key, &format!("is not the key of the certificate in {certificate}"))
        }
        error => error_line(certificate, &format!("cannot be used: {error}")),
    }
}

pub(super) fn error_line(file: &FileContent, what: &str) -> String {
    format!("{}: {what}", file.path.display())
}
