//! `cartwheel backup verify` checks a backup without restoring it.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Result, bail};
use cartwheel_cli::output::{CommandResult, counted, print_line, report_failure, spinner};
use cartwheel_store::{Store, VerifiedBackup};

use crate::common::backup_folder::{Manifest, check_no_members, member_folder, node_backups};

pub fn run(backup: &Path) -> CommandResult {
    if !backup.is_dir() {
        let path = backup.display();
        bail!("{path} is not a directory; specify one created by `cartwheel backup create`");
    }

    Ok(verify_all(backup).map_or_else(|why| report_failure(&why), |()| ExitCode::SUCCESS))
}

/// Verifies the backup of each node in `dir`, and prints a line about each.
fn verify_all(dir: &Path) -> Result<()> {
    let folders = node_backups(dir)?;
    let Some(mut manifest) = Manifest::read(dir)? else {
        for folder in folders {
            match verify(&folder) {
                Ok(verified) => print_line(&format!("{} {}", folder.display(), describe(&verified))),
                Err(why) => bail!("{why}; use another copy of it, or another backup"),
            }
        }
        return check_no_members(dir);
    };

    for (name, member) in manifest
        .members
        .iter_mut()
        .filter(|(_, member)| member.copied.is_some())
    {
        let folder = member_folder(dir, name);
        let result = verify(&folder);
        member.on_checked(name, &folder, result.as_ref().map_err(String::clone));
        if let (Ok(verified), None) = (&result, &member.damage) {
            print_line(&format!("{} {}", folder.display(), describe(verified)));
        }
    }
    manifest.check_usable(dir)?;

    let kind = manifest.complete_or_usable();
    print_line(&format!(
        "{} is {kind}, and {}.",
        dir.display(),
        manifest.period()
    ));
    if let Some(caveat) = manifest.caveat() {
        print_line(&format!(
            "It {caveat}. It has all other writes that were acknowledged before it began."
        ));
    }
    if !manifest.damaged().is_empty() {
        bail!("{}; check the disk, and make a new backup", manifest.damage());
    }
    Ok(())
}

fn verify(folder: &Path) -> Result<VerifiedBackup, String> {
    let bar = spinner("{human_pos} records checked in {msg}");
    bar.set_message(folder.display().to_string());
    Store::verify(folder, |records| bar.set_position(records))
        .map_err(|why| format!("{} cannot be restored: {why}", folder.display()))
}

fn describe(backup: &VerifiedBackup) -> String {
    let mut text = format!(
        "is a backup of node {:?} of cluster {:?}. ",
        backup.owner.node, backup.owner.cluster
    );
    text += &match backup.records {
        Some(records) => {
            let records = counted(records as usize, "record");
            format!("Its files are intact and contain {records}.")
        }
        None => "Its tables are intact. It has format 1, so only `cartwheel restore` checks the rest.".into(),
    };

    if backup.damaged_records > 0 {
        let damaged = counted(backup.damaged_records as usize, "damaged record");
        text += &format!(" The node had {damaged} when it made the backup.");
    }
    if !backup.has_cluster_state {
        text += " It has no `cluster` file, and therefore no members, bucket types or users.";
    }
    text
}
