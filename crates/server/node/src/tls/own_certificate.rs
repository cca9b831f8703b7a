//! A check of whether peers will accept this node's certificate.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, Error};

use super::{Proof, TlsFileError};
use crate::error::FileError;

/// The certificate that this node presents to its peers, with verifiers that match theirs.
pub(super) struct OwnCertificate {
    pub node: String,
    pub path: PathBuf,
    pub chain: Vec<CertificateDer<'static>>,
    /// Verifies the certificate the way peers do when this node connects to them.
    pub called: Arc<dyn ClientCertVerifier>,
    /// Verifies the certificate the way peers do when they connect to this node.
    pub calling: Arc<WebPkiServerVerifier>,
}

impl OwnCertificate {
    pub fn problem(&self) -> Option<FileError<TlsFileError>> {
        let error = self.verify().err()?;
        Some(FileError::invalid(&self.path, TlsFileError::RejectedByPeers { node: self.node.clone(), error }))
    }

    fn verify(&self) -> Result<(), Error> {
        let wrong_name = || Error::InvalidCertificate(CertificateError::NotValidForName);
        let Some((own, intermediates)) = self.chain.split_first() else {
            return Err(Error::NoCertificatesPresented);
        };
        let name = ServerName::try_from(self.node.as_str());
        let now = UnixTime::now();
        self.called.verify_client_cert(own, intermediates, now)?;
        self.calling.verify_server_cert(own, intermediates, &name.map_err(|_| wrong_name())?, &[], now)?;
        // The peer handshake does not accept wildcard names.
        if Proof::of(Some(&self.chain)).proves_name(&self.node) { Ok(()) } else { Err(wrong_name()) }
    }
}
