//! `cartwheel keys` and `cartwheel bucket` list, measure and delete buckets.

use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::files::read_input_line;
use cartwheel_cli::output::{counted, print_json_or, print_progress, report_bad_input, spinner, warn};
use cartwheel_node::data::{BucketSize, PageRequest, UserBytes};
use http::Method;
use indicatif::{HumanBytes, ProgressBar};
use serde_json::{Value, json};

use super::doubts::{self, PartialArgs};
use super::names::{Bucket, NameArgs, Presence, choose, listed, name};
use super::object::bucket_path;
use super::pages::Pages;
use crate::common::client::Client;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    pub partial: PartialArgs,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the non-empty buckets of a bucket type.
    List(NameArgs),
    /// Count the keys in a bucket and the total size of their values (reads every key).
    Size(BucketArgs),
    /// Delete all keys in a bucket, then its properties.
    ///
    /// Keys that are written while the command runs may survive.
    Delete {
        #[command(flatten)]
        target: BucketArgs,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(clap::Args)]
struct BucketArgs {
    /// Bucket name, as BUCKET or TYPE/BUCKET.
    #[arg(value_parser = name())]
    bucket: UserBytes,
    #[command(flatten)]
    names: NameArgs,
    /// Fail if the bucket has neither keys nor properties, instead of warning and treating it as empty.
    #[arg(long)]
    must_exist: bool,
}

