//! TLS for peer and client connections. This is the only crate that reads certificates.
//!
//! The rest of the node sees a [`Stream`], which may or may not be encrypted, and a [`Proof`] of the other
//! side's identity.

mod authorities;
mod caller;
mod configs;
mod error_text;
mod expiry;
mod files;
mod proof;
mod renewal;
mod revocation;
mod revocation_list;
mod revocation_lists;
mod settings;
mod transport;
mod verified;
mod verifier;
mod withdrawals;

use std::collections::BTreeMap;

use tokio::io::{AsyncRead, AsyncWrite};

pub use authorities::Authorities;
pub use caller::{CallerIdentity, CallerTls};
pub use error_text::tls_cause;
pub use expiry::{CertificateReport, WARNING_DAYS as CERTIFICATE_WARNING_DAYS};
pub use files::{TlsFileError, crypto_provider};
pub use renewal::hosts_of;
pub use revocation::{CertificateId, Revocation};
pub use settings::{ClientTls, PeerTls};

pub use error_text::{describe_io_error, is_hang_up};
pub use expiry::{REMIND_INTERVAL, days_until};
pub use proof::Proof;
pub use transport::{TlsError, Transport};
pub use verified::{RECHECK_INTERVAL, Verified};
pub use withdrawals::{Admission, PeerTrust, Withdrawal, Withdrawals};

pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A connection, encrypted or not.
pub type Stream = Box<dyn ByteStream>;

#[derive(Clone, Debug, Default)]
pub struct Certificates {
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

    pub fn authorities(&self) -> Authorities {
        let mut authorities = Authorities::default();
        for configs in [&self.peers, &self.clients]
            .into_iter()
            .filter_map(Transport::configs)
        {
            if let Some(verifier) = &configs.verifier {
                authorities.add(&verifier.lists);
            }
        }
        authorities
    }

    /// Returns a checksum of what the revocation lists revoke, or `None` without TLS.
    pub fn checksum_of_lists(&self) -> Option<u32> {
        let configs = [&self.peers, &self.clients].map(Transport::configs);
        let verifiers = configs
            .iter()
            .flatten()
            .filter_map(|configs| configs.verifier.as_ref());
        verifiers.fold(None, |checksum, verifier| {
            Some(verifier.lists.add_to_checksum(checksum.unwrap_or(0)))
        })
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
