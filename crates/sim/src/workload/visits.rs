//! The course of a visit: its first request, and what follows a read.

use cartwheel_core::Answer;

use super::changes;
use super::client::{Action, KeyView, NextStep, OutgoingRequest};
use super::clients::Clients;
use super::value::Items;
use crate::scenario::counter::Counter;
use crate::scenario::{KindSpec, RequestSpec, VisitAction, VisitSpec};
use crate::util::index::{ClientIndex, KeyIndex, NodeIndex};

/// A read-only visit that finds this many versions replaces them with one. Otherwise the versions of blind
/// puts would accumulate.
const VERSIONS_MAX: usize = 32;

impl Clients {
    /// Starts a visit, and returns its first request.
    pub fn begin(&mut self, client: ClientIndex, now_ns: u64) -> OutgoingRequest {
        let VisitSpec {
            at,
            cart,
            does,
            reads,
            ..
        } = self.take_visit(client, now_ns);
        let key = KeyIndex::new(cart);
        let arrival_ns = at.ns().min(now_ns);
        if arrival_ns < now_ns {
            self.statistics.count(Counter::LateVisits);
        }

        let action = match does {
            VisitAction::AddBlindly => {
                self.statistics.count(Counter::BlindPuts);
                match self.spec.kind {
                    KindSpec::DataTypes { of, .. } => {
                        let request = self.next_request(client);
                        let op = changes::blind_change(of, request, self.spec.decrements.unwrap_or_default());
                        let op = changes::padded(op, self.spec.value_bytes);
                        self.log.begin_change(client, key, request, &op, None);
                        Action::Changing { op, context: None }
                    }
                    _ => Action::Writing(self.write_items(client, key, KeyView::default(), Items::default())),
                }
            }
            VisitAction::Update => {
                self.statistics.count(Counter::Updates);
                Action::Writing(self.write_items(client, key, self.recall(client, key), Items::default()))
            }
            VisitAction::Delete if !self.reads_first(does) => {
                Action::Writing(self.delete(client, key, self.recall(client, key)))
            }
            VisitAction::Read if reads > 1 => {
                self.statistics.count(Counter::Scans);
                Action::Reading { more: reads - 1 }
            }
            _ => Action::Reading { more: 0 },
        };

        if let Action::Writing(write) = &action {
            self.overwrites.insert(write.id, now_ns);
        }
        let request = self.choose_request(client, action.is_read());
        self.start_request(client, key, arrival_ns, now_ns, action, request)
    }

    /// Reads the next key, writes, or ends the visit.
    pub(super) fn continue_after_read(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        node: NodeIndex,
        more: u32,
        now_ns: u64,
        read: &Answer,
    ) -> NextStep {
        let plan = self.clients[client].plan.as_ref();
        if more > 0
            && key.position() + 1 < self.keyspace.keys().len()
            && let Some(first) = plan.and_then(|plan| plan.read)
        {
            let again = RequestSpec { crash: None, ..first };
            let action = Action::Reading { more: more - 1 };
            let next = KeyIndex::new(key.index() + 1);
            return NextStep::Ask(self.start_request(client, next, now_ns, now_ns, action, again));
        }

        if plan.is_none_or(|plan| plan.does == VisitAction::Read) {
            let too_many = read.siblings.versions().len() >= VERSIONS_MAX
                && !self.scripted
                && !self.spec.has_request_file();
            let reads_one_key = plan.is_some_and(|plan| plan.reads <= 1);
            if !too_many || !reads_one_key {
                return self.end_visit(client, now_ns, Ok(()));
            }
            self.choose_action(client, VisitAction::Add);
        }

        let is_blind_delete = self.is_blind_delete(client);
        if is_blind_delete && !read.siblings.is_found() {
            return self.end_visit(client, now_ns, Ok(()));
        }

        let Some(action) = self.write_after_read(client, key, read, now_ns) else {
            return self.end_visit(client, now_ns, Ok(()));
        };

        let mut request = self.choose_request(client, false);
        // A real node does the read and the write of a delete without a context itself.
        if is_blind_delete {
            request.node = node.number();
        }
        NextStep::Ask(self.start_request(client, key, now_ns, now_ns, action, request))
    }

    /// Returns `None` if the visit would remove from a data type, but finds nothing to remove.
    fn write_after_read(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        read: &Answer,
        now_ns: u64,
    ) -> Option<Action> {
        let other = self.choose_other_read(client, key, read, now_ns);
        let (read, read_ns) = match &other {
            Some((other, at_ns)) => (other, *at_ns),
            None => (read, now_ns),
        };
        let KindSpec::DataTypes { of, .. } = self.spec.kind else {
            return Some(Action::Writing(self.decide(client, key, read)));
        };

        let request = self.next_request(client);
        let (op, context) = changes::removal(of, request, read)?;
        let op = changes::padded(op, self.spec.value_bytes);
        self.log
            .begin_change(client, key, request, &op, Some((read, read_ns)));
        Some(Action::Changing {
            op,
            context: Some(context),
        })
    }

    pub(super) fn end_visit(
        &mut self,
        client: ClientIndex,
        now_ns: u64,
        outcome: Result<(), ()>,
    ) -> NextStep {
        if self.clients[client].is_loading {
            self.statistics.record_load(outcome.is_ok());
        } else {
            self.statistics.record_visit(outcome.is_ok());
        }
        self.visit_log.finish(&mut self.clients[client]);
        self.think(client, now_ns)
    }
}
