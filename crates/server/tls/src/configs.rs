//! The rustls configurations that are built from the certificate files.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, Error, ServerConfig};

use super::expiry::Expiry;
use super::files::{TlsFileError, chain, crypto_provider, key, mismatch};
use super::renewal::ServerCertificate;
use super::verifier::Verifier;
use super::{CertificateId, Proof, Withdrawals};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

pub(super) struct Configs {
    pub server: Arc<ServerConfig>,
    /// Only set for peers, because the node never connects to clients.
    pub client: Option<Arc<ClientConfig>>,
    pub expiry: Expiry,
    /// `None` if the node asks for no certificates.
    pub verifier: Option<Arc<Verifier>>,
    /// Only set for peers, because the node cannot know which authorities and names clients expect.
    own_certificate: Option<OwnCertificate>,
    /// Only set for clients.
    server_certificate: Option<ServerCertificate>,
}

impl Configs {
    /// Configures mutual TLS: each peer presents a certificate, and verifies that the other's is signed by
    /// the cluster's CA.
    ///
    /// A node's certificate must list its name as a DNS name. The caller verifies that it has reached the
    /// right node. The callee compares the certificate with the name that the caller sends in the peer
    /// handshake, which runs inside TLS.
    pub fn for_peers(files: &[FileContent], node: &str) -> Result<Self, FileError<TlsFileError>> {
        let [ca, certificate, own_key] = files else {
            unreachable!("`Transport` passes three files")
        };

        let verifier = Verifier::new(ca, certificate, None)?;
        let own_certificate = OwnCertificate {
            node: node.to_owned(),
            path: certificate.path.clone(),
            chain: chain(certificate)?,
            verifier: Arc::clone(&verifier),
        };

        let unusable = |error: rustls::Error| mismatch(certificate, own_key, error);
        let server = ServerConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(unusable)?
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(chain(certificate)?, key(own_key)?)
            .map_err(unusable)?;

        let mut client = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(unusable)?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_client_auth_cert(chain(certificate)?, key(own_key)?)
            .map_err(unusable)?;
        client.resumption = Resumption::disabled();

        let expiry = Expiry::read(certificate, Some(ca), "peers")?;
        Ok(Self {
            own_certificate: Some(own_certificate),
            client: Some(Arc::new(client)),
            ..Self::new(server, Some(verifier), expiry)
        })
    }

    /// Configures TLS for clients. The node always presents a certificate, and clients may.
    pub fn for_clients(
        files: &[FileContent],
        withdrawals: &Withdrawals,
    ) -> Result<Self, FileError<TlsFileError>> {
        let [certificate, own_key, client_ca @ ..] = files else {
            unreachable!("`Transport` passes at least two files")
        };
        let unusable = |error: rustls::Error| mismatch(certificate, own_key, error);

        let verifier = client_ca
            .first()
            .map(|ca| Verifier::new(ca, certificate, Some(withdrawals.clone())));
        let verifier = verifier.transpose()?;

        let mut server = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(unusable)?
            .with_client_cert_verifier(match &verifier {
                Some(verifier) => verifier.clone(),
                None => WebPkiClientVerifier::no_client_auth(),
            })
            .with_single_cert(chain(certificate)?, key(own_key)?)
            .map_err(unusable)?;
        server.alpn_protocols = vec![b"http/1.1".to_vec()];

        let expiry = Expiry::read(certificate, client_ca.first(), "clients")?;
        Ok(Self {
            server_certificate: Some(ServerCertificate::read(certificate, client_ca.first())?),
            ..Self::new(server, verifier, expiry)
        })
    }

    /// Disables session resumption, so that every connection is verified against the current certificates.
    fn new(mut server: ServerConfig, verifier: Option<Arc<Verifier>>, expiry: Expiry) -> Self {
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Self {
            server: Arc::new(server),
            client: None,
            expiry,
            verifier,
            own_certificate: None,
            server_certificate: None,
        }
    }

    /// Verifies the other side's `chain` as a handshake at the time `at` would. `callee` is the name that this
    /// node has called, if it is the caller.
    pub fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        callee: Option<&ServerName<'_>>,
        at: UnixTime,
    ) -> Result<(), Error> {
        let (own, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let verifier = self.verifier.as_ref().ok_or(CertificateError::UnknownIssuer)?;
        verifier.verify(own, intermediates, callee, at)
    }

    pub fn own_id(&self) -> Option<CertificateId> {
        Proof::of(Some(&self.own_certificate.as_ref()?.chain)).id()
    }

    /// Fails if these files would give back access that a revocation list in the `previous` ones has withdrawn.
    pub fn check_lists_after(&self, previous: &Self) -> Result<(), FileError<TlsFileError>> {
        match self.verifier.as_ref().zip(previous.verifier.as_ref()) {
            Some((new, old)) => new.lists.check_replaces(&old.lists),
            None => Ok(()),
        }
    }

    /// Returns why clients that accept the `previous` certificate may reject this one.
    pub fn problem_after(&self, previous: &Self) -> Option<FileError<TlsFileError>> {
        self.server_certificate
            .as_ref()?
            .problem_after(previous.server_certificate.as_ref()?)
    }

    pub fn problem_for(&self, host: Option<&str>) -> Option<FileError<TlsFileError>> {
        self.server_certificate.as_ref()?.problem_for(host)
    }

    /// Returns why the other side would currently reject the certificate, if it would.
    pub fn problem(&self) -> Option<FileError<TlsFileError>> {
        match &self.own_certificate {
            Some(certificate) => certificate.problem(),
            None => self.expiry.problem(),
        }
    }
}

/// The certificate that this node presents to its peers, with a verifier that matches theirs.
pub(super) struct OwnCertificate {
    pub node: String,
    pub path: PathBuf,
    pub chain: Vec<CertificateDer<'static>>,
    pub verifier: Arc<Verifier>,
}

impl OwnCertificate {
    pub fn problem(&self) -> Option<FileError<TlsFileError>> {
        let error = self.verify().err()?;
        Some(FileError::invalid(
            &self.path,
            TlsFileError::RejectedByPeers {
                node: self.node.clone(),
                error,
            },
        ))
    }

    fn verify(&self) -> Result<(), Error> {
        let wrong_name = || Error::InvalidCertificate(CertificateError::NotValidForName);
        let Some((own, intermediates)) = self.chain.split_first() else {
            return Err(Error::NoCertificatesPresented);
        };
        let name = ServerName::try_from(self.node.as_str());
        let now = UnixTime::now();

        self.verifier.verify(own, intermediates, None, now)?;
        self.verifier
            .verify(own, intermediates, Some(&name.map_err(|_| wrong_name())?), now)?;

        // The peer handshake does not accept wildcard names.
        if Proof::of(Some(&self.chain)).proves_name(&self.node) {
            Ok(())
        } else {
            Err(wrong_name())
        }
    }
}
