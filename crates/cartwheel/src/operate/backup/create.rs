//! `cartwheel backup create` copies the members of a cluster to a folder on this machine.
//!
//! All progress is in the folder. So the command handles every interruption as it handles its own restart: it
//! finds the [sources] again, and resumes the [attempt] or begins a new one.

mod attempt;
mod destination;
mod meter;
mod order;
mod sharing;
mod sources;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Error, Result, anyhow, bail};
use bytesize::ByteSize;
use cartwheel_cli::files::keep_new_files_private;
use cartwheel_cli::output::{CommandResult, counted, print_error, print_line, report_failure, to_json, warn};
use cartwheel_node::backups::RecordRequest;
use cartwheel_store::{BackupChecker, unshared_bytes};
use indicatif::HumanBytes;
use serde_json::json;
use tokio::runtime::Runtime;

use self::attempt::{Attempt, Interruption};
use self::destination::Destination;
use self::meter::Meter;
use self::sharing::Sharing;
use self::sources::{Finder, Sources};
use super::retention::Policy;
use crate::common::access::Connected;
use crate::common::backup_folder::{Copied, State};
use crate::common::client::runtime;
use crate::common::duration::now_ms;

const INTERRUPTIONS_MAX: usize = 20;

/// The exit status if the backup is usable, but old ones remain. It differs from that of a failure so that a
/// scheduler need not repeat the backup: each repeat would displace an older one.
const NOT_PRUNED: u8 = 3;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// Folder to create, or to resume an interrupted backup in. Only you can read it.
    ///
    /// With one of the --keep options, this is a whole scheduled job. It creates a dated folder in DIR, reads and
    /// stores only what has changed since the newest backup there, and then deletes the cluster's backups that no
    /// option keeps.
    dir: PathBuf,
    #[command(flatten)]
    policy: Policy,
    /// Copy everything, and share no file with earlier backups.
    #[arg(long, requires = "retention")]
    full: bool,
    /// Copy at most this much per second from all members together, such as 50MB.
    #[arg(long, visible_alias = "rate", value_name = "BYTES", value_parser = rate)]
    rate_limit: Option<u64>,
}

fn rate(text: &str) -> Result<u64, &'static str> {
    match text.trim_end_matches("/s").parse::<ByteSize>() {
        Ok(size) if size.as_u64() >= 1_000 => Ok(size.as_u64()),
        _ => Err("expected at least 1kB, such as 50MB"),
    }
}

pub fn run(Connected { own, json, access }: &Connected<Args>) -> CommandResult {
    keep_new_files_private();
    let destination = Destination::new(&own.dir, own.policy, own.full)?;
    let client = access.client_with_failover()?;
    let runtime = runtime()?;

    let job = Job {
        destination,
        checker: BackupChecker::default(),
        finder: Finder::new(&runtime, &client),
        meter: Meter::new(own.rate_limit),
    };
    let result = job.run(*json);

    // Do not wait for a DNS lookup that has timed out.
    runtime.shutdown_background();
    Ok(result.unwrap_or_else(|why| report_failure(&why)))
}

struct Job<'a> {
    destination: Destination,
    checker: BackupChecker,
    finder: Finder<'a>,
    meter: Meter,
}

