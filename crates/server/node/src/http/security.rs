//! The requests that show and change users, groups, sources, grants and revocations.

use std::time::Duration;

use cartwheel_core::AdminOp;
use cartwheel_core::membership::{MetadataChanges, PlanError};
use tokio::time::Instant;

use crate::admin::cluster::Applied;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::clients::api::ClientApi;
use crate::security::{SecurityChange, SecurityReport, as_withdrawal};
use cartwheel_runtime as runtime;

/// How long a command starts again if other changes come first.
const RETRY_TIME: Duration = Duration::from_secs(15);

impl ClientApi {
    pub(super) async fn security_report(&self) -> Result<SecurityReport, AdminError> {
        let cluster = self.ask(|state| state.node.status().cluster().clone()).await?;
        let file = self.gate.file.as_ref().map(|file| file.present());
        Ok(SecurityReport::of(
            &cluster.metadata,
            file.as_deref(),
            self.gate.is_on(),
        ))
    }

    /// Derives the change from this node's state, until the majority confirms that this state is the latest.
    pub(super) async fn change_security(&self, change: &SecurityChange) -> Result<Applied, AdminError> {
        if let Some(hash) = change.request.password_hash()
            && runtime::blocking(move || hash.is_of_empty_password()).await
        {
            return Err(AdminError::invalid("password: an empty password is not allowed"));
        }

        let began = Instant::now();
        // Set once an attempt may have taken effect. No later error may then say that nothing was changed.
        let mut doubt = None;
        loop {
            let cluster = self.ask(|state| state.node.status().cluster().clone()).await?;
            let mut safeguards = self.gate.safeguards();
            safeguards.certificates = self.certificates.of_nodes(&self.node);
            let derived = safeguards.changes(&cluster, change);

            let op = AdminOp::SetMetadata {
                changes: derived.as_ref().cloned().unwrap_or_default(),
                base: Some(cluster.metadata_digest()),
            };
            let error = match (self.change(op).await, &derived) {
                (Ok(answer), Ok(_)) => return Ok(answer.into()),
                (Ok(_), Err(refusal)) => {
                    return Err(doubt.unwrap_or_else(|| AdminError::invalid(refusal.to_string())));
                }
                (Err(error), _) => error,
            };

            let may_retry = began.elapsed() < RETRY_TIME;
            match (error.why.as_deref(), derived) {
                (Some(PlanError::Outdated), _) if may_retry => {}
                (Some(PlanError::Overwritten), _) if may_retry => doubt = Some(error),
                (Some(PlanError::NoMajority | PlanError::Unconfirmed), Ok(changes)) => {
                    let withdrawal = as_withdrawal(&cluster.metadata, &change.request, changes);
                    return self
                        .without_majority(change, withdrawal, doubt.unwrap_or(error))
                        .await;
                }
                (Some(PlanError::NoMajority | PlanError::Unconfirmed), Err(refusal)) if doubt.is_none() => {
                    let message = format!("{refusal}; but too few members answer to confirm that");
                    return Err(AdminError::new(AdminErrorKind::NoMajority, message));
                }
                _ => return Err(doubt.unwrap_or(error)),
            }
        }
    }

    async fn without_majority(
        &self,
        change: &SecurityChange,
        withdrawal: Option<MetadataChanges>,
        mut error: AdminError,
    ) -> Result<Applied, AdminError> {
        match (withdrawal, change.force) {
            (Some(changes), true) => {
                return Ok(self
                    .change(AdminOp::SetMetadata { changes, base: None })
                    .await?
                    .into());
            }
            (Some(_), false) => error.message += ". --force withdraws the access at the members that answer",
            (None, true) => error.message += ". Without a majority, --force can only withdraw access",
            (None, false) => {}
        }
        Err(error)
    }
}