#[derive(clap::Args)]
pub struct KeysArgs {
    #[command(flatten)]
    target: BucketArgs,
    /// Only list keys that start with this prefix.
    #[arg(long, value_parser = name())]
    prefix: Option<UserBytes>,
    /// Print each key unescaped and followed by a NUL byte, for use with `xargs -0`.
    #[arg(long, short = '0', conflicts_with = "json")]
    null: bool,
    #[command(flatten)]
    pub partial: PartialArgs,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ListForm {
    Lines,
    Null,
    Json,
}

impl BucketArgs {
    async fn find(&self, client: &Client) -> Result<Bucket> {
        let bucket = self.names.find_bucket(client, &self.bucket).await?;
        if self.must_exist && bucket.presence(client).await? == Presence::Absent {
            bail!(bucket.no_keys());
        }
        Ok(bucket)
    }
}

impl Args {
    pub fn check_can_confirm(&self) -> Result<()> {
        if let Command::Delete { target, yes: false } = &self.command
            && !io::stdin().is_terminal()
        {
            let name = target.names.literal(&target.bucket);
            bail!("this permanently deletes all keys in {name}; add --yes to confirm");
        }
        Ok(())
    }
}

fn is_confirmed(client: &Client, bucket: &Bucket) -> bool {
    let words = bucket.in_words();
    print_progress(&format!(
        "This permanently deletes all keys in {words} at {client}. To continue, type {bucket}"
    ));

    read_input_line().is_ok_and(|answer| answer.trim_end_matches(['\r', '\n']) == bucket.to_string())
}

pub async fn keys(client: &Client, args: KeysArgs, json: bool) -> Result<ExitCode> {
    let form = match (json, args.null) {
        (true, _) => ListForm::Json,
        (_, true) => ListForm::Null,
        _ => ListForm::Lines,
    };

    let bucket = args.target.find(client).await?;
    let mut request = bucket.request();
    if let Some(prefix) = &args.prefix {
        let prefixes = args.target.names.prefixes(prefix).into_iter();
        let requests = prefixes.map(|prefix| PageRequest {
            prefix: Some(prefix),
            ..bucket.request()
        });
        request = choose(requests.collect(), async |request| {
            listed(client, "keys", request).await
        })
        .await?;
    }

    let count = list(Pages::new(client, "keys", request), form).await?;
    if count == 0 && (args.prefix.is_none() || is_known_empty(client, &bucket).await) {
        warn_of_no_keys(client, &bucket);
    }
    Ok(doubts::finish_listing(client))
}

fn warn_of_no_keys(client: &Client, bucket: &Bucket) {
    if doubts::of_partial_listings(client).is_none() {
        warn(&bucket.no_keys());
    }
}

async fn is_known_empty(client: &Client, bucket: &Bucket) -> bool {
    let presence = listed(client, "keys", &bucket.request()).await;
    matches!(presence, Ok(Presence::Absent))
}

pub async fn run(client: &Client, Args { command, .. }: Args, json: bool) -> Result<ExitCode> {
    match command {
        Command::List(names) => run_list(client, &names, json).await,
        Command::Size(target) => run_size(client, &target, json).await,
        Command::Delete { target, yes } => {
            let bucket = target.find(client).await?;

            // A deleted bucket leaves no trace, so running the command twice could resolve the name to a
            // second bucket and delete that too.
            if yes && target.names.reading.is_none() && bucket != target.names.literal(&target.bucket) {
                let words = bucket.in_words();
                bail!("nothing was deleted; if you mean {words}, add --names printed");
            }
            if !yes && !is_confirmed(client, &bucket) {
                return Ok(report_bad_input(&"the name does not match; nothing was deleted"));
            }
            run_delete(client, &bucket, json).await
        }
    }
}

async fn run_list(client: &Client, names: &NameArgs, json: bool) -> Result<ExitCode> {
    let bucket_type = names
        .find_type(client)
        .await?
        .unwrap_or_else(UserBytes::default_type);
    let pages = Pages::new(client, "buckets", PageRequest::first(bucket_type, None));
    list(pages, if json { ListForm::Json } else { ListForm::Lines }).await?;

    if names.bucket_type.is_none() {
        mention_other_types(client).await;
    }
    Ok(doubts::finish_listing(client))
}

async fn run_size(client: &Client, target: &BucketArgs, json: bool) -> Result<ExitCode> {
    let bucket = target.find(client).await?;
    let mut size = BucketSize::default();
    add_pages(Pages::new(client, "size", bucket.request()), "counted", &mut size).await?;
    if size.keys == 0 {
        warn_of_no_keys(client, &bucket);
    }

    print_json_or(json, &size_report(client, &bucket, &size), |_| {
        let keys = counted(size.keys as usize, "key");
        let with_siblings = size.keys_with_siblings;
        let bytes = HumanBytes(size.bytes);
        format!("{bucket} has {keys}, {with_siblings} with siblings; the values total {bytes}")
    });
    Ok(doubts::finish_listing(client))
}

/// Deletes the keys first and the properties last, because the properties determine where the keys are
/// stored.
async fn run_delete(client: &Client, bucket: &Bucket, json: bool) -> Result<ExitCode> {
    let mut warnings = doubts::check_before_delete(client).await?;
    let size = delete_keys(client, bucket).await?;
    let keys = counted(size.keys as usize, "key");

    warnings.extend(doubts::of_partial_listings(client));
    let is_complete = warnings.is_empty();
    if is_complete {
        reset_props(client, bucket)
            .await
            .map_err(|why| anyhow!("{why}; deleted {keys}, but the bucket may still have its properties"))?;
        if size.keys == 0 {
            warn(&bucket.no_keys());
        }
    }
    doubts::warn_of_missed_keys(&warnings);

    let mut report = size_report(client, bucket, &size);
    report["warnings"] = json!(warnings);
    print_json_or(json, &report, |_| {
        let bytes = HumanBytes(size.bytes);
        let verb = if is_complete { "reset" } else { "kept" };
        format!("deleted {keys} ({bytes}) from {bucket} and {verb} its properties")
    });
    Ok(ExitCode::from(if is_complete {
        0
    } else {
        doubts::MAY_BE_INCOMPLETE
    }))
}

fn size_report(client: &Client, bucket: &Bucket, size: &BucketSize) -> Value {
    let mut report = json!(size);
    report["type"] = json!(bucket.bucket_type);
    report["bucket"] = json!(bucket.name);
    if doubts::of_partial_listings(client).is_some() {
        report["partial"] = json!(true);
    }
    report
}

async fn mention_other_types(client: &Client) {
    // A user who may list buckets is not always allowed to see the types.
    let props = client.props().await.unwrap_or_default();
    let active = props.iter().filter(|line| line.active == Some(true));
    let types: Vec<_> = active.map(|line| line.bucket_type.to_string()).collect();
    if !types.is_empty() {
        let types = types.join(", ");
        print_progress(&format!(
            "cartwheel: buckets of other types ({types}) are left out; add --type TYPE"
        ));
    }
}

async fn delete_keys(client: &Client, bucket: &Bucket) -> Result<BucketSize> {
    let mut size = BucketSize::default();
    let pages = Pages::new(client, "delete", bucket.request());
    let deleted = add_pages(pages, "deleted", &mut size).await;
    let keys = counted(size.keys as usize, "key");
    deleted.map_err(|why| match size.keys {
        0 => why,
        _ => anyhow!("{why}; at least {keys} were deleted, run the command again to delete the rest"),
    })?;
    Ok(size)
}

async fn reset_props(client: &Client, bucket: &Bucket) -> Result<()> {
    let path = bucket_path(&bucket.bucket_type, &bucket.name) + "/props";
    let response = client.send_empty(Method::DELETE, &path).await?;
    if response.status().is_success() {
        Ok(())
    } else {
        Err(client.failure_of_riak(&response))
    }
}

async fn add_pages(mut pages: Pages<'_>, verb: &str, size: &mut BucketSize) -> Result<()> {
    let bar = spinner(&format!("{{human_pos}} keys {verb}"));
    while let Some(page) = pages.next().await? {
        *size += page;
        bar.set_position(size.keys);
    }
    Ok(())
}

/// Prints the names and returns their count. On failure the JSON array is left unterminated, so that it
/// cannot be mistaken for the full list.
async fn list(mut pages: Pages<'_>, form: ListForm) -> Result<u64> {
    let bar = if io::stdout().is_terminal() {
        ProgressBar::hidden()
    } else {
        spinner("{human_pos} names listed")
    };

    let mut count = 0;
    loop {
        let page: Option<Vec<UserBytes>> = pages.next().await?;
        match bar.suspend(|| write_names(page.as_deref(), form, &mut count)) {
            Ok(()) if page.is_some() => bar.set_position(count),
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                bail!("cannot write the list: {error}");
            }
            _ => return Ok(count),
        }
    }
}

/// Writes one page of names, or terminates the list if `names` is `None`.
fn write_names(names: Option<&[UserBytes]>, form: ListForm, count: &mut u64) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    for name in names.unwrap_or_default() {
        match form {
            ListForm::Lines => writeln!(out, "{name}")?,
            ListForm::Null => out.write_all(&[&name.0[..], b"\0"].concat())?,
            ListForm::Json => {
                let separator = if *count == 0 { "[" } else { "," };
                write!(out, "{separator}\n  {}", json!(name))?;
            }
        }
        *count += 1;
    }

    if names.is_none() && form == ListForm::Json {
        let end = if *count == 0 { "[]" } else { "\n]" };
        writeln!(out, "{end}")?;
    }
    out.flush()
}
