//! Checks the disks against what clients wrote, and gives the guarantee checkers their view of a run: the
//! requests, the faults and the final reads.

use std::collections::BTreeMap;

use cartwheel_check::{
    Change, Delays, Judgement, KeyHistory, KeyKind, LostWrite, Observations, Outage, Outcome, ServiceLog,
    Verdict, Violation, ViolationKind, WriteId, judge_guarantees, judge_service,
};
use cartwheel_core::Key;
use cartwheel_core::version::{Policy, Siblings};

use crate::oracles::Oracle;
use crate::oracles::evidence::version_drops::Order;
use crate::report::{CONVERGE, Report, Violations};
use crate::report::{DivergedKey, Replica};
use crate::run::faults::Faults;
use crate::run::observers::meter::Meter;
use crate::scenario::counter::Counter;
use crate::scenario::file::ScenarioFile;
use crate::util::index::{KeyIndex, NodeIndex};
use crate::workload::Clients;
use crate::world::event_queue::EventQueue;
use crate::world::network::Network;
use crate::world::nodes::Nodes;

/// The writes whose versions each key has on disk.
pub(crate) type HeldWrites = BTreeMap<KeyIndex, Vec<WriteId>>;

/// The state of a run, borrowed for checking. Checking may complete and trim the run's records, but cannot
/// schedule an event or change a node.
pub(crate) struct Records<'a> {
    pub scenario: &'a ScenarioFile,
    pub queue: &'a EventQueue,
    pub nodes: &'a Nodes,
    pub faults: &'a Faults,
    pub network: &'a mut Network,
    pub clients: &'a mut Clients,
    pub oracle: &'a mut Oracle,
    pub meter: &'a mut Meter,
}

