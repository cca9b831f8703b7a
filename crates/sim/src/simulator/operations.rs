//! Measures each request that a client has finished, and passes it on as a row.

use cartwheel_core::Key;
use cartwheel_core::version::Siblings;

use super::Simulator;
use super::workload::{FinishedRequest, WriteSet};
use crate::scenario::Counter;
use crate::views::operations::{OperationRow, Staleness};

impl Simulator<'_> {
    pub(super) fn measure_finished_request(&mut self) {
        let Some(request) = self.clients.finished.take() else { return };
        let FinishedRequest {
            client, node, key, kind, start_ns, latency_us, attempts, outcome, write, ..
        } = request;
        let mut staleness = None;
        if let (Some(answer), "get") = (&request.answer, kind) {
            self.meter.on_get(answer);
            if self.clients.log.is_plain(key) {
                staleness = Some(self.staleness(key, start_ns, &answer.siblings));
                if staleness.is_some_and(|it| it.versions > 0) {
                    self.count(Counter::StaleReads);
                }
                if self.clients.truth().has_false_conflict(&answer.siblings) {
                    self.count(Counter::FalseConflicts);
                }
            }
        }
        let Some(on_operation) = &mut self.observers.on_operation else { return };
        let shown = request.answer.as_ref().map(|answer| &answer.siblings);
        on_operation(&OperationRow {
            client: client as u32 + 1,
            zone: self.network.sites.zone_of_client(client),
            node: node as u32 + 1,
            key: self.clients.key_name(key),
            kind,
            start_us: start_ns / 1_000,
            end_us: self.now / 1_000,
            latency_us,
            attempts,
            outcome,
            write,
            versions: shown.map(|shown| shown.versions().len() as u32),
            returned: shown.iter().flat_map(|shown| self.clients.truth().of_siblings(shown)).collect(),
            staleness,
        });
    }

    /// A get misses a write unless it returns it, or a version whose writer had seen it, or the write was deleted and reaped. In a
    /// bucket with one value, it misses only writes that began after the returned one was acknowledged.
    fn staleness(&self, key: usize, start_ns: u64, returned: &Siblings) -> Staleness {
        let (name, truth): (&Key, _) = (&self.clients.keys()[key], self.clients.truth());
        let mut shown: WriteSet = self.oracle.reaped_tombstones().shown_by(truth, name, returned);
        let mut newer_from_ns = 0;
        if self.oracle.findings.one_value.period(name).is_some() {
            for write in truth.of_siblings(returned) {
                shown.forget_before(truth.place(write).unwrap_or(0));
                newer_from_ns = newer_from_ns.max(truth.acknowledged_ns(write).unwrap_or(u64::MAX));
            }
        }
        let missed = truth.acknowledged_outside(key, &shown);
        let missed =
            missed.filter(|(began_ns, acked_ns)| *began_ns >= newer_from_ns && *acked_ns <= start_ns);
        missed.fold(Staleness::default(), |sum, (_, acked_ns)| Staleness {
            versions: sum.versions + 1,
            time_us: sum.time_us.max(start_ns / 1_000 - acked_ns / 1_000),
        })
    }
}
