//! Implements the commands for the data of a cluster: single keys, buckets, exports and imports.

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
    /// The exit status is 0 for one value, 1 if the request failed, 2 on bad input, 3 if the key has no value, and 4 if it has
    /// siblings, which are then printed with their tags.
    Get(Args<get::Args>),
    /// Write a value. It replaces what the key has now, with its metadata and index entries.
    Put(Args<write::PutArgs>),
    /// Delete a key. The exit status is 3 if it had no value.
    Delete(Args<write::DeleteArgs>),
    /// List the keys of a bucket, in order.
    Keys(Args<bucket::KeysArgs>),
    /// List buckets, count their keys and bytes, or delete one.
    Bucket(Args<bucket::Args>),
    /// Show a key on each of its replicas: versions, vector clocks, hints, and who differs.
    ///
    /// The command only reads, and repairs nothing. It needs the permission to get the key. The exit status is 0 if all homes
    /// have answered and are up to date, and 1 otherwise.
    Object(replicas::Args),
    /// Write a bucket, a bucket type or the whole cluster to a file.
    ///
    /// The file has siblings, data types, indexes and properties.
    Export(Args<export::Args>),
    /// Merge the file of an export into a cluster. It is safe to repeat this.
    ///
    /// The exit status is 0 if the whole file was merged, 1 if the cluster failed, and 2 if the file has a bad line.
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
