//! `cartwheel export` writes buckets to a file.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use cartwheel_bulk::distinct::DistinctBuckets;
use cartwheel_bulk::input::is_standard_stream;
use cartwheel_bulk::plain::Format;
use cartwheel_cli::output::{counted, print_line, print_progress, spinner, to_json, warn};
use cartwheel_core::Key;
use cartwheel_node::data::{KeyLine, PageRequest, PropsLine, UserBytes};
use indicatif::{HumanBytes, ProgressBar};
use serde::Serialize;

use super::doubts::{self, PartialArgs};
use super::export_file::{CopyTimes, Source, Times, Writer, Written, last_written_us};
use super::from_backup::MergedBackup;
use super::names::{Bucket, NameArgs, Reading, name};
use super::pages::{self, Pages, Scope};
use super::scan::{Scan, Sink, listings_max};
use crate::common::client::Client;
use crate::common::duration::{date, moment_us, now_ms};
use crate::common::signals::stop_signal;
use crate::common::survey::NodeSurvey;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// File to write, or `-` for standard output. The file is readable only by its owner.
    pub file: PathBuf,
    /// Format to write. The default is csv if FILE ends in .csv, and export otherwise.
    #[arg(long)]
    pub format: Option<Format>,
    /// Read this backup instead of a cluster. To read single members' folders, repeat the option for each.
    #[arg(long, value_name = "DIR")]
    pub from_backup: Vec<PathBuf>,
    /// From a folder of backups, take the last that had ended by this time, such as 2026-11-28T14:00:00Z, 2h or `now`.
    #[arg(long, requires = "from_backup", value_name = "TIME", value_parser = moment_us)]
    pub before: Option<u64>,
    /// Only export this bucket (BUCKET or TYPE/BUCKET), which must have keys or properties.
    #[arg(long, short, value_parser = name())]
    bucket: Option<UserBytes>,
    /// Bucket type of --bucket. Without --bucket, export all buckets of this type.
    #[arg(long = "type", short = 't', value_name = "TYPE", value_parser = name())]
    bucket_type: Option<UserBytes>,
    /// How to interpret names. By default `a/b` is the bucket b of type a if that exists, and no bucket is named
    /// `a/b`.
    #[arg(long, value_name = "HOW")]
    names: Option<Reading>,
    /// Sort all keys by type, bucket and name. This is slower, especially with many buckets.
    #[arg(long, conflicts_with = "from_backup")]
    sorted: bool,
    /// Keep no copy of an existing file, even if it may be better than the new one.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub partial: PartialArgs,
}

#[derive(Default, Serialize)]
struct Exported {
    keys: u64,
    /// The number of non-empty buckets.
    buckets: usize,
    types: usize,
    /// The size of the file.
    bytes: u64,
    /// The reasons why keys may be missing.
    warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<CopyTimes>,
    /// Where the file that the export has replaced is now, if it may be the better one.
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<String>,
    #[serde(skip)]
    file: Written,
}

impl Exported {
    fn text(&self) -> String {
        let keys = counted(self.keys as usize, "key");
        let buckets = counted(self.buckets, "bucket");
        let types = counted(self.types, "bucket type");
        let bytes = HumanBytes(self.bytes);
        let mut text = format!("exported {keys} from {buckets}, and {types}: {bytes}");

        if let Some(CopyTimes { began_ms, ended_ms }) = self.backup {
            let ended = ended_ms.map_or_else(|| "an unrecorded time".to_owned(), date);
            text += &format!("\nthe backup was copied from {} to {ended}", date(began_ms));
        }
        text
    }
}

/// Writes the export, and prints a summary. `client` is `None` if the keys come from a backup.
pub async fn run(client: Option<&Client>, file: Writer, args: &Args, json: bool) -> Result<ExitCode> {
    let exported = if file.is_temporary() {
        // Without a handler, a signal would leave behind a hidden temporary file that contains user data.
        let stop = stop_signal()?;
        let exported = tokio::select! {
            exported = export(client, args, file) => exported,
            () = stop => Err(anyhow!("interrupted")),
        };
        exported.map_err(|why| anyhow!("{why}; {} was not written", args.file.display()))?
    } else {
        export(client, args, file).await?
    };
    doubts::warn_of_missed_keys(&exported.warnings);
    let name = args.file.display();
    if let Some((previous, why)) = &exported.file.previous {
        warn(&format!(
            "the earlier {name} is kept as {}, because {why}",
            previous.display()
        ));
    }
    if exported.file.is_readable_by_others {
        warn(&format!(
            "other users can read {name}, because its file system ignores modes"
        ));
    }
    if let Some(error) = &exported.file.sync_error {
        bail!(
            "{name} was written, but may not survive a crash, because its folder cannot be synced: {error}"
        );
    }

    let text = if json { to_json(&exported) } else { exported.text() };
    let is_output_taken = is_standard_stream(&args.file) || args.file.as_os_str() == "/dev/stdout";
    if is_output_taken {
        print_progress(&text);
    } else {
        print_line(&text);
    }

    if exported.warnings.is_empty() {
        Ok(ExitCode::SUCCESS)
    } else {
        Ok(ExitCode::from(doubts::MAY_BE_INCOMPLETE))
    }
}

