//! `cartwheel backup verify` checks a backup without restoring it.

use std::path::Path;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::output::{CommandResult, counted, print_success, report_failure, spinner};
use cartwheel_store::{Store, VerifiedBackup};

use crate::common::backup_folder::{Manifest, member_folder, node_backups};

pub fn run(backup: &Path) -> CommandResult {
    if !backup.is_dir() {
        let path = backup.display();
        bail!("{path} is not a directory; specify one created by `cartwheel backup create`");
    }

    match verify_all(backup) {
        Ok(lines) => print_success(&lines.join("\n")),
        Err(why) => Ok(report_failure(&why)),
    }
}

/// Verifies the backup of each node in `dir`, and returns a line about each.
pub fn verify_all(dir: &Path) -> Result<Vec<String>> {
    let manifest = Manifest::read(dir)?;
    let bar = spinner("{human_pos} records checked in {msg}");
    let mut lines = Vec::new();
    for backup in node_backups(dir)? {
        let path = backup.display();
        bar.set_message(path.to_string());
        let verified = Store::verify(&backup, |records| bar.set_position(records)).map_err(|why| {
            anyhow!("{path} cannot be restored: {why}; use another copy of it, or another backup")
        })?;

        if let Some(manifest) = &manifest {
            let node = &verified.owner.node;
            let copied = manifest.members.get(node).and_then(|member| member.copied);
            let expected_records = copied.map(|copied| copied.records);
            if member_folder(dir, node) != backup || verified.records != expected_records {
                bail!("{path} does not belong to this backup; use another copy of it, or another backup");
            }
        }
        lines.push(format!("{path} {}", describe(&verified)));
    }

    if let Some(manifest) = manifest {
        let kind = manifest.complete_or_usable();
        lines.push(format!("{} is {kind}, and {}.", dir.display(), manifest.period()));
        if let Some(caveat) = manifest.caveat() {
            lines.push(format!(
                "It {caveat}. It has all other writes that were acknowledged before it began."
            ));
        }
    }
    Ok(lines)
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
