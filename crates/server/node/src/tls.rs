//! TLS for peer and client connections. This is the only module that reads certificates.
//!
//! The rest of the node sees a [`Stream`], which may or may not be encrypted, and a [`Proof`] of the other
//! side's identity.

mod caller;
mod client_verifier;
mod configs;
mod error_text;
mod expiry;
mod files;
mod proof;
mod renewal;
mod revocation;
mod revocation_lists;
mod transport;
mod verified;
mod withdrawals;

use std::collections::BTreeMap;

use tokio::io::{AsyncRead, AsyncWrite};

pub use caller::{CallerIdentity, CallerTls};
pub use error_text::tls_cause;
pub use expiry::{CertificateReport, WARNING_DAYS as CERTIFICATE_WARNING_DAYS};
pub use files::{TlsFileError, crypto_provider};
pub use renewal::hosts_of;
pub use revocation::{CertificateId, Revocation};

pub(crate) use error_text::{describe_io_error, is_hang_up};
pub(crate) use expiry::{REMIND_INTERVAL, days_until};
pub(crate) use proof::Proof;
pub(crate) use transport::{TlsError, Transport};
pub(crate) use verified::{RECHECK_INTERVAL, Verified};
pub(crate) use withdrawals::{Admission, PeerTrust, Withdrawal, Withdrawals};

pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A connection, encrypted or not.
pub type Stream = Box<dyn ByteStream>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Certificates {
    pub peers: Transport,
    pub clients: Transport,
    pub withdrawals: Withdrawals,
}

impl Certificates {
    /// Reports all certificates, the node's own first.
    pub fn report(&self) -> Vec<CertificateReport> {
        let mut reports = [self.peers.report(), self.clients.report()].concat();
        reports.sort_by_key(|report| !report.is_own());
        reports
    }

    /// Returns the certificate that each node shows its peers, as far as this one, called `own`, knows.
    pub fn of_nodes(&self, own: &str) -> BTreeMap<String, CertificateId> {
        let mut nodes = self.withdrawals.certificates_of_peers();
        nodes.extend(self.peers.own_id().map(|id| (own.to_owned(), id)));
        nodes
    }
}

#[cfg(test)]
mod tests;
