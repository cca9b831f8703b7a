//! The result of a run on real nodes, as data and as text.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use cartwheel_check::{CheckResult, Judgement, Verdict, Violation};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::report::{Measurements, Requests, percent};
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::words::counted;
use cartwheel_sim::workload::Transcript;
use serde::Serialize;

use crate::clients::State;
use crate::runner::Runner;
use crate::support::{Ignored, UNCHECKED};

#[derive(Debug, Default)]
pub struct FaultLog {
    injected: BTreeMap<&'static str, u64>,
    /// Faults that this run was unable to inject, for example because they need root.
    skipped: BTreeMap<&'static str, SkippedFaults>,
    /// Faults that found no running node or no link to affect.
    missed: BTreeMap<&'static str, u64>,
    pub unexpected_exits: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct SkippedFaults {
    pub times: u64,
    pub why: &'static str,
}

impl FaultLog {
    pub fn record_injected(&mut self, name: &'static str) {
        *self.injected.entry(name).or_default() += 1;
    }

    pub fn record_missed(&mut self, name: &'static str) {
        *self.missed.entry(name).or_default() += 1;
    }

    pub fn record_skipped(&mut self, name: &'static str, why: &'static str) {
        self.skipped
            .entry(name)
            .or_insert(SkippedFaults { times: 0, why })
            .times += 1;
    }

    /// Describes the faults that found no target, or were due after the end of the run.
    fn missed_faults(&self, scenario: &ScenarioFile) -> Vec<String> {
        let mut sentences = Vec::new();
        for (name, times) in &self.missed {
            sentences.push(format!("{times} {name} found no running node or no link"));
        }
        for fault in &scenario.fault {
            let name = fault.name();
            let at = fault.at;
            if at >= scenario.duration {
                sentences.push(format!("the {name} at {at} was due after the end of the run"));
            }
        }
        sentences
    }
}

pub(crate) struct Ending {
    pub duration: Duration,
    pub settle_time: Duration,
    /// Why the cluster did not settle, if it did not.
    pub unsettled: Option<String>,
    pub judgement: Judgement,
}

#[derive(Debug, Serialize)]
pub struct Report {
    /// Flattened into the JSON fields `guarantees` and `exemptions`.
    #[serde(flatten)]
    pub judgement: Judgement,
    /// The build that ran the scenario. The nodes may have run a different one.
    pub build: &'static str,
    /// One sentence for each kind of fault that was due but not injected.
    pub missed_faults: Vec<String>,
    pub scenario: String,
    pub seed: u64,
    pub nodes: u32,
    pub lasted_ms: u64,
    /// How long the cluster took to settle after the run, in milliseconds.
    pub rested_ms: u64,
    pub faults: BTreeMap<&'static str, u64>,
    pub left_out: BTreeMap<&'static str, SkippedFaults>,
    /// The scenario keys that had no effect, each with the reason.
    pub ignored: Ignored,
    pub gets: Requests,
    pub puts: Requests,
    #[serde(flatten)]
    pub clients: ClientFigures,
    /// The clients' counters, and the nodes' counters summed across restarts. The latter can be too low,
    /// because a killed node loses what it counted since the last poll.
    pub counters: BTreeMap<String, u64>,
    /// A line for each unexpected exit of a node.
    pub ended: Vec<String>,
    /// Why the cluster did not settle, if it did not.
    pub unsettled: Option<String>,
    /// Responses that no node should have sent.
    pub odd: Vec<String>,
    /// The expected events that did not happen often enough.
    pub unmet: Vec<String>,
    /// Why the clients could not replay their whole request file.
    pub file_error: Option<String>,
    pub verdict: Verdict,
    /// NaN (`null` in JSON) if there were no requests.
    pub availability: f64,
    pub is_available: bool,
    /// The linearizability verdict, if the scenario asks for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub linearizable: Option<CheckResult>,
    #[serde(skip)]
    nonlinearizable_keys_max: u64,
    #[serde(skip)]
    pub transcript: Option<Transcript>,
}

/// The subset of [`Measurements`] that clients can observe.
#[derive(Debug, Serialize)]
pub struct ClientFigures {
    pub visits: u64,
    pub queued_visits: u64,
    pub visits_succeeded: u64,
    pub gets_first_attempt: u64,
    pub puts_first_attempt: u64,
    pub read_your_writes_violations: Option<u64>,
    pub monotonic_reads_violations: Option<u64>,
    pub(crate) requests_after_duration: Option<u64>,
}

impl From<Measurements> for ClientFigures {
    fn from(all: Measurements) -> Self {
        Self {
            visits: all.visits,
            queued_visits: all.queued_visits,
            visits_succeeded: all.visits_succeeded,
            gets_first_attempt: all.gets_first_attempt,
            puts_first_attempt: all.puts_first_attempt,
            read_your_writes_violations: all.read_your_writes_violations,
            monotonic_reads_violations: all.monotonic_reads_violations,
            requests_after_duration: all.requests_after_duration,
        }
    }
}

impl Report {
    pub(crate) fn new(runner: &Runner<'_>, state: &State, mut ending: Ending) -> Self {
        let Runner {
            scenario, fault_log, ..
        } = runner;
        let clients = &state.clients;

        let mut counters = runner.counters.counters();
        let mut ignored = runner.test_cluster.ignored.clone();
        let unmet = find_unmet(scenario, fault_log, &counters, &mut ignored);
        for (counter, count) in clients.counts().iter() {
            counters.insert(counter.name(), *count);
        }

        let missed_visits = clients.counts().get(&Counter::MissedVisits).unwrap_or(&0);
        let (gets, puts) = clients.requests();
        let attempted = (gets.attempted + puts.attempted + missed_visits) as f64;
        let availability = (gets.succeeded + puts.succeeded) as f64 / attempted;
        let availability_min = scenario.expect.availability_min.value();

        let linearizable = match clients.transcript() {
            Some(transcript) if scenario.checks_linearizability() => {
                Some(transcript.judge_linearizability(scenario).0)
            }
            _ => None,
        };

        let ms = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        Self {
            verdict: std::mem::take(&mut ending.judgement.stored),
            judgement: ending.judgement,
            build: cartwheel_sim::BUILD,
            missed_faults: fault_log.missed_faults(scenario),
            scenario: scenario.name.clone(),
            seed: runner.seed,
            nodes: scenario.cluster.nodes,
            lasted_ms: ms(ending.duration),
            rested_ms: ms(ending.settle_time),
            faults: fault_log.injected.clone(),
            left_out: fault_log.skipped.clone(),
            ignored,
            gets,
            puts,
            clients: clients.measurements().into(),
            counters,
            ended: fault_log.unexpected_exits.clone(),
            unsettled: ending.unsettled,
            odd: state.unexpected.clone(),
            unmet,
            file_error: clients.file_error().map(str::to_owned),

            availability,
            is_available: availability_min <= 0.0 || availability >= availability_min,
            linearizable,
            nonlinearizable_keys_max: scenario.expect.nonlinearizable_keys_max.unwrap_or(0),
            transcript: clients.transcript().cloned(),
        }
    }

