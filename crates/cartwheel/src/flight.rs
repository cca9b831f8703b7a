//! `cartwheel replay --flight` executes recordings of real nodes again.

mod key_state;
mod page;
mod situation;
mod summary;
mod time_arg;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::process::ExitCode;

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{MembershipMessage, Message};
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Input, Key, Node, NodeInput};
use cartwheel_flight::{BootRecording, Item, Outcome, RecordingSet, Segment, find, re_execute};
use cartwheel_sim::report::page::write_with_head;
use cartwheel_sim::trace::{TraceFilter, TraceMerger};

use self::key_state::RecordedKey;
use self::situation::Situation;
pub use self::time_arg::TimeArg;
use crate::output::{print_line, print_progress, to_json};
use crate::record::{Trace, write_private_file};
use crate::replay::Args;

/// The duration that a report or a trace covers if the user does not set its start.
const SHOWN_NS_DEFAULT: u64 = 30_000_000_000;
const STEPS_MAX: usize = 200_000;
/// Events that happened up to this long before the shown period are also recorded, because their responses may belong to the period.
const MARGIN_NS: u64 = 10_000_000_000;
const SAMPLE_INTERVAL_NS: u64 = 50_000_000;

/// All recordings that were found, on a common time axis.
struct Recordings {
    boots: Vec<PlacedBoot>,
    /// The start of the time axis: the earliest wall-clock time of a recording, in microseconds since 1970.
    base_us: u64,
    /// The names of the nodes with recordings, and of other nodes that they know.
    names: BTreeMap<NodeId, String>,
}

/// A boot and its place on the time axis, in nanoseconds.
struct PlacedBoot {
    boot: BootRecording,
    begins_ns: u64,
    ends_ns: u64,
}

impl PlacedBoot {
    /// Returns the position of an event on the time axis. Wall clocks can jump, so this adds the monotonic time since the start of the boot
    /// to the position of that start.
    fn at_ns(&self, now: Now) -> u64 {
        let passed = now.monotonic.0.saturating_sub(self.boot.since.monotonic.0);
        self.begins_ns.saturating_add(passed)
    }

    /// Converts a position on the time axis to the monotonic clock of the boot. It returns `None` if the boot began
    /// later.
    fn to_boot_clock(&self, at_ns: u64) -> Option<Instant> {
        let passed = at_ns.checked_sub(self.begins_ns)?;
        Some(Instant(self.boot.since.monotonic.0.saturating_add(passed)))
    }

    fn replay(
        &self,
        until: Option<Instant>,
        recorded_keys: &mut [RecordedKey],
        names: &mut BTreeMap<NodeId, String>,
        mut merger: Option<&mut TraceMerger>,
    ) -> (ReplayedBoot, Option<Node>) {
        let (boot, origin, begins_ns) = (&self.boot, &self.boot.origin, self.begins_ns);
        let node = origin.node;
        recorded_keys.iter_mut().for_each(|key| key.on_start(origin.store));
        if let Some(merger) = merger.as_deref_mut() {
            merger.add_start(begins_ns, node, format!("starts, boot {} of its disk", origin.boot));
        }
        let (mut ends_ns, mut sampled_ns) = (begins_ns, None);
        let (outcome, core) = re_execute(boot, until, &mut |step| {
            let at_ns = self.at_ns(step.now);
            ends_ns = at_ns;
            let input = step.input.and_then(NodeInput::to_base);
            for key in &mut *recorded_keys {
                input.iter().for_each(|input| key.on_input(input));
                step.outputs.iter().for_each(|output| key.on_output(output));
            }
            input.iter().for_each(|input| add_names(names, input));
            if let Some(merger) = merger.as_deref_mut().filter(|merger| merger.may_show(at_ns, MARGIN_NS)) {
                input.iter().for_each(|input| merger.add_input(at_ns, node, input));
                step.outputs.iter().for_each(|output| merger.add_output(at_ns, node, output));
                if sampled_ns.is_none_or(|sampled| at_ns >= sampled + SAMPLE_INTERVAL_NS) {
                    sampled_ns = Some(at_ns);
                    let hints = step.node.map(|node| node.status().hints()).unwrap_or_default();
                    let keys: u64 = hints.iter().map(|(_, total)| total.keys).sum();
                    merger.add_hints(at_ns, node, u32::try_from(keys).unwrap_or(u32::MAX));
                }
            }
            ControlFlow::Continue(())
        });
        if let Some(merger) = merger {
            merger.add_end(ends_ns, node, "its recording ends".into());
        }
        (ReplayedBoot { boot: boot.clone(), begins_ns, ends_ns, outcome }, core)
    }
}

