//! Admits a node whose certificate has a retired name, when an operator adds it to the cluster.

use std::time::Duration;

use cartwheel_core::AdminOp;
use tokio::time::{sleep, timeout};

use crate::admin::cluster::{ChangeKind, ChangeReport};
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::clients::api::ClientApi;
use cartwheel_tls::Admission;

/// How long an admitted node may take to call again and announce itself.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl ClientApi {
    /// Admits the node that `change` adds, if it has applied, and waits until the change can be staged.
    pub(super) async fn admit_applicant(&self, change: &ChangeReport) -> Result<(), AdminError> {
        let added = match change.change {
            ChangeKind::Join => Some(&change.node),
            _ => change.with.as_ref(),
        };
        let withdrawals = &self.certificates.withdrawals;
        let Some(Admission { member, entry }) = added.and_then(|name| withdrawals.admission(name)) else {
            return Ok(());
        };
        change.check_fields()?;

        let changes = vec![entry];
        self.change(AdminOp::SetMetadata { changes, base: None }).await?;
        let announced = async {
            while withdrawals.status(&member).is_none() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(ANNOUNCEMENT_TIMEOUT, announced).await.map_err(|_| {
            let message = format!(
                "the certificate of {member} is now trusted, but the node has not called again; start it, and \
                 repeat the command"
            );
            AdminError::new(AdminErrorKind::UnknownNode, message)
        })
    }
}
