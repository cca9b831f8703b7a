//! `cartwheel cluster status` shows the members and their health.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Result;
use cartwheel_cli::output::print_result;
use cartwheel_node::backups::LastBackups;
use cartwheel_node::{ClusterReport, MemberHealth, MemberNotes, MemberReport, notes};
use serde::Serialize;

use super::show;
use crate::common::client::Client;
use crate::common::duration::age;

#[derive(Serialize)]
pub struct ClusterStatus {
    #[serde(flatten)]
    pub cluster: ClusterReport,
    /// The health of each active member, by name.
    health: BTreeMap<String, MemberHealth>,
    backed_up_at: LastBackups,
}

pub async fn run(client: &Client, json: bool) -> Result<ExitCode> {
    let cluster = client.cluster().await?;
    let (health, backups) = tokio::join!(
        client.get("/cartwheel/cluster/health"),
        client.get("/cartwheel/cluster/backups")
    );

    let status = ClusterStatus {
        cluster,
        health: health?,
        backed_up_at: backups.unwrap_or_default(),
    };
    print_result(json, &status, show::status)
}

impl ClusterStatus {
    /// Returns the age of the oldest of the members' last backups, unless no member has reported one.
    pub fn backup_line(&self) -> Option<String> {
        notes::last_backup(&self.backed_up_at, |seconds| age(seconds.saturating_mul(1_000)))
    }

    fn notes(&self) -> impl Iterator<Item = (&str, &MemberNotes)> {
        self.health.iter().filter_map(|(name, health)| match health {
            MemberHealth::Known(health) => Some((name.as_str(), &health.notes)),
            MemberHealth::Unknown { .. } => None,
        })
    }

    /// Returns which members run which release, if they differ.
    pub fn versions_line(&self) -> Option<String> {
        notes::mixed_releases(self.notes().map(|(name, member)| (name, member.version.as_str())))
    }

    /// Returns a line for each thing that waits for an operator, without failing a check.
    pub fn note_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, member) in self.notes() {
            lines.extend(notes::needed_restart(name, &member.needs_restart));
            lines.extend(
                member
                    .quarantined
                    .iter()
                    .map(|path| notes::quarantined(name, path)),
            );
        }
        lines
    }

    /// Returns the member's cell in the `health` column.
    pub fn health_cell(&self, member: &MemberReport) -> String {
        match self.health.get(&member.name) {
            None => "-".to_owned(),
            Some(MemberHealth::Unknown { .. }) => "unknown".to_owned(),
            Some(MemberHealth::Known(health)) => {
                let failed: Vec<&str> = health.report.failed().map(|check| check.name.as_str()).collect();
                if failed.is_empty() {
                    "ok".to_owned()
                } else {
                    failed.join(",")
                }
            }
        }
    }

    /// Returns a line for each failed check, and for each member whose health is unknown. A loss of data gets
    /// one line for all members.
    pub fn health_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let loss = self.cluster.loss();
        if let Some(loss) = &loss {
            lines.push(format!("data_lost: {loss}"));
        }

        for (name, health) in &self.health {
            match health {
                MemberHealth::Unknown { error } => {
                    lines.push(format!("health of {name} is unknown: {error}"));
                }
                MemberHealth::Known(health) => {
                    for check in health.report.failed() {
                        if loss.is_none() || !check.is_cluster_wide() {
                            lines.push(check.describe(name));
                        }
                    }
                }
            }
        }
        lines
    }
}

/// Returns the cell for one of `member`'s client addresses.
pub fn address_cell<'a>(member: &MemberReport, address: Option<&'a str>) -> &'a str {
    match address {
        None => "-",
        Some(address) if member.is_local_only(address) => "local-only",
        Some(address) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member_at(peer: &str) -> MemberReport {
        let member = serde_json::json!({
            "name": "n1", "node_id": "1", "peer": peer, "status": "member", "weight": 1, "zone": "", "seen": "self",
            "owns": 1, "owns_next": 1, "knows_ring": true, "transfers": { "all": 0, "done": 0 },
            "recovering": false, "holding": cartwheel_node::capacity::Holding::default(),
        });
        serde_json::from_value(member).expect("a member")
    }

    #[test]
    fn a_loopback_address_is_shown_only_in_a_cluster_on_one_machine() {
        let remote = member_at("n1.example:8099");
        assert_eq!(address_cell(&remote, Some("127.0.0.1:8098")), "local-only");
        assert_eq!(address_cell(&remote, Some("n1.example:8443")), "n1.example:8443");
        for peer in ["127.0.0.1:8099", "[::1]:8099", "localhost:8099"] {
            assert_eq!(
                address_cell(&member_at(peer), Some("127.0.0.1:8098")),
                "127.0.0.1:8098"
            );
        }
    }
}
