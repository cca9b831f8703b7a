//! Reports and advance warnings of certificate expiry. A chain is only valid while all of its certificates
//! are.

use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::files::{TlsFileError, chain};
use crate::admin::printable::printable;
use crate::config::reload::FileContent;
use crate::error::FileError;
use crate::runtime::unix_seconds;
use crate::sync::lock;

const DAY: i64 = 24 * 3_600;
/// How many days before a certificate expires the warnings start.
const WARNING_DAYS: i64 = 30;
const REMIND_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
const SUBJECT_CHARS_MAX: usize = 200;
const OWN: &str = "own";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateReport {
    pub file: String,
    /// Who is on the other end of the connections that use the certificate: `peers` or `clients`.
    pub shown_to: String,
    /// One of `own`, `intermediate` and `authority`.
    #[serde(default)]
    pub role: String,
    /// The certificate's position in its file, starting at 1.
    #[serde(default)]
    pub position: usize,
    #[serde(default)]
    pub subject: String,
    /// The expiry time, in seconds since the Unix epoch.
    pub expires: i64,
    /// Negative if the certificate has expired.
    pub days_left: i64,
}

impl CertificateReport {
    pub(super) fn is_own(&self) -> bool {
        self.role == OWN
    }
}

/// The expiry of each certificate, the node's own first.
#[derive(Clone, Debug)]
pub(super) struct Expiry(Vec<CertificateReport>);

impl Expiry {
    /// Reads all certificates in both files.
    pub fn read(
        own: &FileContent,
        authorities: Option<&FileContent>,
        shown_to: &str,
    ) -> Result<Self, FileError<TlsFileError>> {
        let files = [(Some(own), OWN, "intermediate"), (authorities, "authority", "authority")];
        let mut reports = Vec::new();
        for (file, first_role, later_role) in files {
            let Some(file) = file else { continue };
            for (position, der) in (1..).zip(chain(file)?) {
                let role = if position == 1 { first_role } else { later_role };
                let certificate = match X509Certificate::from_der(&der) {
                    Ok((_, certificate)) => certificate,
                    Err(error) if role == OWN => {
                        return Err(file.invalid(TlsFileError::Malformed(error)));
                    }
                    // TLS may still work.
                    Err(error) => {
                        let file = file.path.display();
                        tracing::warn!(%file, position, %error, "cannot tell when this certificate expires");
                        continue;
                    }
                };
                reports.push(CertificateReport {
                    file: file.path.display().to_string(),
                    shown_to: shown_to.to_owned(),
                    role: role.to_owned(),
                    position,
                    subject: printable(certificate.subject().to_string().as_bytes(), SUBJECT_CHARS_MAX),
                    expires: certificate.validity().not_after.timestamp(),
                    days_left: 0,
                });
            }
        }
        Ok(Self(reports))
    }

    /// Only the node's own certificate counts, because the other side may have another path to its CA.
    pub fn problem(&self) -> Option<FileError<TlsFileError>> {
        let own = self.0.first()?;
        (own.expires < unix_seconds()).then(|| FileError::invalid(&own.file, TlsFileError::Expired))
    }

    pub fn report(&self) -> Vec<CertificateReport> {
        let now = unix_seconds();
        let report = |certificate: &CertificateReport| CertificateReport {
            days_left: (certificate.expires - now).div_euclid(DAY),
            ..certificate.clone()
        };
        self.0.iter().map(report).collect()
    }
}

/// The last round of warnings: the expiry times that it covered, and when it was logged.
#[derive(Debug, Default)]
pub(super) struct Reminder(Mutex<Option<(Vec<i64>, tokio::time::Instant)>>);

impl Reminder {
    pub fn remind(&self, expiry: &Expiry) {
        let mut expiring = expiry.report();
        expiring.retain(|certificate| certificate.days_left <= WARNING_DAYS);
        let times: Vec<i64> = expiring.iter().map(|certificate| certificate.expires).collect();
        let mut last = lock(&self.0);
        if last
            .as_ref()
            .is_some_and(|(logged, logged_at)| *logged == times && logged_at.elapsed() < REMIND_INTERVAL)
        {
            return;
        }
        *last = Some((times, tokio::time::Instant::now()));
        for CertificateReport { file, shown_to, role, subject, days_left, .. } in expiring {
            if days_left >= 0 {
                tracing::warn!(file, shown_to, role, subject, days_left, "the certificate expires soon");
            } else if role == OWN {
                tracing::error!(
                    file,
                    shown_to,
                    role,
                    subject,
                    "the certificate has expired; nobody will accept it"
                );
            } else {
                tracing::error!(
                    file,
                    shown_to,
                    role,
                    subject,
                    "the certificate has expired; replace or remove it"
                );
            }
        }
    }
}
