//! Ends the connection to a peer whose certificate is withdrawn.

use tokio::time::sleep;

use cartwheel_runtime::tasks::Task;
use cartwheel_tls::{PeerTrust, RECHECK_INTERVAL, Verified, Withdrawals};

/// Runs `work` for the connection to `peer`, until its `certificate` no longer has the `trust` that it had at
/// the handshake. Returns `None` if that happens first.
///
/// With a certificate, `work` gets its own task, so that its messages do not wake the checks.
pub(super) async fn while_trusted<T: Send + 'static>(
    certificate: Option<Verified>,
    withdrawals: &Withdrawals,
    peer: &str,
    trust: PeerTrust,
    work: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let Some(mut certificate) = certificate else {
        return Some(work.await);
    };
    let withdrawn = async {
        loop {
            sleep(RECHECK_INTERVAL).await;
            let checked = certificate.check_again();
            match checked.and_then(|()| withdrawals.check_peer(&certificate.proof, peer)) {
                Ok(now) if now == trust => {}
                Ok(_) => return,
                Err(reason) => return tracing::warn!(peer, %reason, "closed a connection to a peer"),
            }
        }
    };
    tokio::select! {
        result = Task::spawn("peer-messages", work) => match result {
            Ok(result) => Some(result),
            Err(crash) => std::panic::resume_unwind(Box::new(crash)),
        },
        () = withdrawn => None,
    }
}
