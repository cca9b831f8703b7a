//! `cartwheel import` merges an export or a backup into a cluster, loads plain data, or rolls keys back to a file's values.
//! Without `--rejects`, it stops at the first invalid line, after importing all earlier lines.

mod backup;
mod batch;
mod props;
mod rejects;
mod rollback;
mod summary;
mod users;
mod window;

use std::collections::{BTreeSet, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Error, Result, anyhow, ensure};
use cartwheel_bulk::input::{Input, InputFormat};
use cartwheel_bulk::plain::{self, Options, Parsed};
use cartwheel_cli::output::{
    BAD_INPUT, print_error, print_line, print_progress, progress_bar, spinner, to_json, warn,
};
use cartwheel_node::data::{KEYS_PER_REQUEST_MAX, KeyLine, ReplaceOutcome, UserBytes, Window};
use indicatif::ProgressBar;

use self::batch::{Origin, SentBatch};
use self::rejects::Rejects;
use self::summary::{ListedKey, Replacing, Summary};
use self::window::Period;
use super::export_file::{self, Line};
use super::names::{Bucket, NameArgs, bucket_name, name};
use crate::common::backup_folder;
use crate::common::client::Client;
use crate::common::duration::{date, moment_us};

/// A batch is sent as soon as it reaches this size.
const BATCH_BYTES_MAX: usize = 2 << 20;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// A backup or a folder of them, a file written by `cartwheel export`, a table of text, JSON or Parquet, a folder
    /// of Parquet files, or `-` for standard input.
    file: PathBuf,
    /// From a folder of backups, take the last that had ended by this time, such as 2026-11-28T14:00:00Z, 2h or `now`.
    /// For a rollback, the default is --since.
    #[arg(long, value_name = "TIME", value_parser = moment_us)]
    before: Option<u64>,
    #[arg(skip)]
    is_backup: bool,
    /// Also restore keys that were deleted from this cluster since the export.
    ///
    /// By default they stay deleted, as long as the cluster still has their tombstones. With --rollback, this
    /// restores the keys that have no tombstone to tell when they were deleted.
    #[arg(long)]
    undelete: bool,
    /// Import into buckets and bucket types whose properties differ from the file's, and keep theirs.
    #[arg(long)]
    keep_props: bool,
    /// Also add the backup's users, groups, sources and grants. Those that the cluster has stay as they are.
    #[arg(long, conflicts_with = "rollback")]
    users: bool,
    /// Only show what a rollback or an import of plain data would change.
    #[arg(long)]
    dry_run: bool,
    /// Give the file's values to the keys that were last written or deleted from --since to --until.
    ///
    /// These keys also lose their good changes since the file was made, so take a backup first. The file must
    /// be from before --since: keys whose values in it were written in the window fail.
    #[arg(long, requires_all = ["since", "until"], help_heading = "Rollback")]
    rollback: bool,
    /// Start of the window: a time such as 2026-11-28T14:00:00Z or 2026-11-28T15:00:00+01:00, or an age such as 2h.
    #[arg(long, requires = "rollback", value_name = "TIME", value_parser = moment_us, help_heading = "Rollback")]
    since: Option<u64>,
    /// End of the window, or `now`. Keys with a later write are kept.
    #[arg(long, requires = "rollback", value_name = "TIME", value_parser = moment_us, help_heading = "Rollback")]
    until: Option<u64>,
    /// Overwrite nothing. A key that has been written since --since gets the file's value as a sibling, and a data
    /// type is merged.
    #[arg(long, requires = "rollback", help_heading = "Rollback")]
    keep_both: bool,
    /// Assume that the file's values are from before --since if its times do not show that. Plain data has none.
    #[arg(long, requires = "rollback", help_heading = "Rollback")]
    assume_older: bool,
    /// The only bucket to take from a backup, or the bucket for plain data instead of the file's `bucket` column
    /// (BUCKET or TYPE/BUCKET).
    #[arg(long, short, value_parser = name())]
    bucket: Option<UserBytes>,
    #[command(flatten, next_help_heading = "Plain data")]
    names: NameArgs,
    /// Write invalid rows to this file and go on, instead of stopping at the first.
    ///
    /// The file has the header and the rows as they were, so you can correct and import it.
    #[arg(long, value_name = "FILE", help_heading = "Plain data")]
    rejects: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
}