impl Records<'_> {
    /// Runs the final checks of the oracles, and shows the checkers what the homes hold.
    pub fn check_disks(&mut self) {
        let undone = self.clients.undo(&self.faults.undone_periods());
        self.meter.undone_writes += self.clients.log.count_acknowledged(&undone);

        let ring = self.nodes.latest_ring();
        for key in KeyIndex::all(self.clients.keys().len()) {
            let homes = self.nodes.home_states(&ring, self.clients.key(key));
            let states = Vec::from_iter(homes.map(|(_, state)| state));
            // If no mechanism makes the homes converge, it is enough that one of them has a write.
            if self.scenario.cluster.converges() {
                self.clients.add_stored(key, &states);
            } else {
                let policy = self.scenario.policy();
                let merged = states
                    .iter()
                    .fold(Siblings::default(), |all, state| all.merge(state, policy));
                self.clients.add_stored(key, &[&merged]);
            }
        }

        let snapshot = self
            .nodes
            .snapshot(self.queue, self.clients.truth(), self.network);
        let shared = self.oracle.checks.ledger.shared_states(&snapshot);
        self.oracle.checks.change_logs.check(
            shared.iter(),
            &self.faults.undone_periods(),
            &mut self.oracle.findings,
        );
        self.oracle.finish(&snapshot, &ring);
    }

    /// Gives the meter the totals of the network, the oracles and the clients.
    fn finish_counters(&mut self, stored: &Verdict) {
        for (counter, count) in [
            (Counter::MessagesLost, self.network.lost),
            (Counter::MessagesDuplicated, self.network.duplicated),
            (Counter::MessagesDelayed, self.network.delayed),
            (
                Counter::RequestsDoneTwice,
                self.oracle.evidence.repeats.applied_twice_count(),
            ),
            (Counter::FalseSiblingsExplained, stored.explained),
            (Counter::ValuesExpired, self.oracle.checks.expiry.expired_count),
            (Counter::Deletes, self.oracle.totals.deletes),
        ] {
            if count > 0 {
                self.meter.set_counts([(counter, count)]);
            }
        }
        self.meter.set_counts(self.clients.counts().clone());
    }

    /// Counts the `lost` writes, except those that were overwritten later.
    pub(crate) fn count_lost(&mut self, mut lost: Vec<LostWrite>, held: &HeldWrites) {
        if !lost.is_empty() {
            let drops = &self.oracle.evidence.version_drops;
            let overwritten = self.take_overwritten(&mut lost, held).into_iter();
            let displaced =
                overwritten.filter(|write| drops.order_of_replacement(*write) == Some(Order::Concurrent));
            self.meter.displaced_writes += displaced.count() as u64;
        }
        let key_of = |write| Some(self.clients.key(self.clients.truth().key_of(write)?));
        self.oracle.count_lost(self.queue.now(), &lost, key_of);
    }

    /// Returns everything the oracles found, plus sample requests that can explain a missed expectation.
    pub fn violations(&self, diverged: &[DivergedKey]) -> Vec<Violation> {
        let Oracle {
            findings,
            totals,
            evidence,
            ..
        } = &*self.oracle;
        let mut violations: Vec<_> = totals.first_lost.iter().chain(&findings.facts).cloned().collect();
        for DivergedKey { key, .. } in diverged.iter().take(Violations::EXAMPLES_MAX) {
            let facts = Violation::of(ViolationKind::Diverged).key(key);
            violations.push(facts.found_by(CONVERGE, format!("replicas of {key} differ")));
        }
        violations.extend(self.first_hint_left());
        violations.extend(evidence.request_samples.violations(self.clients));
        violations
    }

    fn first_hint_left(&self) -> Option<Violation> {
        for (process, node) in self.nodes.existing_processes() {
            for (home, keys) in &process.disk.hint_index {
                let Some(key) = keys.first() else { continue };
                let facts = Violation::of(ViolationKind::HintLeft)
                    .key(key)
                    .node(node.number())
                    .peer(NodeIndex::from_id(*home).number());
                let sentence = format!("{node} still has a hint with {key} for {home} at the end");
                return Some(facts.found_by(CONVERGE, sentence));
            }
        }
        None
    }

    /// Takes from `lost` the writes that a single-value bucket has dropped, and that later puts have
    /// overwritten. A write that lost to an earlier one stays, because it never took effect.
    fn take_overwritten(&self, lost: &mut Vec<LostWrite>, held: &HeldWrites) -> Vec<WriteId> {
        let truth = self.clients.truth();
        let keys = self.clients.keys();
        let until_ns = self.clients.overwritten_until_ns(|key| {
            let mut survivors = truth.known_to(held.get(&key).into_iter().flatten().copied());
            // A delete survives the reaping of its tombstone.
            survivors.join(&self.oracle.evidence.reaped_tombstones.shown_by(
                truth,
                &keys[key.position()],
                &Siblings::default(),
            ));
            survivors
        });

        let drops = &self.oracle.evidence.version_drops;
        let overwritten = lost.extract_if(.., |&mut LostWrite { write, acked_ns, .. }| {
            if let Some((_, dropped_ns)) = drops.replacement(write)
                && let Some(key) = truth.key_of(write)
                && let Some(period) = self.oracle.findings.one_value.period(&keys[key.position()])
            {
                dropped_ns >= *period.start()
                    && until_ns.get(&key).is_some_and(|ns| acked_ns <= *ns)
                    && drops.order_of_replacement(write) != Some(Order::Earlier)
            } else {
                false
            }
        });
        overwritten.map(|lost| lost.write).collect()
    }

    /// Returns the keys whose homes differ, even if only by holding different versions of the same write.
    pub fn diverged_keys(&self) -> Vec<DivergedKey> {
        let ring = self.nodes.latest_ring();
        let describe = |key: &Key| {
            let states = self.nodes.home_states(&ring, key);
            DivergedKey {
                key: key.to_string(),
                copies: states
                    .map(|(home, state)| self.replica(home.to_string(), state))
                    .collect(),
            }
        };

        let keys = self
            .clients
            .keys()
            .iter()
            .filter(|key| !self.nodes.homes_agree_on(&ring, key));
        let mut diverged = Vec::from_iter(keys.map(describe));
        diverged.sort_by(|one, other| one.key.cmp(&other.key));
        diverged
    }

    /// Describes the `state` of `node` by the writes that created its versions.
    fn replica(&self, node: String, state: &Siblings) -> Replica {
        let writes = state.versions().iter().filter_map(|version| {
            self.clients
                .truth()
                .of_version(version)
                .or_else(|| self.clients.log.change_of(version.request))
        });
        Replica {
            node,
            versions: writes.collect(),
        }
    }

    /// Judges all keys, and counts the violations on their disks as those of oracles.
    pub fn judge_guarantees(&mut self, final_listings: Vec<cartwheel_check::Listing>) -> Judgement {
        let mut observations = self.observations();
        observations.final_listings = final_listings;
        let histories = self.clients.take_key_histories().into_iter().enumerate();
        observations.keys = histories
            .map(|(key, history)| self.with_kind(KeyIndex::from_position(key), history))
            .collect();
        let mut judgement = judge_guarantees(&observations);

        let mut stored = std::mem::take(&mut judgement.stored);
        let mut held = HeldWrites::new();
        for (key, history) in KeyIndex::all(self.clients.keys().len()).zip(&observations.keys) {
            held.insert(
                key,
                history.stored.iter().flatten().map(|(write, _)| *write).collect(),
            );
        }
        self.oracle.count_writes(stored.writes);
        self.count_lost(std::mem::take(&mut stored.lost), &held);
        self.oracle.add_wrong_versions(&stored);
        self.finish_counters(&stored);
        judgement
    }

    pub fn judge_service(&self, log: &ServiceLog) -> Judgement {
        judge_service(&self.observations(), log)
    }

    /// Marks `history` as single-valued if its bucket was. The kind is checked first, because `key` is an
    /// index into the clients' keys only for a history of plain values.
    fn with_kind(&self, key: KeyIndex, mut history: KeyHistory) -> KeyHistory {
        if history.kind == KeyKind::Siblings
            && let Some(period) = self.oracle.findings.one_value.period(self.clients.key(key))
        {
            history.kind = KeyKind::OneValue(period);
        }
        history
    }

    /// Returns the faults and their effects so far, without any requests.
    fn observations(&self) -> Observations {
        let mut observations = Observations::default();
        observations.destroyed = self.oracle.destroyed_writes(self.clients);
        observations.forgotten = self.oracle.evidence.pruning.forgotten().clone();
        observations.revived = self.oracle.evidence.pruning.revived.clone();
        observations.expired = self.oracle.checks.expiry.expired.clone();
        let changes = self.oracle.checks.data_types.expired.iter();
        observations
            .expired
            .extend(changes.filter_map(|request| self.clients.log.change_of(*request)));

        observations.has_exact_clocks = self.oracle.checks.undo.has_exact_clocks;
        observations.rollbacks = self.faults.undone_periods();
        observations.delays = self.delays();
        observations.has_standstill = self.scenario.standstill;

        let internals = observations
            .internals
            .insert(self.oracle.evidence.excuses.internals(self.queue.now()));
        internals
            .reaped
            .clone_from(&self.oracle.evidence.reaped_before_loss);
        let deletes = self
            .clients
            .log
            .writes()
            .filter(|write| write.change == Change::Delete && write.outcome() == Outcome::Unknown);
        internals.unapplied = deletes
            .map(|write| write.id)
            .filter(|write| self.oracle.evidence.applied.get(write).is_none())
            .collect();
        let recounted = self
            .oracle
            .checks
            .data_types
            .recounted
            .iter()
            .chain(&self.oracle.checks.change_logs.recounted);
        internals.recounted = recounted
            .filter_map(|request| self.clients.log.change_of(*request))
            .collect();
        let duplicated = self.oracle.checks.once_per_request.duplicated.iter();
        internals.duplicated = duplicated
            .filter_map(|request| self.clients.truth().of_request(*request))
            .collect();
        let puts = self.oracle.evidence.repeats.excused();
        let updates = self.oracle.checks.data_types.repeated();
        internals.repeated = puts
            .filter_map(|request| self.clients.truth().of_request(request))
            .chain(updates.filter_map(|request| self.clients.log.change_of(request)))
            .collect();
        internals.congestions = self
            .network
            .outages
            .congestions
            .iter()
            .map(Outage::from)
            .collect();
        internals.drift_max_ppm = self.scenario.clock.drift_max_ppm;
        internals.message_times = self.network.outages.times.clone();

        observations.outages = self.oracle.evidence.node_outages.until(self.queue.now());
        observations
            .outages
            .extend(self.network.outages.iter().map(Outage::from));
        observations
    }

    pub(crate) fn delays(&self) -> Delays {
        let cluster = &self.scenario.cluster;
        Delays {
            // Unused: the checkers use measured times instead.
            write_ns: 0,
            // A node may be tried first as the coordinator, and then as a replica.
            try_ns: cluster.forward_timeout.unwrap_or(cluster.replica_timeout).ns()
                + cluster.replica_timeout.ns(),
            // Each node probes one peer per period, and a suspicion takes several periods to be confirmed.
            detection_ns: (self.nodes.count() as u64 + 10) * cluster.swim_interval.ns(),
            recovery_ns: cluster.probe_interval.unwrap_or(cluster.hint_interval).ns()
                + cluster.swim_interval.ns(),
        }
    }

    /// Returns all versions of a key on any disk, except those that a stale disk kept after their delete was
    /// reaped.
    pub(crate) fn state_on_disks(&self, key: KeyIndex) -> Siblings {
        let key = self.clients.key(key);
        let truth = self.clients.truth();
        let states = self
            .nodes
            .iter()
            .filter(|process| process.exists)
            .map(|process| process.disk.read(key));
        let all = states.fold(Siblings::default(), |all, state| {
            all.merge(state, Policy::KeepSiblings)
        });

        let is_reaped = |write| {
            self.oracle
                .evidence
                .reaped_tombstones
                .is_optional(truth, key, write)
        };
        let versions = all
            .versions()
            .iter()
            .filter(|version| !truth.of_version(version).is_some_and(is_reaped));
        Siblings::from_versions(versions.cloned().collect())
    }

    /// Checks the guarantees for the keys of `states`, as if those were their final reads.
    pub(crate) fn check_keys(&mut self, states: &BTreeMap<KeyIndex, Siblings>) -> Judgement {
        let mut observations = self.observations();
        for (key, state) in states {
            let histories =
                self.clients
                    .log
                    .histories_ending_with(self.clients.truth(), *key, self.queue.now(), state);
            observations
                .keys
                .extend(histories.into_iter().map(|history| self.with_kind(*key, history)));
        }
        judge_guarantees(&observations)
    }
}

impl Report {
    /// Adds the linearizability verdict, if the scenario asks for one.
    pub(crate) fn add_linearizability(&mut self, scenario: &ScenarioFile, clients: &Clients) {
        if scenario.checks_linearizability()
            && let Some(transcript) = clients.transcript()
        {
            let (result, facts) = transcript.judge_linearizability(scenario);
            self.oracles.insert(Self::LINEARIZABLE.into(), result);
            self.judgement.violations.extend(facts);
        }
    }
}
