//! The node's side of TLS. Certificates can be replaced while the node runs.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use cartwheel_core::membership::base_name;
use rustls::CommonState;
use rustls::pki_types::{ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::configs::Configs;
use super::error_text::{explain, is_hang_up};
use super::expiry::Reminder;
use super::{
    ByteStream, CertificateId, CertificateReport, Proof, Stream, TlsFileError, Verified, Withdrawals,
};
use crate::{ClientTls, PeerTls};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileFacts;
use cartwheel_runtime::reload::{FileContent, RELOAD_INTERVAL, ReloadedFiles};

/// Why a TLS connection could not be established.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("the certificates for clients cannot be used for connections to peers")]
    NotForPeers,
    #[error("a certificate cannot name {name:?}: with TLS, the name of a node must be a DNS name")]
    NotADnsName { name: String },
    #[error("{}", explain(.0))]
    Handshake(#[from] io::Error),
}

impl TlsError {
    /// Returns whether the other side has only closed the connection, as the probes of load balancers do.
    pub fn is_hang_up(&self) -> bool {
        matches!(self, Self::Handshake(error) if is_hang_up(error))
    }
}

/// The TLS settings for peers or for clients. The default is no TLS.
#[derive(Clone, Debug, Default)]
pub struct Transport(Option<Arc<NodeTls>>);

#[derive(Debug)]
struct NodeTls {
    files: Arc<ReloadedFiles<Configs, TlsFileError>>,
    reminder: Reminder,
}

impl NodeTls {
    /// Returns the certificate that `configs` have accepted in `handshake`, if the other side has sent one.
    fn verified(
        &self,
        configs: &Arc<Configs>,
        handshake: &CommonState,
        callee: Option<ServerName<'static>>,
    ) -> Option<Verified> {
        let chain = handshake.peer_certificates()?;
        Some(Verified {
            proof: Proof::of(Some(chain)),
            chain: chain.to_vec(),
            callee,
            at: UnixTime::now(),
            files: Arc::clone(&self.files),
            accepted_by: Arc::downgrade(configs),
        })
    }
}

impl Transport {
    /// Loads the configured files, if any. Errors give the file and the problem.
    pub fn for_peers(settings: Option<&PeerTls>, node: &str) -> Result<Self, FileError<TlsFileError>> {
        let Some(PeerTls { ca, certificate, key }) = settings else {
            return Ok(Self(None));
        };
        let paths = [ca, certificate, key].map(Clone::clone).into();
        let node = node.to_owned();
        Self::open("certificates for peers", paths, move |files| {
            Configs::for_peers(files, &node)
        })
    }

    pub fn for_clients(
        settings: Option<&ClientTls>,
        withdrawals: &Withdrawals,
    ) -> Result<Self, FileError<TlsFileError>> {
        let Some(ClientTls {
            certificate,
            key,
            client_ca,
        }) = settings
        else {
            return Ok(Self(None));
        };
        let paths = [certificate, key].into_iter().chain(client_ca).cloned().collect();
        let withdrawals = withdrawals.clone();
        Self::open("certificates for clients", paths, move |files| {
            Configs::for_clients(files, &withdrawals)
        })
    }

    fn open(
        subject: &'static str,
        paths: Vec<PathBuf>,
        read: impl Fn(&[FileContent]) -> Result<Configs, FileError<TlsFileError>> + Send + Sync + 'static,
    ) -> Result<Self, FileError<TlsFileError>> {
        let files = ReloadedFiles::open(subject, paths, move |files, present| {
            let new = read(files)?;
            if let Some(present) = present {
                new.check_lists_after(present)?;
            }
            check_replacement(&new, present)?;
            Ok(new)
        })?;

        let reminder = Reminder::default();
        reminder.remind(&files.present().expiry);
        Ok(Self(Some(Arc::new(NodeTls { files, reminder }))))
    }

    pub(super) fn configs(&self) -> Option<Arc<Configs>> {
        Some(self.0.as_ref()?.files.present())
    }

    pub fn has_tls(&self) -> bool {
        self.0.is_some()
    }

    /// Performs the TLS handshake on a connection to the node `name`, if TLS is configured.
    pub async fn connect(
        &self,
        stream: TcpStream,
        name: &str,
    ) -> Result<(Stream, Option<Verified>), TlsError> {
        let Some(tls) = &self.0 else {
            return Ok((Box::new(stream), None));
        };

        let configs = tls.files.present();
        let client = configs.client.clone().ok_or(TlsError::NotForPeers)?;
        let Ok(server) = ServerName::try_from(base_name(name).to_owned()) else {
            return Err(TlsError::NotADnsName {
                name: name.to_owned(),
            });
        };

        let stream = TlsConnector::from(client).connect(server.clone(), stream).await?;
        let certificate = tls.verified(&configs, stream.get_ref().1, Some(server));
        Ok((Box::new(stream), certificate))
    }

    /// Performs the TLS handshake on an incoming connection, if TLS is configured. Also returns the caller's
    /// proven identity, and its certificate.
    pub async fn accept(
        &self,
        stream: impl ByteStream + 'static,
    ) -> Result<(Stream, Proof, Option<Verified>), TlsError> {
        let Some(tls) = &self.0 else {
            return Ok((Box::new(stream), Proof::NoTls, None));
        };

        let configs = tls.files.present();
        let acceptor = TlsAcceptor::from(Arc::clone(&configs.server));
        let stream = acceptor.accept(stream).await?;
        let certificate = tls.verified(&configs, stream.get_ref().1, None);
        let proof = certificate
            .as_ref()
            .map_or(Proof::NoCertificate, |certificate| certificate.proof.clone());
        Ok((Box::new(stream), proof, certificate))
    }

    /// Returns the certificate that this node shows its peers.
    pub(super) fn own_id(&self) -> Option<CertificateId> {
        self.0.as_ref()?.files.present().own_id()
    }

    /// Returns why the other side would currently reject the certificate, if it would.
    pub fn problem(&self) -> Option<FileError<TlsFileError>> {
        self.0.as_ref()?.files.present().problem()
    }

    /// Returns why a client that connects to `host`, or to any host, would reject the certificate, if it would.
    pub fn problem_for(&self, host: Option<&str>) -> Option<FileError<TlsFileError>> {
        self.0.as_ref()?.files.present().problem_for(host)
    }

    /// Adds the problems of the certificates and their files to `facts`.
    pub fn check(&self, facts: &mut FileFacts) {
        let Some(tls) = &self.0 else { return };
        let configs = tls.files.present();
        configs.expiry.check(facts);
        if let Some(verifier) = &configs.verifier {
            verifier.lists.check(facts);
        }

        // If the node's own certificate is outside its validity period, that has just been reported.
        if configs.expiry.problem().is_none()
            && let Some(problem) = configs.problem()
        {
            facts.invalid.insert(problem.to_string());
        }
        if let Some(error) = tls.files.error() {
            facts.not_reloaded.insert(error);
        }
    }

    pub fn report(&self) -> Vec<CertificateReport> {
        match &self.0 {
            Some(tls) => tls.files.present().expiry.report(),
            None => Vec::new(),
        }
    }

    #[cfg(test)]
    pub fn reload(&self) {
        if let Some(tls) = &self.0 {
            tls.files.reload();
        }
    }

    /// Reloads the files when they change, and logs a warning before a certificate expires.
    pub async fn watch(self) -> ! {
        let Some(tls) = self.0 else {
            std::future::pending::<!>().await
        };
        let remind = async {
            loop {
                tokio::time::sleep(RELOAD_INTERVAL).await;
                tls.reminder.remind(&tls.files.present().expiry);
            }
        };
        tokio::join!(Arc::clone(&tls.files).watch(), remind).0
    }
}

/// Checks that the `new` certificate may replace the `present` one, which is `None` at startup.
///
/// A bad replacement is rejected, because open connections would hide the problem until they close. If the
/// current certificate has a problem too, the new one is no worse, and peers may trust more authorities than
/// this node does.
fn check_replacement(new: &Configs, present: Option<&Configs>) -> Result<(), FileError<TlsFileError>> {
    if let Some(problem) = present.and_then(|present| new.problem_after(present))
        && new.problem().is_none()
    {
        return Err(problem);
    }

    let Some(problem) = new.problem() else {
        return Ok(());
    };
    if present.is_some_and(|present| present.problem().is_none()) {
        return Err(problem);
    }

    tracing::error!(
        error = problem.to_string(),
        "this certificate is used, but the other side will refuse it: replace it"
    );
    Ok(())
}
