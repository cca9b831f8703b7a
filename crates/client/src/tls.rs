use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::error::Error;

/// The certificate authorities that the client trusts, and the client's own certificate, if it has one.
///
/// A new connection uses the files as they are then, so a renewal needs no restart. While they are missing or do
/// not match, it uses the last good ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    ca: PemFile,
    /// The certificate and its key.
    identity: Option<[PemFile; 2]>,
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
        let ca = PemFile::read(ca.as_ref())?;
        ca.authorities()?;
        Ok(Self { ca, identity: None })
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
        let key = PemFile::read(key.as_ref())?;
        key.key()?;
        let certificate = PemFile::read(certificate.as_ref())?;
        certificate.certificates()?;
        self.identity = Some([certificate, key]);
        Ok(self)
    }

    fn config(&self) -> Result<Arc<ClientConfig>, Error> {
        let fail = |error: rustls::Error| Error::Setup(format!("TLS: {error}"));
        #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(fail)?
            .with_root_certificates(self.ca.authorities()?);

        let config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some([certificate, key]) => builder
                .with_client_auth_cert(certificate.certificates()?, key.key()?)
                .map_err(fail)?,
        };
        Ok(Arc::new(config))
    }

    fn reread(&self) -> Self {
        Self {
            ca: self.ca.reread(),
            identity: self
                .identity
                .as_ref()
                .map(|files| files.each_ref().map(PemFile::reread)),
        }
    }
}

/// The last good files, and the configuration that they give.
pub(crate) struct CurrentTls(Mutex<(Tls, Arc<ClientConfig>)>);

impl CurrentTls {
    pub fn new(files: Tls) -> Result<Self, Error> {
        let config = files.config()?;
        Ok(Self(Mutex::new((files, config))))
    }

    pub fn config(&self) -> Arc<ClientConfig> {
        let (files, config) = &mut *self.0.lock();
        let current = files.reread();
        if current != *files
            && let Ok(new) = current.config()
        {
            *files = current;
            *config = new;
        }
        Arc::clone(config)
    }
}

#[derive(Clone, PartialEq, Eq)]
struct PemFile {
    /// Absolute, because the program may change its directory.
    path: PathBuf,
    bytes: Vec<u8>,
}

/// Omits the content, which may be a key.
impl fmt::Debug for PemFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

impl PemFile {
    fn read(path: &Path) -> Result<Self, Error> {
        const BYTES_MAX: u64 = 100 << 20;

        let mut file = Self {
            path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()),
            bytes: Vec::new(),
        };
        let count =
            File::open(path).and_then(|opened| opened.take(BYTES_MAX + 1).read_to_end(&mut file.bytes));
        if count.map_err(|error| file.error(&error))? as u64 > BYTES_MAX {
            return Err(file.error(&format!(
                "it has more than {BYTES_MAX} bytes; check that this is the right file"
            )));
        }
        Ok(file)
    }

    /// A pipe can be read only once.
    fn reread(&self) -> Self {
        let current = self.path.is_file().then(|| Self::read(&self.path).ok());
        current.flatten().unwrap_or_else(|| self.clone())
    }

    /// Editors on Windows add a byte order mark.
    fn pem(&self) -> &[u8] {
        self.bytes
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(&self.bytes)
    }

    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(self.pem()).collect();
        match parsed {
            Ok(chain) if chain.is_empty() => Err(self.error(&"contains no PEM certificate")),
            Ok(chain) => Ok(chain),
            Err(error) => Err(self.error(&error)),
        }
    }

    fn authorities(&self) -> Result<RootCertStore, Error> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates()? {
            roots.add(certificate).map_err(|error| self.error(&error))?;
        }
        Ok(roots)
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, Error> {
        if String::from_utf8_lossy(&self.bytes).contains("ENCRYPTED") {
            return Err(self
                .error(&"is encrypted with a passphrase; decrypt it with `openssl pkey -in FILE -out NEW`"));
        }
        PrivateKeyDer::from_pem_slice(self.pem()).map_err(|error| self.error(&error))
    }

    fn error(&self, what: &dyn fmt::Display) -> Error {
        Error::Setup(format!("{}: {what}", self.path.display()))
    }
}
