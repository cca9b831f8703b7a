//! Reports and advance warnings of certificate expiry. A chain is only valid while all of its certificates
//! are.

use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::files::{TlsFileError, chain};
use cartwheel_runtime::FileError;
use cartwheel_runtime::printable::printable;
use cartwheel_runtime::reload::FileContent;
use cartwheel_runtime::reload::FileFacts;
use cartwheel_runtime::unix_seconds;

const DAY: i64 = 24 * 3_600;
/// How many days before a certificate expires the warnings start.
pub const WARNING_DAYS: i64 = 30;
pub const REMIND_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
const SUBJECT_CHARS_MAX: usize = 200;
const OWN: &str = "own";
const INTERMEDIATE: &str = "intermediate";
const AUTHORITY: &str = "authority";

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
    /// The start of the validity period, in seconds since the Unix epoch.
    #[serde(default)]
    pub valid_from: i64,
    /// The expiry time, in seconds since the Unix epoch.
    pub expires: i64,
    /// Negative if the certificate has expired.
    pub days_left: i64,
}

impl CertificateReport {
    pub(super) fn is_own(&self) -> bool {
        self.role == OWN
    }

    fn problem(&self) -> Option<TlsFileError> {
        let now = unix_seconds();
        if now < self.valid_from {
            Some(TlsFileError::NotValidYet)
        } else if self.expires < now {
            Some(TlsFileError::Expired)
        } else {
            None
        }
    }

    fn describe(&self) -> String {
        let Self {
            role,
            position,
            file,
            days_left,
            ..
        } = self;
        let state = match self.problem() {
            Some(problem) => problem.to_string(),
            None => format!("days left: {days_left}"),
        };
        format!("{file}, certificate {position} ({role}): {state}")
    }
}

/// Returns the whole days until a Unix time, which are negative once it has passed.
pub fn days_until(time: i64) -> i64 {
    time.saturating_sub(unix_seconds()).div_euclid(DAY)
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
        let mut expiry = Self(Vec::new());
        expiry.add_file(own, OWN, INTERMEDIATE, shown_to)?;
        if let Some(authorities) = authorities {
            expiry.add_file(authorities, AUTHORITY, AUTHORITY, shown_to)?;
        }
        Ok(expiry)
    }

    fn add_file(
        &mut self,
        file: &FileContent,
        first_role: &str,
        later_role: &str,
        shown_to: &str,
    ) -> Result<(), FileError<TlsFileError>> {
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

            self.0.push(CertificateReport {
                file: file.path.display().to_string(),
                shown_to: shown_to.to_owned(),
                role: role.to_owned(),
                position,
                subject: printable(certificate.subject().to_string().as_bytes(), SUBJECT_CHARS_MAX),
                valid_from: certificate.validity().not_before.timestamp(),
                expires: certificate.validity().not_after.timestamp(),
                // `report` computes this for the current time.
                days_left: 0,
            });
        }
        Ok(())
    }

    /// Returns an error if the node's own certificate is outside its validity period. The rest of the chain
    /// is ignored, because the other side may be able to verify the certificate through another chain.
    pub fn problem(&self) -> Option<FileError<TlsFileError>> {
        let own = self.0.first()?;
        Some(FileError::invalid(&own.file, own.problem()?))
    }

    /// Adds the certificates that are outside their validity period, or near its end, to `facts`.
    pub fn check(&self, facts: &mut FileFacts) {
        let has_valid_authority = self
            .0
            .iter()
            .any(|one| one.role == AUTHORITY && one.problem().is_none());
        for certificate in self.report() {
            // During a change of CA, the file also has one that is not in use.
            let may_be_unused = certificate.role == AUTHORITY && has_valid_authority;
            if certificate.problem().is_some() && !may_be_unused {
                facts.invalid.insert(certificate.describe());
            } else if certificate.days_left < WARNING_DAYS {
                facts.expiring.insert(certificate.describe());
            }
        }
    }

    pub fn report(&self) -> Vec<CertificateReport> {
        let report = |certificate: &CertificateReport| CertificateReport {
            days_left: days_until(certificate.expires),
            ..certificate.clone()
        };
        self.0.iter().map(report).collect()
    }
}

/// The last round of warnings: the expiry times that it covered, and when it was logged.
#[derive(Debug, Default)]
pub(super) struct Reminder(Mutex<Option<(Vec<i64>, tokio::time::Instant)>>);

impl Reminder {
    /// Logs the certificates that are near or past their expiry: once a day, and whenever that set changes.
    pub fn remind(&self, expiry: &Expiry) {
        let mut expiring = expiry.report();
        expiring.retain(|certificate| certificate.days_left <= WARNING_DAYS);

        let times: Vec<i64> = expiring.iter().map(|certificate| certificate.expires).collect();
        let mut last = self.0.lock();
        if let Some((logged, logged_at)) = &*last
            && *logged == times
            && logged_at.elapsed() < REMIND_INTERVAL
        {
            return;
        }
        *last = Some((times, tokio::time::Instant::now()));

        for CertificateReport {
            file,
            shown_to,
            role,
            subject,
            days_left,
            ..
        } in expiring
        {
            if days_left >= 0 {
                tracing::warn!(
                    file,
                    shown_to,
                    role,
                    subject,
                    days_left,
                    "the certificate expires soon"
                );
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

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::time::SystemTime;

    use super::*;

    /// Returns a file with a certificate for each validity period, in days from now.
    fn file(periods: &[&Range<i64>]) -> FileContent {
        let time = |days: i64| {
            SystemTime::UNIX_EPOCH + Duration::from_secs((unix_seconds() + days * DAY).unsigned_abs())
        };
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut bytes = Vec::new();
        for period in periods {
            let mut params = rcgen::CertificateParams::default();
            params.not_before = time(period.start).into();
            params.not_after = time(period.end).into();
            bytes.extend(params.self_signed(&key).expect("signed").pem().bytes());
        }
        FileContent {
            path: "file.pem".into(),
            bytes,
        }
    }

    fn invalid_and_expiring(chain: &[&Range<i64>], authorities: &[&Range<i64>]) -> (usize, usize) {
        let mut facts = FileFacts::default();
        Expiry::read(&file(chain), Some(&file(authorities)), "clients")
            .expect("PEM")
            .check(&mut facts);
        (facts.invalid.len(), facts.expiring.len())
    }

    #[test]
    fn every_certificate_is_checked_at_both_ends_of_its_validity() {
        let good = &(-1..99);
        for (period, expected) in [
            (good, (0, 0)),
            (&(-9..-1), (1, 0)),
            (&(1..99), (1, 0)),
            (&(-1..9), (0, 1)),
        ] {
            assert_eq!(invalid_and_expiring(&[period], &[good]), expected);
            assert_eq!(invalid_and_expiring(&[good, period], &[good]), expected);
            assert_eq!(invalid_and_expiring(&[good], &[period]), expected);
        }
        assert_eq!(invalid_and_expiring(&[good], &[&(-9..-1), good]), (0, 1));
    }
}
