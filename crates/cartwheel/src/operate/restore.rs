//! `cartwheel restore` restores the data of a node from a backup.

use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use cartwheel_core::membership::base_name;
use cartwheel_node::{RestoreTarget, Settings};

use super::serve::environment;
use crate::common::backup_folder::{Manifest, member_folder};
use crate::common::output::{CommandResult, print_success, spinner};

pub const WHOLE_CLUSTER: &str = "\
To restore a whole cluster, stop all nodes and restore each of them before starting any. This undoes
all writes and deletes since the backups. For the nodes of `cartwheel dev --data carts`:

  for node in carts/n1 carts/n2 carts/n3; do
    mv $node/data $node/data.before
    cartwheel restore backups/monday --config $node/node.toml
  done
  cartwheel dev --data carts";

#[derive(clap::Args)]
pub struct Args {
    /// Directory that contains the backup, from `backup create` or `cluster backup`.
    backup: PathBuf,
    /// The node's configuration file (TOML).
    #[arg(long)]
    config: PathBuf,
    /// Restore into a new cluster with this name, for example for testing.
    ///
    /// NAME must match `cluster` in the configuration file. Restore every node with the same NAME; node names
    /// stay the same. The new cluster gets its own identity, so its nodes and those of the original cluster
    /// never accept each other. They connect only to the members in their configuration.
    #[arg(long = "as", value_name = "NAME")]
    as_another: Option<String>,
}

pub fn run(Args { backup, config, as_another }: &Args) -> CommandResult {
    crate::common::files::keep_new_files_private();
    let settings = Settings::load_with(config, environment())?;
    let identity = as_another.as_deref().map_or(RestoreTarget::Itself, RestoreTarget::Another);
    let backup = part_of(backup, &settings.file.node)?;
    let bar = spinner("copying and verifying");
    cartwheel_node::restore(&settings, &backup, identity)?;
    drop(bar);
    let backup = backup.display();
    let data = settings.file.data.display();
    print_success(&format!(
        "{backup} was restored to {data}; start the node, or, if you are restoring the whole cluster, \
         restore all others first"
    ))
}

/// Returns the folder of `node` if `dir` is the backup of a cluster, and `dir` otherwise.
fn part_of(dir: &Path, node: &str) -> Result<PathBuf> {
    let Some(manifest) = Manifest::read(dir)? else { return Ok(dir.to_owned()) };
    manifest.check_complete(dir)?;
    let names: Vec<String> = manifest.members.into_keys().collect();
    match names.iter().find(|name| *name == node || base_name(name) == node) {
        Some(name) => Ok(member_folder(dir, name)),
        None => {
            Err(anyhow!("{} has no backup of node {node:?}, only of {}", dir.display(), names.join(", ")))
        }
    }
}