/// Places boots on a time axis that begins in 1970. Each one begins at its wall-clock time, but not before the previous one in its directory
/// has ended: the clock may have been set back in between.
fn place_boots(boots: Vec<BootRecording>) -> Vec<PlacedBoot> {
    let mut placed: Vec<PlacedBoot> = Vec::new();
    for boot in boots {
        let before = placed.last().filter(|before| before.boot.directory() == boot.directory());
        let begins_ns =
            boot.since.wall.0.saturating_mul(1_000).max(before.map_or(0, |before| before.ends_ns));
        let mut boot = PlacedBoot { boot, begins_ns, ends_ns: begins_ns };
        boot.ends_ns = last_input(&boot.boot).map_or(begins_ns, |now| boot.at_ns(now));
        placed.push(boot);
    }
    placed
}

/// Inputs that cannot be read do not count.
fn last_input(boot: &BootRecording) -> Option<Now> {
    let last_of = |path: &PathBuf| {
        let inputs = Segment::open(path).ok()?.filter_map(|item| match item {
            Item::Input(_, input) => Some(input.now),
            Item::Damage(_) | Item::Torn(_) => None,
        });
        inputs.last()
    };
    boot.segments.iter().rev().find_map(last_of)
}

pub struct ReplayedBoot {
    pub boot: BootRecording,
    /// The start of the boot, in nanoseconds on the time axis.
    pub begins_ns: u64,
    pub ends_ns: u64,
    pub outcome: Outcome,
}

impl ReplayedBoot {
    /// Returns whether the node behaved differently this time, or crashed although it had not crashed in the recording.
    pub fn differs(&self) -> bool {
        let is_new_crash = self.outcome.panicked.is_some() && !self.outcome.is_cut_short;
        self.outcome.difference.is_some() || is_new_crash
    }
}

impl Recordings {
    fn new(found: RecordingSet) -> Self {
        let mut names = BTreeMap::new();
        for birth in found.boots.iter().filter_map(|boot| boot.birth.as_ref()) {
            let known = birth.boot.cluster.iter().flat_map(|cluster| cluster.members.iter());
            names.extend(known.map(|(node, member)| (*node, member.contact.value.name.clone())));
        }
        names.extend(found.boots.iter().map(|boot| (boot.origin.node, boot.origin.name.clone())));
        names.retain(|_, name| !name.is_empty());
        let mut boots = place_boots(found.boots);
        let base_us = boots.iter().map(|boot| boot.begins_ns).min().unwrap_or(0) / 1_000;
        for boot in &mut boots {
            boot.begins_ns -= base_us * 1_000;
            boot.ends_ns -= base_us * 1_000;
        }
        Self { boots, base_us, names }
    }

    fn merger(&self, from_ns: u64, until_ns: u64, keys: Vec<Key>) -> TraceMerger {
        let mut nodes: Vec<(NodeId, String)> = self.recorded_nodes().into_iter().collect();
        nodes.sort_by(|(_, one), (_, other)| one.cmp(other));
        TraceMerger::new(&nodes, TraceFilter { from_ns, until_ns, keys, steps_max: STEPS_MAX })
    }

    fn recorded_nodes(&self) -> BTreeMap<NodeId, String> {
        self.boots.iter().map(|boot| (boot.boot.origin.node, boot.boot.origin.name.clone())).collect()
    }

    fn with_node_names(&self, text: &str) -> String {
        self.names.iter().fold(text.to_owned(), |text, (node, name)| text.replace(&node.to_string(), name))
    }
}

/// The names come from a cluster state that the node has received.
fn add_names(names: &mut BTreeMap<NodeId, String>, input: &Input) {
    let Input::Peer { message: Message::Membership(MembershipMessage::State { cluster, .. }), .. } = input
    else {
        return;
    };
    for (node, member) in cluster.members.iter().filter(|(_, member)| !member.contact.value.name.is_empty()) {
        names.entry(*node).or_insert_with(|| member.contact.value.name.clone());
    }
}

