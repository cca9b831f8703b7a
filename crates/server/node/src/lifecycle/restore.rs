//! Restoring data to a stopped node, from a backup or a quarantined data directory.

mod access;

use std::path::{Path, PathBuf};

use cartwheel_core::Key;
use cartwheel_core::membership::Cluster;
use cartwheel_core::membership::base_name;
use cartwheel_core::version::Policy;
use cartwheel_store::{Identity, Novelty, OpenError, ReadBackError, Store};

pub use self::access::RestoredAccess;
use crate::config::Settings;
use crate::lifecycle::data_directory::open_store;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget<'a> {
    /// The cluster from which the backup was taken.
    Itself,
    Another(&'a str),
}

/// Why data could not be restored or read back.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("{} is not a backup: it does not exist", backup.display())]
    Missing { backup: PathBuf },
    #[error("{} is not a backup: it has no identity", backup.display())]
    NoIdentity { backup: PathBuf },
    #[error("{}: {mismatch}", backup.display())]
    Names {
        backup: PathBuf,
        mismatch: Box<NameMismatch>,
    },
    #[error("{} has no cluster state; run the node for a few seconds, then stop it", data.display())]
    NeverStarted { data: PathBuf },
    #[error("{0}; stop the node first")]
    Running(OpenError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Restore(#[from] cartwheel_store::RestoreError),
    #[error(transparent)]
    ReadBack(#[from] ReadBackError),
}

/// A conflict between the names in a backup, in the configuration, and in `--as`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameMismatch {
    #[error("the backup is from cluster {name:?}; --as needs a different name")]
    SameCluster { name: String },
    #[error(
        "--as is {name:?}, but the configuration is for cluster {cluster:?}; set cluster = {name:?} in it"
    )]
    NotConfigured { name: String, cluster: String },
    #[error(
        "the backup is from node {:?} of cluster {:?}; the configuration is for {node:?} of {cluster:?}{}",
        owner.node,
        owner.cluster,
        if owner.node == *node { format!("; --as {cluster} restores it as a new cluster") } else { String::new() }
    )]
    OtherOwner {
        owner: Identity,
        cluster: String,
        node: String,
    },
}

/// Copies a backup into the node's data directory. The node must be stopped and have no data. After an error
/// or a crash, it can be called again.
pub fn restore(
    settings: &Settings,
    backup: &Path,
    target: RestoreTarget,
) -> Result<RestoredAccess, RestoreError> {
    if !backup.exists() {
        return Err(RestoreError::Missing {
            backup: backup.to_owned(),
        });
    }
    let owner = Store::owner(backup)?.ok_or_else(|| RestoreError::NoIdentity {
        backup: backup.to_owned(),
    })?;

    // A node that has rejoined is named like `n4~2` in its backup, but still `n4` in its configuration.
    let mut settings = settings.clone();
    if base_name(&owner.node) == settings.file.node {
        settings.rename(&owner.node);
    }
    let file = &settings.file;
    check_names(&owner, &file.cluster, &file.node, target).map_err(|mismatch| RestoreError::Names {
        backup: backup.to_owned(),
        mismatch: Box::new(mismatch),
    })?;

    let own = settings.core.node;
    let mut access = RestoredAccess::default();
    let change = |mut before: Cluster| {
        access = access::keep_later_changes(&mut before, own, backup, file);
        let mut cluster = before.restored(own);
        match target {
            RestoreTarget::Another(name) => cluster.rename(name),
            // The addresses in the backup may be stale, so rely on the configuration instead.
            RestoreTarget::Itself => {
                for (node, member) in before.members.iter() {
                    let name = base_name(&member.contact.value.name);
                    let mut listed = file.members.iter();
                    if *node != own && listed.any(|listed| listed.id() == *node || listed.name == name) {
                        cluster.forget_address(*node);
                    }
                }
            }
        }
        cluster
    };
    let identity = Identity {
        cluster: file.cluster.clone(),
        node: file.node.clone(),
    };
    Store::restore(backup, &file.data, &identity, change)?;
    Ok(access)
}

