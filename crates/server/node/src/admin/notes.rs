//! The sentences about a cluster's upkeep that `cartwheel cluster status` and the status page share.

use std::collections::BTreeMap;

use crate::admin::backups::LastBackups;
use crate::admin::cluster::{ClusterReport, Liveness};

/// Describes the oldest of the members' last backups, unless no member has reported one. `when` describes a
/// time in seconds since the Unix epoch.
pub fn last_backup(backups: &LastBackups, when: impl Fn(u64) -> String) -> Option<String> {
    // A member without a backup reports 0, which only counts if no member has one.
    let times = backups.values().flatten();
    let oldest = *times.clone().filter(|time| **time > 0).min().or(times.min())?;
    let mut parts = vec![match oldest {
        0 => "last backup: none (see `cartwheel backup create`)".to_owned(),
        _ => format!("last backup: {}", when(oldest)),
    }];

    for (name, time) in backups {
        match time {
            None => parts.push(format!("unknown for {name}")),
            Some(0) if oldest > 0 => parts.push(format!("none of {name}")),
            Some(_) => {}
        }
    }
    Some(parts.join("; "))
}

/// Says which members run which release, if they differ. Each item is a member's name and its release.
pub fn mixed_releases<'a>(members: impl Iterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let mut members_by_version: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (name, version) in members {
        members_by_version.entry(version).or_default().push(name);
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

pub fn needed_restart(member: &str, settings: &[String]) -> Option<String> {
    (!settings.is_empty()).then(|| format!("{member} needs a restart for {}", settings.join(", ")))
}

pub fn quarantined(member: &str, path: &str) -> String {
    format!("{member} has set old data aside in {path}; read it back or delete it (docs/operate/disks.md)")
}

/// Tells how to admit each node that has asked to join. `command` formats the arguments of `cartwheel cluster`.
pub fn waiting_to_join(cluster: &ClusterReport, command: impl Fn(&[&str]) -> String) -> Vec<String> {
    // The node may be meant to replace a dead member, which a join would leave in the ring.
    let down = cluster
        .members
        .iter()
        .find(|member| member.status.is_active() && member.seen == Liveness::Down);

    let note = |node| {
        let join = format!("{node} is waiting to join: {}", command(&["join", node]));
        let Some(down) = down else { return join };
        let replace = command(&["replace", &down.name, node, "--dead"]);
        format!("{join}, or if {} is gone for good: {replace}", down.name)
    };
    cluster.waiting_to_join().map(note).collect()
}
