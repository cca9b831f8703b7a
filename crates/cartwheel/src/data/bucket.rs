//! `cartwheel keys` and `cartwheel bucket` list, measure and delete buckets.

use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::process::ExitCode;

use bytes::Bytes;
use cartwheel_node::data::{BucketSize, PageRequest, UserBytes};
use http::Method;
use indicatif::{HumanBytes, ProgressBar};
use serde_json::json;

use super::names::{no_keys, split_printed};
use super::object::bucket_path;
use super::pages::Pages;
use super::{TypeArg, bucket_name, name};
use crate::cluster::client::Client;
use crate::cluster::members;
use crate::output::{counted, print_progress, print_success, spinner, to_json};

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the buckets of a type that have keys.
    List(TypeArg),
    /// Count the keys of a bucket, and the bytes of their values. This reads every key.
    Size(BucketArgs),
    /// Delete all keys of a bucket, and then its properties. Keys that are written meanwhile may stay.
    Delete {
        #[command(flatten)]
        target: BucketArgs,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(clap::Args)]
struct BucketArgs {
    /// The bucket.
    #[arg(value_parser = name())]
    bucket: UserBytes,
    #[command(flatten)]
    of_type: TypeArg,
}

#[derive(clap::Args)]
pub struct KeysArgs {
    #[command(flatten)]
    target: BucketArgs,
    /// List only the keys that begin with this.
    #[arg(long, value_parser = name())]
    prefix: Option<UserBytes>,
    /// Print the exact bytes of each key, and a NUL after it, for `xargs -0`. Otherwise control characters are escaped.
    #[arg(long, short = '0', conflicts_with = "json")]
    null: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ListForm {
    Lines,
    Null,
    Json,
}

impl BucketArgs {
    async fn split_printed(&self, client: &Client) -> Option<Self> {
        let (bucket_type, bucket) = split_printed(client, &self.of_type.bucket_type, &self.bucket).await?;
        Some(Self { bucket, of_type: TypeArg { bucket_type } })
    }

    fn warn_of_no_keys(&self) {
        print_progress(&format!("cartwheel: warning: {}", no_keys(&self.of_type.bucket_type, &self.bucket)));
    }

    fn request(&self) -> PageRequest {
        PageRequest::first(self.of_type.bucket_type.clone(), Some(self.bucket.clone()))
    }

