//! Restoring data to a stopped node, from a backup or a quarantined data directory.

use std::path::Path;

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::membership::base_name;
use cartwheel_core::version::Policy;
use cartwheel_store::{Identity, Novelty, OpenError, Store, VerifiedBackup};

use crate::config::Settings;
use crate::lifecycle::start::open_store;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget<'a> {
    /// The cluster from which the backup was taken.
    Itself,
    Another(&'a str),
}

/// Copies a backup into the node's data directory. The node must be stopped and have no data. On error, nothing is changed.
pub fn restore(settings: &Settings, backup: &Path, target: RestoreTarget) -> Result<(), String> {
    let path = backup.display();
    if !backup.exists() {
        let backups = settings.file.backups.display();
        return Err(format!(
            "{path} is not a backup: it does not exist; this node writes its backups to {backups}"
        ));
    }
    let owner = Store::owner(backup).map_err(|error| error.to_string())?;
    let owner = owner.ok_or_else(|| format!("{path} is not a backup: it has no identity"))?;
    let mut settings = settings.clone();
    if base_name(&owner.node) == settings.file.node {
        settings.rename(&owner.node);
    }
    let file = &settings.file;
    check_names(&owner, &file.cluster, &file.node, target).map_err(|why| format!("{path}: {why}"))?;
    let configured: Vec<NodeId> = file.members.iter().map(crate::config::Member::id).collect();
    let own = settings.core.node;
    let change = |before: Cluster| {
        let mut cluster = before.restored(own);
        match target {
            RestoreTarget::Another(name) => cluster.rename(name),
            // The addresses in the backup may be stale, so rely on the configuration instead.
            RestoreTarget::Itself => {
                configured.iter().filter(|node| **node != own).for_each(|node| cluster.forget_address(*node));
            }
        }
        cluster
    };
    let identity = Identity { cluster: file.cluster.clone(), node: file.node.clone() };
    Store::restore(backup, &file.data, &identity, change).map_err(|error| error.to_string())
}

/// Verifies `backup` by reading all of it, calling `progress` with the number of records read so far. The error describes what is missing or damaged.
pub fn verify_backup(backup: &Path, progress: impl Fn(u64)) -> Result<VerifiedBackup, String> {
    Store::verify(backup, progress).map_err(|error| error.to_string())
}

/// Merges those records from the directory `old` that `takes` accepts into the node's data. The node must be stopped. Returns the number of unreadable regions.
pub fn read_back(
    settings: &Settings,
    old: &Path,
    takes: impl FnMut(&Key, Novelty) -> bool,
) -> Result<u64, String> {
    let (_, policy) = stopped_node(settings)?;
    let store = open_store(&settings.clone().of_data()).map_err(|error| error.to_string())?;
    store.read_back(old, policy, takes).map_err(|error| error.to_string())
}

/// Reports what [`read_back`] would find, without changing any files.
pub fn preview_read_back(
    settings: &Settings,
    old: &Path,
    report: impl FnMut(&Key, Novelty),
) -> Result<u64, String> {
    let (owner, policy) = stopped_node(settings)?;
    Store::compare((&settings.file.data, &owner), old, policy, report).map_err(|error| error.to_string())
}

/// Returns the owner of the node's data, and a function that gives each key's policy.
fn stopped_node(settings: &Settings) -> Result<(Identity, impl Fn(&Key) -> Policy), String> {
    let data = &settings.file.data;
    let unstarted = || {
        format!("{} has no cluster state; run the node for a few seconds, then stop it", data.display())
    };
    let owner = Store::owner(data).map_err(|error| error.to_string())?.ok_or_else(unstarted)?;
    let cluster = Store::saved_cluster(data).map_err(|error| match error {
        OpenError::InUse { .. } => format!("{error}; stop the node first"),
        error => error.to_string(),
    })?;
    let cluster = cluster.ok_or_else(unstarted)?;
    let defaults = settings.core.effective_props();
    Ok((owner, move |key: &Key| cluster.effective_props(key, &defaults).policy))
}

fn check_names(owner: &Identity, cluster: &str, node: &str, target: RestoreTarget) -> Result<(), String> {
    if let RestoreTarget::Another(name) = target {
        if name == owner.cluster {
            return Err(format!("the backup is from cluster {name:?}; --as needs a different name"));
        }
        if name != cluster {
            return Err(format!(
                "--as is {name:?}, but the configuration is for cluster {cluster:?}; set cluster = {name:?} in it"
            ));
        }
    }
    let is_right_cluster = owner.cluster == cluster || target != RestoreTarget::Itself;
    if is_right_cluster && owner.node == node {
        return Ok(());
    }
    let Identity { cluster: of_cluster, node: of_node } = owner;
    let advice = if owner.node == node {
        format!("; --as {cluster} restores it as a new cluster")
    } else {
        String::new()
    };
    Err(format!(
        "the backup is from node {of_node:?} of cluster {of_cluster:?}; the configuration is for {node:?} of {cluster:?}{advice}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_the_names_of_the_cluster_and_the_node() {
        let owner = Identity { cluster: "shop".into(), node: "n1".into() };
        let check = |cluster, node, target| check_names(&owner, cluster, node, target);
        assert_eq!(check("shop", "n1", RestoreTarget::Itself), Ok(()));
        assert_eq!(check("test", "n1", RestoreTarget::Another("test")), Ok(()));
        for (cluster, node, target, why) in [
            ("test", "n1", RestoreTarget::Itself, "--as test restores it as a new cluster"),
            ("shop", "n2", RestoreTarget::Itself, r#"the configuration is for "n2" of "shop""#),
            ("test", "n2", RestoreTarget::Another("test"), r#"the backup is from node "n1""#),
            ("shop", "n1", RestoreTarget::Another("test"), r#"set cluster = "test" in it"#),
            ("shop", "n1", RestoreTarget::Another("shop"), "--as needs a different name"),
        ] {
            let refused = check(cluster, node, target).expect_err(why);
            assert!(refused.contains(why), "{refused}");
        }
    }
}
