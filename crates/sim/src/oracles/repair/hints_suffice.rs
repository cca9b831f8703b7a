//! The `HintsSuffice` invariant: without anti-entropy, hints alone bring each acknowledged write to all
//! homes.
//!
//! A put continues after its response, until each home has the write or another node durably stores a hint
//! for it. Once all homes are up and no hint is left, every home must therefore hold the write or a later
//! version.
//!
//! A home is exempt if a fault has since hit it, or a node with a hint for it. One that has become a home later
//! depends on all nodes that stored the key. A home is also exempt if no disk had its hint when the put ended,
//! because there was no room, or because the coordinator stopped or had a failing disk.

use std::collections::BTreeMap;

use cartwheel_check::{Exemption, ViolationKind, WriteId};
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Ring, RingVersion};
use cartwheel_core::{Answer, Event, Key, Output};

use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::limits::has_room_for_hint;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::evidence::running_requests::PendingPut;
use crate::oracles::facts::{Applied, Forgotten, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::nodes::process::Process;

#[derive(Debug, Default)]
pub struct HintsSufficeOracle {
    applies: bool,
    /// The acknowledged puts that may still be running, oldest first.
    running: Vec<AckedPut>,
    finished: Vec<FinishedPut>,
    /// For each key and home, when there was last no room for a hint.
    refused_hints: BTreeMap<Key, BTreeMap<NodeId, u64>>,
    /// For each key, when each node last stored it or was a home for a put to it.
    holders: BTreeMap<Key, BTreeMap<NodeId, u64>>,
    /// For each key and home, when each node last stored the key with a hint for that home.
    hint_holders: BTreeMap<(Key, NodeId), BTreeMap<NodeId, u64>>,
}

#[derive(Clone, Debug)]
struct AckedPut {
    received_ns: u64,
    acknowledged_ns: u64,
    coordinator: NodeId,
    /// The coordinator's ring at the acknowledgement, and the key's homes in it.
    ring: Option<RingVersion>,
    homes: Vec<NodeId>,
    key: Key,
    write: WriteId,
}

impl AckedPut {
    /// Returns whether the disk of `process` has had no error since the put was received.
    fn has_working_disk(&self, snapshot: &ClusterSnapshot<'_>, process: &Process) -> bool {
        let works_since = process.disk_errors.none_since(snapshot.at_ns);
        works_since.is_some_and(|since_ns| since_ns <= self.received_ns)
    }

    /// Returns the homes for which a working disk has a hint, and durably holds the write.
    fn hinted_homes(&self, snapshot: &ClusterSnapshot<'_>) -> Vec<NodeId> {
        let truth = snapshot.truth;
        let mut homes = Vec::new();
        for process in snapshot.remaining() {
            let held = truth.known_in(process.disk.durable(&self.key));
            if truth.is_among(self.write, &held) && self.has_working_disk(snapshot, process) {
                let hints = process.disk.hint_index.iter();
                homes.extend(
                    hints
                        .filter(|(_, keys)| keys.contains(&self.key))
                        .map(|(home, _)| *home),
                );
            }
        }
        homes
    }
}

#[derive(Debug)]
struct FinishedPut {
    put: AckedPut,
    was_healthy: bool,
    /// The homes that had a hint with the write when the put ended, if that may have been too early.
    hinted: Vec<NodeId>,
    /// The homes for which there was no room for a hint, and that had none when the put ended.
    unhinted: Vec<NodeId>,
}

impl FinishedPut {
    /// Returns whether a fault at the coordinator has left `home` without a hint.
    fn has_abandoned(&self, home: NodeId) -> bool {
        !self.was_healthy && !self.hinted.contains(&home)
    }

    /// Returns a home that lacks the write, preferably one that is not excused.
    fn lacking_home(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        ring: &Ring,
        evidence: &Evidence,
    ) -> Option<NodeId> {
        let key = &self.put.key;
        let list = ring.preference_list(key.token(), snapshot.replicas(self.put.coordinator, key));

        let mut excused = None;
        for &home in list.homes() {
            let held = snapshot.disk(home).read(key);
            let shown = evidence.reaped_tombstones.shown_by(snapshot.truth, key, held);
            if snapshot.truth.is_among(self.put.write, &shown) {
                continue;
            }
            if !self.unhinted.contains(&home) && !self.has_abandoned(home) {
                return Some(home);
            }
            excused.get_or_insert(home);
        }
        excused
    }
}

impl Subscriber for HintsSufficeOracle {
    /// Drops the puts of forgotten writes. No disk holds those, so a home that missed one is also missing the
    /// later write that replaced it.
    fn forgotten(&mut self, Scene { snapshot, .. }: Scene<'_>, _: &Forgotten<'_>) {
        self.running.retain(|put| !snapshot.truth.is_forgotten(put.write));
        self.finished
            .retain(|finished| !snapshot.truth.is_forgotten(finished.put.write));
    }

    fn drained(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        ring: &Ring,
    ) {
        self.finish_puts(snapshot);
        findings.count(Invariant::HintsSuffice, self.finished.len());

        for finished in &self.finished {
            let Some(home) = finished.lacking_home(snapshot, ring, evidence) else {
                continue;
            };
            let AckedPut {
                received_ns,
                acknowledged_ns,
                coordinator,
                key,
                write,
                ..
            } = &finished.put;

            let mut sources = self.sources(&finished.put, ring, home).into_iter();
            if finished.unhinted.contains(&home) {
                findings.exempt(Exemption::HintRefused);
            } else if finished.has_abandoned(home)
                || sources.any(|node| evidence.losses.is_hit_since(*received_ns, node, key))
            {
                findings.exempt(Exemption::CopyLost);
            } else {
                let facts = found(ViolationKind::Diverged, home, snapshot.at_ns).write(*write);
                findings.add_missing(
                    Invariant::HintsSuffice,
                    key,
                    Missing::Write(*write),
                    facts,
                    || {
                        let at = seconds(snapshot.at_ns);
                        let since = seconds(*acknowledged_ns);
                        format!(
                            "at {at} no hint is left, and {home} lacks {write} of {key}, which \
                         {coordinator} had acknowledged at {since}, and anything that has seen it"
                        )
                    },
                );
            }
        }
    }

    fn emitted(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, output: &Output) {
        if let Output::Event(Event::HintRefused { home, key }) = output
            && !has_room_for_hint(snapshot, node, *home)
        {
            self.refused_hints
                .entry(key.clone())
                .or_default()
                .insert(*home, snapshot.at_ns);
        }
    }

    fn put_answered(
        &mut self,
        Scene { snapshot, .. }: Scene<'_>,
        node: NodeId,
        put: &PendingPut,
        _: &Answer,
    ) {
        if let Some(write) = snapshot.truth.of_request(put.request) {
            self.on_put_acknowledged(snapshot, node, put.at_ns, &put.key, write);
        }
    }

    fn stored(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, applied: &Applied<'_>) {
        self.on_stored(snapshot, node, applied.key);
    }

    fn event_ended(&mut self, Scene { snapshot, .. }: Scene<'_>) {
        if !self.running.is_empty() {
            self.finish_puts(snapshot);
        }
    }
}

impl HintsSufficeOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let cluster = &scenario.cluster;
        Self {
            applies: cluster.hints && !cluster.anti_entropy,
            ..Self::default()
        }
    }

    /// Called when `coordinator` acknowledges the put of `write`, which it received at `received_ns`.
    pub fn on_put_acknowledged(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        coordinator: NodeId,
        received_ns: u64,
        key: &Key,
        write: WriteId,
    ) {
        if !self.applies {
            return;
        }

        let holders = self.holders.entry(key.clone()).or_default();
        holders.extend(snapshot.homes(key).iter().map(|home| (*home, snapshot.at_ns)));
        self.running.push(AckedPut {
            received_ns,
            acknowledged_ns: snapshot.at_ns,
            coordinator,
            ring: snapshot.ring(coordinator).map(Ring::version),
            homes: snapshot.read_homes(coordinator, key).to_vec(),
            key: key.clone(),
            write,
        });
    }

    pub fn on_stored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        if !self.applies {
            return;
        }

        self.holders
            .entry(key.clone())
            .or_default()
            .insert(node, snapshot.at_ns);
        for (home, keys) in &snapshot.disk(node).hint_index {
            if keys.contains(key) {
                let holders = self.hint_holders.entry((key.clone(), *home)).or_default();
                holders.insert(node, snapshot.at_ns);
            }
        }
    }

    /// Returns the nodes whose loss of the key can leave `home` without the write. `ring` is the final one.
    fn sources(&self, put: &AckedPut, ring: &Ring, home: NodeId) -> Vec<NodeId> {
        let was_home = put.ring == Some(ring.version()) && put.homes.contains(&home);
        let holders = if was_home {
            self.hint_holders.get(&(put.key.clone(), home))
        } else {
            self.holders.get(&put.key)
        };
        nodes_since(holders, put.received_ns).chain([home]).collect()
    }

    /// Finishes the puts whose coordinators have nothing left to do for them. A later fault there is no excuse.
    pub fn finish_puts(&mut self, snapshot: &ClusterSnapshot<'_>) {
        let has_ended = |put: &mut AckedPut| {
            let status = snapshot.status(put.coordinator);
            status.is_none_or(|status| !status.has_put(&put.key))
        };

        for put in self.running.extract_if(.., has_ended) {
            let process = snapshot.process(put.coordinator);
            let has_run = process.node.is_some() && process.started_ns <= put.received_ns;
            let was_healthy = has_run && put.has_working_disk(snapshot, process);
            let mut unhinted = Vec::from_iter(nodes_since(self.refused_hints.get(&put.key), put.received_ns));
            let hinted = if was_healthy && unhinted.is_empty() {
                Vec::new()
            } else {
                put.hinted_homes(snapshot)
            };
            unhinted.retain(|home| !hinted.contains(home));
            self.finished.push(FinishedPut {
                was_healthy,
                hinted,
                unhinted,
                put,
            });
        }
    }
}

fn nodes_since(times: Option<&BTreeMap<NodeId, u64>>, since_ns: u64) -> impl Iterator<Item = NodeId> {
    times
        .into_iter()
        .flatten()
        .filter(move |(_, at_ns)| **at_ns >= since_ns)
        .map(|(node, _)| *node)
}