    fn name(&self) -> String {
        bucket_name(&self.of_type.bucket_type, &self.bucket)
    }
}

impl Args {
    pub fn confirm(&self, client: &Client) -> Result<(), String> {
        let Command::Delete { target, yes: false } = &self.command else { return Ok(()) };
        let name = target.name();
        if !io::stdin().is_terminal() {
            return Err(format!("this deletes all keys of {name} for good; add --yes to do that"));
        }
        print_progress(&format!(
            "This deletes all keys of {name} at {client} for good. To go on, type {name}"
        ));
        let mut answer = String::new();
        let is_confirmed =
            io::stdin().read_line(&mut answer).is_ok() && answer.trim_end_matches(['\r', '\n']) == name;
        is_confirmed.then_some(()).ok_or_else(|| "that is another name; nothing was deleted".to_owned())
    }
}

pub async fn keys(client: &Client, args: KeysArgs, json: bool) -> Result<ExitCode, String> {
    let form = match (json, args.null) {
        (true, _) => ListForm::Json,
        (_, true) => ListForm::Null,
        _ => ListForm::Lines,
    };
    let target = args.target.split_printed(client).await.unwrap_or(args.target);
    let request = PageRequest { prefix: args.prefix.clone(), ..target.request() };
    if list(Pages::new(client, "keys", request), form).await? == 0 && args.prefix.is_none() {
        target.warn_of_no_keys();
    }
    Ok(ExitCode::SUCCESS)
}

pub async fn run(client: &Client, Args { command }: Args, json: bool) -> Result<ExitCode, String> {
    let (target, size, warnings, text) = match command {
        Command::List(TypeArg { bucket_type }) => {
            let pages = Pages::new(client, "buckets", PageRequest::first(bucket_type, None));
            list(pages, if json { ListForm::Json } else { ListForm::Lines }).await?;
            return Ok(ExitCode::SUCCESS);
        }
        Command::Size(target) => {
            let target = target.split_printed(client).await.unwrap_or(target);
            let mut size = BucketSize::default();
            add_pages(Pages::new(client, "size", target.request()), "counted", &mut size).await?;
            let BucketSize { keys, keys_with_siblings, bytes } = size;
            let (name, keys) = (target.name(), counted(keys as usize, "key"));
            let text = format!(
                "{name} has {keys}, {keys_with_siblings} with siblings; the values take {}",
                HumanBytes(bytes)
            );
            (target, size, None, text)
        }
        Command::Delete { target, .. } => {
            // Otherwise the repetition of a command could delete a second bucket.
            if let Some(BucketArgs { bucket, of_type: TypeArg { bucket_type } }) =
                target.split_printed(client).await
            {
                return Err(format!(
                    "nothing was deleted; name this bucket as {bucket} with --type {bucket_type}"
                ));
            }
            let warnings = members::doubts_about_listings(client).await;
            let size = delete(client, &target).await?;
            let (name, keys) = (target.name(), counted(size.keys as usize, "key"));
            let text =
                format!("deleted {keys} of {name} with {}, and reset its properties", HumanBytes(size.bytes));
            (target, size, Some(warnings), text)
        }
    };
    if size.keys == 0 {
        target.warn_of_no_keys();
    }
    let mut report = json!(size);
    report["type"] = json!(target.of_type.bucket_type);
    report["bucket"] = json!(target.bucket);
    if let Some(warnings) = warnings {
        members::warn_of_missed_keys(&warnings);
        report["warnings"] = json!(warnings);
    }
    print_success(&if json { to_json(&report) } else { text })
}

/// The properties go last, because they say where the keys are.
async fn delete(client: &Client, target: &BucketArgs) -> Result<BucketSize, String> {
    let mut size = BucketSize::default();
    let deleted = add_pages(Pages::new(client, "delete", target.request()), "deleted", &mut size).await;
    let keys = counted(size.keys as usize, "key");
    deleted.map_err(|why| match size.keys {
        0 => why,
        _ => format!("{why}; at least {keys} were deleted, and the same command deletes the rest"),
    })?;
    let path = bucket_path(&target.of_type.bucket_type, &target.bucket) + "/props";
    let why = match client.send_with(Method::DELETE, &path, &[], Bytes::new()).await {
        Ok(response) if response.status().is_success() => return Ok(size),
        Ok(response) => client.failure_of_riak(&response),
        Err(why) => why,
    };
    Err(format!("{why}; deleted {keys}, but the bucket may still have its properties"))
}

async fn add_pages(mut pages: Pages<'_>, verb: &str, size: &mut BucketSize) -> Result<(), String> {
    let bar = spinner(&format!("{{human_pos}} keys {verb}"));
    while let Some(page) = pages.next().await? {
        *size += page;
        bar.set_position(size.keys);
    }
    Ok(())
}

/// Returns the number of names. After a failure, the JSON has no end, so that no program takes it for the whole list.
async fn list(mut pages: Pages<'_>, form: ListForm) -> Result<u64, String> {
    let bar =
        if io::stdout().is_terminal() { ProgressBar::hidden() } else { spinner("{human_pos} names listed") };
    let mut count = 0;
    loop {
        let page: Option<Vec<UserBytes>> = pages.next().await?;
        match bar.suspend(|| write_names(page.as_deref(), form, &mut count)) {
            Ok(()) if page.is_some() => bar.set_position(count),
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                return Err(format!("cannot write the list: {error}"));
            }
            _ => return Ok(count),
        }
    }
}

/// `None` ends the list.
fn write_names(names: Option<&[UserBytes]>, form: ListForm, count: &mut u64) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    for name in names.unwrap_or_default() {
        match form {
            ListForm::Lines => writeln!(out, "{name}")?,
            ListForm::Null => out.write_all(&[&name.0[..], b"\0"].concat())?,
            ListForm::Json => write!(out, "{}\n  {}", if *count == 0 { "[" } else { "," }, json!(name))?,
        }
        *count += 1;
    }
    if names.is_none() && form == ListForm::Json {
        writeln!(out, "{}", if *count == 0 { "[]" } else { "\n]" })?;
    }
    out.flush()
}
