//! `cartwheel restore` restores the data of a node from a backup.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::files::keep_new_files_private;
use cartwheel_cli::output::{CommandResult, print_progress, print_success, spinner, warn};
use cartwheel_core::membership::base_name;
use cartwheel_node::{RestoreTarget, RestoredAccess, Settings};

use super::serve::environment;
use crate::common::backup_folder::{Manifest, member_folder};

pub const WHOLE_CLUSTER: &str = "\
To restore a whole cluster, stop all nodes and restore each of them before starting any. This undoes
all writes and deletes since the backup. Users and revocations keep their later changes if the old data
is beside the new. For the backup `monday` of `cartwheel dev --data /tmp/carts`,
this keeps the old data beside the new, and stops at the first error:

  (
    set -e
    if cartwheel cluster ready 2>/dev/null; then echo 'stop the nodes first'; exit 1; fi
    cartwheel backup verify monday
    for node in /tmp/carts/n1 /tmp/carts/n2 /tmp/carts/n3; do
      [ ! -e $node/data ] || mv $node/data $node/data.before-$(date +%s)
      cartwheel restore monday --config $node/node.toml
    done
    cartwheel dev --data /tmp/carts
  )";

#[derive(clap::Args)]
pub struct Args {
    /// Directory that contains the backup, or one node's part of it.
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
    /// Restore a backup that was made after the cluster had lost data, which an earlier backup may still have.
    #[arg(long)]
    accept_loss: bool,
}

pub fn run(args: &Args) -> CommandResult {
    keep_new_files_private();
    let settings = Settings::load_with(&args.config, environment())?;
    let identity = match &args.as_another {
        Some(name) => RestoreTarget::Another(name),
        None => RestoreTarget::Itself,
    };

    if std::fs::read_dir(&args.backup).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
        return Err(anyhow!(
            "cannot read {}: a backup is private to the user who made it. Give a copy to the node's user, \
             with `chown -R cartwheel:` for systemd, or `chown -R 65532:65532` for containers",
            args.backup.display()
        ));
    }

    // Only a folder from `backup create` has a manifest. Any other backup is that of a single node.
    let mut backup = args.backup.clone();
    if let Some(manifest) = Manifest::read_checked(&backup)? {
        manifest.check_usable(&backup)?;
        let name = member_name(&backup, &manifest, &settings.file.node)?;
        // Only this copy may be damaged, and the other machines' copies in other places.
        if let Some(damage) = &manifest.members[&name].damage {
            bail!(
                "{damage}; use another copy of the backup. If all other nodes are restored, this one can also start empty"
            );
        }
        if let Some(loss) = manifest.loss()
            && !args.accept_loss
        {
            bail!(
                "{} {loss}; restore the last backup from before that, which `cartwheel backup list` shows, or add \
                 --accept-loss",
                backup.display()
            );
        }
        if let Some(caveat) = manifest.caveat() {
            warn(&format!("the backup {caveat}"));
        }

        if manifest.missing().contains(&name) {
            cartwheel_node::restore_as_empty(&settings, &backup, &manifest.cluster, identity)?;
            return print_success(&format!(
                "{} lacks {name}, so {} stays empty; restore all other nodes, then start this one with \
                 them, and it fetches its data",
                backup.display(),
                settings.file.data.display()
            ));
        }
        backup = member_folder(&backup, &name);
    }

    let bar = spinner("copying and verifying");
    let access = cartwheel_node::restore(&settings, &backup, identity)?;
    drop(bar);
    if access.is_restricted {
        report_access(&access, &settings.file.data);
    }

    let backup = backup.display();
    let data = settings.file.data.display();
    print_success(&format!(
        "{backup} was restored to {data}; start the node, or, if you are restoring the whole cluster, \
         restore all others first"
    ))
}

fn report_access(access: &RestoredAccess, data: &Path) {
    const WHAT: &str = "users, passwords, grants and revoked certificates";
    let sources = access.old_directories.iter().chain(&access.newer_backups);
    let sources = Vec::from_iter(sources.map(|path| path.display().to_string())).join(", ");

    if access.old_directories.is_empty() {
        warn(&format!(
            "the old data directory is not beside {}, so {WHAT} go back to those in {}. Unless a member that was \
             not restored knows later changes, withdraw any access again before you admit clients",
            data.display(),
            if sources.is_empty() {
                "the backup"
            } else {
                &sources
            }
        ));
    } else {
        print_progress(&format!(
            "{WHAT} keep the changes since the backup that are in {sources}"
        ));
    }
}

/// Returns the name that `node` has in the backup, which may include a generation, as in `n4~2`.
fn member_name(dir: &Path, manifest: &Manifest, node: &str) -> Result<String> {
    let names: Vec<&str> = manifest.members.keys().map(String::as_str).collect();
    let Some(name) = names
        .iter()
        .find(|name| **name == node || base_name(name) == node)
    else {
        bail!(
            "{} has no backup of node {node:?}, only of {}; restore those, and do not start {node} on its \
             present data",
            dir.display(),
            names.join(", ")
        );
    };
    Ok((*name).to_owned())
}