async fn export(client: Option<&Client>, args: &Args, file: Writer) -> Result<Exported> {
    let mut export = Export::new(file, spinner("{human_pos} keys exported{msg}"));
    let names = NameArgs {
        bucket_type: args.bucket_type.clone(),
        reading: args.names,
    };

    let (scope, warnings) = match client {
        Some(client) => export.read_cluster(client, &names, args).await?,
        None => {
            let backup = MergedBackup::open(&args.from_backup)?;
            export.read_backup(backup, &names, args.bucket.as_ref()).await?
        }
    };

    if client.and_then(doubts::of_partial_listings).is_none() {
        export.check_has_bucket(&scope, client.is_none())?;
    }

    let keys = export.keys;
    let types = export.props.iter().filter(|line| line.bucket.is_none()).count();
    // Plain files have no lines for bucket types.
    let types_written = if export.file.format == Format::Export {
        types
    } else {
        0
    };
    let file = export.file.finish(keys, &export.times, &warnings, args.force)?;
    Ok(Exported {
        keys,
        buckets: export.buckets.count(),
        types: types_written,
        bytes: file.bytes,
        warnings,
        backup: export.backup,
        previous: file.previous.as_ref().map(|(path, _)| path.display().to_string()),
        file,
    })
}

/// Exports a backup for an import, which shows the progress.
pub async fn pipe_backup(
    backup: MergedBackup,
    pipe: Writer,
    names: &NameArgs,
    bucket: Option<&UserBytes>,
) -> Result<()> {
    let mut export = Export::new(pipe, ProgressBar::hidden());
    let (scope, warnings) = export.read_backup(backup, names, bucket).await?;
    export.check_has_bucket(&scope, true)?;
    export
        .file
        .finish(export.keys, &export.times, &warnings, false)
        .map(drop)
}

fn check_backup_has_type(scope: &Scope, props: &[PropsLine]) -> Result<()> {
    if let Some(name) = &scope.bucket_type
        && name.0 != Key::DEFAULT_TYPE
        && props.iter().all(|line| line.bucket_type != *name)
    {
        bail!("the backup has no bucket type {name}");
    }
    Ok(())
}

struct Export {
    file: Writer,
    bar: ProgressBar,
    keys: u64,
    buckets: DistinctBuckets,
    props: Vec<PropsLine>,
    backup: Option<CopyTimes>,
    times: Times,
}

impl Export {
    fn new(file: Writer, bar: ProgressBar) -> Self {
        Self {
            file,
            bar,
            keys: 0,
            buckets: DistinctBuckets::default(),
            props: Vec::new(),
            backup: None,
            times: Times::default(),
        }
    }

    /// Fails if `scope` is a single bucket, which has had neither keys nor properties.
    fn check_has_bucket(&self, scope: &Scope, is_from_backup: bool) -> Result<()> {
        let is_empty = self.keys == 0 && self.props.iter().all(|line| line.bucket.is_none());
        match scope.only_bucket().filter(|_| is_empty) {
            Some(bucket) if is_from_backup => bail!("the backup has no keys in {}", bucket.in_words()),
            Some(bucket) => bail!(bucket.no_keys()),
            None => Ok(()),
        }
    }

    /// Exports keys from the cluster. Returns what the arguments select, and why keys may be missing.
    async fn read_cluster(
        &mut self,
        client: &Client,
        names: &NameArgs,
        args: &Args,
    ) -> Result<(Scope, Vec<String>)> {
        let scope = match &args.bucket {
            Some(name) => Scope::from(names.find_bucket(client, name).await?),
            None => Scope {
                bucket_type: names.find_type(client).await?,
                bucket: None,
            },
        };

        doubts::check_listings(client)?;

        let props = client.props().await?;
        let (nodes, mut warnings) = doubts::wait_for_hints(client).await;
        let cluster = client.cluster().await?;
        let losses = doubts::of_lost_data(&cluster, &nodes);
        self.file.has_lost_data = !losses.is_empty();
        warnings.extend(losses);
        let source = Source {
            cluster: cluster.cluster.clone(),
            identity: cluster.identity.clone(),
        };
        self.begin(source, &scope, props)?;

        let types = self.types(&scope);
        let mut scan = Scan::new(self);
        let is_done = !args.sorted
            && are_ranges_cheaper(client, &scope, &nodes).await?
            && scan.read_ranges(client, &nodes, &types).await?;
        if !is_done {
            scan.read_listings(client, pages::buckets(client, &scope).await?)
                .await?;
        }
        self.times.copied_until_ms = Some(now_ms());

        warnings.extend(doubts::of_partial_listings(client));
        match client.cluster().await {
            Ok(later) if later.lost_partitions == cluster.lost_partitions => {}
            Ok(later) => warnings.extend(doubts::of_lost_data(&later, &[])),
            Err(why) => warnings.push(format!("cannot check whether data was lost meanwhile ({why})")),
        }
        Ok((scope, warnings))
    }

