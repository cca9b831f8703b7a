//! `cartwheel read-back` merges the records of a directory that was put aside into the data of a stopped node.

use std::path::PathBuf;

use cartwheel_core::Key;
use cartwheel_node::{Novelty, Settings};

use crate::output::{CommandResult, counted, print_line, print_success, progress_bar};
use crate::serve::environment;

#[derive(clap::Args)]
pub struct Args {
    /// The old directory, such as `data.old-1` or `data/engine.damaged-1`. It is not changed.
    old: PathBuf,
    /// The node's configuration file (TOML).
    #[arg(long)]
    config: PathBuf,
    /// Take only the keys of buckets with this name. This can be given several times.
    #[arg(long, value_name = "NAME")]
    bucket: Vec<String>,
    /// List the keys that would change, and merge nothing.
    #[arg(long)]
    dry_run: bool,
}

pub fn run(Args { old, config, bucket, dry_run }: &Args) -> CommandResult {
    let settings = Settings::load_with(config, environment())?;
    let bar = progress_bar(None, "{spinner} {human_pos} records read ({elapsed})");
    let (mut records, mut new_keys, mut new_versions) = (0, 0, 0);
    let mut takes = |key: &Key, novelty| {
        bar.inc(1);
        records += 1;
        let is_chosen = bucket.is_empty() || bucket.iter().any(|name| name.as_bytes() == key.bucket());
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
    let unreadable = match dry_run {
        true => cartwheel_node::preview_read_back(&settings, old, |key, novelty| _ = takes(key, novelty))?,
        false => cartwheel_node::read_back(&settings, old, takes)?,
    };
    bar.finish_and_clear();
    let mut text = format!(
        "{} has {}. The node {} {}, and versions of {}.",
        old.display(),
        counted(records, "readable record"),
        if *dry_run { "lacks" } else { "has got" },
        counted(new_keys, "key"),
        counted(new_versions, "other key"),
    );
    if unreadable > 0 {
        text += &format!(" {} could not be read.", counted(unreadable as usize, "place"));
    }
    text += if *dry_run {
        " Nothing was merged."
    } else {
        " Start it; anti-entropy takes them to the other homes."
    };
    print_success(&text)
}
