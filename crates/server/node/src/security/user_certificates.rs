//! The expiry of the certificates with which users log in. A node has no other way to learn of them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::policy::{Method, Policy};
use cartwheel_tls::{CERTIFICATE_WARNING_DAYS, REMIND_INTERVAL, days_until};

/// Has an entry only for users who have logged in, so strangers cannot make it grow.
#[derive(Default)]
pub(crate) struct UserCertificates(Mutex<BTreeMap<String, Seen>>);

struct Seen {
    /// The latest expiry, so that a renewal ends the alert.
    expires: i64,
    from: IpAddr,
    warned_at: Option<Instant>,
}

impl UserCertificates {
    /// Records a login. Logs once a day if it still uses a certificate that expires soon.
    pub(super) fn on_login(&self, user: &str, from: IpAddr, expires: i64) {
        let mut users = self.0.lock();
        let seen = users.entry(user.to_owned()).or_insert(Seen {
            expires,
            from,
            warned_at: None,
        });
        seen.expires = seen.expires.max(expires);
        seen.from = from;

        let days_left = days_until(expires);
        let is_due = seen.warned_at.is_none_or(|at| at.elapsed() >= REMIND_INTERVAL);
        if days_left < CERTIFICATE_WARNING_DAYS && is_due {
            seen.warned_at = Some(Instant::now());
            tracing::warn!(user, %from, days_left, "a user's certificate expires soon");
        }
    }

    /// Returns the expiry for each user who still needs a certificate under `policy`.
    pub fn report(&self, policy: &Policy) -> BTreeMap<String, i64> {
        let mut users = self.0.lock();
        users.retain(|user, seen| {
            policy.users.contains_key(user) && policy.method(user, seen.from) == Some(Method::Certificate)
        });
        users
            .iter()
            .map(|(user, seen)| (user.clone(), seen.expires))
            .collect()
    }
}