    pub fn is_green(&self) -> bool {
        self.judgement.is_green()
            && self.verdict.is_green()
            && self.unsettled.is_none()
            && self.odd.is_empty()
            && self.ended.is_empty()
            && self.unmet.is_empty()
            && self.file_error.is_none()
            && self.is_available
            && self.is_linearizable_enough()
    }

    fn is_linearizable_enough(&self) -> bool {
        self.linearizable
            .as_ref()
            .is_none_or(|result| result.violations() <= self.nonlinearizable_keys_max)
    }

    /// Summarizes the run, and names every reason for which it is red.
    fn headline(&self) -> String {
        let verdict = &self.verdict;
        let acked = verdict.writes.acked;
        let writes = counted(acked as usize, "acknowledged write");
        let mut parts = vec![match (&self.unsettled, verdict.lost.len()) {
            (Some(_), _) => format!("{writes}, the cluster did not settle"),
            (None, 0) if acked == 0 => "no write was acknowledged".to_owned(),
            (None, 0) => format!("{writes}, none lost, all replicas agree"),
            (None, 1) => format!("1 of {writes} was lost"),
            (None, lost) => format!("{lost} of {writes} were lost"),
        }];
        for (guarantee, _) in self.judgement.broken() {
            parts.push(format!("the guarantee {guarantee} was broken"));
        }

        let problems = [
            (
                verdict.lost.is_empty() && !verdict.is_green(),
                "a key has wrong versions",
            ),
            (!self.ended.is_empty(), "a node exited unexpectedly or panicked"),
            (!self.odd.is_empty(), "a response was unexpected"),
            (!self.unmet.is_empty(), "an expected event did not happen"),
            (self.file_error.is_some(), "the request file was not finished"),
            (!self.is_available, "availability was too low"),
            (!self.is_linearizable_enough(), "the history is not linearizable"),
        ];
        for (is_found, text) in problems {
            if is_found {
                parts.push(text.to_owned());
            }
        }
        parts.join(", ")
    }

