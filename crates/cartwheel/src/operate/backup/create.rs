//! `cartwheel backup create` copies the members of a cluster to a folder on this machine.
//!
//! All progress is in the folder. So the command handles every interruption as it handles its own restart: it
//! finds the [sources] again, and resumes the [attempt] or begins a new one.

mod attempt;
mod destination;
mod meter;
mod order;
mod sources;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Error, Result, anyhow, bail};
use bytesize::ByteSize;
use cartwheel_cli::files::keep_new_files_private;
use cartwheel_cli::output::{CommandResult, counted, print_error, print_line, report_failure, to_json, warn};
use cartwheel_node::backups::RecordRequest;
use cartwheel_store::unshared_bytes;
use indicatif::HumanBytes;
use serde_json::json;
use tokio::runtime::Runtime;

use self::attempt::{Attempt, Interruption};
use self::destination::Destination;
use self::meter::Meter;
use self::sources::{Finder, Sources};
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
    /// Folder to create, or to resume an interrupted backup in. With --keep, its parent. Only you can read it.
    dir: PathBuf,
    /// Create a dated folder in DIR, and delete all but N backups of this cluster there.
    ///
    /// This is a whole nightly job. It transfers and stores only what has changed since the newest backup there,
    /// keeps the newest usable backups, and clears abandoned attempts.
    #[arg(long, value_name = "N", value_parser = super::keep)]
    keep: Option<NonZeroUsize>,
    /// Copy everything, and share no file with earlier backups.
    #[arg(long, requires = "keep")]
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
    let destination = Destination::new(&own.dir, own.keep)?;
    let client = access.client_with_failover()?;
    let runtime = runtime()?;

    let job = Job {
        destination,
        is_full: own.full,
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
    is_full: bool,
    finder: Finder<'a>,
    meter: Meter,
}

impl Job<'_> {
    fn run(mut self, json: bool) -> Result<ExitCode> {
        let copied = self.copy();
        self.meter.clear();
        let (attempt, sources) = copied?;
        let manifest = &attempt.manifest;

        // Before pruning makes this backup the only owner of more files.
        let added = unshared_bytes(&attempt.dir);
        let transferred = self.meter.transferred();

        let is_usable = manifest.state() == State::Usable;
        let mut pruned = Ok(());
        if is_usable {
            record_on_nodes(self.finder.runtime, &sources, manifest.began_ms);
            pruned = self.destination.rotate(&attempt, &self.meter);
        }

        if json {
            print_line(&to_json(&json!({
                "complete": manifest.missing().is_empty(),
                "usable": is_usable,
                "path": attempt.dir.display().to_string(),
                "backup": manifest,
                "transferred_bytes": transferred,
                "added_bytes": added,
                "errors": sources.errors,
                "deleted": self.destination.deleted,
            })));
        } else {
            print_members(&attempt, &sources);
            if !attempt.compared_with.is_empty() {
                let earlier = Vec::from_iter(attempt.compared_with.iter().map(|path| path.to_string_lossy()));
                print_line(&format!(
                    "transferred {} and added {} since {}",
                    HumanBytes(transferred),
                    HumanBytes(added),
                    earlier.join(" and ")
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
            if !self.is_full {
                attempt.earlier = self.destination.earlier_than(&attempt)?;
            }
            if !sources.errors.is_empty() {
                self.meter
                    .say(&format!("continuing without {}", sources.absent()));
            }

            match attempt.copy(&mut sources, &mut self.finder, &self.meter) {
                Ok(()) => {
                    attempt.finish(&self.meter).map_err(|why| unfinished(&why))?;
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

fn print_members(Attempt { manifest, .. }: &Attempt, sources: &Sources) {
    for (name, member) in &manifest.members {
        if let Some(Copied { records, bytes }) = member.copied {
            let records = counted(records as usize, "record");
            print_line(&format!("{name}: {records}, {}, verified", HumanBytes(bytes)));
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
