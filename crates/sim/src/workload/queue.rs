//! Queueing of visits between their arrival and their start. A visit waits while its client is busy, and is
//! missed if that takes too long.

use super::client::{Arrival, FileRow, FinishedRequest, NextStep, OperationKind};
use super::clients::Clients;
use super::plan::plain_visit;
use crate::report::operations::OperationRow;
use crate::scenario::counter::Counter;
use crate::scenario::{KindSpec, RequestKind, VisitAction, VisitSpec};
use crate::util::node_index::NodeIndex;

impl Clients {
    /// Returns the next step of `client`, which is now idle.
    pub fn think(&mut self, client: usize, now_ns: u64) -> NextStep {
        let arrival = self.next_arrival(client, now_ns);
        self.clients[client].arrival = arrival;
        match arrival {
            Some(next) => NextStep::Think(next.at_ns.saturating_sub(now_ns)),
            None => NextStep::Rest,
        }
    }

    /// Returns the pause before a visit that an application makes itself.
    pub(crate) fn draw_pause(&mut self, client: usize, now_ns: u64) -> Option<u64> {
        Some(self.next_arrival(client, now_ns)?.at_ns.saturating_sub(now_ns))
    }

    fn next_arrival(&mut self, client: usize, now_ns: u64) -> Option<Arrival> {
        let state = &mut self.clients[client];
        let (at_ns, row) = if self.scripted {
            (state.script.front()?.at.ns(), None)
        } else if let Some(playback) = &mut self.playback {
            let (key, listed) = playback.next()?;
            playback.played += u64::from(listed.at.ns() < self.end_ns);
            let row = FileRow {
                key,
                kind: listed.kind,
                size: listed.size,
            };
            (listed.at.ns(), Some(row))
        } else if state.to_load.is_empty() {
            let stream = state.arrival_stream.as_deref_mut().unwrap_or(&mut state.stream);
            (state.arrivals.next(now_ns, stream)?, None)
        } else {
            // The load phase has no pauses.
            (now_ns, None)
        };

        Some(Arrival {
            at_ns,
            is_waiting: at_ns < now_ns.min(self.end_ns),
            row,
        })
    }

    /// Returns whether the next visit of `client` starts although `duration` is over. It does if it arrived
    /// before the end and has waited at most one `request_timeout`. Otherwise even a healthy run would miss
    /// its last few visits.
    pub fn has_late_visit(&self, client: usize, now_ns: u64) -> bool {
        let is_in_time = |arrival: Arrival| now_ns <= arrival.at_ns.saturating_add(self.late_ns_max);
        self.has_arrived(client) && self.clients[client].arrival.is_some_and(is_in_time)
    }

    fn has_arrived(&self, client: usize) -> bool {
        self.clients[client]
            .arrival
            .is_some_and(|arrival| arrival.at_ns < self.end_ns)
    }

    /// Ends the visits of the idle `client`. Those that arrived within `duration` are missed and count as
    /// failed. `on_row` is called with the row of each.
    pub fn end_visits(&mut self, client: usize, now_ns: u64, on_row: &mut dyn FnMut(&OperationRow<'_>)) {
        while self.has_arrived(client) {
            let VisitSpec { at, cart, does, .. } = self.take_visit(client, now_ns);
            let is_read = self.reads_first(does);
            let node = NodeIndex::from_number(self.choose_request(client, is_read).node).position();
            let kind = match (does, &self.spec.kind) {
                _ if is_read => OperationKind::Get,
                (VisitAction::Delete, _) => OperationKind::Delete,
                (_, KindSpec::DataTypes { .. }) => OperationKind::Update,
                _ => OperationKind::Put,
            };

            if !self.clients[client].is_loading {
                self.count(Counter::MissedVisits);
                self.count_visit(false);
                let missed = FinishedRequest::missed(client, node, cart as usize, kind, at.ns(), now_ns);
                on_row(&self.row(now_ns, &missed, None));
            }

            self.record_finished_visit(client);
            self.think(client, now_ns);
        }
    }

    /// Makes the next visit of `client` its current one. The visit's time is its arrival time.
    pub(super) fn take_visit(&mut self, client: usize, now_ns: u64) -> VisitSpec {
        let arrival = self.clients[client].arrival.take();
        let at_ns = arrival.map_or(now_ns, |next| next.at_ns.min(now_ns));
        let row = arrival.and_then(|next| next.row);

        // In an open loop, each visit has its own random stream. A seed then produces the same visits
        // regardless of what the cluster does, which allows paired comparisons of runs.
        if !self.scripted && row.is_none() && self.clients[client].arrival_stream.is_some() {
            self.clients[client].stream = self.streams.of_arrival(client as u32, at_ns);
        }

        let visit = if let Some(listed) = self.clients[client].script.pop_front() {
            listed
        } else if let Some(FileRow { key, kind, .. }) = row {
            let does = match kind {
                RequestKind::Get => VisitAction::Read,
                RequestKind::Put => VisitAction::Update,
                RequestKind::Delete => VisitAction::Delete,
            };
            plain_visit(client, at_ns, key, does)
        } else if let Some(load) = self.load(client, at_ns) {
            load
        } else {
            self.draw_visit(client, at_ns)
        };

        let file = self.playback.as_ref().and_then(|playback| playback.file.as_ref());
        self.clients[client].size = match row {
            Some(row) => row.size,
            None => file.and_then(|file| file.first_size(visit.cart as usize)),
        };
        self.begin_visit(client, visit.clone());
        visit
    }

    /// Returns whether `does` starts with a read. Each row of a request file is a single request, so its
    /// deletes do not.
    pub(super) fn reads_first(&self, does: VisitAction) -> bool {
        does.reads_first() && !(does == VisitAction::Delete && self.playback.is_some())
    }
}
