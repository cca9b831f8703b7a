//! `cartwheel replay --flight` re-executes recordings of real nodes.

mod history;
mod key_state;
mod page;
mod recordings;
mod situation;
mod summary;
mod time_arg;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::files::{Readers, fill};
use cartwheel_cli::output::{print_line, print_progress, success_if, to_json};
use cartwheel_core::id::NodeId;
use cartwheel_core::{Key, Node};
use cartwheel_flight::find;
use cartwheel_sim::page::write_with_head;
use cartwheel_sim::trace::TraceMerger;

use self::history::History;
use self::key_state::RecordedKey;
use self::recordings::{Recordings, ReplayedBoot, SHOWN_NS_DEFAULT};
use self::situation::Situation;
pub use self::time_arg::TimeArg;
use crate::record::Trace;

pub fn replay(query: &super::replay::Args, trace: Option<Trace<'_>>) -> Result<ExitCode> {
    let mut recordings = load(&query.flight)?;
    let keys = match &query.key {
        Some(key) => possible_keys(key)?,
        None => Vec::new(),
    };
    let to_offset_ns = |time: TimeArg| time.to_offset_ns(recordings.base_us);
    let until = query.until.map(to_offset_ns).transpose()?;
    let since = query.since.map(to_offset_ns).transpose()?;

    let ends_ns = recordings.ends_ns();
    check_until(until, ends_ns)?;

    let writes_files = query.report.is_some() || trace.is_some();
    let from_ns = since.unwrap_or(until.unwrap_or(ends_ns).saturating_sub(SHOWN_NS_DEFAULT));
    let mut merger =
        writes_files.then(|| recordings.merger(from_ns, until.unwrap_or(u64::MAX), keys.clone()));
    let mut history = History::new(&keys, query.node.as_deref(), since.unwrap_or(0));
    let Replayed {
        boots,
        cores,
        recorded_keys,
    } = replay_boots(&mut recordings, &keys, until, &mut history, merger.as_mut());

    let at_ns = until.unwrap_or_else(|| boots.iter().map(|replayed| replayed.ends_ns).max().unwrap_or(0));
    let key = key_state::choose(&keys, &recorded_keys);
    let history = history.lists(|line| recordings.with_node_names(line));
    let situation = Situation::new(
        &recordings,
        &boots,
        &cores,
        key.as_ref(),
        at_ns,
        query.node.as_deref(),
        &history,
    )?;
    print_outcome(query, &recordings, &boots, &situation);

    if let Some(mut merger) = merger {
        merger.add_names(&recordings.names);
        let merged = merger.finish();
        if let Some(path) = &query.report {
            let head = page::head(&recordings, &boots, &merged, history, since, until);
            fill(path, Readers::Owner, |out| {
                write_with_head(&head.title, &head, &merged.recording, out)
            })?;
            let steps = merged.recording.steps();
            print_progress(&format!("report        {steps} events in {}", path.display()));
        }
        if let Some(trace) = trace {
            trace.write(&merged.recording, Readers::Owner)?;
        }
    }
    Ok(success_if(!boots.iter().any(ReplayedBoot::differs)))
}

/// A time after the end would show nodes as down that were still running when their recordings ended.
fn check_until(until_ns: Option<u64>, ends_ns: u64) -> Result<()> {
    if until_ns.is_some_and(|until_ns| until_ns > ends_ns) {
        let end = summary::seconds(ends_ns);
        bail!("--until: the recordings end at {end}; choose that time or an earlier one");
    }
    Ok(())
}

fn print_outcome(
    query: &super::replay::Args,
    recordings: &Recordings,
    boots: &[ReplayedBoot],
    situation: &Situation,
) {
    if query.json {
        print_line(&recordings.with_node_names(&to_json(situation)));
        return;
    }

    print_line(&recordings.with_node_names(&summary::summary(recordings, boots)));
    let asks_for_situation = query.until.is_some() || query.key.is_some() || query.node.is_some();
    if asks_for_situation {
        print_line(&recordings.with_node_names(&format!("\n{situation}")));
    }
}

fn load(directories: &[PathBuf]) -> Result<Recordings> {
    let found = find(directories)?;
    for line in &found.unreadable {
        print_progress(&format!("note          {line}"));
    }
    if found.boots.is_empty() {
        bail!("--flight: none of the recordings can be read; see the notes above");
    }
    Ok(Recordings::new(found))
}

#[derive(Default)]
struct Replayed {
    /// The boots, ordered by node name and start.
    boots: Vec<ReplayedBoot>,
    /// Each node's state after its last boot, if that boot could be re-executed.
    cores: BTreeMap<NodeId, Node>,
    /// Each node's state of each of the requested keys.
    recorded_keys: BTreeMap<NodeId, Vec<RecordedKey>>,
}

fn replay_boots(
    recordings: &mut Recordings,
    keys: &[Key],
    until_ns: Option<u64>,
    history: &mut History<'_>,
    mut merger: Option<&mut TraceMerger>,
) -> Replayed {
    let mut result = Replayed::default();
    for boot in &recordings.boots {
        if until_ns.is_some_and(|until_ns| until_ns < boot.begins_ns) {
            continue;
        }

        let node = boot.boot.origin.node;
        let until = until_ns.and_then(|until_ns| boot.to_boot_clock(until_ns));
        let recorded_keys = result
            .recorded_keys
            .entry(node)
            .or_insert_with(|| keys.iter().cloned().map(RecordedKey::new).collect());
        let (replayed, core) = boot.replay(
            until,
            recorded_keys,
            history,
            &mut recordings.names,
            merger.as_deref_mut(),
        );

        match core {
            Some(core) => result.cores.insert(node, core),
            None => result.cores.remove(&node),
        };
        result.boots.push(replayed);
    }

    result
        .boots
        .sort_by_cached_key(|replayed| (replayed.boot.origin.name.clone(), replayed.begins_ns));
    result
}

/// Returns the keys that the argument could refer to. `carts/cart-1` is a bucket and a key, optionally
/// preceded by a bucket type.
fn possible_keys(query: &str) -> Result<Vec<Key>> {
    let words: Vec<&[u8]> = query.splitn(3, '/').map(str::as_bytes).collect();
    match words[..] {
        [bucket, key] => Ok(vec![Key::new(bucket, key)]),
        [first, second, third] => {
            let key = &query.as_bytes()[first.len() + 1..];
            Ok(vec![Key::new(first, key), Key::typed(first, second, third)])
        }
        _ => Err(anyhow!(
            "--key {query}: expected a bucket and a key, such as carts/cart-1"
        )),
    }
}
