//! `cartwheel read-back` merges the records of a quarantined directory into the data of a stopped node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Result;
use cartwheel_core::Key;
use cartwheel_node::{Novelty, Settings};

use super::serve::environment;
use crate::common::output::{CommandResult, counted, print_line, print_success, progress_bar, spinner, warn};
use crate::data::names::{Bucket, NameArgs};

#[derive(clap::Args)]
pub struct Args {
    /// Quarantined directory, such as `data.old-1` or `data/engine.damaged-1`; it is not modified.
    old: PathBuf,
    /// The node's configuration file (TOML).
    #[arg(long)]
    config: PathBuf,
    /// Only merge keys from buckets with this name, or from TYPE/BUCKET (can be repeated).
    #[arg(long, value_name = "NAME")]
    bucket: Vec<String>,
    /// List the keys that would change, without merging anything.
    #[arg(long)]
    dry_run: bool,
}

pub fn run(
    Args {
        old,
        config,
        bucket,
        dry_run,
    }: &Args,
) -> CommandResult {
    let settings = Settings::load_with(config, environment())?;
    let chosen = choose(bucket, &settings, old)?;
    let bar = progress_bar(None, "{spinner} {human_pos} records read ({elapsed})");
    let mut records = 0;
    let mut new_keys = 0;
    let mut new_versions = 0;
    let mut takes = |key: &Key, novelty| {
        bar.inc(1);
        records += 1;
        let is_chosen = bucket.is_empty()
            || chosen
                .iter()
                .any(|wanted| wanted.bucket_type.0 == key.bucket_type() && wanted.name.0 == key.bucket());
        let (count, what) = match novelty {
            Novelty::NewKey if is_chosen => (&mut new_keys, "missing"),
            Novelty::NewVersion if is_chosen => (&mut new_versions, "differs"),
            _ => return false,
        };
        *count += 1;
        if *dry_run {
            bar.suspend(|| print_line(&format!("{what} {key}")));
        }
        true
    };
    let unreadable = if *dry_run {
        cartwheel_node::preview_read_back(&settings, old, |key, novelty| _ = takes(key, novelty))?
    } else {
        cartwheel_node::read_back(&settings, old, takes)?
    };
    bar.finish_and_clear();
    let mut text = format!(
        "{} has {}. The node {} {}, and versions of {}.",
        old.display(),
        counted(records, "readable record"),
        if *dry_run { "lacks" } else { "received" },
        counted(new_keys, "key"),
        counted(new_versions, "other key"),
    );
    if unreadable > 0 {
        text += &format!(" {} could not be read.", counted(unreadable as usize, "region"));
    }
    text += if *dry_run {
        " Nothing was merged."
    } else {
        " Start the node; anti-entropy will copy them to the other replicas."
    };
    print_success(&text)
}

/// Returns the buckets in `old` that match `names`. A name without a type matches buckets of all types.
fn choose(names: &[String], settings: &Settings, old: &Path) -> Result<Vec<Bucket>> {
    let mut present = BTreeSet::new();
    let mut chosen = Vec::new();
    if !names.is_empty() {
        let _bar = spinner("looking for the buckets");
        cartwheel_node::preview_read_back(settings, old, |key, _| {
            present.insert((key.bucket_type().to_vec(), key.bucket().to_vec()));
        })?;
    }
    let matching = |meant: &Bucket| -> Vec<Bucket> {
        let all = present.iter().map(|(bucket_type, name)| Bucket {
            bucket_type: bucket_type[..].into(),
            name: name[..].into(),
        });
        all.filter(|bucket| bucket == meant || (!meant.is_typed() && bucket.name == meant.name))
            .collect()
    };
    for name in names {
        let meanings = NameArgs {
            bucket_type: None,
            reading: None,
        }
        .buckets(&name.as_bytes().into());
        match meanings.iter().map(matching).find(|found| !found.is_empty()) {
            Some(found) => chosen.extend(found),
            None => warn(&format!(
                "{} has no bucket {name}; --dry-run lists what it can add",
                old.display()
            )),
        }
    }
    Ok(chosen)
}
