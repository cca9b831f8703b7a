//! `cartwheel read-back` merges the records of a quarantined directory into the data of a stopped node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, bail};
use cartwheel_cli::output::{CommandResult, counted, print_line, progress_bar, spinner};
use cartwheel_core::Key;
use cartwheel_node::{Novelty, Settings};
use indicatif::ProgressBar;

use super::serve::environment;
use crate::data::names::{Bucket, NameArgs};

/// The exit status if the directory may have records besides those that were read.
const PARTLY_UNREADABLE: u8 = 3;

#[derive(clap::Args)]
#[command(after_help = "Exits with status 3 if a part of the directory could not be read.")]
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

pub fn run(args: &Args) -> CommandResult {
    let settings = Settings::load_with(&args.config, environment())?;
    let mut scan = Scan {
        args,
        buckets: choose(&args.bucket, &settings, &args.old)?,
        bar: progress_bar(None, "{spinner} {human_pos} records read ({elapsed})"),
        records: 0,
        new_keys: 0,
        new_versions: 0,
    };

    let unreadable = if args.dry_run {
        cartwheel_node::preview_read_back(&settings, &args.old, |key, novelty| {
            scan.on_record(key, novelty);
        })?
    } else {
        cartwheel_node::read_back(&settings, &args.old, |key, novelty| scan.on_record(key, novelty))?
    };
    scan.bar.finish_and_clear();
    print_line(&scan.summary(unreadable as usize));
    Ok(if unreadable > 0 {
        ExitCode::from(PARTLY_UNREADABLE)
    } else {
        ExitCode::SUCCESS
    })
}

/// A pass over the records of the quarantined directory.
struct Scan<'a> {
    args: &'a Args,
    /// The buckets that `--bucket` matches.
    buckets: Vec<Bucket>,
    bar: ProgressBar,
    records: usize,
    new_keys: usize,
    new_versions: usize,
}

impl Scan<'_> {
    /// Counts a record, and returns whether to merge it.
    fn on_record(&mut self, key: &Key, novelty: Novelty) -> bool {
        self.bar.inc(1);
        self.records += 1;
        if !self.is_selected(key) {
            return false;
        }

        let (count, label) = match novelty {
            Novelty::NewKey => (&mut self.new_keys, "missing"),
            Novelty::NewVersion => (&mut self.new_versions, "differs"),
            _ => return false,
        };
        *count += 1;
        if self.args.dry_run {
            self.bar.suspend(|| print_line(&format!("{label} {key}")));
        }
        true
    }

    fn is_selected(&self, key: &Key) -> bool {
        if self.args.bucket.is_empty() {
            return true;
        }
        self.buckets
            .iter()
            .any(|bucket| bucket.bucket_type.0 == key.bucket_type() && bucket.name.0 == key.bucket())
    }

    fn summary(&self, unreadable_regions: usize) -> String {
        let old = self.args.old.display();
        let records = counted(self.records, "readable record");
        let verb = if self.args.dry_run { "lacks" } else { "received" };
        let keys = counted(self.new_keys, "key");
        let others = counted(self.new_versions, "other key");
        let mut text = format!("{old} has {records}. The node {verb} {keys}, and versions of {others}.");

        if unreadable_regions > 0 {
            text += &format!(" {} could not be read.", counted(unreadable_regions, "region"));
        }
        text += if self.args.dry_run {
            " Nothing was merged."
        } else {
            " Start the node; anti-entropy will copy them to the other replicas."
        };
        text
    }
}

/// Returns the buckets in `old` that match `names`. A name without a type matches buckets of all types.
fn choose(names: &[String], settings: &Settings, old: &Path) -> Result<Vec<Bucket>> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let present = buckets_in(settings, old)?;

    let resolver = NameArgs {
        bucket_type: None,
        reading: None,
    };
    let mut chosen = Vec::new();
    for name in names {
        let meanings = resolver.buckets(&name.as_bytes().into());
        let mut matches = meanings.iter().map(|meant| matching(&present, meant));
        match matches.find(|found| !found.is_empty()) {
            Some(found) => chosen.extend(found),
            None => bail!(
                "{} has no bucket {name}, so nothing was merged; --dry-run without --bucket lists what it can add",
                old.display()
            ),
        }
    }
    Ok(chosen)
}

fn buckets_in(settings: &Settings, old: &Path) -> Result<BTreeSet<Bucket>> {
    let _bar = spinner("looking for the buckets");
    let mut buckets = BTreeSet::new();
    cartwheel_node::preview_read_back(settings, old, |key, _| {
        buckets.insert(Bucket {
            bucket_type: key.bucket_type().into(),
            name: key.bucket().into(),
        });
    })?;
    Ok(buckets)
}

fn matching(present: &BTreeSet<Bucket>, meant: &Bucket) -> Vec<Bucket> {
    present
        .iter()
        .filter(|bucket| *bucket == meant || (!meant.is_typed() && bucket.name == meant.name))
        .cloned()
        .collect()
}
