//! `cartwheel backup` makes, checks, lists and deletes backups.

mod catalog;
mod create;
mod retention;
mod verify;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::output::{CommandResult, counted, print_result, print_success};
use serde_json::json;

use self::catalog::Catalog;
use crate::common::access::Connected;
use crate::common::backup_folder::{self, Manifest};
use crate::common::client::{Client, run_command};

#[derive(clap::Subcommand)]
pub enum Command {
    /// Copy the members to a folder on this machine, and verify the copy.
    ///
    /// The nodes keep serving, and need no free space for it. With N = 3, the backup is usable even if one
    /// member is down or recovering. Short outages are retried. If the command is interrupted, run it again
    /// within 12 hours to resume. A usable backup is never changed. Requires cartwheel.admin, and
    /// riak_kv.list_keys and riak_kv.get on any.
    ///
    /// Exit status: 0 if it has made a usable backup, 1 if not, 2 on bad input, 3 if it has made one but could
    /// not delete those beyond --keep.
    Create(Connected<create::Args>),
    /// Read a whole backup and check that no file is missing or damaged.
    ///
    /// Exit status: 0 if the backup can be restored, 1 if not, 2 if the directory does not exist.
    Verify {
        /// Directory that contains the backup of a cluster or of one node.
        backup: PathBuf,
    },
    /// List the backups in a folder, or on the nodes.
    List(Connected<Place>),
    /// Delete old backups in a folder, or on the nodes.
    ///
    /// The backups that stay are verified first, and a corrupt one does not count. Nothing is deleted unless the
    /// newest usable backup passes.
    Prune(Connected<PruneArgs>),
    /// Keep `prune` and `create --keep` from deleting a backup. It does not count towards --keep.
    Protect {
        /// Folder of one backup from `backup create`.
        backup: PathBuf,
        /// Remove the protection.
        #[arg(long)]
        undo: bool,
    },
}

#[derive(clap::Args)]
#[group(skip)]
pub struct Place {
    /// Folder that contains backups from `backup create`. Omit it for those that `cluster backup` has made on
    /// the nodes.
    dir: Option<PathBuf>,
}

#[derive(clap::Args)]
#[group(skip)]
pub struct PruneArgs {
    #[command(flatten)]
    place: Place,
    /// Keep the newest N usable backups of each cluster, and the incomplete ones among them that can be read
    /// or resumed.
    #[arg(long, value_name = "N", value_parser = keep)]
    keep: NonZeroUsize,
    /// Only show what would be deleted.
    #[arg(long)]
    dry_run: bool,
}

fn keep(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse()
        .map_err(|_| "expected 1 or more; the last usable backup is never deleted")
}

/// Where the backups are: in a local folder, or on the members of the cluster that the client reaches.
enum Location {
    Folder(Catalog),
    Nodes(Client),
}

impl Location {
    fn of(place: &Place, access: &crate::common::access::Args) -> Result<Self> {
        match &place.dir {
            Some(dir) => Catalog::of_folder(dir).map(Self::Folder),
            None => access.client().map(Self::Nodes),
        }
    }

    async fn catalog(self) -> Result<Catalog> {
        match self {
            Self::Folder(catalog) => Ok(catalog),
            Self::Nodes(client) => Catalog::of_nodes(&client).await,
        }
    }
}

pub fn run(command: &Command) -> CommandResult {
    match command {
        Command::Create(args) => create::run(args),
        Command::Verify { backup } => verify::run(backup),
        Command::Protect { backup, undo } => {
            check_is_backup(backup)?;
            if *undo {
                backup_folder::unprotect(backup)?;
                return print_success(&format!("{} is no longer protected", backup.display()));
            }
            backup_folder::protect(backup)?;
            print_success(&format!("{} is protected", backup.display()))
        }
        Command::List(Connected { own, json, access }) => {
            Ok(run_command(list(Location::of(own, access)?, *json)))
        }
        Command::Prune(Connected { own, json, access }) => {
            Ok(run_command(prune(Location::of(&own.place, access)?, own, *json)))
        }
    }
}

fn check_is_backup(dir: &Path) -> Result<()> {
    if Manifest::read(dir)?.is_none() {
        bail!(
            "{} is not a backup from `backup create`; `cartwheel backup list DIR` shows those",
            dir.display()
        );
    }
    Ok(())
}

async fn list(location: Location, json: bool) -> Result<ExitCode> {
    let catalog = location.catalog().await?;
    let status = print_result(json, &catalog.backups, |_| catalog.table());
    catalog.check_all_responded()?;
    if catalog.unreadable > 0 {
        bail!(
            "the list lacks {} that could not be read; run it as their owner, or move them away",
            counted(catalog.unreadable, "folder")
        );
    }
    status
}

async fn prune(location: Location, args: &PruneArgs, json: bool) -> Result<ExitCode> {
    let mut catalog = location.catalog().await?;
    catalog
        .check_all_responded()
        .map_err(|why| anyhow!("nothing was deleted, because {why}"))?;

    catalog.verify_survivors(args.keep.get()).await?;

    let mut obsolete = retention::obsolete(&catalog.backups, args.keep.get());
    obsolete.retain(|backup| !backup.is_being_copied());
    if !args.dry_run {
        catalog.delete(&obsolete).await?;
    }

    let kept = catalog.backups.len() - obsolete.len();
    let report = json!({ "deleted": obsolete, "kept": kept, "dry_run": args.dry_run });
    print_result(json, &report, |_| {
        let verb = if args.dry_run { "would delete" } else { "deleted" };
        let mut lines: Vec<_> = obsolete
            .iter()
            .map(|backup| format!("{verb} {}", backup.name))
            .collect();
        lines.push(format!("keeping {}", counted(kept, "backup")));
        lines.join("\n")
    })
}
