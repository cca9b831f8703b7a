//! The rustls configurations that are built from the certificate files.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, VerifierBuilderError, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, Error, ServerConfig};

use super::client_verifier::ClientVerifier;
use super::expiry::Expiry;
use super::files::{TlsFileError, authorities, chain, crypto_provider, key, mismatch};
use super::renewal::ServerCertificate;
use super::revocation_lists::RevocationLists;
use super::{CertificateId, Proof, Withdrawals};
use crate::config::reload::FileContent;
use crate::error::FileError;

pub(super) struct Configs {
    pub server: Arc<ServerConfig>,
    /// Only set for peers, because the node never connects to clients.
    pub client: Option<Arc<ClientConfig>>,
    pub expiry: Expiry,
    pub revocation_lists: RevocationLists,
    client_verifier: Arc<dyn ClientCertVerifier>,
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

        let roots = authorities(ca)?;
        let revocation_lists = RevocationLists::read(ca, certificate)?;
        let no_verifier = |error: VerifierBuilderError| ca.invalid(error.into());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), crypto_provider())
            .with_crls(revocation_lists.lists.clone())
            .allow_unknown_revocation_status()
            .build()
            .map_err(no_verifier)?;
        let server_verifier = WebPkiServerVerifier::builder_with_provider(roots, crypto_provider())
            .with_crls(revocation_lists.lists.clone())
            .allow_unknown_revocation_status()
            .build()
            .map_err(no_verifier)?;
        let own_certificate = OwnCertificate {
            node: node.to_owned(),
            path: certificate.path.clone(),
            chain: chain(certificate)?,
            client_verifier: Arc::clone(&verifier),
            server_verifier: Arc::clone(&server_verifier),
        };

        let unusable = |error: rustls::Error| mismatch(certificate, own_key, error);
        let server = ServerConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(unusable)?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_single_cert(chain(certificate)?, key(own_key)?)
            .map_err(unusable)?;

        let mut client = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(unusable)?
            .with_webpki_verifier(server_verifier)
            .with_client_auth_cert(chain(certificate)?, key(own_key)?)
            .map_err(unusable)?;
        client.resumption = Resumption::disabled();

        let expiry = Expiry::read(certificate, Some(ca), "peers")?;
        Ok(Self {
            own_certificate: Some(own_certificate),
            client: Some(Arc::new(client)),
            ..Self::new(server, verifier, expiry, revocation_lists)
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

        let mut revocation_lists = RevocationLists::default();
        let mut verifier = WebPkiClientVerifier::no_client_auth();
        if let [ca, ..] = client_ca {
            let roots = authorities(ca)?;
            revocation_lists = RevocationLists::read(ca, certificate)?;
            verifier = WebPkiClientVerifier::builder_with_provider(roots, crypto_provider())
                .with_crls(revocation_lists.lists.clone())
                .allow_unknown_revocation_status()
                .allow_unauthenticated()
                .build()
                .map_err(|error| ca.invalid(error.into()))?;
        }

        let mut server = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(unusable)?
            .with_client_cert_verifier(Arc::new(ClientVerifier {
                authorities: Arc::clone(&verifier),
                withdrawals: withdrawals.clone(),
            }))
            .with_single_cert(chain(certificate)?, key(own_key)?)
            .map_err(unusable)?;
        server.alpn_protocols = vec![b"http/1.1".to_vec()];

        let expiry = Expiry::read(certificate, client_ca.first(), "clients")?;
        Ok(Self {
            server_certificate: Some(ServerCertificate::read(certificate, client_ca.first())?),
            ..Self::new(server, verifier, expiry, revocation_lists)
        })
    }

    /// Disables session resumption, so that every connection is verified against the current certificates.
    fn new(
        mut server: ServerConfig,
        client_verifier: Arc<dyn ClientCertVerifier>,
        expiry: Expiry,
        revocation_lists: RevocationLists,
    ) -> Self {
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Self {
            server: Arc::new(server),
            client: None,
            expiry,
            revocation_lists,
            client_verifier,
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
        match callee.zip(self.own_certificate.as_ref()) {
            Some((name, peers)) => {
                let verifier = &peers.server_verifier;
                verifier
                    .verify_server_cert(own, intermediates, name, &[], at)
                    .map(drop)
            }
            None => self
                .client_verifier
                .verify_client_cert(own, intermediates, at)
                .map(drop),
        }
    }

    pub fn own_id(&self) -> Option<CertificateId> {
        Proof::of(Some(&self.own_certificate.as_ref()?.chain)).id()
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

/// The certificate that this node presents to its peers, with verifiers that match theirs.
pub(super) struct OwnCertificate {
    pub node: String,
    pub path: PathBuf,
    pub chain: Vec<CertificateDer<'static>>,
    /// Verifies the certificate the way peers do when this node connects to them.
    pub client_verifier: Arc<dyn ClientCertVerifier>,
    /// Verifies the certificate the way peers do when they connect to this node.
    pub server_verifier: Arc<WebPkiServerVerifier>,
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

        self.client_verifier.verify_client_cert(own, intermediates, now)?;
        self.server_verifier.verify_server_cert(
            own,
            intermediates,
            &name.map_err(|_| wrong_name())?,
            &[],
            now,
        )?;

        // The peer handshake does not accept wildcard names.
        if Proof::of(Some(&self.chain)).proves_name(&self.node) {
            Ok(())
        } else {
            Err(wrong_name())
        }
    }
}
