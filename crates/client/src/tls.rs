use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::error::Error;

/// The certificate authorities that the client trusts, and the client's own certificate, if it has one.
#[derive(Clone, Debug)]
pub struct Tls {
    roots: RootCertStore,
    identity: Option<(Vec<CertificateDer<'static>>, Arc<PrivateKeyDer<'static>>)>,
}

impl Tls {
    /// Trusts nodes whose certificate was signed by an authority in the PEM file `ca`. The certificate must
    /// contain the host name or IP address that the client uses to connect to the node. The client trusts no
    /// other authorities, not even those of the operating system.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Setup`] if the file cannot be read, or contains no certificate authority.
    pub fn with_ca_file(ca: impl AsRef<Path>) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        for certificate in read_certificates(ca.as_ref())? {
            roots
                .add(certificate)
                .map_err(|error| file_error(ca.as_ref(), &error))?;
        }
        Ok(Self {
            roots,
            identity: None,
        })
    }

    /// Authenticates the client with the certificate in the PEM file `certificate`. Its private key is in the
    /// PEM file `key`. The common name of the certificate must be the name of the user.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Setup`] if a file cannot be read, or does not contain a certificate or key.
    pub fn with_certificate_files(
        mut self,
        certificate: impl AsRef<Path>,
        key: impl AsRef<Path>,
    ) -> Result<Self, Error> {
        let key_path = key.as_ref();
        let pem = read(key_path)?;
        if String::from_utf8_lossy(&pem).contains("ENCRYPTED") {
            let why = "is encrypted with a passphrase; decrypt it with `openssl pkey -in FILE -out NEW`";
            return Err(file_error(key_path, &why));
        }
        let key = PrivateKeyDer::from_pem_slice(&pem).map_err(|error| file_error(key_path, &error))?;
        self.identity = Some((read_certificates(certificate.as_ref())?, Arc::new(key)));
        Ok(self)
    }

    pub(crate) fn config(&self) -> Result<Arc<ClientConfig>, Error> {
        let fail = |error: rustls::Error| Error::Setup(format!("TLS: {error}"));
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(fail)?
            .with_root_certificates(self.roots.clone());

        let config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some((chain, key)) => builder
                .with_client_auth_cert(chain.clone(), key.clone_key())
                .map_err(fail)?,
        };
        Ok(Arc::new(config))
    }
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let pem = read(path)?;
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    match parsed {
        Ok(chain) if chain.is_empty() => Err(file_error(path, &"contains no PEM certificate")),
        Ok(chain) => Ok(chain),
        Err(error) => Err(file_error(path, &error)),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Error> {
    const FILE_BYTES_MAX: u64 = 100 << 20;

    let mut bytes = Vec::new();
    let count = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if count.map_err(|error| file_error(path, &error))? as u64 > FILE_BYTES_MAX {
        let why = format!("it has more than {FILE_BYTES_MAX} bytes; check that this is the right file");
        return Err(file_error(path, &why));
    }
    // Editors on Windows add a byte order mark.
    Ok(bytes
        .strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(&bytes)
        .to_vec())
}

fn file_error(path: &Path, what: &dyn std::fmt::Display) -> Error {
    Error::Setup(format!("{}: {what}", path.display()))
}
