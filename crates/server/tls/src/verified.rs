//! The other side's certificate on an open connection, which is verified again when the node's files change.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::configs::Configs;
use super::{Proof, TlsFileError, Withdrawal};
use cartwheel_runtime::reload::ReloadedFiles;

/// How often an open connection checks that its access has not been withdrawn.
pub const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

pub struct Verified {
    pub proof: Proof,
    pub(super) chain: Vec<CertificateDer<'static>>,
    /// The name that this node has called, or `None` if the other side is the caller.
    pub(super) callee: Option<ServerName<'static>>,
    /// The time of the handshake. Later checks use it too, so that a reload closes no connection merely because
    /// its certificate has expired since.
    pub(super) at: UnixTime,
    pub(super) files: Arc<ReloadedFiles<Configs, TlsFileError>>,
    pub(super) accepted_by: Weak<Configs>,
}

impl Verified {
    /// Checks that the current authorities and revocation lists would have accepted the certificate.
    pub fn check_again(&mut self) -> Result<(), Withdrawal> {
        let configs = self.files.present();
        if !std::ptr::eq(self.accepted_by.as_ptr(), Arc::as_ptr(&configs)) {
            configs
                .verify(&self.chain, self.callee.as_ref(), self.at)
                .map_err(Withdrawal::Untrusted)?;
            self.accepted_by = Arc::downgrade(&configs);
        }
        Ok(())
    }
}