impl Args {
    /// Opens the file. For a backup, it returns `None`, and only chooses which one to read.
    pub fn open(&mut self) -> Result<Option<Input>> {
        self.is_backup = backup_folder::has_backups(&self.file);
        if !self.is_backup {
            ensure!(self.before.is_none(), "--before needs a folder of backups");
            return Input::open(&self.file).map(Some);
        }

        let since = self.since.filter(|_| backup_folder::is_collection(&self.file));
        self.file = backup_folder::resolve(&self.file, self.before.or(since))?;
        Ok(None)
    }

    fn window(&self) -> Option<Window> {
        Some(Window {
            since_us: self.since?,
            until_us: self.until?,
        })
    }
}

/// Why an import has stopped early, which decides its exit status.
enum Stop {
    BadInput(Error),
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(why: Error) -> Self {
        Self::Failed(why)
    }
}

enum File {
    Export(Box<export_file::Reader>),
    Plain(Box<plain::Reader>),
}

impl File {
    async fn open(client: &Client, args: &Args, mut input: Input) -> Result<Self, Stop> {
        let refuse = |why: &str| Err(Stop::BadInput(anyhow!("{why}")));
        if args.since > args.until {
            return refuse("--since is later than --until");
        }
        let is_backup = args.is_backup;
        if args.names.bucket_type.is_some() && args.bucket.is_none() && !is_backup {
            return refuse("--type needs --bucket");
        }
        if args.users && !is_backup {
            return refuse("--users needs the folder of a backup; an export has no users");
        }
        if args.rejects.is_some() && is_backup {
            return refuse("--rejects needs plain data");
        }

        let is_plain = !is_backup && (args.bucket.is_some() || args.rejects.is_some());
        match args
            .options
            .prepare(&mut input, is_plain)
            .map_err(Stop::BadInput)?
        {
            InputFormat::Export if args.dry_run && !args.rollback => {
                refuse("--dry-run needs --rollback or plain data")
            }
            InputFormat::Export => Ok(Self::Export(Box::new(export_file::Reader::new(input)))),
            _ if args.rollback && !args.assume_older => refuse(
                "plain data has no times, so it may have values from the window; if it is from before --since, \
                 add --assume-older",
            ),
            format => {
                let props = client.props().await?;
                let mut bucket = None;
                if let Some(name) = &args.bucket {
                    let found = args.names.bucket_to_fill(client, name, &props).await?;
                    bucket = Some(cartwheel_core::bucket::Bucket {
                        bucket_type: found.bucket_type.0,
                        name: found.name.0,
                    });
                }
                let bar = spinner("examining the file");
                let reader = plain::Reader::new(input, format, args.options.clone(), bucket, &props);
                bar.finish_and_clear();
                Ok(Self::Plain(Box::new(reader.map_err(Stop::BadInput)?)))
            }
        }
    }

    fn input(&self) -> &Input {
        match self {
            Self::Export(reader) => &reader.input,
            Self::Plain(reader) => &reader.input,
        }
    }
}

struct Import<'a> {
    client: &'a Client,
    args: &'a Args,
    json: bool,
    file: File,
    bar: ProgressBar,
    /// The keys that have not been sent yet.
    batch: Vec<(Origin, KeyLine)>,
    batch_bytes: usize,
    in_flight: Option<SentBatch>,
    hasher: RandomState,
    /// The hashes of the file's keys, to find those that only the cluster has. Empty unless this is a rollback.
    seen: HashSet<u64>,
    /// The buckets of the file's keys. Empty unless this is a rollback.
    buckets: BTreeSet<Bucket>,
    /// The number of keys whose values in the file were written in the window of a rollback.
    bad_values: usize,
    rejects: Option<Rejects>,
    summary: &'a mut Summary,
}

