//! The figures that clients measure.

use std::collections::BTreeMap;

use cartwheel_check::WriteId;
use cartwheel_core::Answer;
use cartwheel_core::version::Siblings;

use super::client::{FinishedRequest, OperationKind};
use super::gaps::Gaps;
use super::removals::Removals;
use super::{AttemptFailure, Tally, Truth};
use crate::report::operations::Staleness;
use crate::report::{Measurements, Requests};
use crate::scenario::counter::Counter;
use crate::scenario::file::ScenarioFile;
use crate::util::index::{ClientIndex, KeyIndex};

/// With fewer requests, their availability says little.
const FINAL_REQUESTS_MIN: u64 = 10;

#[derive(Debug, Default)]
pub(crate) struct Statistics {
    warmup_ns: u64,
    end_ns: u64,
    gets: Tally,
    puts: Tally,
    /// The requests that succeeded between the warm-up and the end of `duration`.
    completed: u64,
    /// The requests that started in the last tenth of `duration`, and those of them that succeeded.
    final_requests: u64,
    final_successes: u64,
    gaps: Gaps,
    removals: Removals,
    /// The measurements that are plain counts.
    totals: Measurements,
    counts: BTreeMap<Counter, u64>,
    /// The latest request, until the driver takes it.
    finished: Option<FinishedRequest>,
}

impl Statistics {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            warmup_ns: scenario.workload.warmup.unwrap_or_default().ns(),
            end_ns: scenario.duration.ns(),
            ..Self::default()
        }
    }

    /// Returns whether the warm-up is over.
    pub fn is_measuring(&self, now_ns: u64) -> bool {
        now_ns >= self.warmup_ns
    }

    fn is_final(&self, start_ns: u64) -> bool {
        start_ns >= Measurements::final_period_start_ns(self.end_ns)
    }

    pub fn count(&mut self, counter: Counter) {
        *self.counts.entry(counter).or_default() += 1;
    }

    pub fn on_sent(&mut self, client: ClientIndex, key: KeyIndex, sent_ns: u64) {
        self.gaps.begin(client, key, sent_ns);
    }

    pub fn on_ended(&mut self, client: ClientIndex, now_ns: u64, has_succeeded: bool) {
        self.gaps
            .end(client, now_ns, has_succeeded.then_some(()).ok_or(()));
    }

    /// Completes `request` with the result of its last attempt, and counts it.
    pub fn record_request(
        &mut self,
        now_ns: u64,
        mut request: FinishedRequest,
        result: Result<&Answer, &AttemptFailure>,
    ) {
        let tally = if !self.is_measuring(request.start_ns) {
            // A request of the warm-up needs the name of its outcome, but stays out of the tallies.
            &mut Tally::default()
        } else if request.kind == OperationKind::Get {
            &mut self.gets
        } else {
            &mut self.puts
        };
        request.outcome = tally.record(result.map(drop), request.latency_us, request.attempts);
        request.answer = result.ok().cloned();

        if self.is_final(request.start_ns) {
            self.final_requests += 1;
            self.final_successes += u64::from(result.is_ok());
        }
        if request.kind != OperationKind::Get && now_ns <= self.end_ns {
            let failed = &mut self.totals.final_failed_writes;
            *failed = if result.is_ok() { 0 } else { *failed + 1 };
        }
        if result.is_ok() {
            self.completed += u64::from(self.is_measuring(now_ns) && now_ns <= self.end_ns);
            self.totals.acked_changes += u64::from(request.kind == OperationKind::Update);
        }
        self.finished = Some(request);
    }

    pub fn take_finished(&mut self) -> Option<FinishedRequest> {
        self.finished.take()
    }

    /// Counts a get that is stale, or that violates a session guarantee (Terry et al., 1994).
    pub fn record_staleness(&mut self, get: &FinishedRequest, staleness: &Staleness) {
        let is_stale = staleness.versions > 0;
        if !self.is_measuring(get.start_ns) {
            self.totals.stale_reads_in_warmup += u64::from(is_stale);
            return;
        }

        *self.totals.read_your_writes_violations.get_or_insert(0) += u64::from(staleness.own_writes > 0);
        *self.totals.monotonic_reads_violations.get_or_insert(0) += u64::from(staleness.own_reads > 0);
        if is_stale {
            self.count(Counter::StaleReads);
        }
    }

    pub fn record_visit(&mut self, has_succeeded: bool) {
        self.totals.visits += 1;
        self.totals.visits_succeeded += u64::from(has_succeeded);
    }

    /// Counts a visit that arrived at `at_ns` and never started, like one failed request.
    pub fn record_missed_visit(&mut self, at_ns: u64) {
        self.count(Counter::MissedVisits);
        self.record_visit(false);
        self.final_requests += u64::from(self.is_final(at_ns));
    }

    /// Counts an arrival that found all clients busy.
    pub fn record_queued_visit(&mut self, at_ns: u64) {
        self.totals.queued_visits += u64::from(self.is_measuring(at_ns));
    }

    pub fn record_load(&mut self, has_succeeded: bool) {
        self.totals.loaded_keys += u64::from(has_succeeded);
    }

    pub fn record_conflict(&mut self) {
        self.totals.conflicts += 1;
    }

    pub fn on_removal(&mut self, write: WriteId, item: u64) {
        self.removals.begin(write, item);
    }

    pub fn on_acknowledged(&mut self, write: WriteId) {
        self.removals.on_acknowledged(write);
        self.count_removals();
    }

    pub fn on_read(&mut self, truth: &Truth, shown: &Siblings) {
        self.removals.on_read(truth, shown);
        self.count_removals();
    }

    fn count_removals(&mut self) {
        let counts = [
            (Counter::ItemsRemoved, self.removals.acknowledged),
            (Counter::RemovalsUndone, self.removals.undone),
        ];
        self.counts
            .extend(counts.into_iter().filter(|(_, count)| *count > 0));
    }

    pub fn forget(&mut self, truth: &Truth) {
        self.removals.forget(truth);
    }

    pub fn visits_ended(&self) -> u64 {
        self.totals.visits
    }

    pub fn requests(&self) -> (Requests, Requests) {
        (self.gets.requests(), self.puts.requests())
    }

    pub fn counts(&self) -> &BTreeMap<Counter, u64> {
        &self.counts
    }

    pub fn measurements(&self) -> Measurements {
        let measured_s = self.end_ns.saturating_sub(self.warmup_ns) as f64 / 1e9;
        Measurements {
            throughput_per_s: (measured_s > 0.0).then(|| self.completed as f64 / measured_s),
            final_availability: (self.final_requests >= FINAL_REQUESTS_MIN)
                .then(|| self.final_successes as f64 / self.final_requests as f64),
            get_mean_us: self.gets.mean_us(),
            put_mean_us: self.puts.mean_us(),
            gap_us: self.gaps.longest_ns.map(|ns| ns / 1_000),
            gets_first_attempt: self.gets.first_attempt,
            puts_first_attempt: self.puts.first_attempt,
            ..self.totals.clone()
        }
    }
}
