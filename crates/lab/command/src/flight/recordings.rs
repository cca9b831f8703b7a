//! Alignment of recordings on a common time axis, and their re-execution.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::PathBuf;

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{MembershipMessage, Message};
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Input, Key, Node};
use cartwheel_flight::{
    BootRecording, Item, Outcome, RecordingSet, ReplayStep, Segment, Summary, re_execute,
};
use cartwheel_sim::trace::{TraceFilter, TraceMerger};

use super::history::History;
use super::key_state::RecordedKey;

/// How much time a report or trace covers if the user does not set its start.
pub const SHOWN_NS_DEFAULT: u64 = 30_000_000_000;

/// The most events that a report or trace shows.
const STEPS_MAX: usize = 200_000;

/// Events up to this long before the shown period are also recorded, because their responses may fall within
/// it.
const MARGIN_NS: u64 = 10_000_000_000;

const SAMPLE_INTERVAL_NS: u64 = 50_000_000;

/// All recordings that were found, on a common time axis.
pub struct Recordings {
    pub boots: Vec<PlacedBoot>,
    /// The start of the time axis: the earliest wall-clock time of a recording, in microseconds since 1970.
    pub base_us: u64,
    /// The names of the recorded nodes and of the other nodes that they know about.
    pub names: BTreeMap<NodeId, String>,
}

/// A boot and its position on the time axis, in nanoseconds.
pub struct PlacedBoot {
    pub boot: BootRecording,
    pub begins_ns: u64,
    pub ends_ns: u64,
}

impl PlacedBoot {
    /// Returns the position of an event on the time axis. Wall clocks can jump, so this adds the monotonic
    /// time since the start of the boot to the position of that start.
    fn at_ns(&self, now: Now) -> u64 {
        let passed = now.monotonic.0.saturating_sub(self.boot.since.monotonic.0);
        self.begins_ns.saturating_add(passed)
    }

    /// Converts a position on the time axis to the boot's monotonic clock. Returns `None` if the boot started
    /// later.
    pub fn to_boot_clock(&self, at_ns: u64) -> Option<Instant> {
        let passed = at_ns.checked_sub(self.begins_ns)?;
        Some(Instant(self.boot.since.monotonic.0.saturating_add(passed)))
    }

    /// Replays the boot up to `until`, and passes its steps to the other arguments. Also returns the node's
    /// final state, if the boot could be re-executed.
    pub fn replay(
        &self,
        until: Option<Instant>,
        recorded_keys: &mut [RecordedKey],
        history: &mut History<'_>,
        names: &mut BTreeMap<NodeId, String>,
        mut merger: Option<&mut TraceMerger>,
    ) -> (ReplayedBoot, Option<Node>) {
        let boot = &self.boot;
        let origin = &self.boot.origin;
        let begins_ns = self.begins_ns;
        let node = origin.node;
        for key in &mut *recorded_keys {
            key.on_start(origin.store);
        }
        if let Some(merger) = merger.as_deref_mut() {
            self.trace_start(merger);
        }

        let mut ends_ns = begins_ns;
        let mut hints = HintSampler {
            node,
            sampled_ns: None,
        };
        let mut inputs_end_ns = 0;
        let mut has_summaries = false;
        let (outcome, core) = re_execute(boot, until, &mut |step| {
            let at_ns = self.at_ns(step.now);
            ends_ns = at_ns;
            if is_fully_recorded(&step) {
                inputs_end_ns = at_ns;
            }
            for summary in step.summaries {
                history.add(at_ns, &origin.name, summary);
            }
            has_summaries |= !step.summaries.is_empty();

            // If the node is not re-executed, there are no outputs to show how a client request ended. Its
            // summary has the result, so show that in place of the request's input.
            let shows_summaries = has_summaries && step.node.is_none();
            let input = step.input.filter(|input| input.is_traced());
            let input = input.filter(|input| !(shows_summaries && matches!(**input, Input::Client(_))));
            for key in &mut *recorded_keys {
                update_key(key, &step, input);
            }
            if let Some(input) = input {
                add_names(names, input);
            }

            if let Some(merger) = merger.as_deref_mut()
                && merger.may_show(at_ns, MARGIN_NS)
            {
                trace_step(merger, at_ns, node, &step, input);
                if shows_summaries {
                    trace_summaries(merger, at_ns, node, step.summaries);
                }
                if let Some(core) = step.node {
                    hints.sample_if_due(merger, at_ns, core);
                }
            }
            ControlFlow::Continue(())
        });

        if let Some(merger) = merger {
            self.trace_end(merger, inputs_end_ns, ends_ns);
        }
        let replayed = ReplayedBoot {
            boot: boot.clone(),
            begins_ns,
            ends_ns,
            outcome,
        };
        (replayed, core)
    }

    fn trace_start(&self, merger: &mut TraceMerger) {
        let origin = &self.boot.origin;
        let what = if self.boot.birth.is_some() {
            "starts"
        } else {
            "its recording begins"
        };
        let text = format!("{what}, boot {} of its disk", origin.boot);
        merger.add_start(self.begins_ns, origin.node, text);
    }

    fn trace_end(&self, merger: &mut TraceMerger, inputs_end_ns: u64, ends_ns: u64) {
        let node = self.boot.origin.node;
        if self.boot.birth.is_none() {
            merger.add_unrecorded(node, 0..self.begins_ns);
        }
        merger.add_unrecorded(node, inputs_end_ns..ends_ns);
        merger.add_end(ends_ns, node, "its recording ends".into());
    }
}

struct HintSampler {
    node: NodeId,
    sampled_ns: Option<u64>,
}