/// `input` is `None` if the keys come from a backup.
pub async fn run(client: &Client, args: &Args, input: Option<Input>, json: bool) -> Result<ExitCode> {
    let mut summary = Summary::default();
    let imported = match input {
        Some(input) => import(client, args, input, json, &mut summary).await,
        None => backup::load(client, args, json, &mut summary).await,
    };
    let status = match imported {
        Ok(()) if summary.replacing.as_ref().is_some_and(Replacing::has_failed) => ExitCode::FAILURE,
        Ok(()) if summary.has_lost_data => super::doubts::MAY_BE_INCOMPLETE.into(),
        Ok(()) => ExitCode::SUCCESS,
        Err(Stop::BadInput(why)) => {
            summary.error = Some(why.to_string());
            BAD_INPUT.into()
        }
        Err(Stop::Failed(why)) => {
            summary.error = Some(why.to_string());
            ExitCode::FAILURE
        }
    };

    if args.undelete && summary.error.is_none() {
        summary
            .warnings
            .extend(super::doubts::unseen_deletes(client).await);
    }
    print_outcome(&summary, json);
    Ok(status)
}

fn print_outcome(summary: &Summary, json: bool) {
    for warning in &summary.warnings {
        warn(warning);
    }
    if json {
        print_line(&to_json(summary));
    } else if summary.error.is_none() || summary.keys() + summary.props_set > 0 {
        print_line(&summary.text());
    }

    if let Some(replacing) = &summary.replacing
        && let Some(why) = &replacing.too_recent
    {
        print_error(why);
    }
    if let Some(why) = &summary.error {
        let advice = if summary.keys() > 0 {
            "; it is safe to repeat the whole import"
        } else {
            ""
        };
        print_error(&format!("{why}{advice}"));
    }
}

async fn import(
    client: &Client,
    args: &Args,
    input: Input,
    json: bool,
    summary: &mut Summary,
) -> Result<(), Stop> {
    let file = File::open(client, args, input).await?;
    let rejects = match (&args.rejects, &file) {
        (Some(path), File::Plain(reader)) => {
            Some(Rejects::create(path, &args.file, reader.header(), args.dry_run).map_err(Stop::BadInput)?)
        }
        _ => None,
    };
    if args.rollback || matches!(file, File::Plain(_)) {
        summary.replacing = Some(Replacing {
            rollback: args.rollback,
            dry_run: args.dry_run,
            keep_both: args.keep_both,
            ..Replacing::default()
        });
    }

    if let Some(window) = args.window() {
        let since = date(window.since_us / 1_000);
        let until = date(window.until_us / 1_000);
        print_progress(&format!("cartwheel: the window is from {since} to {until}"));
    }

    let bar = match file.input().size {
        Some(size) => progress_bar(
            Some(size),
            "{bar:30} {bytes} of {total_bytes}, {msg} ({eta} left)",
        ),
        None => spinner("{bytes}, {msg}"),
    };

    let mut import = Import {
        client,
        args,
        json,
        file,
        bar,
        batch: Vec::new(),
        batch_bytes: 0,
        in_flight: None,
        hasher: RandomState::new(),
        seen: HashSet::new(),
        buckets: BTreeSet::new(),
        bad_values: 0,
        rejects,
        summary,
    };
    let sent = import.send_file().await;
    import.add_warnings();
    sent?;
    import.check_not_all_rejected()?;
    if let Some(window) = args.window() {
        import.check_age_of_file(window);
        import.list_keys_not_in_file(window).await?;
    }
    Ok(())
}

