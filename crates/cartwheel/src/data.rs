//! Commands that work with data: single keys, buckets, export and import.

mod bucket;
mod doubts;
mod erase;
mod export;
mod export_file;
mod from_backup;
mod get;
mod import;
pub mod names;
mod object;
mod pages;
mod replicas;
mod scan;
mod top;
mod write;

use cartwheel_cli::output::CommandResult;

use crate::common::access::Connected;
use crate::common::backup_folder;
use crate::common::client::run_command;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Print the value of a key.
    ///
    /// If the key has siblings, they are all printed with their tags.
    ///
    /// Exit status: 0 for a single value, 1 if the request failed, 2 on bad input, 3 if the key has no value,
    /// 4 if it has siblings.
    Get(Connected<get::Args>),
    /// Write a value to a key.
    ///
    /// Replaces the key's current value. If that would drop its expiry, index entries or other metadata, the put
    /// fails without --keep-metadata or --drop-metadata.
    Put(Connected<write::PutArgs>),
    /// Delete a key.
    ///
    /// Exits with status 3 if the key had no value.
    Delete(Connected<write::DeleteArgs>),
    /// Delete keys, and remove their values from the files of every member.
    ///
    /// This compacts every member's whole store and deletes its flight recordings, so give all keys at once. Every
    /// member must be up. A key's name stays as long as its tombstone: run the command again after
    /// `tombstone_retention_ms` to remove that too. New backups lack the values, but earlier ones and logs are not
    /// changed.
    ///
    /// Exit status: 0 if the values are erased, 1 if they are not, 2 on bad input, 3 if they are erased except
    /// for what is marked NOT ERASED, such as quarantined data.
    Erase(Connected<erase::Args>),
    /// List the keys in a bucket, in sorted order.
    ///
    /// Fails if keys could be missed, because too many of their replicas are unavailable. See --allow-partial.
    /// The exit status is 3 if the cluster has lost data.
    Keys(Connected<bucket::KeysArgs>),
    /// List, measure or delete buckets.
    ///
    /// Fails if keys could be missed, because too many of their replicas are unavailable. See --allow-partial.
    /// The exit status is 3 if the cluster has lost data.
    Bucket(Connected<bucket::Args>),
    /// Show the largest buckets and keys, and the hottest keys.
    ///
    /// For a few seconds, the members count their clients' requests, and read one replica of each key. If they
    /// cannot read all keys in that time, the sizes come from a sample, and the output says so. It requires
    /// permission to list the keys of any bucket.
    ///
    /// Exit status: 0 on success, 1 if the request failed, 2 on bad input, 3 if a member is not included.
    Top(Connected<top::Args>),
    /// Show a key on each of its replicas: versions, vector clocks, hints and differences.
    ///
    /// This command is read-only and does not trigger read repair. It requires permission to get the key.
    ///
    /// Exit status: 0 if all primary replicas (homes) responded and are up to date, 1 otherwise.
    Object(replicas::Args),
    /// Export a bucket, a bucket type or the whole cluster to a file.
    ///
    /// The export includes siblings, data types, indexes and properties. With --format jsonl or csv, it has
    /// one value in each row, in a form that other programs can read.
    ///
    /// Exit status: 0 on success, 1 if the export failed, 2 on bad input, 3 if the file was written but may
    /// lack keys.
    Export(Connected<export::Args>),
    /// Import a backup, an export or plain data into a cluster, or roll keys back to their values in one.
    ///
    /// A backup or an export is merged with the existing data. Plain data (CSV, TSV, PostgreSQL's text format, JSON or Parquet)
    /// replaces the values of its keys. An interrupted import can be repeated, at any node.
    ///
    /// Exit status: 0 if every row was imported or set aside, 1 on a cluster error, if a key failed or if the file may
    /// be too recent for a rollback, 2 if the file contains an invalid line or conflicting properties, 3 if its
    /// cluster had lost data.
    Import(Connected<import::Args>),
}

pub fn run(command: Command) -> CommandResult {
    Ok(match command {
        Command::Get(Connected { own, json, .. }) if let Some(dir) = own.from_backup.clone() => {
            let dir = backup_folder::resolve(&dir, own.before)?;
            run_command(get::from_backup(&dir, &own, json))
        }
        Command::Get(Connected { own, json, access }) => {
            run_command(get::run(&access.client_with_failover()?, &own, json))
        }
        Command::Put(Connected { own, json, access }) => {
            let client = access.client_with_failover()?;
            run_command(write::put(&client, &own, own.value()?, json))
        }
        Command::Delete(Connected { own, json, access }) => {
            run_command(write::delete(&access.client_with_failover()?, &own, json))
        }
        Command::Keys(Connected { own, json, access }) => {
            let client = own.partial.apply_to(access.client_with_failover()?);
            run_command(bucket::keys(&client, own, json))
        }
        Command::Bucket(Connected { own, json, access }) => {
            let client = own.partial.apply_to(access.client_with_failover()?);
            own.check_can_confirm()?;
            run_command(bucket::run(&client, own, json))
        }
        Command::Erase(Connected { own, json, access }) => {
            run_command(erase::run(&access.client_with_failover()?, &own, json))
        }
        Command::Top(Connected { own, json, access }) => {
            run_command(top::run(&access.client_with_failover()?, &own, json))
        }
        Command::Object(args) => replicas::run(&args)?,
        Command::Export(Connected {
            mut own,
            json,
            access,
        }) => {
            let client = if own.from_backup.is_empty() {
                Some(own.partial.apply_to(access.client_with_failover()?))
            } else {
                None
            };
            for dir in &mut own.from_backup {
                *dir = backup_folder::resolve(dir, own.before)?;
                from_backup::check_paths(dir, &own.file)?;
            }

            let file = export_file::Writer::create(&own.file, own.format)?;
            run_command(export::run(client.as_ref(), file, &own, json))
        }
        Command::Import(Connected {
            mut own,
            json,
            access,
        }) => {
            let client = access.client_with_failover()?;
            let input = own.open()?;
            run_command(import::run(&client, &own, input, json))
        }
    })
}
