//! Commands that work with data: single keys, buckets, export and import.

mod bucket;
mod doubts;
mod export;
mod export_file;
mod get;
mod import;
pub mod names;
mod object;
mod pages;
mod replicas;
mod write;

use crate::common::access;
use crate::common::client::run_command;
use crate::common::output::CommandResult;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Print the value of a key.
    ///
    /// If the key has siblings, they are all printed with their tags.
    ///
    /// Exit status: 0 for a single value, 1 if the request failed, 2 on bad input, 3 if the key has no value,
    /// 4 if it has siblings.
    Get(Args<get::Args>),
    /// Write a value to a key.
    ///
    /// Replaces the key's current value, including its metadata and index entries.
    Put(Args<write::PutArgs>),
    /// Delete a key.
    ///
    /// Exits with status 3 if the key had no value.
    Delete(Args<write::DeleteArgs>),
    /// List the keys in a bucket, in sorted order.
    Keys(Args<bucket::KeysArgs>),
    /// List, measure or delete buckets.
    Bucket(Args<bucket::Args>),
    /// Show a key on each of its replicas: versions, vector clocks, hints and differences.
    ///
    /// This command is read-only and does not trigger read repair. It requires permission to get the key.
    ///
    /// Exit status: 0 if all primary replicas (homes) responded and are up to date, 1 otherwise.
    Object(replicas::Args),
    /// Export a bucket, a bucket type or the whole cluster to a file.
    ///
    /// The export includes siblings, data types, indexes and properties.
    Export(Args<export::Args>),
    /// Import an export file into a cluster.
    ///
    /// The file is merged with the existing data, so it is safe to repeat an import.
    ///
    /// Exit status: 0 if the whole file was merged, 1 on a cluster error, 2 if the file contains an invalid
    /// line.
    Import(Args<import::Args>),
}

#[derive(clap::Args)]
#[group(skip)]
pub struct Args<T: clap::Args> {
    #[command(flatten)]
    own: T,
    /// Print the result as JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten, next_help_heading = "Connection")]
    access: access::Args,
}

pub fn run(command: Command) -> CommandResult {
    Ok(match command {
        Command::Get(Args { own, json, access }) => run_command(get::run(&access.client()?, &own, json)),
        Command::Put(Args { own, json, access }) => {
            run_command(write::put(&access.client()?, &own, own.value()?, json))
        }
        Command::Delete(Args { own, json, access }) => {
            run_command(write::delete(&access.client()?, &own, json))
        }
        Command::Keys(Args { own, json, access }) => run_command(bucket::keys(&access.client()?, own, json)),
        Command::Bucket(Args { own, json, access }) => {
            let client = access.client()?;
            own.check_can_confirm()?;
            run_command(bucket::run(&client, own, json))
        }
        Command::Object(args) => replicas::run(&args)?,
        Command::Export(Args { own, json, access }) => {
            run_command(export::run(&access.client()?, export_file::Writer::create(&own.file)?, own, json))
        }
        Command::Import(Args { own, json, access }) => {
            run_command(import::run(&access.client()?, &own, export_file::Reader::open(&own.file)?, json))
        }
    })
}