impl Import<'_> {
    async fn send_file(&mut self) -> Result<(), Stop> {
        let mut known = None;
        loop {
            let next = match &mut self.file {
                File::Export(reader) => reader.next(),
                File::Plain(reader) => match reader.next_key() {
                    Ok(Some(Parsed::Key(line))) => Ok(Some(Line::Key(line))),
                    Ok(Some(Parsed::Duplicate)) => {
                        self.summary.replacing.get_or_insert_default().duplicate_rows += 1;
                        continue;
                    }
                    Ok(Some(Parsed::Superseded)) => {
                        self.summary.replacing.get_or_insert_default().superseded_rows += 1;
                        continue;
                    }
                    Ok(Some(Parsed::Invalid(why))) => match self.reject(&self.origin(), &why) {
                        Ok(()) => continue,
                        Err(why) => Err(why),
                    },
                    end => end.map(|_| None),
                },
            };
            if let Ok(Some(Line::Key(line))) = next {
                self.add(self.origin(), line).await?;
                continue;
            }

            // The keys so far are imported even if this line is invalid.
            self.flush().await?;
            let Some(Line::Props(line)) = next.map_err(Stop::BadInput)? else {
                return Ok(());
            };
            let known = match &mut known {
                Some(known) => known,
                None => known.insert(self.client.props().await?),
            };
            self.merge_props(line, known).await?;
        }
    }

    /// Describes the lines that were last read.
    fn origin(&self) -> Origin {
        let text = match &self.file {
            File::Plain(reader) if self.rejects.is_some() => reader.text().to_vec(),
            _ => Vec::new(),
        };
        Origin {
            line: self.file.input().line,
            text,
        }
    }

    fn add_warnings(&mut self) {
        let warnings = &mut self.summary.warnings;
        match &self.file {
            File::Plain(reader) => warnings.extend(reader.warnings()),
            File::Export(reader) => {
                self.summary.has_lost_data = reader.has_lost_data;
                warnings.extend(
                    reader
                        .doubts
                        .iter()
                        .map(|why| format!("the file may lack keys: {why}")),
                );
            }
        }
        warnings.extend(
            self.rejects
                .iter()
                .flat_map(|rejects| rejects.warnings(self.file.input().unit)),
        );
        self.summary.warn_of_repeated_batches();
    }

    fn hash_of(&self, line: &KeyLine) -> u64 {
        self.hasher.hash_one([&line.bucket_type, &line.bucket, &line.key])
    }

    async fn add(&mut self, origin: Origin, line: KeyLine) -> Result<(), Stop> {
        if self.args.rollback {
            self.seen.insert(self.hash_of(&line));
            self.buckets.insert(Bucket {
                bucket_type: line.bucket_type.clone(),
                name: line.bucket.clone(),
            });
        }

        match self.period_in_file(&line) {
            Ok(Some(period)) if period.touches_window() => return Ok(self.reject_bad_value(&line)?),
            Ok(_) => {}
            Err(why) => {
                self.flush().await?;
                return Err(Stop::BadInput(self.file.input().error(why)));
            }
        }

        self.batch_bytes += line.versions.len() + line.key.0.len();
        self.batch.push((origin, line));
        if self.batch_bytes >= BATCH_BYTES_MAX || self.batch.len() == KEYS_PER_REQUEST_MAX {
            self.send_batch().await?;
        }
        Ok(())
    }

    fn count_replaced(&mut self, line: &KeyLine, mut outcome: ReplaceOutcome) -> Result<()> {
        // A value written after the window may have been computed from a bad one in the window. So list its
        // key for the user, even if the file has the same value.
        if outcome == ReplaceOutcome::Unchanged && self.period_in_file(line)? == Some(Period::Later) {
            outcome = ReplaceOutcome::Later;
        }

        if let Some(name) = self.summary.add_replaced(line, &outcome)? {
            let mut listed = ListedKey::new(line, name);
            if let ReplaceOutcome::Failed(why) = outcome {
                listed.reason = Some(why);
            }
            self.list(listed);
        }
        Ok(())
    }

    fn list(&mut self, listed: ListedKey) {
        if self.json {
            self.summary.replacing.get_or_insert_default().keys.push(listed);
            return;
        }

        let bucket = bucket_name(&listed.bucket_type, &listed.bucket);
        let reason = listed.reason.map(|why| format!(": {why}")).unwrap_or_default();
        let text = format!("{:<11}  {bucket} {}{reason}", listed.outcome, listed.key);
        self.bar.suspend(|| print_line(&text));
    }
}
