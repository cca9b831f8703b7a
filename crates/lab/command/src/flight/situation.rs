//! The state of the recorded nodes at a given time, in the format that `cartwheel replay` uses for simulated
//! nodes.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Result, bail};
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Value, Version};
use cartwheel_core::{Key, Node};
use cartwheel_sim::replay::{HomeHints, KeyPlace, NodeState, RecordState, VersionState, View};
use cartwheel_sim::trace::{data_type_in_words, text_of};
use serde::Serialize;

use super::key_state::{ChosenKey, RecordedKey};
use super::recordings::{Recordings, ReplayedBoot};
use super::summary::seconds;
use super::time_arg::format_wall_time;

#[derive(Serialize)]
pub(super) struct Situation {
    /// The time, in nanoseconds after the start of the recordings.
    at_ns: u64,
    at: String,
    /// The homes and fallbacks of the requested key, according to the node with the latest ring.
    key: Option<KeyPlace>,
    nodes: Vec<NodeSituation>,
    boots: Vec<BootSummary>,
    /// The title and the lines of each list of events.
    history: Vec<(String, Vec<String>)>,
}

#[derive(Serialize)]
struct NodeSituation {
    #[serde(flatten)]
    state: NodeState,
    /// Whether the recording reveals the key's state on this node.
    key_was_seen: bool,
    /// What the recording cannot tell about the node.
    unknown: Option<&'static str>,
}

#[derive(Serialize)]
struct BootSummary {
    node: String,
    boot: u64,
    begins_ns: u64,
    ends_ns: u64,
    inputs_read: u64,
    inputs_executed: u64,
    /// Whether the inputs that were re-executed gave the recorded outputs, or `None` if there are none.
    outputs_equal: Option<bool>,
    notes: Vec<String>,
}

impl From<&ReplayedBoot> for BootSummary {
    fn from(replayed: &ReplayedBoot) -> Self {
        Self {
            node: replayed.boot.origin.name.clone(),
            boot: replayed.boot.origin.boot,
            begins_ns: replayed.begins_ns,
            ends_ns: replayed.ends_ns,
            inputs_read: replayed.outcome.read,
            inputs_executed: replayed.outcome.executed,
            outputs_equal: replayed.is_checked().then(|| !replayed.differs()),
            notes: replayed.outcome.notes.clone(),
        }
    }
}

impl Situation {
    pub fn new(
        recordings: &Recordings,
        boots: &[ReplayedBoot],
        cores: &BTreeMap<NodeId, Node>,
        asked_key: Option<&ChosenKey<'_>>,
        at_ns: u64,
        asked_node: Option<&str>,
        history: &[(String, Vec<String>)],
    ) -> Result<Self> {
        let place = asked_key.and_then(|asked| locate_key(asked.key, cores.values()));

        let mut nodes = Vec::new();
        for (node, name) in selected_nodes(recordings, asked_node)? {
            let Some(last_boot) = boots.iter().rfind(|replayed| replayed.boot.origin.node == node) else {
                continue;
            };
            let recorded_key = asked_key.and_then(|asked| asked.nodes.get(&node).copied());
            let record = place
                .as_ref()
                .zip(recorded_key)
                .and_then(|(place, recorded_key)| record_state(last_boot, place, recorded_key));
            nodes.push(node_situation(&name, last_boot, cores.get(&node), record, at_ns));
        }
        nodes.sort_by(|one, other| one.state.node.cmp(&other.state.node));

        Ok(Self {
            at_ns,
            at: format_wall_time(recordings.base_us + at_ns / 1_000),
            key: place,
            nodes,
            boots: boots.iter().map(BootSummary::from).collect(),
            history: history.to_vec(),
        })
    }
}

fn selected_nodes(recordings: &Recordings, asked_node: Option<&str>) -> Result<BTreeMap<NodeId, String>> {
    let mut nodes = recordings.recorded_nodes();
    let Some(asked) = asked_node else {
        return Ok(nodes);
    };

    if !nodes.values().any(|name| name == asked) {
        let names: Vec<&str> = nodes.values().map(String::as_str).collect();
        bail!(
            "--node {asked}: no such node; expected one of {}",
            names.join(", ")
        );
    }
    nodes.retain(|_, name| name.as_str() == asked);
    Ok(nodes)
}

