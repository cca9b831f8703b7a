//! Parsing of certificates and keys from PEM files.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{Error, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::VerifierBuilderError;
use x509_parser::error::X509Error;

use super::error_text::describe_refusal;
use crate::config::reload::FileContent;
use crate::error::FileError;

/// Why a certificate or key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsFileError {
    #[error("is not PEM: {}", describe_pem_error(.0))]
    NotPem(Error),
    #[error("contains no PEM certificate")]
    NoCertificate,
    #[error("contains no PEM private key")]
    NoKey,
    #[error("contains no CA certificate: {0}")]
    NoAuthority(rustls::Error),
    #[error("contains no readable certificate: {0}")]
    Malformed(x509_parser::nom::Err<X509Error>),
    #[error("is not the key of the certificate in {}", certificate.display())]
    WrongKey { certificate: PathBuf },
    #[error("cannot be used: {0}")]
    Unusable(rustls::Error),
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    NotValidYet,
    #[error(
        "it lacks {}, so clients that use that address would reject it; renew it with `--host`, or restart \
         the node if no client does",
        .0.join(", ")
    )]
    LacksNames(Vec<String>),
    #[error(
        "it lacks {0}, the host that this node announces for https, so clients and `cartwheel` commands would \
         reject it; create it again with `--host {0}`"
    )]
    LacksHost(String),
    #[error("it is not valid for a server, so clients would reject it; create it with `cartwheel cert node`")]
    NotForServers,
    #[error(
        "unlike the previous one, it is not a server certificate from an authority in `client_ca`, so \
         clients may reject it; renew it, or, if both clients and peers accept it, restart the node"
    )]
    OtherAuthority,
    #[error("peers will not accept it: {}", describe_refusal(error, node))]
    RejectedByPeers { node: String, error: rustls::Error },
    #[error(transparent)]
    Verifier(VerifierBuilderError),
    #[error(transparent)]
    ProtocolVersions(rustls::Error),
}

fn describe_pem_error(error: &Error) -> String {
    match error {
        // The library would print the marker as a list of bytes.
        Error::MissingSectionEnd { .. } => "it has no END line, so it may be cut short".to_owned(),
        Error::IllegalSectionStart { .. } => "its BEGIN line is damaged".to_owned(),
        other => other.to_string(),
    }
}

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Reads a certificate, and any intermediates between it and its CA.
pub(super) fn chain(file: &FileContent) -> Result<Vec<CertificateDer<'static>>, FileError<TlsFileError>> {
    let read: Result<Vec<_>, Error> = CertificateDer::pem_slice_iter(&file.bytes).collect();
    match read {
        Ok(chain) if chain.is_empty() => Err(file.invalid(TlsFileError::NoCertificate)),
        Ok(chain) => Ok(chain),
        Err(error) => Err(file.invalid(TlsFileError::NotPem(error))),
    }
}

pub(super) fn key(file: &FileContent) -> Result<PrivateKeyDer<'static>, FileError<TlsFileError>> {
    PrivateKeyDer::from_pem_slice(&file.bytes).map_err(|error| match error {
        Error::NoItemsFound => file.invalid(TlsFileError::NoKey),
        error => file.invalid(TlsFileError::NotPem(error)),
    })
}

pub(super) fn authorities(file: &FileContent) -> Result<Arc<RootCertStore>, FileError<TlsFileError>> {
    let mut roots = RootCertStore::empty();
    for certificate in chain(file)? {
        roots
            .add(certificate)
            .map_err(|error| file.invalid(TlsFileError::NoAuthority(error)))?;
    }
    Ok(Arc::new(roots))
}

pub(super) fn mismatch(
    certificate: &FileContent,
    key: &FileContent,
    error: rustls::Error,
) -> FileError<TlsFileError> {
    match error {
        rustls::Error::InconsistentKeys(_) => key.invalid(TlsFileError::WrongKey {
            certificate: certificate.path.clone(),
        }),
        error => certificate.invalid(TlsFileError::Unusable(error)),
    }
}
