//! The client side of TLS, for programs that send requests to nodes.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::error_text::explain;
use super::expiry::days_until;
use super::files::{TlsFileError, authorities, chain, crypto_provider, key, mismatch};
use super::{CertificateId, Proof, Stream};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

#[derive(Clone)]
pub struct CallerTls {
    connector: TlsConnector,
    pub identity: Option<CallerIdentity>,
}

/// What a client's own certificate says.
#[derive(Clone, Debug)]
pub struct CallerIdentity {
    pub user: String,
    /// Negative if the certificate has expired.
    pub days_left: i64,
    pub certificate: CertificateId,
}

impl CallerIdentity {
    fn of(chain: &[CertificateDer<'_>]) -> Option<Self> {
        let proof = Proof::of(Some(chain));
        let certificate = proof.id()?;
        let Proof::Certificate { expires, .. } = proof else {
            return None;
        };
        Some(Self {
            user: certificate.name.clone(),
            days_left: days_until(expires),
            certificate,
        })
    }
}

impl std::fmt::Debug for CallerTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CallerTls")
    }
}

impl CallerTls {
    /// Loads the CA certificate `ca` and, if the client has one, the certificate and key in `identity`, all
    /// in PEM format. Errors give the file and the problem.
    pub fn new(ca: &Path, identity: Option<(&Path, &Path)>) -> Result<Self, FileError<TlsFileError>> {
        let ca = FileContent::read(ca)?;
        let failed = |error| ca.invalid(TlsFileError::ProtocolVersions(error));
        let builder = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(failed)?
            .with_root_certificates(authorities(&ca)?);

        let (config, identity) = match identity {
            None => (builder.with_no_client_auth(), None),
            Some((certificate, own_key)) => {
                let certificate = FileContent::read(certificate)?;
                let own_key = FileContent::read(own_key)?;
                let chain = chain(&certificate)?;
                let identity = CallerIdentity::of(&chain);
                let config = builder.with_client_auth_cert(chain, key(&own_key)?);
                (
                    config.map_err(|error| mismatch(&certificate, &own_key, error))?,
                    identity,
                )
            }
        };
        Ok(Self {
            connector: TlsConnector::from(Arc::new(config)),
            identity,
        })
    }

    /// The node's certificate must be valid for `host`, which is a name or an IP address.
    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<Stream> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        match self.connector.connect(name, stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(io::Error::new(error.kind(), explain(&error))),
        }
    }
}