pub fn replay(query: &Args, trace: Option<Trace<'_>>) -> Result<ExitCode, String> {
    let found = find(&query.flight).map_err(|error| error.to_string())?;
    found.unreadable.iter().for_each(|line| print_progress(&format!("note          {line}")));
    if found.boots.is_empty() {
        return Err("--flight: none of the recordings can be read; the notes above say why".into());
    }
    let mut recordings = Recordings::new(found);
    let keys = query.key.as_deref().map(possible_keys).transpose()?.unwrap_or_default();
    let until = query.until.map(|when| when.to_offset_ns(recordings.base_us)).transpose()?;
    let since = query.since.map(|when| when.to_offset_ns(recordings.base_us)).transpose()?;
    // A later time would show nodes as down that were still running when their recordings ended.
    let ends_ns = recordings.boots.iter().map(|boot| boot.ends_ns).max().unwrap_or(0);
    if until.is_some_and(|until| until > ends_ns) {
        let end = summary::seconds(ends_ns);
        return Err(format!("--until: the recordings end at {end}; choose that time or an earlier one"));
    }
    let writes_files = query.report.is_some() || trace.is_some();
    let from_ns = since.unwrap_or(until.unwrap_or(ends_ns).saturating_sub(SHOWN_NS_DEFAULT));
    let mut merger =
        writes_files.then(|| recordings.merger(from_ns, until.unwrap_or(u64::MAX), keys.clone()));
    // Each node has one `RecordedKey` for each of `keys`.
    let mut recorded_keys: BTreeMap<NodeId, Vec<RecordedKey>> = BTreeMap::new();
    // This map contains the state of each node after its last boot, if this boot could be executed again.
    let mut cores: BTreeMap<NodeId, Node> = BTreeMap::new();
    let mut all = Vec::new();
    for boot in &recordings.boots {
        let stop = until.map(|until| boot.to_boot_clock(until));
        if stop.is_some_and(|stop| stop.is_none()) {
            continue;
        }
        let node = boot.boot.origin.node;
        let recorded_keys =
            recorded_keys.entry(node).or_insert_with(|| keys.iter().cloned().map(RecordedKey::new).collect());
        let (replayed, core) =
            boot.replay(stop.flatten(), recorded_keys, &mut recordings.names, merger.as_mut());
        cores.remove(&node);
        cores.extend(core.map(|core| (node, core)));
        all.push(replayed);
    }
    all.sort_by_cached_key(|replayed| (replayed.boot.origin.name.clone(), replayed.begins_ns));
    let at_ns = until.unwrap_or_else(|| all.iter().map(|replayed| replayed.ends_ns).max().unwrap_or(0));
    let key = key_state::choose(&keys, &recorded_keys);
    let situation = Situation::new(&recordings, &all, &cores, key.as_ref(), at_ns, query.node.as_deref())?;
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
            let head = page::head(&recordings, &all, &merged, (since, until));
            write_private_file(path, |out| write_with_head(&head.title, &head, &merged.recording, out))?;
            let steps = merged.recording.steps();
            print_progress(&format!("report        {steps} events in {}", path.display()));
        }
        trace.map_or(Ok(()), |trace| trace.write_private(&merged.recording))?;
    }
    Ok(ExitCode::from(u8::from(all.iter().any(ReplayedBoot::differs))))
}

/// Returns the keys that the argument can mean. `carts/cart-1` is a bucket and a key, and can have a bucket type in front.
fn possible_keys(query: &str) -> Result<Vec<Key>, String> {
    let words: Vec<&[u8]> = query.splitn(3, '/').map(str::as_bytes).collect();
    match words[..] {
        [bucket, key] => Ok(vec![Key::new(bucket, key)]),
        [first, second, third] => {
            let key = &query.as_bytes()[first.len() + 1..];
            Ok(vec![Key::new(first, key), Key::typed(first, second, third)])
        }
        _ => Err(format!("--key {query}: allowed: a bucket and a key, such as carts/cart-1")),
    }
}
