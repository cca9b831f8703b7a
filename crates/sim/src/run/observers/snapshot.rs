//! Snapshots of the simulation's state, during or at the end of a run.

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::replica::HintTotal;
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::StorageOp;
use cartwheel_core::version::{Value, Version};

use super::Observers;
use super::meter::Meter;
use crate::run::Simulator;
use crate::run::replay::{
    HomeHints, KeyCopies, KeyPlace, NodeState, PendingMessage, Question, RecordState, ReplayError, Situation,
    VersionState, View,
};
use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;
use crate::trace::{
    Lane, MessageOutcome, Recording, request_name, siblings_in_words, value_in_words, version_in_words,
};
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::workload::Clients;
use crate::world::clock::since_epoch;
use crate::world::event_queue::{Event, EventQueue};
use crate::world::nodes::Nodes;

impl ScenarioFile {
    /// Runs the scenario up to the time in `question`. Returns the state of the key and node in question, and
    /// the recording so far.
    pub fn replay(&self, seed: u64, question: &Question) -> Result<(Situation, Recording), ReplayError> {
        // The situation needs the recording before the run is checked, so it is taken directly from the
        // audience below.
        let observers = Observers {
            on_recording: Some(&mut drop),
            wants_whole_recording: true,
            ..Observers::default()
        };
        let mut simulator = Simulator::new(self, seed, observers);
        let key = question
            .key
            .as_deref()
            .map(|name| find_key(simulator.clients.keys(), name))
            .transpose()?;
        let node = question
            .node
            .as_deref()
            .map(|name| find_node(simulator.nodes.count() as u32, name))
            .transpose()?;

        simulator.queue.stop_at_ns = question.until.map_or(u64::MAX, Span::ns);
        simulator.run();
        let is_over = simulator.is_over();
        let end_ns = simulator.end_ns();
        if is_over
            && let Some(given) = question.until
            && given.ns() > end_ns
        {
            return Err(ReplayError::After { given, end_ns });
        }

        let recording = simulator.audience.finish_recording(&simulator.queue, end_ns);
        let stopped = StoppedRun {
            scenario: self,
            seed,
            is_over,
            queue: &simulator.queue,
            nodes: &simulator.nodes,
            clients: &simulator.clients,
            meter: &simulator.meter,
        };
        let mut situation = stopped.situation(&recording, key.as_ref(), node);

        if is_over {
            let report = simulator.finish(seed);
            situation.verdict = Some(format!("{}: {}", report.verdict, report.summary()));
            situation.findings = report.explanations();
        }
        Ok((situation, recording))
    }
}

fn find_node(nodes: u32, name: &str) -> Result<NodeIndex, ReplayError> {
    match name.strip_prefix('n').unwrap_or(name).parse() {
        Ok(number) if (1..=nodes).contains(&number) => Ok(NodeIndex::from_number(number)),
        _ => Err(ReplayError::Node {
            given: name.to_owned(),
            nodes,
        }),
    }
}

/// Finds the only key that has this name, with or without its bucket.
fn find_key(keys: &[Key], name: &str) -> Result<Key, ReplayError> {
    let has_name = |key: &&Key| key.to_string() == name || key.key().escape_ascii().to_string() == name;
    match keys.iter().filter(has_name).collect::<Vec<_>>()[..] {
        [key] => Ok(key.clone()),
        _ => Err(ReplayError::Key {
            given: name.to_owned(),
            keys: keys.iter().map(Key::to_string).collect(),
        }),
    }
}

struct StoppedRun<'a> {
    scenario: &'a ScenarioFile,
    seed: u64,
    is_over: bool,
    queue: &'a EventQueue,
    nodes: &'a Nodes,
    clients: &'a Clients,
    meter: &'a Meter,
}