    fn write_requests(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, requests) in [("gets", &self.gets), ("puts", &self.puts)] {
            let Requests {
                attempted, succeeded, ..
            } = requests;
            write!(f, "{name:13} {succeeded} of {attempted} succeeded")?;
            for (reason, count) in requests.failed.by_reason() {
                if count > 0 {
                    write!(f, ", {count} {reason}")?;
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }

    fn write_clients(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |counter: Counter| self.counters.get(&counter.name()).unwrap_or(&0);
        let clients = &self.clients;
        let missed = count(Counter::MissedVisits);
        let ClientFigures {
            visits,
            visits_succeeded,
            ..
        } = clients;
        writeln!(
            f,
            "visits        {visits_succeeded} of {visits} succeeded, {missed} never started"
        )?;
        if let Some(left @ 1..) = clients.requests_after_duration {
            writeln!(
                f,
                "              {left} requests in the file were not replayed, because `duration` ends \
                 before them"
            )?;
        }

        writeln!(f, "availability  {}", percent(self.availability))?;
        if let Some(row) = cartwheel_sim::text::busy_clients(self.clients.queued_visits, self.clients.visits)
        {
            writeln!(f, "{row}")?;
        }
        if let Some(writes) = clients.read_your_writes_violations
            && let Some(reads) = clients.monotonic_reads_violations
        {
            let stale = count(Counter::StaleReads);
            writeln!(
                f,
                "staleness     {stale} gets were stale, {writes} broke read-your-writes, {reads} broke \
                 monotonic reads"
            )?;
        }
        Ok(())
    }

    fn write_faults(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults: Vec<_> = self
            .faults
            .iter()
            .map(|(name, times)| with_count(name, *times))
            .collect();
        let faults = if faults.is_empty() {
            "none".to_owned()
        } else {
            faults.join(", ")
        };
        writeln!(f, "faults        {faults}")?;

        for (name, SkippedFaults { times, why }) in &self.left_out {
            writeln!(f, "left out      {}: {why}", with_count(name, *times))?;
        }
        Ok(())
    }

    fn write_findings(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 5;
        for (guarantee, result) in self.judgement.broken() {
            for example in result.examples().iter().take(SHOWN_MAX) {
                writeln!(f, "{:13} {example}", guarantee.to_string())?;
            }
        }

        let verdict = &self.verdict;
        let lost: Vec<String> = verdict.lost.iter().map(|lost| lost.describe(None)).collect();
        let sentences = |found: &[Violation]| Vec::from_iter(found.iter().map(|one| one.sentence.clone()));
        for (name, found) in [
            ("not injected", &self.missed_faults),
            ("lost", &lost),
            ("resurrected", &sentences(&verdict.resurrected)),
            ("false sibling", &sentences(&verdict.false_siblings)),
            ("applied", &sentences(&verdict.refused_but_done)),
            ("ended", &self.ended),
            ("odd answer", &self.odd),
            ("not reached", &self.unmet),
            ("unfinished", &Vec::from_iter(self.file_error.clone())),
        ] {
            for what in found.iter().take(SHOWN_MAX) {
                writeln!(f, "{name:13} {what}")?;
            }
            if found.len() > SHOWN_MAX {
                let more = found.len() - SHOWN_MAX;
                writeln!(f, "              ... and {more} more (--json lists all)")?;
            }
        }

        if let Some(result) = &self.linearizable {
            writeln!(f, "Linearizable  {result}")?;
            for example in result.examples().iter().take(SHOWN_MAX) {
                writeln!(f, "              {example}")?;
            }
        }
        if let Some(unsettled) = &self.unsettled {
            writeln!(f, "unsettled     {unsettled}; the final state was not read")?;
        }
        Ok(())
    }
}

/// Returns the expected events that did not happen often enough. Only faults and events that the nodes count
/// can be checked, so the others are added to `ignored`.
fn find_unmet(
    scenario: &ScenarioFile,
    fault_log: &FaultLog,
    counters: &BTreeMap<String, u64>,
    ignored: &mut Ignored,
) -> Vec<String> {
    let mut unmet = Vec::new();
    for (counter, wanted) in &scenario.expect.happened {
        let name = counter.name();
        let fault = FAULTS
            .iter()
            .find(|(counted, _)| *counted == name)
            .map(|(_, fault)| *fault);
        let count = match fault {
            // Do not expect a fault that was skipped. The report already lists it.
            Some(fault) if fault_log.skipped.contains_key(fault) => continue,
            Some(fault) => fault_log.injected.get(fault).or(Some(&0)),
            None => counters.get(&name),
        };

        let Some(count) = count else {
            ignored.insert(format!("expect.happened.{name}"), UNCHECKED);
            continue;
        };
        if count < wanted {
            unmet.push(format!("{name} {count}, wanted at least {wanted}"));
        }
    }
    unmet
}

/// The counters that count faults, each with the name of its fault.
const FAULTS: [(&str, &str); 22] = [
    ("power_cuts", "power_cut"),
    ("crashes", "crash"),
    ("restarts", "restart"),
    ("partitions", "partition"),
    ("one_way_cuts", "one_way"),
    ("partial_partitions", "partial_partition"),
    ("flappings", "flapping"),
    ("pauses", "pause"),
    ("crash_loops", "crash_loop"),
    ("rolling_restarts", "rolling_restart"),
    ("clock_jumps", "clock_jump"),
    ("full_disks", "disk_full"),
    ("disk_wipes", "wipe_disk"),
    ("disk_restores", "restore_disk"),
    ("slow_nodes", "slow_node"),
    ("late_links", "late_link"),
    ("joins", "join"),
    ("leaves", "leave"),
    ("kills", "kill"),
    ("suspends", "suspend"),
    ("replacements", "replace"),
    ("removals", "remove"),
];

fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1_000, ms % 1_000 / 100)
}

fn with_count(name: &str, count: u64) -> String {
    format!("{count} {}", name.replace('_', " "))
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.is_green() { "green" } else { "red" };
        writeln!(f, "verdict       {verdict}: {}", self.headline())?;
        writeln!(
            f,
            "scenario      {}, seed {}, on {} real nodes",
            self.scenario, self.seed, self.nodes
        )?;
        write!(f, "{}", self.judgement)?;

        let duration = seconds(self.lasted_ms);
        let settle_time = seconds(self.rested_ms);
        let end = if self.unsettled.is_none() {
            "settled"
        } else {
            "did not settle"
        };
        writeln!(f, "lasted        {duration}, then {end} in {settle_time}")?;

        self.write_requests(f)?;
        self.write_clients(f)?;
        self.write_faults(f)?;
        for (key, why) in &self.ignored {
            writeln!(f, "ignored       {key}: {why}")?;
        }

        let counters = self.counters.iter().filter(|(_, count)| **count > 0);
        let counters: Vec<_> = counters.map(|(name, count)| with_count(name, *count)).collect();
        writeln!(f, "counters      {}", counters.join(", "))?;
        if self.verdict.explained > 0 {
            let explained = self.verdict.explained;
            writeln!(
                f,
                "shown again   {explained} old versions, which their clients had sent twice"
            )?;
        }
        self.write_findings(f)?;
        write!(f, "build         {}", self.build)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expected_fault_must_have_been_injected() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../sim-scenarios/shopping-cart.toml"
        );
        let mut scenario = ScenarioFile::load(path.as_ref()).expect("a scenario");
        for (counter, fault) in [
            (Counter::Kills, "kill"),
            (Counter::Suspends, "suspend"),
            (Counter::Replacements, "replace"),
            (Counter::Removals, "remove"),
        ] {
            scenario.expect.happened = [(counter, 1)].into();
            let mut log = FaultLog::default();
            assert_eq!(
                find_unmet(&scenario, &log, &BTreeMap::new(), &mut Ignored::new()).len(),
                1,
                "{fault}"
            );
            log.record_injected(fault);
            assert_eq!(
                find_unmet(&scenario, &log, &BTreeMap::new(), &mut Ignored::new()),
                [""; 0]
            );
        }
    }
}