/// Prepares a node to start empty in a restored `cluster`, for when `backup` has no data from this node.
///
/// Fails if the node still has data, because it would then mistake the restored nodes for stale copies.
pub fn restore_as_empty(
    settings: &Settings,
    backup: &Path,
    cluster: &str,
    target: RestoreTarget,
) -> Result<(), RestoreError> {
    let file = &settings.file;
    let owner = Identity {
        cluster: cluster.to_owned(),
        node: file.node.clone(),
    };
    if let Err(mismatch) = check_names(&owner, &file.cluster, &file.node, target) {
        return Err(RestoreError::Names {
            backup: backup.to_owned(),
            mismatch: Box::new(mismatch),
        });
    }

    Ok(Store::restore_as_empty(&file.data)?)
}

/// Merges those records from the directory `old` that `takes` accepts into the node's data. The node must be
/// stopped. Returns the number of unreadable regions.
pub fn read_back(
    settings: &Settings,
    old: &Path,
    takes: impl FnMut(&Key, Novelty) -> bool,
) -> Result<u64, RestoreError> {
    let (_, policy) = stopped_node(settings)?;
    let store = open_store(&settings.clone().of_data())?;
    Ok(store.read_back(old, policy, takes)?)
}

/// Reports what [`read_back`] would find, without changing any files.
pub fn preview_read_back(
    settings: &Settings,
    old: &Path,
    report: impl FnMut(&Key, Novelty),
) -> Result<u64, RestoreError> {
    let (owner, policy) = stopped_node(settings)?;
    Ok(Store::compare(
        (&settings.file.data, &owner),
        old,
        policy,
        report,
    )?)
}

/// Returns the owner of the node's data, and a function that gives each key's policy.
fn stopped_node(settings: &Settings) -> Result<(Identity, impl Fn(&Key) -> Policy), RestoreError> {
    let data = &settings.file.data;
    let unstarted = || RestoreError::NeverStarted { data: data.clone() };
    let owner = Store::owner(data)?.ok_or_else(unstarted)?;
    let cluster = Store::saved_cluster(data).map_err(|error| match error {
        OpenError::InUse { .. } => RestoreError::Running(error),
        error => error.into(),
    })?;
    let cluster = cluster.ok_or_else(unstarted)?;

    let defaults = settings.core.effective_props();
    Ok((owner, move |key: &Key| {
        cluster.effective_props(key, &defaults).policy
    }))
}

fn check_names(
    owner: &Identity,
    cluster: &str,
    node: &str,
    target: RestoreTarget,
) -> Result<(), NameMismatch> {
    if let RestoreTarget::Another(name) = target {
        if name == owner.cluster {
            return Err(NameMismatch::SameCluster {
                name: name.to_owned(),
            });
        }
        if name != cluster {
            return Err(NameMismatch::NotConfigured {
                name: name.to_owned(),
                cluster: cluster.to_owned(),
            });
        }
    }

    let is_right_cluster = owner.cluster == cluster || target != RestoreTarget::Itself;
    if is_right_cluster && owner.node == node {
        return Ok(());
    }
    Err(NameMismatch::OtherOwner {
        owner: owner.clone(),
        cluster: cluster.to_owned(),
        node: node.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_the_names_of_the_cluster_and_the_node() {
        let owner = Identity {
            cluster: "shop".into(),
            node: "n1".into(),
        };
        let check = |cluster, node, target| check_names(&owner, cluster, node, target);
        assert_eq!(check("shop", "n1", RestoreTarget::Itself), Ok(()));
        assert_eq!(check("test", "n1", RestoreTarget::Another("test")), Ok(()));
        for (cluster, node, target, why) in [
            (
                "test",
                "n1",
                RestoreTarget::Itself,
                "--as test restores it as a new cluster",
            ),
            (
                "shop",
                "n2",
                RestoreTarget::Itself,
                r#"the configuration is for "n2" of "shop""#,
            ),
            (
                "test",
                "n2",
                RestoreTarget::Another("test"),
                r#"the backup is from node "n1""#,
            ),
            (
                "shop",
                "n1",
                RestoreTarget::Another("test"),
                r#"set cluster = "test" in it"#,
            ),
            (
                "shop",
                "n1",
                RestoreTarget::Another("shop"),
                "--as needs a different name",
            ),
        ] {
            let refused = check(cluster, node, target).expect_err(why).to_string();
            assert!(refused.contains(why), "{refused}");
        }
    }
}
