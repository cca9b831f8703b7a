//! `cartwheel replay --flight` re-executes recordings of real nodes.

mod history;
mod key_state;
mod page;
mod recordings;
mod situation;
mod summary;
mod time_arg;

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::Node;
use cartwheel_flight::find;
use cartwheel_sim::report::page::write_with_head;

use self::history::History;
use self::key_state::RecordedKey;
use self::recordings::{Recordings, ReplayedBoot, SHOWN_NS_DEFAULT};
use self::situation::Situation;
pub use self::time_arg::TimeArg;
use super::record::Trace;
use crate::common::files::{Readers, fill};
use crate::common::output::{print_line, print_progress, success_if, to_json};

pub fn replay(query: &super::replay::Args, trace: Option<Trace<'_>>) -> Result<ExitCode> {
    let found = find(&query.flight)?;
    found
        .unreadable
        .iter()
        .for_each(|line| print_progress(&format!("note          {line}")));
    if found.boots.is_empty() {
        bail!("--flight: none of the recordings can be read; see the notes above");
    }
    let mut recordings = Recordings::new(found);
    let keys = query
        .key
        .as_deref()
        .map(possible_keys)
        .transpose()?
        .unwrap_or_default();
    let until = query
        .until
        .map(|when| when.to_offset_ns(recordings.base_us))
        .transpose()?;
    let since = query
        .since
        .map(|when| when.to_offset_ns(recordings.base_us))
        .transpose()?;
    // A later time would show nodes as down that were still running when their recordings ended.
    let ends_ns = recordings
        .boots
        .iter()
        .map(|boot| boot.ends_ns)
        .max()
        .unwrap_or(0);
    if until.is_some_and(|until| until > ends_ns) {
        let end = summary::seconds(ends_ns);
        bail!("--until: the recordings end at {end}; choose that time or an earlier one");
    }
    let writes_files = query.report.is_some() || trace.is_some();
    let from_ns = since.unwrap_or(until.unwrap_or(ends_ns).saturating_sub(SHOWN_NS_DEFAULT));
    let mut merger =
        writes_files.then(|| recordings.merger(from_ns, until.unwrap_or(u64::MAX), keys.clone()));
    // Each node has one `RecordedKey` for each of `keys`.
    let mut recorded_keys: BTreeMap<NodeId, Vec<RecordedKey>> = BTreeMap::new();
    // Each node's state after its last boot, if that boot could be re-executed.
    let mut cores: BTreeMap<NodeId, Node> = BTreeMap::new();
    let mut history = History::new(&keys, query.node.as_deref(), since.unwrap_or(0));
    let mut all = Vec::new();
    for boot in &recordings.boots {
        let stop = until.map(|until| boot.to_boot_clock(until));
        if stop.is_some_and(|stop| stop.is_none()) {
            continue;
        }
        let node = boot.boot.origin.node;
        let recorded_keys = recorded_keys
            .entry(node)
            .or_insert_with(|| keys.iter().cloned().map(RecordedKey::new).collect());
        let (replayed, core) = boot.replay(
            stop.flatten(),
            recorded_keys,
            &mut history,
            &mut recordings.names,
            merger.as_mut(),
        );
        cores.remove(&node);
        cores.extend(core.map(|core| (node, core)));
        all.push(replayed);
    }
    all.sort_by_cached_key(|replayed| (replayed.boot.origin.name.clone(), replayed.begins_ns));
    let at_ns = until.unwrap_or_else(|| all.iter().map(|replayed| replayed.ends_ns).max().unwrap_or(0));
    let key = key_state::choose(&keys, &recorded_keys);
    let history = history.lists(|line| recordings.with_node_names(line));
    let situation = Situation::new(
        &recordings,
        &all,
        &cores,
        key.as_ref(),
        at_ns,
        query.node.as_deref(),
        &history,
    )?;
    if query.json {
        print_line(&recordings.with_node_names(&to_json(&situation)));
    } else {
        print_line(&recordings.with_node_names(&summary::summary(&recordings, &all)));
        if query.until.is_some() || query.key.is_some() || query.node.is_some() {
            print_line(&recordings.with_node_names(&format!("\n{situation}")));
        }
    }
    if let Some(mut merger) = merger {
        merger.add_names(&recordings.names);
        let merged = merger.finish();
        if let Some(path) = &query.report {
            let head = page::head(&recordings, &all, &merged, history, since, until);
            fill(path, Readers::Owner, |out| {
                write_with_head(&head.title, &head, &merged.recording, out)
            })?;
            let steps = merged.recording.steps();
            print_progress(&format!("report        {steps} events in {}", path.display()));
        }
        trace.map_or(Ok(()), |trace| trace.write(&merged.recording, Readers::Owner))?;
    }
    Ok(success_if(!all.iter().any(ReplayedBoot::differs)))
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
