//! `cartwheel backup verify` checks a backup without restoring it.

use std::path::PathBuf;

use cartwheel_node::{VerifiedBackup, verify_backup};

use crate::common::output::{CommandResult, counted, print_success, progress_bar, report_failure};

#[derive(clap::Subcommand)]
pub enum Command {
    /// Read a whole backup and check that no file is missing or damaged.
    ///
    /// Exit status: 0 if the backup can be restored, 1 if not, 2 if the directory does not exist.
    Verify {
        /// Directory that contains the backup.
        backup: PathBuf,
    },
}

pub fn run(Command::Verify { backup }: &Command) -> CommandResult {
    let path = backup.display();
    if !backup.is_dir() {
        return Err(
            format!("{path} is not a directory; specify one created by `cartwheel cluster backup`").into()
        );
    }
    let bar = progress_bar(None, "{spinner} {human_pos} records checked ({elapsed})");
    bar.enable_steady_tick(std::time::Duration::from_millis(200));
    let verified = verify_backup(backup, |records| bar.set_position(records));
    bar.finish_and_clear();
    match verified {
        Ok(verified) => print_success(&format!("{path} {}", describe(&verified))),
        Err(why) => Ok(report_failure(&format!(
            "{path} cannot be restored: {why}; copy it again, or use another backup"
        ))),
    }
}

fn describe(
    VerifiedBackup { owner, records, damaged_records, has_cluster_state }: &VerifiedBackup,
) -> String {
    let mut text = format!("is a backup of node {:?} of cluster {:?}. ", owner.node, owner.cluster);
    text += &match records {
        Some(records) => {
            format!("Its files are intact and contain {}.", counted(*records as usize, "record"))
        }
        None => "Its tables are intact. It has format 1, so only `cartwheel restore` checks the rest.".into(),
    };
    if *damaged_records > 0 {
        text += &format!(
            " The node had {} when it made the backup.",
            counted(*damaged_records as usize, "damaged record")
        );
    }
    if !has_cluster_state {
        text += " It has no `cluster` file, and therefore no members, bucket types or users.";
    }
    text
}
