//! Client-side measurements of each finished request: how stale a get is, and which session guarantees it
//! violates.

use cartwheel_core::version::Siblings;

use super::client::{FinishedRequest, OperationKind};
use super::{Clients, WriteSet};
use crate::report::operations::{OperationRow, Staleness};
use crate::scenario::counter::Counter;
use crate::util::index::KeyIndex;

impl Clients {
    /// Measures the request that [`Self::on_response`] has just ended, if any, and returns its row.
    ///
    /// Reaping is not visible from the outside, so a get counts as reflecting a delete if it returns nothing
    /// that was deleted.
    pub fn take_row(&mut self, now_ns: u64) -> Option<OperationRow<'_>> {
        let request = self.statistics.take_finished()?;
        let mut staleness = None;
        if let Some(returned) = self.plain_read(&request) {
            let shown = self.truth.shown_with_deletes(request.key, returned);
            staleness = Some(self.measure_get(&request, returned, shown, self.keeps_one_value));
        }
        Some(self.row(now_ns, &request, staleness))
    }

    /// Returns the response of a successful get of a plain value.
    pub(crate) fn plain_read<'a>(&self, request: &'a FinishedRequest) -> Option<&'a Siblings> {
        let answer = request.answer.as_ref()?;
        let is_plain_get = request.kind == OperationKind::Get && self.log.is_plain(request.key);
        is_plain_get.then_some(&answer.siblings)
    }

    /// Measures and records a get that reflects the writes in `shown`. If the key keeps a single value,
    /// only writes that started after the returned one was acknowledged count as missed.
    pub(crate) fn measure_get(
        &mut self,
        request: &FinishedRequest,
        returned: &Siblings,
        mut shown: WriteSet,
        keeps_one_value: bool,
    ) -> Staleness {
        let FinishedRequest {
            client, key, sent_ns, ..
        } = *request;

        let mut newer_from_ns = 0;
        if keeps_one_value {
            newer_from_ns = self.single_value_cutoff(key, returned, &mut shown);
        }

        let mut staleness = Staleness::default();
        let unseen = self.truth.unseen_writes(key, client, &shown);
        for write in unseen.filter(|write| write.began_ns >= newer_from_ns) {
            staleness.own_reads += u64::from(write.is_read);
            let Some(acked_ns) = write.acknowledged_ns.filter(|ns| *ns <= sent_ns) else {
                continue;
            };

            staleness.versions += 1;
            staleness.own_writes += u64::from(write.is_own);
            let behind_us = sent_ns / 1_000 - acked_ns / 1_000;
            if staleness.oldest.is_none() || behind_us > staleness.time_us {
                staleness.oldest = Some(write.id);
                staleness.time_us = behind_us;
            }
        }

        self.truth.note_reader(client, returned);
        self.statistics.record_staleness(request, &staleness);
        if self.truth.has_false_conflict(returned) {
            self.statistics.count(Counter::FalseConflicts);
        }
        staleness
    }

    /// Returns the time from which a write that starts is known to be newer than `returned`. Also makes
    /// `shown` forget the writes that started before the returned ones.
    fn single_value_cutoff(&self, key: KeyIndex, returned: &Siblings, shown: &mut WriteSet) -> u64 {
        // A get that finds nothing counts as returning the reaped tombstone.
        let reaped = if returned.is_empty() {
            self.truth.latest_delete_in(key, shown)
        } else {
            None
        };

        let mut newer_from_ns = 0;
        for write in self.truth.of_siblings(returned).chain(reaped) {
            // Makes `unseen_writes` skip earlier writes, which cannot be newer. A floor of 0 skips nothing.
            shown.forget_before(self.truth.place(write).unwrap_or(0));
            // A returned write that was never acknowledged may have taken effect at any later time, so no
            // other write is known to be newer.
            newer_from_ns = newer_from_ns.max(self.truth.acknowledged_ns(write).unwrap_or(u64::MAX));
        }
        newer_from_ns
    }

    pub(crate) fn row(
        &self,
        now_ns: u64,
        finished: &FinishedRequest,
        staleness: Option<Staleness>,
    ) -> OperationRow<'_> {
        let FinishedRequest {
            client,
            node,
            key,
            kind,
            latency_us,
            attempts,
            outcome,
            write,
            request,
            ..
        } = *finished;
        let returned = finished.answer.as_ref().map(|answer| &answer.siblings);

        OperationRow {
            client: client.number(),
            zone: self.router.zone_of(client),
            node: node.number(),
            key: self.key_name(key),
            partition: self.key(key).token().partition(self.partitions).0,
            kind: kind.into(),
            request,
            start_us: finished.start_ns / 1_000,
            sent_us: finished.sent_ns / 1_000,
            end_us: now_ns / 1_000,
            latency_us,
            attempts,
            outcome,
            write,
            versions: returned.map(|siblings| siblings.versions().len() as u32),
            returned: returned
                .iter()
                .flat_map(|siblings| self.truth.of_siblings(siblings))
                .collect(),
            missed_write: staleness.and_then(|staleness| staleness.oldest),
            staleness,
        }
    }
}
