//! Reports when certificates expire, and warns in time.

use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::files::{chain, error_line};
use crate::reload::FileContent;
use crate::runtime::unix_seconds;

const DAY: i64 = 24 * 3_600;
/// The node starts to warn this many days before a certificate expires.
const WARNING_DAYS: i64 = 30;
const REMIND_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateReport {
    pub file: String,
    /// The other side of the connections for which the certificate is used: `peers` or `clients`.
    pub shown_to: String,
    /// The time is in seconds since 1970.
    pub expires: i64,
    /// The number is negative if the certificate has expired.
    pub days_left: i64,
}

#[derive(Clone, Debug)]
pub(super) struct Expiry {
    file: String,
    shown_to: &'static str,
    at: i64,
}

impl Expiry {
    /// Reads the first certificate in `file`.
    pub fn read(file: &FileContent, shown_to: &'static str) -> Result<Self, String> {
        let chain = chain(file)?;
        let (_, own) = X509Certificate::from_der(&chain[0])
            .map_err(|error| error_line(file, &format!("contains no readable certificate: {error}")))?;
        let at = own.validity().not_after.timestamp();
        Ok(Self { file: file.path.display().to_string(), shown_to, at })
    }

    pub fn problem(&self) -> Option<String> {
        (self.at < unix_seconds()).then(|| format!("{}: it has expired", self.file))
    }

    fn days_left(&self, now: i64) -> i64 {
        (self.at - now).div_euclid(DAY)
    }

    pub fn report(&self) -> CertificateReport {
        let Self { file, shown_to, at } = self.clone();
        let days_left = self.days_left(unix_seconds());
        CertificateReport { file, shown_to: shown_to.to_owned(), expires: at, days_left }
    }
}

#[derive(Debug, Default)]
pub(super) struct Reminder(Mutex<Option<(i64, tokio::time::Instant)>>);

impl Reminder {
    pub fn remind(&self, expiry: &Expiry) {
        let left = expiry.days_left(unix_seconds());
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due =
            last.is_none_or(|(at, logged_at)| at != expiry.at || logged_at.elapsed() >= REMIND_INTERVAL);
        if left > WARNING_DAYS || !is_due {
            return;
        }
        *last = Some((expiry.at, tokio::time::Instant::now()));
        let Expiry { file, shown_to, .. } = expiry;
        if left < 0 {
            tracing::error!(file, shown_to, "the certificate has expired; nobody will accept it");
        } else {
            tracing::warn!(file, shown_to, days_left = left, "the certificate expires soon");
        }
    }
}
