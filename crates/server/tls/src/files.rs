//! Parsing of certificates and keys from PEM files.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{Error, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::VerifierBuilderError;
use x509_parser::error::X509Error;
use x509_parser::x509::X509Version;

use super::error_text::{UNSUPPORTED_SIGNATURE, describe_defect, describe_refusal};
use super::revocation_list::ListDefect;
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

/// Why a certificate or key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsFileError {
    #[error("is not PEM: {}", describe_pem_error(.0))]
    NotPem(Error),
    #[error("contains no PEM certificate")]
    NoCertificate,
    #[error("contains no PEM private key")]
    NoKey,
    #[error("is encrypted with a passphrase; decrypt it with `openssl pkey -in FILE -out NEW`")]
    EncryptedKey,
    #[error(
        "is an unsupported kind of key; use ECDSA on the curve P-256 or P-384, Ed25519, or RSA with 2,048 to 4,096 bits"
    )]
    UnsupportedKey,
    #[error(
        "is an X.509 version 1 certificate, which cannot name a host; sign it with a subjectAltName extension, \
         or create one with `cartwheel cert`"
    )]
    Version1,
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
        "`cartwheel` commands and other clients would reject it: {}",
        describe_defect(.0)
    )]
    RejectedByClients(rustls::CertificateError),
    #[error("`cartwheel` commands and other clients would reject it: {UNSUPPORTED_SIGNATURE}")]
    UnsupportedSignature,
    #[error(
        "unlike the previous one, it is not a server certificate from an authority in `client_ca`, so \
         clients may reject it; renew it, or, if both clients and peers accept it, restart the node"
    )]
    OtherAuthority,
    #[error("peers will not accept it: {}", describe_refusal(error, node))]
    RejectedByPeers { node: String, error: rustls::Error },
    #[error("is the certificate of an authority; to withdraw that, remove it from the nodes' CA files")]
    IsAuthority,
    #[error("has the certificates of several users or nodes; put each into a file of its own")]
    SeveralHolders,
    #[error("contains binary data; convert a revocation list to PEM with `openssl crl -inform DER -in FILE`")]
    BinaryList,
    #[error("has a revocation list that is damaged: number {position} in the file")]
    UnreadableList { position: usize },
    #[error("the revocation list of {issuer} {defect}")]
    List { issuer: String, defect: ListDefect },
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

/// Returns the cryptography of all TLS connections and certificate checks.
#[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Reads a certificate, and any intermediates between it and its CA.
pub(super) fn chain(file: &FileContent) -> Result<Vec<CertificateDer<'static>>, FileError<TlsFileError>> {
    let read: Result<Vec<_>, Error> = CertificateDer::pem_slice_iter(pem(file)).collect();
    match read {
        Ok(chain) if chain.is_empty() => Err(file.invalid(TlsFileError::NoCertificate)),
        Ok(chain) => Ok(chain),
        Err(error) => Err(file.invalid(TlsFileError::NotPem(error))),
    }
}

pub(super) fn key(file: &FileContent) -> Result<PrivateKeyDer<'static>, FileError<TlsFileError>> {
    if String::from_utf8_lossy(&file.bytes).contains("ENCRYPTED") {
        return Err(file.invalid(TlsFileError::EncryptedKey));
    }
    let key = PrivateKeyDer::from_pem_slice(pem(file)).map_err(|error| match error {
        Error::NoItemsFound => file.invalid(TlsFileError::NoKey),
        error => file.invalid(TlsFileError::NotPem(error)),
    })?;

    match crypto_provider().key_provider.load_private_key(key.clone_key()) {
        Ok(_) => Ok(key),
        Err(_) => Err(file.invalid(TlsFileError::UnsupportedKey)),
    }
}

/// Editors on Windows add a byte order mark.
pub(super) fn pem(file: &FileContent) -> &[u8] {
    file.bytes
        .strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(&file.bytes)
}

fn is_version_1(certificate: &FileContent) -> bool {
    let first = chain(certificate).ok().and_then(|chain| chain.into_iter().next());
    first.is_some_and(|first| {
        x509_parser::parse_x509_certificate(&first)
            .is_ok_and(|(_, parsed)| parsed.version() == X509Version::V1)
    })
}

pub(super) fn authorities(file: &FileContent) -> Result<Arc<RootCertStore>, FileError<TlsFileError>> {
    authorities_except(file, |_| false)
}

pub(super) fn authorities_except(
    file: &FileContent,
    is_excluded: impl Fn(&CertificateDer<'_>) -> bool,
) -> Result<Arc<RootCertStore>, FileError<TlsFileError>> {
    let mut roots = RootCertStore::empty();
    for certificate in chain(file)?
        .into_iter()
        .filter(|certificate| !is_excluded(certificate))
    {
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
        _ if is_version_1(certificate) => certificate.invalid(TlsFileError::Version1),
        error => certificate.invalid(TlsFileError::Unusable(error)),
    }
}
