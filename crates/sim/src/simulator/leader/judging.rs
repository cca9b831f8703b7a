//! Ends a run: compares the replicas with each other and with what clients were told, and writes the report.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Copy, DivergedKey, Verdict, WriteId};

use super::Run;
use super::store::Store;
use crate::explanation::report::{
    Expectation, Guarantee, Judgement, Measurements, NO_LOST_ACK, NodeLoad, Report, Ruling, Service, Traffic,
    Violations,
};
use crate::explanation::words::and;
use crate::internal::{Counter, Fault, Promise, Scenario};
use crate::node_index::NodeIndex;

const OTHER_DESIGN: &str = "only the leaderless design has this check";
const NO_END: &str = "some group did not converge";

impl Violations {
    pub(super) fn add(&mut self, sentence: String) {
        self.count += 1;
        self.examples.extend((self.examples.len() < Self::EXAMPLES_MAX).then_some(sentence));
    }
}

impl Run<'_> {
    pub(super) fn finish(mut self, seed: u64) -> Report {
        self.pass_scenario_on(seed);
        self.has_converged = self.open_groups().count() == 0;
        let diverged = self.read_replicas();
        let (lost, judgement) = self.judge_writes();
        let acked_writes =
            self.history.writes().filter(|(.., has_written)| *has_written == Some(true)).count() as u64;
        let (stale, keys) = self.history.check(|key| self.clients.key_name(key));
        let (gets, puts) = self.clients.requests();
        let counts = self.counters();
        let mut report = Report {
            judgement,
            oracles: Promise::ALL.iter().map(|it| (it.to_string(), not_checked(OTHER_DESIGN))).collect(),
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
            measurements: self.measurements(),
            unfinished: self.unfinished(),
            acked_writes: if self.has_converged { acked_writes } else { 0 },
            lost_writes: lost.count,
            lost: lost.examples,
            timeline: self.meter.timeline.finish(self.now_ns),
            ..Report::default()
        };
        report.set_counts(&counts);
        let verdict = Verdict { diverged, ..Verdict::default() };
        let mut report =
            Report { acked_writes, ..report.judge(verdict, self.scenario, self.clients.keys().len() as u64) };
        if !self.has_converged {
            report.oracles.insert(NO_LOST_ACK.into(), not_checked(NO_END));
        }
        with_linearizability(report, stale.ruling(keys, "no request succeeded"))
    }

    fn pass_scenario_on(&mut self, seed: u64) {
        let Some(on_scenario) = &mut self.observers.on_explicit_scenario else { return };
        let (visit, mut fault) =
            (self.clients.visits(), [&self.scenario.fault[..], &self.faults.drawn].concat());
        fault.sort_by_key(Fault::at);
        let mut explicit =
            Scenario { seed: Some(seed), visit, fault, nemesis: None, ..self.scenario.clone() };
        explicit.workload.requests.listed = self.clients.unusual_visits();
        on_scenario(explicit);
    }

    fn unfinished(&self) -> Vec<String> {
        let lagging =
            |group: usize| format!("the group of {} has not converged", and(&self.groups[group].homes));
        let mut work: Vec<String> = match self.clients.is_quiet() {
            true => self.open_groups().map(lagging).collect(),
            false => vec!["clients wait".into()],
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
        for key in self.history.writes().map(|(key, ..)| key).collect::<BTreeSet<_>>() {
            let group = self.groups.of_key(&self.clients.keys()[key]);
            let mut reads: Vec<_> = self.stores(group).map(|(home, store)| (home, store.read(key))).collect();
            if reads.iter().any(|(_, read)| read.write() != reads[0].1.write()) {
                let copies = reads.iter().map(|(home, it)| Copy {
                    node: home.to_string(),
                    versions: it.write().into_iter().collect(),
                });
                diverged
                    .push(DivergedKey { key: self.clients.key_name(key).into(), copies: copies.collect() });
            }
            if let Some((_, read)) = reads.pop().filter(|_| self.has_converged) {
                self.history.add_final_read(self.now_ns, key, read);
            }
        }
        diverged
    }

    /// Counts how often each write has taken effect in the final log of its group. The lost writes are returned too.
    fn judge_writes(&self) -> (Violations, Judgement) {
        let mut judgement = Judgement::default();
        judgement.guarantees.extend(Guarantee::ALL.map(|it| (it, not_checked(OTHER_DESIGN))));
        judgement.service.extend(Service::ALL.iter().map(|it| (*it, not_checked(OTHER_DESIGN))));
        let (mut lost, mut surplus) = (Violations::default(), Violations::default());
        if !self.has_converged {
            judgement
                .guarantees
                .extend([Guarantee::Kept, Guarantee::Once].map(|it| (it, not_checked(NO_END))));
            return (lost, judgement);
        }
        let mut effects = BTreeMap::<WriteId, u64>::new();
        for (_, store) in (0..self.groups.len()).flat_map(|group| self.stores(group).take(1)) {
            store.effects.iter().for_each(|write| *effects.entry(*write).or_default() += 1);
        }
        let (mut writes, mut acked) = (0, 0);
        for (key, write, has_written) in self.history.writes() {
            let key = self.clients.key_name(key);
            writes += 1;
            acked += u64::from(has_written == Some(true));
            match (effects.get(&write), has_written) {
                (None, Some(true)) => {
                    lost.add(format!("{write} to {key} was acknowledged, but is not in the final log"));
                }
                (Some(_), Some(false)) => {
                    surplus.add(format!("{write} to {key} met a conflict, but took effect"));
                }
                (Some(times @ 2..), _) => surplus.add(format!("{write} to {key} took effect {times} times")),
                _ => {}
            }
        }
        judgement.guarantees.insert(Guarantee::Kept, lost.clone().ruling(acked, "no write was acknowledged"));
        judgement.guarantees.insert(Guarantee::Once, surplus.ruling(writes, "no client wrote"));
        (lost, judgement)
    }

    fn counters(&self) -> BTreeMap<Counter, u64> {
        let network = [
            (Counter::MessagesLost, self.network.lost),
            (Counter::MessagesDuplicated, self.network.duplicated),
            (Counter::MessagesDelayed, self.network.delayed),
        ];
        let all = self.meter.counters.clone().into_iter().chain(self.clients.counts().clone()).chain(network);
        all.filter(|(_, count)| *count > 0).collect()
    }

    fn measurements(&self) -> Measurements {
        let load = |node: NodeIndex| {
            let process = &self.nodes[node.position()];
            NodeLoad {
                node: node.to_string(),
                zone: self.network.sites.zone_of_node(node.position()).map(str::to_owned),
                is_member: true,
                copies: process.replicas.values().map(|replica| replica.store.records.len() as u64).sum(),
                client_requests: process.client_requests,
                disk_requests: process.disk_requests,
            }
        };
        Measurements {
            bytes: Traffic::ALL
                .iter()
                .map(|it| (*it, self.meter.bytes.get(it).copied().unwrap_or(0)))
                .collect(),
            elections: Some(self.meter.elections),
            ..self.clients.measurements().with_nodes(NodeIndex::all(self.nodes.len()).map(load).collect())
        }
    }
}

fn not_checked(why: &str) -> Ruling {
    Ruling::NotChecked { why: why.into() }
}

fn with_linearizability(mut report: Report, ruling: Ruling) -> Report {
    let broken = ruling.violations();
    if ruling.cases() > 0 {
        let what = format!("{} broken: {broken}, at most 0", Report::LINEARIZABLE);
        report.expectations.push(Expectation { what, holds: broken == 0 });
    }
    if broken > 0 {
        (report.verdict, report.expectations_hold) = ("red".into(), false);
    }
    report.oracles.insert(Report::LINEARIZABLE.into(), ruling);
    report
}
