//! `cartwheel cluster status` shows the members and their health.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Result;
use cartwheel_node::backups::LastBackups;
use cartwheel_node::{ClusterReport, Endpoint, MemberHealth, MemberNotes, MemberReport};
use serde::Serialize;

use super::show;
use crate::common::client::Client;
use crate::common::duration::age;
use crate::common::output::print_result;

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
        // A member without a backup reports 0, which only counts if no member has one.
        let times = self.backed_up_at.values().flatten();
        let oldest = times.clone().filter(|time| **time > 0).min().or(times.min())?;
        let mut line = match oldest {
            0 => "last backup: none (see `cartwheel backup create`)".to_owned(),
            _ => format!("last backup: {}", age(oldest.saturating_mul(1_000))),
        };

        for (name, time) in &self.backed_up_at {
            match time {
                None => line += &format!("; unknown for {name}"),
                Some(0) if *oldest > 0 => line += &format!("; none of {name}"),
                Some(_) => {}
            }
        }
        Some(line)
    }

    fn notes(&self) -> impl Iterator<Item = (&str, &MemberNotes)> {
        self.health.iter().filter_map(|(name, health)| match health {
            MemberHealth::Known(health) => Some((name.as_str(), &health.notes)),
            MemberHealth::Unknown { .. } => None,
        })
    }

    /// Returns which members run which release, if they differ.
    pub fn versions_line(&self) -> Option<String> {
        let mut members_by_version: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for (name, notes) in self.notes() {
            members_by_version.entry(&notes.version).or_default().push(name);
        }
        if members_by_version.len() < 2 {
            return None;
        }

        let groups: Vec<String> = members_by_version
            .iter()
            .map(|(version, names)| format!("{version} on {}", names.join(" ")))
            .collect();
        Some(format!("releases are mixed: {}", groups.join("; ")))
    }

    /// Returns a line for each thing that waits for an operator, without failing a check.
    pub fn note_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, notes) in self.notes() {
            if !notes.needs_restart.is_empty() {
                lines.push(format!(
                    "{name} needs a restart for {}",
                    notes.needs_restart.join(", ")
                ));
            }
            for path in &notes.quarantined {
                lines.push(format!(
                    "{name} has set old data aside in {path}; read it back or delete it (docs/operate/disks.md)"
                ));
            }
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

/// Returns the cell for one of `member`'s client addresses. A loopback address reaches the member only in a
/// single-machine cluster, where the peer address is a loopback address too.
pub fn address_cell<'a>(member: &MemberReport, address: Option<&'a str>) -> &'a str {
    match address {
        None => "-",
        Some(address) if is_loopback(address) && !member.peer.as_deref().is_some_and(is_loopback) => {
            "local-only"
        }
        Some(address) => address,
    }
}

fn is_loopback(address: &str) -> bool {
    let ip = address
        .parse::<Endpoint>()
        .ok()
        .and_then(|endpoint| endpoint.ip());
    address.starts_with("localhost:") || ip.is_some_and(|ip| ip.is_loopback())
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
