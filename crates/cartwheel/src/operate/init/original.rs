//! The cluster of a backup, which `cartwheel init --from-backup` sets up again on other machines.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use cartwheel_cli::output::{counted, shell_path};
use cartwheel_core::membership::{Cluster, base_name};
use cartwheel_store::Store;

use super::nodes::Node;
use crate::common::backup_folder::{self, Manifest, member_folder};
use crate::common::duration::now_ms;

pub struct Original {
    pub backup: PathBuf,
    pub manifest: Manifest,
    pub cluster: Cluster,
}

impl Original {
    /// `dir` is a backup, or a folder of them.
    pub fn read(dir: &Path) -> Result<Self> {
        let backup = if backup_folder::is_collection(dir) {
            backup_folder::last_before(dir, now_ms() * 1_000)?
        } else {
            dir.to_owned()
        };
        let path = shell_path(&backup);
        let manifest = Manifest::read_checked(&backup)?;
        let manifest = manifest.with_context(|| format!("{path} is not a backup from `backup create`"))?;
        manifest.check_usable(&backup)?;

        let cluster = Store::saved_cluster(&member_folder(&backup, &manifest.present()[0]))?;
        Ok(Self {
            cluster: cluster.with_context(|| format!("{path} has no cluster state"))?,
            backup,
            manifest,
        })
    }

    /// Gives each of the `nodes` the name of a member. One that has such a name already keeps it.
    pub fn rename(&self, nodes: &mut [Node]) -> Result<()> {
        let mut names = Vec::from_iter(self.manifest.members.keys().map(|name| base_name(name)));
        ensure!(
            names.len() == nodes.len(),
            "the backup has {} ({}), so give as many hosts; for another number, make a new cluster, and load the \
             backup with `cartwheel import`",
            counted(names.len(), "member"),
            names.join(", ")
        );

        let unnamed = Vec::from_iter(nodes.iter_mut().filter(|node| {
            let position = names.iter().position(|name| *name == node.name);
            position.map(|position| names.remove(position)).is_none()
        }));
        for (node, name) in unnamed.into_iter().zip(names) {
            name.clone_into(&mut node.name);
        }
        Ok(())
    }
}
