//! Imports a backup, by exporting it into a pipe.

use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;

use anyhow::{Context, Result};
use cartwheel_bulk::input::Input;
use cartwheel_core::membership::Cluster;
use cartwheel_node::data::UserBytes;

use super::summary::Summary;
use super::{Args, Stop, import, users};
use crate::common::client::{Client, runtime};
use crate::data::export::pipe_backup;
use crate::data::export_file::Writer;
use crate::data::from_backup::MergedBackup;
use crate::data::names::NameArgs;

pub async fn load(client: &Client, args: &Args, json: bool, summary: &mut Summary) -> Result<(), Stop> {
    let (reader, writer) = io::pipe().context("cannot create a pipe")?;
    // While these stay open, neither side sees that the other has failed, so only the cause is reported.
    let open_reader = reader.try_clone().context("cannot create a pipe")?;
    let open_writer = writer.try_clone().context("cannot create a pipe")?;

    let (sender, exported) = mpsc::channel();
    let dir = args.file.clone();
    let names = args.names.clone();
    let bucket = args.bucket.clone();
    let exporter = thread::spawn(move || {
        let pipe = Writer::of_pipe(OwnedFd::from(writer).into());
        _ = sender.send(export(dir, pipe, &names, bucket.as_ref()));
        drop(open_writer);
    });

    let name = format!("the export of {}", args.file.display());
    let input = Input::of_pipe(OwnedFd::from(reader).into(), name);
    let imported = import(client, args, input, json, summary).await;
    let exported = exported.try_recv().ok();
    drop(open_reader);
    exporter.join().expect("an export does not panic");

    let cluster = exported.transpose().map_err(Stop::BadInput)?;
    imported?;
    if let Some(cluster) = cluster.filter(|_| args.users) {
        users::copy(client, &cluster.metadata, summary).await?;
    }
    Ok(())
}

/// Returns the backup's cluster state.
fn export(dir: PathBuf, pipe: Writer, names: &NameArgs, bucket: Option<&UserBytes>) -> Result<Cluster> {
    let backup = MergedBackup::open(&[dir])?;
    let cluster = backup.cluster().clone();
    runtime()?.block_on(pipe_backup(backup, pipe, names, bucket))?;
    Ok(cluster)
}
