//! The client side of TLS, for programs that send requests to nodes.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::Stream;
use super::error_text::explain;
use super::files::{TlsFileError, authorities, chain, key, mismatch, provider};
use crate::config::reload::FileContent;
use crate::error::FileError;

#[derive(Clone)]
pub struct CallerTls(TlsConnector);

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
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(failed)?
            .with_root_certificates(authorities(&ca)?);

        let config = match identity {
            None => builder.with_no_client_auth(),
            Some((certificate, own_key)) => {
                let certificate = FileContent::read(certificate)?;
                let own_key = FileContent::read(own_key)?;
                builder
                    .with_client_auth_cert(chain(&certificate)?, key(&own_key)?)
                    .map_err(|error| mismatch(&certificate, &own_key, error))?
            }
        };
        Ok(Self(TlsConnector::from(Arc::new(config))))
    }

    /// The node's certificate must be valid for `host`, which is a name or an IP address.
    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<Stream> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        match self.0.connect(name, stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(io::Error::new(error.kind(), explain(&error))),
        }
    }
}
