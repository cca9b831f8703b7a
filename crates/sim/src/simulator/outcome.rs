//! Judges a run that has ended, and writes its report.

use cartwheel_check::{Copies, Copy, Outcome};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Policy, Siblings};

use super::Simulator;
use crate::scenario::Counter;
use crate::views::report::Report;

impl Simulator<'_> {
    pub(super) fn report(mut self) -> Report {
        let (gets, puts) = self.clients.requests();
        let history = &*self.oracle.with_known_outcomes(self.clients.history());
        let mut verdict = self.oracle.check_history(self.clients.truth(), history, &self.copies());
        let replacement = |lost| self.oracle.version_drops.replacement(lost);
        self.clients.remove_overwritten(self.scenario, &mut verdict.lost, replacement);
        let deletes = history.writes().filter(|write| write.deletes && write.outcome == Outcome::Acked);
        for (counter, count) in [
            (Counter::MessagesLost, self.network.lost),
            (Counter::MessagesDuplicated, self.network.duplicated),
            (Counter::MessagesDelayed, self.network.delayed),
            (Counter::RequestsDoneTwice, self.oracle.once_per_request.done_twice_count()),
            (Counter::FalseSiblingsExplained, verdict.explained),
            (Counter::Deletes, deletes.count() as u64),
            (Counter::StaleReads, self.oracle.stale_reads.count),
        ] {
            if count > 0 {
                self.counters.insert(counter, count);
            }
        }
        self.counters.extend(self.clients.counters());
        let ring = self.latest_ring();
        let promises = self.inform(|oracle, snapshot| oracle.finish(snapshot, &ring, &verdict)).into_inner();
        let report = Report {
            scenario: self.scenario.name.clone(),
            seed: self.seed,
            flaw: self.scenario.flaw.map(|flaw| flaw.to_string()),
            trace_digest: format!("{:032x}", self.digest.value()),
            simulated_ns: self.now,
            events: self.events,
            messages_sent: self.network.sent,
            bytes_received: self.bytes_received,
            gets,
            puts,
            siblings_max: self.siblings_max,
            hints_left: self.hints_left(),
            unfinished: if self.converged { Vec::new() } else { self.pending_work().collect() },
            promises,
            counters: self.counters,
            timeline: self.timeline.finish(self.now),
            ..Report::default()
        };
        report.judge(verdict, &self.scenario.expect)
    }

    /// Returns the final state of each key on each of its homes, for the checker.
    pub(super) fn copies(&self) -> Copies {
        let (cluster, truth, ring) = (&self.scenario.cluster, self.clients.truth(), self.latest_ring());
        let copy = |node, state: &Siblings| Copy { node, versions: truth.of_siblings(state).collect() };
        // If the scenario does not let the homes of a key converge, the checker gets their merged state instead.
        let policy = if cluster.last_write_wins { Policy::LastWriteWins } else { Policy::KeepSiblings };
        let copies = |key: &Key| {
            let states = self.home_states(&ring, key);
            if cluster.converges() {
                return states.map(|(home, state)| copy(home.to_string(), state)).collect();
            }
            let merged = states.fold(Siblings::default(), |all, (_, state)| all.merge(state, policy));
            vec![copy("all homes".into(), &merged)]
        };
        self.clients.keys().iter().map(|key| (key.to_string(), copies(key))).collect()
    }

    pub(super) fn home_states(&self, ring: &Ring, key: &Key) -> impl Iterator<Item = (NodeId, &Siblings)> {
        let homes = ring.read_homes(ring.partition(key.token()), self.scenario.cluster.n);
        homes.iter().map(move |home| (*home, self.processes[home.0 as usize - 1].disk.read(key)))
    }

    pub(super) fn hints_left(&self) -> u64 {
        let existing = self.processes.iter().filter(|process| process.exists);
        existing.map(|process| process.disk.hints() as u64).sum()
    }
}