impl Job<'_> {
    fn run(mut self, json: bool) -> Result<ExitCode> {
        let copied = self.copy();
        self.meter.clear();
        let (mut attempt, sources) = copied?;

        // Before pruning makes this backup the only owner of more files.
        let added = unshared_bytes(&attempt.dir);
        let transferred = self.meter.transferred();

        let mut pruned = Ok(());
        if attempt.manifest.state() == State::Usable {
            pruned = self.destination.rotate(&mut attempt, &self.checker, &self.meter);
        }
        let manifest = &attempt.manifest;
        let is_usable = manifest.state() == State::Usable;
        if is_usable {
            record_on_nodes(self.finder.runtime, &sources, manifest.began_ms);
        }

        if json {
            print_line(&to_json(&json!({
                "complete": manifest.missing().is_empty(),
                "usable": is_usable,
                "path": attempt.dir.display().to_string(),
                "backup": manifest,
                "transferred_bytes": transferred,
                "added_bytes": added,
                "unverified_bytes": attempt.unread_bytes.values().sum::<u64>(),
                "errors": sources.errors,
                "deleted": self.destination.deleted,
            })));
        } else {
            print_members(&attempt, &sources);
            let earlier = attempt.sharing.backups();
            if !earlier.is_empty() {
                let [transferred, added] = [transferred, added].map(HumanBytes);
                print_line(&format!(
                    "transferred {transferred} and added {added} since {earlier}"
                ));
            }
            if is_usable {
                let kind = manifest.complete_or_usable();
                let dir = attempt.dir.display();
                print_line(&format!(
                    "{dir} is a {kind} backup of cluster {:?}",
                    manifest.cluster
                ));
            }
        }

        if !is_usable {
            bail!(
                "the backup is incomplete: missing {}; it may lack acknowledged writes, so bring members back, \
                 and make a new one",
                manifest.missing().join(", ")
            );
        }
        if let Some(caveat) = manifest.caveat() {
            warn(&format!("the backup {caveat}"));
        }
        if manifest.identity.is_none() {
            warn(
                &"the cluster has not formed yet; check that each `[[member]]` of its configuration is running",
            );
        }

        if let Err(why) = pruned {
            print_error(&format!(
                "the backup is usable, but old ones were not deleted: {why}; fix that, and run `cartwheel backup \
                 prune`"
            ));
            return Ok(NOT_PRUNED.into());
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Returns a finished attempt, and the sources with which it ended.
    fn copy(&mut self) -> Result<(Attempt, Sources)> {
        let mut sources = self.finder.wait(&self.meter)?;
        for _ in 0..INTERRUPTIONS_MAX {
            let mut attempt = self.destination.open(&sources, &self.meter)?;
            attempt.sharing = Sharing::find(&self.destination.earlier_than(&attempt)?, &sources, &self.meter);
            if !sources.errors.is_empty() {
                self.meter
                    .say(&format!("continuing without {}", sources.absent()));
            }

            match attempt.copy(&mut sources, &mut self.finder, &self.checker, &self.meter) {
                Ok(()) => {
                    attempt
                        .finish(&self.checker, &self.meter)
                        .map_err(|why| unfinished(&why))?;
                    return Ok((attempt, sources));
                }
                Err(Interruption::MemberFailed { name, why }) => {
                    self.meter.say(&format!("copying {name} was interrupted: {why}"));
                    self.finder.record_failure(name, why);
                }
                Err(Interruption::ClusterChanged) => {}
                Err(Interruption::Local(why)) => return Err(unfinished(&why)),
            }
            sources = self.finder.wait(&self.meter).map_err(|why| unfinished(&why))?;
        }
        Err(unfinished(&anyhow!(
            "copying was interrupted {INTERRUPTIONS_MAX} times"
        )))
    }
}

fn unfinished(why: &Error) -> Error {
    anyhow!("{why}; the backup is incomplete, so fix that, and run the same command again")
}

fn print_members(attempt: &Attempt, sources: &Sources) {
    for (name, member) in &attempt.manifest.members {
        if let Some(damage) = &member.damage {
            print_line(&format!("{name}: {damage}"));
        } else if let Some(Copied { records, bytes }) = member.copied {
            let records = counted(records as usize, "record");
            let part = match attempt.unread_bytes.get(name) {
                Some(unread @ 1..) => format!("of which {} ", HumanBytes(bytes.saturating_sub(*unread))),
                _ => String::new(),
            };
            print_line(&format!(
                "{name}: {records}, {}, {part}verified",
                HumanBytes(bytes)
            ));
        } else {
            let why = sources
                .errors
                .get(name)
                .map_or("it is no longer a member", String::as_str);
            print_line(&format!("{name}: failed: {why}"));
        }
    }
}

/// Tells the members about a usable backup, for `cluster status` and the alerts.
fn record_on_nodes(runtime: &Runtime, sources: &Sources, began_ms: u64) {
    for (name, source) in &sources.available {
        let request = RecordRequest {
            age_seconds: now_ms().saturating_sub(began_ms) / 1_000,
        };
        if let Err(why) = runtime.block_on(source.client.post::<()>("/cartwheel/backups/record", &request)) {
            warn(&format!("the status of {name} will not show this backup: {why}"));
        }
    }
}
