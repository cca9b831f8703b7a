//! TLS for peer and client connections. This is the only module that reads certificates.
//!
//! The rest of the node sees a [`Stream`], which may or may not be encrypted, and a [`Proof`] of the other
//! side's identity.

mod caller;
mod configs;
mod error_text;
mod expiry;
mod files;
mod proof;
mod renewal;
mod transport;

use tokio::io::{AsyncRead, AsyncWrite};

pub use caller::{CallerIdentity, CallerTls};
pub use error_text::tls_cause;
pub use expiry::{CertificateReport, WARNING_DAYS as CERTIFICATE_WARNING_DAYS};
pub use files::TlsFileError;
pub use renewal::hosts_of;

pub(crate) use error_text::{describe_io_error, is_hang_up};
pub(crate) use expiry::{REMIND_INTERVAL, days_until};
pub(crate) use proof::Proof;
pub(crate) use transport::{TlsError, Transport};

pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A connection, encrypted or not.
pub type Stream = Box<dyn ByteStream>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Certificates {
    pub peers: Transport,
    pub clients: Transport,
}

impl Certificates {
    /// Reports all certificates, the node's own first.
    pub fn report(&self) -> Vec<CertificateReport> {
        let mut reports = [self.peers.report(), self.clients.report()].concat();
        reports.sort_by_key(|report| !report.is_own());
        reports
    }
}

#[cfg(test)]
mod tests;
