//! `cartwheel backup` makes, checks, lists and deletes backups.

mod catalog;
mod create;
mod retention;
mod verify;

use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use cartwheel_cli::output::{CommandResult, counted, print_result, print_success, report_failure};
use serde_json::json;

use self::catalog::Catalog;
use self::retention::Policy;
use crate::common::access::Connected;
use crate::common::backup_folder::{self, Manifest};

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
    /// not delete old ones.
    Create(Connected<create::Args>),
    /// Read a whole backup and check that no file is missing or damaged.
    ///
    /// Exit status: 0 if the backup is usable and intact, 1 if not, 2 if the directory does not exist.
    Verify {
        /// Directory that contains the backup of a cluster or of one node.
        backup: PathBuf,
    },
    /// List the backups in a folder.
    ///
    /// It checks the sizes of all files, and the checksums of up to 256 MiB, from the newest backup on.
    List(Connected<Place>),
    /// Delete old backups in a folder.
    ///
    /// A backup stays if any of the options keeps it. Those that stay in place of another are verified first, and
    /// one with too many damaged members does not count.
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
    /// Folder that contains backups from `backup create`.
    dir: PathBuf,
}

#[derive(clap::Args)]
#[group(skip)]
pub struct PruneArgs {
    #[command(flatten)]
    place: Place,
    #[command(flatten)]
    policy: Policy,
    /// Only show what would be deleted.
    #[arg(long)]
    dry_run: bool,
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
        Command::List(Connected { own, json, .. }) => {
            let catalog = Catalog::of_folder(&own.dir)?;
            Ok(list(catalog, *json).unwrap_or_else(|why| report_failure(&why)))
        }
        Command::Prune(Connected { own, json, .. }) => {
            ensure!(
                own.policy.is_set(),
                "say which backups stay, with --keep, --keep-within or --keep-daily"
            );
            let catalog = Catalog::of_folder(&own.place.dir)?;
            Ok(prune(catalog, own, *json).unwrap_or_else(|why| report_failure(&why)))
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

fn list(mut catalog: Catalog, json: bool) -> CommandResult {
    catalog.check_newest();
    let status = print_result(json, &catalog.backups, |_| catalog.table());
    if catalog.unreadable > 0 {
        bail!(
            "the list lacks {} that could not be read; run it as their owner, or move them away",
            counted(catalog.unreadable, "folder")
        );
    }
    status
}

fn prune(catalog: Catalog, args: &PruneArgs, json: bool) -> CommandResult {
    let count = catalog.backups.len();
    let mut obsolete = catalog.into_obsolete(&args.policy);
    obsolete.retain(|backup| !backup.is_in_use());
    if !args.dry_run {
        for backup in &obsolete {
            backup_folder::delete(&backup.path)?;
        }
    }

    let kept = count - obsolete.len();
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