impl StoppedRun<'_> {
    fn situation(&self, recording: &Recording, key: Option<&Key>, node: Option<NodeIndex>) -> Situation {
        let ring = self.nodes.latest_ring();
        let key_place = key.map(|key| self.key_place(&ring, key));
        let selected = self
            .nodes
            .indexes()
            .filter(|other| node.is_none_or(|node| node == *other));
        let nodes = selected
            .map(|node| self.node_state(recording, node, key.zip(key_place.as_ref())))
            .collect();

        Situation {
            scenario: self.scenario.name.clone(),
            seed: self.seed,
            flaw: self.scenario.flaw.map(|bug| bug.to_string()),
            at_ns: recording.end_ns,
            is_over: self.is_over,
            faults_strike: recording.peace_ns.is_none(),
            trace_digest: self.meter.trace_digest(),
            ring: ring.version().to_string(),
            keys: if key.is_none() {
                self.stored_keys(&ring)
            } else {
                Vec::new()
            },
            key: key_place,
            nodes,
            under_way: messages_in_flight(recording, key, node),
            verdict: None,
            findings: Vec::new(),
        }
    }

    fn key_place(&self, ring: &Ring, key: &Key) -> KeyPlace {
        let placement = ring.placement(key.token(), self.nodes.rings.n);
        let homes = placement.homes();
        let fallbacks = placement
            .list
            .fallbacks()
            .iter()
            .filter(|node| !homes.contains(node));
        KeyPlace {
            key: key.to_string(),
            fallbacks: fallbacks.map(NodeId::to_string).collect(),
            homes: homes.iter().map(NodeId::to_string).collect(),
        }
    }

    fn stored_keys(&self, ring: &Ring) -> Vec<KeyCopies> {
        self.clients
            .keys()
            .iter()
            .map(|key| self.key_copies(ring, key))
            .filter(|copies| !copies.copies.is_empty())
            .collect()
    }

    fn key_copies(&self, ring: &Ring, key: &Key) -> KeyCopies {
        let mut digests: Vec<_> = self
            .nodes
            .home_states(ring, key)
            .map(|(_, state)| state.digest())
            .collect();
        digests.dedup();

        let existing = self.nodes.existing_processes();
        let copies = existing
            .map(|(process, node)| (node, process.disk.read(key)))
            .filter(|(_, state)| !state.is_empty())
            .map(|(node, state)| (node.to_string(), siblings_in_words(state, self.clients.truth())))
            .collect();
        KeyCopies {
            key: key.to_string(),
            copies,
            agrees: digests.len() <= 1,
        }
    }

    fn node_state(
        &self,
        recording: &Recording,
        node: NodeIndex,
        key: Option<(&Key, &KeyPlace)>,
    ) -> NodeState {
        let process = &self.nodes[node];
        let is_up = process.node.is_some();
        let stopped = recording
            .downs
            .iter()
            .rev()
            .find(|down| down.node == node.index() && down.until_ns.is_none());
        let since_ns = if is_up {
            process.started_ns
        } else {
            stopped.map_or(0, |down| down.from_ns)
        };
        let hint = |(home, total): (NodeId, HintTotal)| HomeHints {
            home: home.to_string(),
            keys: total.keys,
            bytes: total.bytes,
        };

        NodeState {
            node: node.to_string(),
            exists: process.exists,
            is_up,
            since_ns,
            boot: process.disk.boots,
            record: key.map(|(key, key_place)| self.record_state(node, key, key_place)),
            hints: process.disk.hint_totals().into_iter().map(hint).collect(),
            view: process.node.as_ref().map(|node| View::of_status(node.status())),
        }
    }

    fn record_state(&self, node: NodeIndex, key: &Key, key_place: &KeyPlace) -> RecordState {
        let name = node.to_string();
        let disk = &self.nodes[node].disk;
        let record = disk.record(key).cloned().unwrap_or_default();
        let role = if key_place.homes.contains(&name) {
            "home"
        } else if key_place.fallbacks.contains(&name) {
            "fallback"
        } else {
            "stranger"
        };

        RecordState {
            role: role.into(),
            siblings: record
                .siblings
                .versions()
                .iter()
                .map(|version| self.version_state(version))
                .collect(),
            is_durable: *disk.durable(key) == record.siblings,
            counts_on: record.last_dot.map(|dot| dot.to_string()),
            owed_to: record.hints.iter().map(NodeId::to_string).collect(),
            disk_waits: self.pending_storage(node, key),
        }
    }

    fn version_state(&self, version: &Version) -> VersionState {
        VersionState {
            write: Some(version_in_words(version, self.clients.truth())),
            dot: version.dot.to_string(),
            past: version.past.entries().iter().map(ToString::to_string).collect(),
            is_tombstone: version.value == Value::Tombstone,
            value: value_in_words(&version.value, self.clients.truth()),
            request: request_name(version.request),
            written_at: since_epoch(version.written_at),
        }
    }

    /// Describes the pending storage requests for `key` on the disk of `node`, in order.
    fn pending_storage(&self, node: NodeIndex, key: &Key) -> Vec<String> {
        let process = &self.nodes[node];
        let mut begun: Vec<(u64, String)> = Vec::new();
        for (due, event) in self.queue.iter() {
            if let Event::Storage {
                node: target,
                start,
                request,
            } = event
                && *target == node
                && *start == process.starts
                && let Some(what) = describe_op(&request.op, key)
            {
                begun.push((due, what));
            }
        }
        begun.sort();

        let begun = begun
            .into_iter()
            .map(|(due, what)| format!("{what}, done at {}", seconds(due)));
        let waiting = process
            .device
            .waiting()
            .filter_map(|request| describe_op(&request.op, key));
        begun
            .chain(waiting.map(|what| format!("{what}, waits for its turn")))
            .collect()
    }
}

/// Describes `op`, if it is a read or an update of `key`.
fn describe_op(op: &StorageOp, key: &Key) -> Option<String> {
    match op {
        StorageOp::Read { key: read } if read == key => Some("to read it".into()),
        StorageOp::Apply { key: changed, update } if changed == key => Some(format!("to {}", update.verb())),
        _ => None,
    }
}

/// Returns the messages in flight that concern `key` (any key if `None`), and are from or to `node` (any node
/// if `None`).
fn messages_in_flight(
    recording: &Recording,
    key: Option<&Key>,
    node: Option<NodeIndex>,
) -> Vec<PendingMessage> {
    let node = node.map(|node| Lane::Node(node.index()));
    let mut pending = Vec::new();
    for message in &recording.messages {
        let MessageOutcome::UnderWay(due_ns) = message.outcome else {
            continue;
        };
        let has_key = key.map_or(!message.keys.is_empty(), |key| message.keys.contains(key));
        let has_node = node.is_none_or(|node| node == message.from || node == message.to);
        if !has_key || !has_node {
            continue;
        }

        pending.push(PendingMessage {
            from: message.from.to_string(),
            to: message.to.to_string(),
            kind: message.kind.name().to_owned(),
            text: message.text.clone(),
            keys: message.keys.iter().map(Key::to_string).collect(),
            sent_ns: message.sent_ns,
            due_ns,
        });
    }
    pending
}
