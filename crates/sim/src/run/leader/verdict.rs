//! The end of a run: comparing the replicas with each other and with the clients' responses, and building the
//! report.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Outcome, WriteId};

use super::Run;
use super::clients::answer;
use super::store::Store;
use crate::oracles::ProgressOracle;
use crate::report::{
    CheckResult, Guarantee, Judgement, Measurements, NO_LOST_ACK, NodeLoad, Report, Service, Traffic,
    Violations,
};
use crate::report::{DivergedKey, Replica};
use crate::scenario::counter::Counter;
use crate::scenario::invariant::Invariant;
use crate::util::index::{KeyIndex, NodeIndex};
use crate::util::words::and;
use crate::workload::transcript::Transcript;

const OTHER_DESIGN: &str = "only the leaderless design has this check";
const NO_END: &str = "some group did not converge";

impl Run<'_> {
    pub(super) fn finish(mut self, seed: u64) -> Report {
        self.has_converged = self.open_groups().count() == 0;
        let diverged = self.read_replicas();
        self.observers
            .emit_results(self.scenario, seed, &self.clients, &self.faults);

        let (lost, mut judgement) = self.judge_writes();
        let acked_writes = self
            .writes()
            .filter(|(.., outcome)| *outcome == Outcome::Acked)
            .count() as u64;
        let (gets, puts) = self.clients.requests();
        let progress = ProgressOracle::default().judge(self.scenario, &gets, &puts);
        judgement.add(&progress);
        let counts = self.counters();

        let mut report = Report {
            judgement,
            oracles: Invariant::ALL
                .iter()
                .map(|invariant| (invariant.to_string(), not_checked(OTHER_DESIGN)))
                .collect(),
            build: crate::BUILD.into(),
            missed_faults: self.faults.log.missed_faults(),
            scenario: self.scenario.name.clone(),
            seed,
            trace_digest: format!("{:032x}", self.meter.digest.digest128()),
            simulated_ns: self.now_ns,
            events: self.meter.events,
            messages_sent: self.network.sent,
            bytes_received: self.meter.bytes.values().sum(),
            gets,
            puts,
            measurements: Measurements {
                unused_fault_kinds: self.faults.log.unused_kinds(),
                faults: self.faults.log.periods(self.scenario),
                is_idle: ProgressOracle::default().is_idle(self.scenario, gets.attempted + puts.attempted),
                lack_of_progress: progress
                    .violations
                    .first()
                    .map(|violation| violation.sentence.clone()),
                ..self.measurements()
            },
            unfinished: self.unfinished(),
            // Without convergence, `judge` gets no writes to check. The true count is restored below.
            acked_writes: if self.has_converged { acked_writes } else { 0 },
            lost_writes: lost.count,
            lost: lost.examples,
            timeline: self.meter.timeline.finish(self.now_ns),
            ..Report::default()
        };
        report.counters = counts;
        report.add_linearizability(self.scenario, &self.clients);

        let mut report = Report {
            acked_writes,
            ..report.judge(diverged, self.scenario, self.clients.keys().len() as u64)
        };
        if !self.has_converged {
            report.oracles.insert(NO_LOST_ACK.into(), not_checked(NO_END));
        }
        report
    }

    fn writes(&self) -> impl Iterator<Item = (KeyIndex, WriteId, Outcome)> {
        self.clients.transcript().into_iter().flat_map(Transcript::writes)
    }

    fn unfinished(&self) -> Vec<String> {
        let lagging = |group: usize| {
            let homes = and(&self.groups[group].homes);
            format!("the group of {homes} has not converged")
        };
        let mut work: Vec<String> = if self.clients.is_quiet() {
            self.open_groups().map(lagging).collect()
        } else {
            vec!["clients are waiting".into()]
        };
        work.extend(self.clients.file_error().map(str::to_owned));
        work
    }

    fn stores(&self, group: usize) -> impl Iterator<Item = (NodeIndex, &Store)> {
        let store =
            move |home: &NodeIndex| Some((*home, &self.nodes[home.position()].replicas.get(&group)?.store));
        self.groups[group].homes.iter().filter_map(store)
    }

    /// Adds the final value of each written key to its history, and returns the keys whose replicas differ.
    fn read_replicas(&mut self) -> Vec<DivergedKey> {
        let mut diverged = Vec::new();
        for key in self.writes().map(|(key, ..)| key).collect::<BTreeSet<_>>() {
            let group = self.groups.of_key(self.clients.key(key));
            let mut reads: Vec<_> = self
                .stores(group)
                .map(|(home, store)| (home, store.read(key)))
                .collect();

            if reads.iter().any(|(_, read)| read.write() != reads[0].1.write()) {
                let copies = reads.iter().map(|(home, copy)| Replica {
                    node: home.to_string(),
                    versions: copy.write().into_iter().collect(),
                });
                diverged.push(DivergedKey {
                    key: self.clients.key_name(key).into(),
                    copies: copies.collect(),
                });
            }

            if self.has_converged
                && let Some((_, read)) = reads.pop()
            {
                self.clients
                    .transcribe_final_read(key, self.now_ns, &answer(&read).siblings);
            }
        }
        diverged
    }

    /// Checks how many times each write took effect in its group's final log. Returns the lost writes and the
    /// verdicts.
    fn judge_writes(&self) -> (Violations, Judgement) {
        let mut judgement = Judgement::default();
        for guarantee in Guarantee::ALL {
            judgement.guarantees.insert(guarantee, not_checked(OTHER_DESIGN));
        }
        for service in Service::ALL.iter() {
            judgement.service.insert(*service, not_checked(OTHER_DESIGN));
        }

        let mut lost = Violations::default();
        let mut surplus = Violations::default();
        if !self.has_converged {
            for guarantee in [Guarantee::Kept, Guarantee::Once] {
                judgement.guarantees.insert(guarantee, not_checked(NO_END));
            }
            return (lost, judgement);
        }

        let effects = self.count_effects();
        let mut writes = 0;
        let mut acked = 0;
        for (key, write, outcome) in self.writes() {
            let key = self.clients.key_name(key);
            writes += 1;
            acked += u64::from(outcome == Outcome::Acked);
            match (effects.get(&write), outcome) {
                (None, Outcome::Acked) => {
                    lost.add(format!(
                        "{write} to {key} was acknowledged, but is not in the final log"
                    ));
                }
                (Some(_), Outcome::Refused) => {
                    surplus.add(format!("{write} to {key} was refused, but took effect"));
                }
                (Some(times @ 2..), _) => surplus.add(format!("{write} to {key} took effect {times} times")),
                _ => {}
            }
        }

        judgement.guarantees.insert(
            Guarantee::Kept,
            lost.clone().result(acked, "no write was acknowledged"),
        );
        judgement
            .guarantees
            .insert(Guarantee::Once, surplus.result(writes, "no client wrote"));
        (lost, judgement)
    }

    /// Counts how many times each write took effect, at the first replica of its group.
    fn count_effects(&self) -> BTreeMap<WriteId, u64> {
        let mut effects = BTreeMap::new();
        for (_, store) in (0..self.groups.len()).filter_map(|group| self.stores(group).next()) {
            for write in &store.effects {
                *effects.entry(*write).or_default() += 1;
            }
        }
        effects
    }

    fn counters(&self) -> BTreeMap<Counter, u64> {
        let network = [
            (Counter::MessagesLost, self.network.lost),
            (Counter::MessagesDuplicated, self.network.duplicated),
            (Counter::MessagesDelayed, self.network.delayed),
        ];
        let all = self
            .meter
            .counters
            .clone()
            .into_iter()
            .chain(self.clients.counts().clone())
            .chain(network);
        all.filter(|(_, count)| *count > 0).collect()
    }

    fn measurements(&self) -> Measurements {
        let load = |node: NodeIndex| {
            let process = &self.nodes[node.position()];
            NodeLoad {
                node: node.to_string(),
                zone: self.network.sites.zone_of_node(node).map(str::to_owned),
                is_member: true,
                copies: process
                    .replicas
                    .values()
                    .map(|replica| replica.store.records.len() as u64)
                    .sum(),
                client_requests: process.client_requests,
                disk_requests: process.disk_requests,
            }
        };

        Measurements {
            bytes: Traffic::ALL
                .iter()
                .map(|traffic| (*traffic, self.meter.bytes.get(traffic).copied().unwrap_or(0)))
                .collect(),
            elections: Some(self.meter.elections),
            converge_us: self
                .has_converged
                .then(|| self.now_ns.saturating_sub(self.scenario.duration.ns()) / 1_000),
            ..self
                .clients
                .measurements()
                .with_nodes(NodeIndex::all(self.nodes.len()).map(load).collect())
        }
    }
}

fn not_checked(why: &str) -> CheckResult {
    CheckResult::NotChecked { why: why.into() }
}
