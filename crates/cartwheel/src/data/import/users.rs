//! Adds the users of a backup to a cluster.

use anyhow::{Result, bail};
use cartwheel_cli::output::counted;
use cartwheel_core::membership::Metadata;
use cartwheel_node::{SecurityChange, SecurityCopy, SecurityReport};
use serde::Serialize;

use super::summary::Summary;
use crate::common::client::Client;

const ROUTE: &str = "/cartwheel/security";

#[derive(Serialize)]
pub struct CopiedUsers {
    /// The new users and groups.
    added: usize,
    /// The users and groups that the cluster had, which keep their passwords and groups.
    kept: Vec<String>,
    /// The users, groups, sources and grants that the cluster has removed, and that stay so.
    withdrawn: Vec<String>,
}

impl CopiedUsers {
    pub fn text(&self) -> String {
        let mut text = format!("users and groups added: {}", self.added);
        if !self.kept.is_empty() {
            text += &format!(
                "; already here, with their own passwords: {}",
                self.kept.join(", ")
            );
        }
        if !self.withdrawn.is_empty() {
            text += &format!(
                "; left out, because they were removed here: {}",
                self.withdrawn.join(", ")
            );
        }
        text
    }
}

pub async fn copy(client: &Client, backup: &Metadata, summary: &mut Summary) -> Result<()> {
    let here: SecurityReport = client.get(ROUTE).await?;
    let Some(copy) = SecurityCopy::of(backup, &here) else {
        bail!("{client} does not say which users it has deleted, so they could come back; upgrade it first");
    };
    if copy.was_enabled && !here.enabled_here {
        let warning =
            "security was on in the backup's cluster, but is off here; run `cartwheel security enable`";
        summary.warnings.push(warning.into());
    }

    let mut refused = 0;
    for request in copy.requests {
        let change = SecurityChange {
            request,
            force: false,
        };
        if let Err(why) = client.try_post(ROUTE, &change).await? {
            summary
                .warnings
                .push(format!("{:?} was refused: {why}", change.request));
            refused += 1;
        }
    }
    if refused > 0 {
        bail!(
            "the cluster has refused {} to its users; make them with `cartwheel security`",
            counted(refused, "change")
        );
    }

    summary.users = Some(CopiedUsers {
        added: copy.added,
        kept: copy.kept,
        withdrawn: copy.withdrawn,
    });
    Ok(())
}