/// Finds a key's homes and fallbacks according to the latest ring on any node. Returns `None` if no node
/// could be re-executed.
fn locate_key<'a>(key: &Key, cores: impl Iterator<Item = &'a Node>) -> Option<KeyPlace> {
    let cluster = |core: &'a Node| core.status().cluster();
    let cluster = cores.map(cluster).max_by_key(|cluster| cluster.ring.version())?;
    let placement = cluster.ring.placement(key.token(), cluster.n);
    let homes = placement.homes();
    let fallbacks = placement
        .list
        .fallbacks()
        .iter()
        .filter(|node| !homes.contains(node));
    Some(KeyPlace {
        key: key.to_string(),
        fallbacks: fallbacks.map(NodeId::to_string).collect(),
        homes: homes.iter().map(NodeId::to_string).collect(),
    })
}

fn node_situation(
    name: &str,
    replayed: &ReplayedBoot,
    core: Option<&Node>,
    record: Option<RecordState>,
    at_ns: u64,
) -> NodeSituation {
    /// A node is considered down if its recording ended this long ago. A running node's recording has no such
    /// gaps, because it gossips every second by default.
    const SILENCE_NS_MAX: u64 = 5_000_000_000;

    let is_up = at_ns <= replayed.ends_ns.saturating_add(SILENCE_NS_MAX);
    let running_core = if is_up { core } else { None };
    let hints = running_core.map(|core| core.status().hints()).unwrap_or_default();
    let hints = hints.into_iter().map(|(home, total)| HomeHints {
        home: home.to_string(),
        keys: total.keys,
        bytes: total.bytes,
    });

    let unknown = if !is_up {
        None
    } else if core.is_none() {
        Some("its view of the cluster, because its recording could not be re-executed up to here")
    } else if replayed.outcome.difference.is_some() {
        Some("whether the recorded node had this state: this release executes the inputs differently")
    } else {
        None
    };

    NodeSituation {
        key_was_seen: record.is_some(),
        unknown,
        state: NodeState {
            node: name.to_owned(),
            exists: true,
            is_up,
            since_ns: if is_up {
                replayed.begins_ns
            } else {
                replayed.ends_ns
            },
            boot: replayed.boot.origin.boot,
            record,
            hints: hints.collect(),
            view: running_core.map(|core| View::of_status(core.status())),
        },
    }
}

fn record_state(
    replayed: &ReplayedBoot,
    place: &KeyPlace,
    recorded_key: &RecordedKey,
) -> Option<RecordState> {
    let siblings = recorded_key.siblings.as_ref()?;
    let node = replayed.boot.origin.node.to_string();
    let role = if place.homes.contains(&node) {
        "home"
    } else if place.fallbacks.contains(&node) {
        "fallback"
    } else {
        "stranger"
    };

    Some(RecordState {
        role: role.into(),
        siblings: siblings.versions().iter().map(version_state).collect(),
        is_durable: recorded_key.is_durable(),
        counts_on: recorded_key.last_dot.map(|dot| dot.to_string()),
        owed_to: recorded_key.hinted_homes.iter().map(NodeId::to_string).collect(),
        disk_waits: recorded_key.pending_ops(),
    })
}

fn version_state(version: &Version) -> VersionState {
    let value = match &version.value {
        Value::Tombstone => "a delete".to_owned(),
        Value::DataType(value) => data_type_in_words(value),
        Value::Data(bytes) => text_of(bytes).unwrap_or_else(|| format!("{} bytes", bytes.len())),
    };
    VersionState {
        // Only the simulator names its writes (`w3`), so a plain word takes the place of the name.
        write: Some("version".into()),
        dot: version.dot.to_string(),
        past: version.past.entries().iter().map(ToString::to_string).collect(),
        is_tombstone: version.value == Value::Tombstone,
        value,
        request: format!("{:032x}", version.request.0),
        written_at: format_wall_time(version.written_at.0),
    }
}

impl fmt::Display for Situation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "time          {} ({})", seconds(self.at_ns), self.at)?;
        if let Some(KeyPlace {
            key,
            homes,
            fallbacks,
        }) = &self.key
        {
            let fallbacks = if fallbacks.is_empty() {
                "none".into()
            } else {
                fallbacks.join(" ")
            };
            writeln!(
                f,
                "key           {key}: homes {}; fallbacks: {fallbacks}",
                homes.join(" ")
            )?;
        }

        for node in &self.nodes {
            write!(f, "\n{}", node.state)?;
            if self.key.is_some() && !node.key_was_seen {
                writeln!(
                    f,
                    "    holds     unknown: no re-executed input shows its current versions"
                )?;
            }
            if let Some(unknown) = node.unknown {
                writeln!(f, "    unknown   {unknown}")?;
            }
        }

        for (title, lines) in &self.history {
            writeln!(f, "\n{title}\n    {}", lines.join("\n    "))?;
        }
        Ok(())
    }
}