impl HintSampler {
    fn sample_if_due(&mut self, merger: &mut TraceMerger, at_ns: u64, core: &Node) {
        if self
            .sampled_ns
            .is_none_or(|sampled_ns| at_ns >= sampled_ns + SAMPLE_INTERVAL_NS)
        {
            self.sampled_ns = Some(at_ns);
            merger.add_hints(at_ns, self.node, hinted_keys(core));
        }
    }
}

fn is_fully_recorded(step: &ReplayStep<'_>) -> bool {
    step.input.is_some() || step.node.is_some()
}

fn update_key(key: &mut RecordedKey, step: &ReplayStep<'_>, shown_input: Option<&Input>) {
    // The missing input may have changed the key.
    if !is_fully_recorded(step) {
        key.forget();
    }
    if let Some(input) = shown_input {
        key.on_input(input);
    }
    for output in step.outputs {
        key.on_output(output);
    }
}

fn trace_step(
    merger: &mut TraceMerger,
    at_ns: u64,
    node: NodeId,
    step: &ReplayStep<'_>,
    shown_input: Option<&Input>,
) {
    if let Some(input) = shown_input {
        merger.push_input(at_ns, node, input);
    }
    for output in step.outputs {
        merger.push_output(at_ns, node, output);
    }
}

fn trace_summaries(merger: &mut TraceMerger, at_ns: u64, node: NodeId, summaries: &[Summary]) {
    for summary in summaries {
        let began_ns = at_ns.saturating_sub(summary.took.as_nanos() as u64);
        let has_succeeded = summary.text.is_empty();
        let request = summary.is_request().then_some((began_ns, has_succeeded));
        merger.push_summary(at_ns, node, summary.key.as_slice(), summary.to_string(), request);
    }
}

fn hinted_keys(core: &Node) -> u32 {
    let keys: u64 = core.status().hints().iter().map(|(_, total)| total.keys).sum();
    u32::try_from(keys).unwrap_or(u32::MAX)
}

/// Places boots on a time axis that starts in 1970. Each starts at its wall-clock time, but not before the
/// previous boot in its directory ended, since the clock may have been set back in between.
fn place_boots(boots: Vec<BootRecording>) -> Vec<PlacedBoot> {
    let mut placed: Vec<PlacedBoot> = Vec::new();
    for boot in boots {
        let mut begins_ns = boot.since.wall.0.saturating_mul(1_000);
        if let Some(previous) = placed.last()
            && previous.boot.directory() == boot.directory()
        {
            begins_ns = begins_ns.max(previous.ends_ns);
        }

        let mut boot = PlacedBoot {
            boot,
            begins_ns,
            ends_ns: begins_ns,
        };
        boot.ends_ns = last_input(&boot.boot).map_or(begins_ns, |now| boot.at_ns(now));
        placed.push(boot);
    }
    placed
}

/// Returns the time of the boot's last readable input.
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
    /// Returns whether any outputs were compared with the recording.
    pub fn is_checked(&self) -> bool {
        self.outcome.executed > 0 || self.differs()
    }

    /// Returns whether the node behaved differently this time, or crashed although it had not crashed in the
    /// recording.
    pub fn differs(&self) -> bool {
        let is_new_crash = self.outcome.panicked.is_some() && !self.outcome.is_cut_short;
        self.outcome.difference.is_some() || is_new_crash
    }
}

impl Recordings {
    pub fn new(found: RecordingSet) -> Self {
        let mut names = BTreeMap::new();
        for birth in found.boots.iter().filter_map(|boot| boot.birth.as_ref()) {
            let known = birth
                .boot
                .cluster
                .iter()
                .flat_map(|cluster| cluster.members.iter());
            names.extend(known.map(|(node, member)| (*node, member.contact.value.name.clone())));
        }
        for boot in &found.boots {
            names.insert(boot.origin.node, boot.origin.name.clone());
        }
        names.retain(|_, name| !name.is_empty());

        let mut boots = place_boots(found.boots);
        let base_us = boots.iter().map(|boot| boot.begins_ns).min().unwrap_or(0) / 1_000;
        for boot in &mut boots {
            boot.begins_ns -= base_us * 1_000;
            boot.ends_ns -= base_us * 1_000;
        }

        Self {
            boots,
            base_us,
            names,
        }
    }

    pub fn ends_ns(&self) -> u64 {
        self.boots.iter().map(|boot| boot.ends_ns).max().unwrap_or(0)
    }

    pub fn merger(&self, from_ns: u64, until_ns: u64, keys: Vec<Key>) -> TraceMerger {
        let mut nodes: Vec<(NodeId, String)> = self.recorded_nodes().into_iter().collect();
        nodes.sort_by(|(_, one), (_, other)| one.cmp(other));
        TraceMerger::new(
            &nodes,
            TraceFilter {
                from_ns,
                until_ns,
                keys,
                steps_max: STEPS_MAX,
            },
        )
    }

    pub fn recorded_nodes(&self) -> BTreeMap<NodeId, String> {
        self.boots
            .iter()
            .map(|boot| (boot.boot.origin.node, boot.boot.origin.name.clone()))
            .collect()
    }

    pub fn with_node_names(&self, text: &str) -> String {
        self.names.iter().fold(text.to_owned(), |text, (node, name)| {
            text.replace(&node.to_string(), name)
        })
    }
}

/// Collects node names from a cluster state that the node received.
fn add_names(names: &mut BTreeMap<NodeId, String>, input: &Input) {
    let Input::Peer {
        message: Message::Membership(MembershipMessage::State { cluster, .. }),
        ..
    } = input
    else {
        return;
    };

    for (node, member) in cluster.members.iter() {
        let name = &member.contact.value.name;
        if !name.is_empty() {
            names.entry(*node).or_insert_with(|| name.clone());
        }
    }
}