    /// Returns the bucket types within `scope` that can have keys.
    fn types(&self, scope: &Scope) -> BTreeSet<Vec<u8>> {
        let active = self.props.iter().filter(|line| line.active == Some(true));
        let names = active
            .map(|line| line.bucket_type.0.clone())
            .chain([Key::DEFAULT_TYPE.to_vec()]);
        names.filter(|name| scope.contains(name, None)).collect()
    }

    /// Like [`Self::read_cluster`], for a backup.
    async fn read_backup(
        &mut self,
        mut backup: MergedBackup,
        names: &NameArgs,
        bucket: Option<&UserBytes>,
    ) -> Result<(Scope, Vec<String>)> {
        let props = backup.props();
        let scope = match bucket {
            Some(name) => {
                let has_keys = async |bucket: &Bucket| backup.has_keys_in(bucket);
                Scope::from(names.bucket_among_types(name, &props, has_keys).await?)
            }
            None => Scope {
                bucket_type: names.bucket_type.clone(),
                bucket: None,
            },
        };
        check_backup_has_type(&scope, &props)?;

        self.backup = backup.copied();
        self.times.copied_until_ms = self
            .backup
            .map(|copied| copied.ended_ms.unwrap_or(copied.began_ms));
        self.begin(backup.source(), &scope, props)?;

        let mut percent = 0;
        while let Some((key, state)) = backup.next()? {
            if scope.contains(key.bucket_type(), Some(key.bucket())) {
                if state.is_found() {
                    self.add(&KeyLine::encode(&key, state)?)?;
                    self.bar.inc(1);
                } else {
                    self.times.last_deleted_us =
                        self.times.last_deleted_us.max(Some(last_written_us(&state)));
                }
            }

            // Keys come in token order, so the token measures the progress.
            if key.token().0 / (u64::MAX / 100) > percent {
                percent += 1;
                self.bar.set_message(format!(", {percent} % of the backup read"));
            }

            // Lets a signal interrupt the export.
            tokio::task::consume_budget().await;
        }
        self.file.has_lost_data = backup.has_lost_data();
        Ok((scope, backup.doubts()))
    }

    fn begin(&mut self, source: Source, scope: &Scope, props: Vec<PropsLine>) -> Result<()> {
        self.props = props;
        self.props
            .retain(|line| scope.contains(&line.bucket_type.0, line.bucket.as_ref().map(|name| &name.0[..])));
        self.file.begin(source, scope, self.backup, &self.props)
    }

    fn count(&mut self, bucket_type: &[u8], bucket: &[u8]) {
        self.keys += 1;
        self.buckets.add(bucket_type, bucket);
    }
}

impl Sink for Export {
    fn format(&self) -> Format {
        self.file.format
    }

    fn add(&mut self, line: &KeyLine) -> Result<()> {
        self.file.write_key(line)?;
        self.count(&line.bucket_type.0, &line.bucket.0);
        Ok(())
    }

    fn add_encoded(&mut self, key: &Key, lines: &[u8]) -> Result<()> {
        self.file.write_bytes(lines)?;
        self.count(key.bucket_type(), key.bucket());
        Ok(())
    }

    fn show_progress(&self, unwritten: usize, place: &str) {
        self.bar.set_position(self.keys + unwritten as u64);
        self.bar
            .set_message(format!(", {}, at {place}", HumanBytes(self.file.bytes)));
    }
}

/// Returns whether to read all of the cluster's records, rather than list each bucket within `scope`.
async fn are_ranges_cheaper(client: &Client, scope: &Scope, nodes: &[NodeSurvey]) -> Result<bool> {
    let Some(bucket_type) = &scope.bucket_type else {
        return Ok(true);
    };
    if scope.bucket.is_some() {
        return Ok(false);
    }

    let mut buckets = 0;
    let mut pages = Pages::new(client, "buckets", PageRequest::first(bucket_type.clone(), None));
    while let Some(names) = pages.next::<Vec<UserBytes>>().await? {
        buckets += names.len();
        if buckets > listings_max(nodes) {
            return Ok(true);
        }
    }
    Ok(false)
}
