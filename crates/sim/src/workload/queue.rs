//! The steps of an idle client: it claims a visit from the [schedule](super::schedule), and starts or misses it.

use super::client::{Client, FinishedRequest, NextStep, OperationKind};
use super::clients::Clients;
use super::plan::plain_visit;
use super::schedule::{Arrival, Task};
use crate::report::operations::OperationRow;
use crate::scenario::{KindSpec, RequestKind, RequestSpec, VisitAction, VisitSpec};
use crate::util::index::{ClientIndex, KeyIndex, NodeIndex};

impl Clients {
    /// Returns the next step of `client`, which is idle.
    pub fn think(&mut self, client: ClientIndex, now_ns: u64) -> NextStep {
        let state = &mut self.clients[client];
        if state.arrival.is_none() {
            state.arrival = self.schedule.claim(client, now_ns, &mut state.stream);
        }
        match &state.arrival {
            Some(next) => NextStep::Think(next.at_ns.saturating_sub(now_ns)),
            None => NextStep::Rest,
        }
    }

    /// Returns whether the next visit of the idle `client` loads a key. A driver makes all such visits before
    /// it starts its clock.
    pub fn has_key_to_load(&mut self, client: ClientIndex) -> bool {
        self.think(client, 0);
        matches!(
            self.clients[client].arrival,
            Some(Arrival {
                task: Task::Load { .. },
                ..
            })
        )
    }

    /// Adds a client if an open loop needs one for its next arrival, and returns it with its first step. A
    /// driver repeats this call at the start, and whenever a visit has begun.
    pub fn add_client(&mut self, now_ns: u64) -> Option<(ClientIndex, NextStep)> {
        if !self.schedule.needs_more_than(self.clients.len()) {
            return None;
        }
        let client = ClientIndex::from_position(self.clients.len());
        self.clients.push(Client::new(client.index(), self.streams));
        Some((client, self.think(client, now_ns)))
    }

    /// Returns the pause before a visit that an application makes itself.
    pub(crate) fn draw_pause(&mut self, client: ClientIndex, now_ns: u64) -> Option<u64> {
        let arrival = self
            .schedule
            .claim(client, now_ns, &mut self.clients[client].stream)?;
        Some(arrival.at_ns.saturating_sub(now_ns))
    }

    /// Returns whether the next visit of `client` starts although `duration` is over. It does if it arrived
    /// before the end and has waited at most one `request_timeout`. Otherwise even a healthy run would miss
    /// its last few visits.
    pub fn has_late_visit(&self, client: ClientIndex, now_ns: u64) -> bool {
        let arrival = self.clients[client].arrival.as_ref();
        arrival.is_some_and(|arrival| self.schedule.starts_late(arrival, now_ns))
    }

    /// Ends the visits of the idle `client`. Those that arrived within `duration` are missed and count as
    /// failed. `on_row` is called with the row of each.
    pub fn end_visits(
        &mut self,
        client: ClientIndex,
        now_ns: u64,
        on_row: &mut dyn FnMut(&OperationRow<'_>),
    ) {
        while self.clients[client]
            .arrival
            .as_ref()
            .is_some_and(|arrival| self.schedule.counts(arrival))
        {
            let VisitSpec { at, cart, does, .. } = self.take_visit(client, now_ns);
            let is_read = self.reads_first(does);
            let node = NodeIndex::from_number(self.choose_request(client, is_read).node);
            let kind = match (does, &self.spec.kind) {
                _ if is_read => OperationKind::Get,
                (VisitAction::Delete, _) => OperationKind::Delete,
                (_, KindSpec::DataTypes { .. }) => OperationKind::Update,
                _ => OperationKind::Put,
            };

            if !self.clients[client].is_loading {
                self.statistics.record_missed_visit(at.ns());
                let missed =
                    FinishedRequest::missed(client, node, KeyIndex::new(cart), kind, at.ns(), now_ns);
                on_row(&self.row(now_ns, &missed, None));
            }

            self.visit_log.finish(&mut self.clients[client]);
            self.think(client, now_ns);
        }
    }

    /// Makes the next visit of `client` its current one. The visit's time is its arrival time.
    pub(super) fn take_visit(&mut self, client: ClientIndex, now_ns: u64) -> VisitSpec {
        let claimed = self.clients[client].arrival.take();
        let claimed = claimed.or_else(|| {
            self.schedule
                .claim(client, now_ns, &mut self.clients[client].stream)
        });
        let (at_ns, task) = claimed.map_or((now_ns, Task::Chosen), |arrival| {
            (arrival.at_ns.min(now_ns), arrival.task)
        });
        self.schedule.on_busy(client);
        if at_ns < now_ns && matches!(task, Task::Arrived { .. } | Task::Row { .. }) {
            self.statistics.record_queued_visit(at_ns);
        }

        let visit = self.plan_visit(client, at_ns, &task);
        let file = self.spec.request_file.as_ref();
        let state = &mut self.clients[client];
        state.is_loading = matches!(task, Task::Load { .. });
        state.size = match task {
            Task::Row { size, .. } => size,
            _ => file.and_then(|file| file.first_size(KeyIndex::new(visit.cart))),
        };
        self.visit_log.begin(state, visit.clone());
        visit
    }

    fn plan_visit(&mut self, client: ClientIndex, at_ns: u64, task: &Task) -> VisitSpec {
        match *task {
            Task::Load { key } => {
                let members = self.router.members();
                let node = members[key as usize % members.len()].number();
                VisitSpec {
                    write: Some(RequestSpec {
                        node,
                        strict: false,
                        primary: false,
                        crash: None,
                    }),
                    ..plain_visit(client, at_ns, key, VisitAction::AddBlindly)
                }
            }
            Task::Listed(ref visit) => VisitSpec::clone(visit),
            Task::Row { key, kind, .. } => {
                let does = match kind {
                    RequestKind::Get => VisitAction::Read,
                    RequestKind::Put => VisitAction::Update,
                    RequestKind::Delete => VisitAction::Delete,
                };
                plain_visit(client, at_ns, key, does)
            }
            Task::Arrived { queue } => {
                // With a random stream of its own, a visit is the same whichever client makes it, and whatever
                // the cluster does. That allows paired comparisons of runs.
                self.clients[client].stream = self.streams.of_arrival(queue as u32, at_ns);
                self.draw_visit(client, at_ns)
            }
            Task::Chosen => self.draw_visit(client, at_ns),
        }
    }

    /// Returns whether `does` starts with a read. Each row of a request file is a single request, so its
    /// deletes do not.
    pub(super) fn reads_first(&self, does: VisitAction) -> bool {
        does.reads_first() && !(does == VisitAction::Delete && self.spec.has_request_file())
    }
}
