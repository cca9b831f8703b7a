//! `cartwheel export` writes buckets to a file.

use std::path::PathBuf;
use std::process::ExitCode;

use cartwheel_node::data::{KeyLine, PageRequest, PropsLine, UserBytes};
use indicatif::HumanBytes;
use serde::Serialize;

use super::doubts;
use super::export_file::{Writer, is_standard_stream};
use super::names::{Bucket, NameArgs, Reading, bucket_name, name};
use super::pages::Pages;
use crate::common::client::Client;
use crate::common::output::{counted, print_line, print_progress, spinner, to_json};
use crate::common::signals::stop_signal;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// File to write, or `-` for standard output. The file is readable only by its owner.
    pub file: PathBuf,
    /// Only export this bucket (BUCKET or TYPE/BUCKET), which must have keys or properties.
    #[arg(long, short, value_parser = name())]
    bucket: Option<UserBytes>,
    /// Bucket type of --bucket. Without --bucket, export all buckets of this type.
    #[arg(long = "type", short = 't', value_name = "TYPE", value_parser = name())]
    bucket_type: Option<UserBytes>,
    /// How to interpret names. By default a name is literal, unless only its printed interpretation exists.
    #[arg(long, value_name = "HOW")]
    names: Option<Reading>,
    /// Replace the file if it exists, which is also the default.
    #[arg(long = "force")]
    _force: bool,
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
}

pub async fn run(client: &Client, file: Writer, mut args: Args, json: bool) -> Result<ExitCode, String> {
    let exported = if file.is_temporary() {
        // Without a handler, a signal would leave behind a hidden temporary file that contains user data.
        let stop = stop_signal().map_err(|error| error.to_string())?;
        let exported = tokio::select! {
            exported = export(client, &mut args, file) => exported,
            () = stop => Err("interrupted".to_owned()),
        };
        exported.map_err(|why| format!("{why}; {} was not written", args.file.display()))?
    } else {
        export(client, &mut args, file).await?
    };
    doubts::warn_of_missed_keys(&exported.warnings);
    let Exported { keys, buckets, types, bytes, .. } = exported;
    let keys = counted(keys as usize, "key");
    let buckets = counted(buckets, "bucket");
    let text = format!(
        "exported {keys} from {buckets}, and {}: {}",
        counted(types, "bucket type"),
        HumanBytes(bytes)
    );
    let text = if json { to_json(&exported) } else { text };
    let is_output_taken = is_standard_stream(&args.file) || args.file.as_os_str() == "/dev/stdout";
    if is_output_taken {
        print_progress(&text);
    } else {
        print_line(&text);
    }
    Ok(ExitCode::SUCCESS)
}

async fn export(client: &Client, args: &mut Args, mut file: Writer) -> Result<Exported, String> {
    let names = NameArgs { bucket_type: args.bucket_type.clone(), reading: args.names };
    let only_type = match &mut args.bucket {
        Some(name) => {
            let found = names.find_bucket(client, name).await;
            *name = found.name;
            Some(found.bucket_type)
        }
        None => names.find_type(client).await,
    };
    let mut props: Vec<PropsLine> = client.get("/cartwheel/props").await?;
    props.retain(|line| {
        only_type.as_ref().is_none_or(|only| line.bucket_type == *only)
            && (args.bucket.is_none() || line.bucket.is_none() || line.bucket == args.bucket)
    });
    let warnings = doubts::doubts_about_listings(client).await;
    file.begin(&client.cluster().await?.cluster)?;
    props.iter().try_for_each(|line| file.write(line))?;
    let types = props.iter().filter(|line| line.bucket.is_none()).count();
    let needs_keys = args.bucket.is_some() && props.len() == types;
    let mut exported = Exported { types, warnings, ..Exported::default() };
    let active = props.into_iter().filter(|line| line.active == Some(true)).map(|line| line.bucket_type);
    let all_types = || std::iter::once(UserBytes::default_type()).chain(active).collect();
    let bar = spinner("{human_pos} keys exported{msg}");
    for bucket_type in only_type.map_or_else(all_types, |only| vec![only]) {
        let mut buckets = Pages::new(client, "buckets", PageRequest::first(bucket_type.clone(), None));
        let mut only_bucket = args.bucket.clone().map(|bucket| vec![bucket]);
        while let Some(names) =
            if args.bucket.is_some() { only_bucket.take() } else { buckets.next().await? }
        {
            for bucket in names {
                let name = bucket_name(&bucket_type, &bucket);
                let keys_before = exported.keys;
                let mut pages = Pages::new(
                    client,
                    "export",
                    PageRequest::first(bucket_type.clone(), Some(bucket.clone())),
                );
                while let Some(lines) = pages.next::<Vec<KeyLine>>().await? {
                    lines.iter().try_for_each(|line| file.write(line))?;
                    exported.keys += lines.len() as u64;
                    bar.set_position(exported.keys);
                    bar.set_message(format!(", {}, at {name}", HumanBytes(file.bytes)));
                }
                if needs_keys && exported.keys == 0 {
                    return Err(Bucket { bucket_type, name: bucket }.no_keys());
                }
                exported.buckets += usize::from(exported.keys > keys_before);
            }
        }
    }
    Ok(Exported { bytes: file.finish(exported.keys)?, ..exported })
}
