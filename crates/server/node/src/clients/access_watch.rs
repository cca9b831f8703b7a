//! Closes a client's connection when its certificate, user, password or source is withdrawn.
//!
//! The connection runs in a task of its own, so that its requests do not wake the checks.

use std::net::SocketAddr;

use parking_lot::Mutex;
use tokio::time::sleep;

use crate::clients::api::ClientApi;
use crate::security::{Login, Origin, Principal};
use cartwheel_runtime::tasks::Task;
use cartwheel_tls::{RECHECK_INTERVAL, Verified, Withdrawal};

/// How many checks in a row a login must fail. Its new requests are refused at once, and the delay lets those
/// in flight finish, and an active client read why it is refused.
const FAILED_CHECKS_MAX: u32 = 4;

/// What a connection's client has proven so far.
#[derive(Default)]
pub(crate) struct AccessWatch {
    tls: Mutex<Option<(Origin, Option<Verified>)>>,
    /// The latest login, because each HTTP request has its own.
    login: Mutex<Option<Login>>,
}

impl AccessWatch {
    pub fn on_handshake(&self, origin: Origin, certificate: Option<Verified>) {
        *self.tls.lock() = Some((origin, certificate));
    }

    pub fn on_login(&self, login: Login) {
        *self.login.lock() = Some(login);
    }

    pub fn on_request(&self, principal: &Principal) {
        let mut login = self.login.lock();
        if !login.as_ref().is_some_and(|login| login.is_of(principal)) {
            *login = Login::of(principal);
        }
    }

    /// Runs `connection` until it ends, or its access does.
    pub async fn run(
        &self,
        api: &ClientApi,
        from: SocketAddr,
        connection: impl Future<Output = ()> + Send + 'static,
    ) {
        tokio::select! {
            _ = Task::spawn("client-requests", connection) => {}
            reason = self.until_withdrawn(api) => api.log_rejection(from, "denied", &reason),
        }
    }

    async fn until_withdrawn(&self, api: &ClientApi) -> String {
        let mut failed_checks = 0;
        loop {
            sleep(RECHECK_INTERVAL).await;
            let mut tls = self.tls.lock();
            let Some((origin, certificate)) = &mut *tls else {
                continue;
            };
            if let Some(certificate) = certificate
                && let Err(withdrawal) = check_certificate(api, certificate)
            {
                return withdrawal.to_string();
            }

            let mut login = self.login.lock();
            match login.as_mut().map(|login| api.gate.principal(origin, login)) {
                Some(Err(reason)) if failed_checks + 1 == FAILED_CHECKS_MAX => return reason.to_string(),
                Some(Err(_)) => failed_checks += 1,
                Some(Ok(_)) | None => failed_checks = 0,
            }
        }
    }
}

fn check_certificate(api: &ClientApi, certificate: &mut Verified) -> Result<(), Withdrawal> {
    certificate.check_again()?;
    api.certificates.withdrawals.check(&certificate.proof)
}
