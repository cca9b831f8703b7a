//! Passes the program's requests to the simulator, and the replies back.

use std::time::{Duration, UNIX_EPOCH};

use cartwheel_core::ClientError;
use cartwheel_sim::application::EPOCH_NS;
use http::header::DATE;

use super::{Pending, Visit, Visits};
use crate::command::ports::Call;
use crate::command::replies;
use crate::program::{Action, Reply, Request};

/// The default timeout of Cartwheel's own clients.
const TIMEOUT_NS: u64 = 30_000_000_000;

/// A request in the simulator.
pub(super) struct Sent {
    pub call: Call,
    pub sender: Sender,
    /// The nodes that have not been tried.
    nodes_left: Vec<u32>,
}

#[derive(Clone, Copy)]
pub(super) struct Sender {
    client: usize,
    /// `None` for a background task.
    pub visit: Option<u64>,
    /// If `false`, the other fields only decide the request's route, and under which name it is counted.
    is_known: bool,
}

impl Visits<'_> {
    pub(super) fn on_request(&mut self, call: Call) -> Result<(), String> {
        let with_turn = self.turn.and_then(|id| self.running.get(&id));
        if self.is_in_step() && with_turn.is_some_and(|visit| visit.task.client != call.client) {
            self.habits.shares_ports.set();
        }

        let sender = self.sender_of(&call);
        self.count_turn(sender.visit)?;
        self.use_turn(sender.visit);
        if sender.visit != Some(0) {
            self.habits.has_contact.set();
        }

        let mut nodes_left = self.nodes[sender.client].clone();
        let mut first = self.last_ticket as usize % nodes_left.len();
        if let Some(visit) = sender.visit.and_then(|id| self.running.get_mut(&id)) {
            visit.requests += 1;
            if sender.is_known && visit.is_crashed(self.crashes) {
                self.refuse(call, sender);
                return Ok(());
            }
            if visit.is_reconnected {
                self.habits.outlasts_crashes.set();
            }
            first = visit.draws.index(nodes_left.len());
        }

        nodes_left.rotate_left(first);
        self.send(Sent {
            call,
            sender,
            nodes_left,
        });
        Ok(())
    }

    /// Finds out who sent a request: by its port if the program uses each visit's own, and else by its time.
    fn sender_of(&self, call: &Call) -> Sender {
        let mut running = self.running.values();
        let uses_own_ports = self.habits.uses_own_ports();
        let with_turn = self.turn.and_then(|id| self.running.get(&id));
        let visit = if uses_own_ports {
            running.find(|visit| visit.task.client == call.client)
        } else {
            with_turn.or_else(|| running.min_by_key(|visit| self.is_waiting(visit.task.id)))
        };

        let Some(Visit { task, .. }) = visit else {
            // The port may be left from a run with more clients.
            let client = call.client % self.nodes.len();
            return Sender {
                client,
                visit: None,
                is_known: false,
            };
        };
        Sender {
            client: task.client,
            visit: Some(task.id),
            is_known: uses_own_ports || self.running.len() == 1 || (self.is_in_step() && with_turn.is_some()),
        }
    }

    fn send(&mut self, mut sent: Sent) {
        let Sender { client, is_known, .. } = sent.sender;
        let node = sent.nodes_left.pop().expect("a node is left");
        let request = sent.call.request.clone();
        let ticket = self.wait(Pending::Request(sent));

        if !is_known {
            self.actions.push(Action::Anonymous(ticket));
        }
        self.actions.push(Action::Send {
            ticket,
            client,
            node,
            request,
            timeout_ns: Some(TIMEOUT_NS),
        });
    }

    pub(super) fn on_response(&mut self, sent: Sent, mut reply: Reply) {
        if matches!(reply, Reply::Refused) && !sent.nodes_left.is_empty() {
            return self.send(sent);
        }

        let Sent { call, sender, .. } = sent;
        if replies::is_lost(&reply) && !self.may_close(&call) {
            reply = replies::failed(&call.request, ClientError::Timeout { needed: 1, got: 0 });
        }

        let client = sender.client;
        for met in replies::conditions(&call.request, &reply) {
            self.actions.push(Action::Met { client, met });
        }
        if let Some(text) = replies::withheld(&reply) {
            let text = text.into();
            self.actions.push(Action::Note { client, text });
        }
        self.deliver(call, sender, reply);
    }

    /// Returns whether the program may lose its connection, instead of getting a timeout.
    fn may_close(&self, call: &Call) -> bool {
        // HTTP clients silently repeat a read if its connection came from their pool. For a port's first
        // request, that depends on the previous run, so this one would not replay.
        let depends_on_last_run = matches!(call.request, Request::Http(_))
            && !replies::is_write(&call.request)
            && !self.used_ports.contains(&call.client);
        !depends_on_last_run && !self.habits.needs_responses.is_set()
    }

    /// Fails the request of a crashed visit. The connection stays open, because other visits may share it.
    pub(super) fn refuse(&mut self, call: Call, sender: Sender) {
        let reply = replies::failed(&call.request, ClientError::NotAMember);
        self.deliver(call, sender, reply);
    }

    fn deliver(&mut self, call: Call, sender: Sender, mut reply: Reply) {
        self.used_ports.insert(call.client);
        if self.used_ports.len() > 1 {
            self.habits.uses_several_ports.set();
        }

        let is_lost = replies::is_lost(&reply);
        let is_failure = is_lost || replies::error_code(&reply).is_some();
        if let Some(session) = self.session.as_mut() {
            session.has_seen_failure |= is_failure;
        }

        // Such visits can share a connection, a circuit breaker, or the result of one request.
        let affects_all = !self.is_in_step() || !self.habits.uses_own_ports();
        for (id, visit) in &mut self.running {
            let is_sender = sender.visit == Some(*id);
            if is_sender {
                visit.has_reply = true;
                // A later response to a parallel request does not show that the program has coped with a loss.
                let is_parallel = self.habits.out_of_step.get().is_some();
                visit.has_lost_response = is_lost || (visit.has_lost_response && is_parallel);
            }
            visit.has_failed_request |= is_failure && (is_sender || affects_all);
        }

        if let Reply::Http(response) = &mut reply {
            let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_nanos(EPOCH_NS + self.now_ns));
            response
                .headers_mut()
                .insert(DATE, date.parse().expect("a date is ASCII"));
        }
        _ = call.reply.send(reply);
        self.turn = sender.visit;
    }
}

impl Visit {
    /// Decides whether the visit has crashed before its latest request.
    fn is_crashed(&mut self, probability: f64) -> bool {
        if self.cut_off_until.is_some() {
            // A visit that keeps retrying cannot crash, so it carries on.
            self.is_reconnected |= self
                .cut_off_until
                .take_if(|until| self.requests >= *until)
                .is_some();
        } else {
            let is_drawn = (self.draws.below(1_000_000) as f64) < probability * 1e6;
            if is_drawn && !self.task.is_setup_or_check() && self.requests > 1 {
                self.cut_off();
            }
        }
        self.cut_off_until.is_some()
    }
}
