//! One request of a client, from its first attempt to its entry in the records.

use cartwheel_check as check;
use cartwheel_check::Outcome;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientError, ClientOp, Quorum, ReadOptions, WriteOptions};

use super::AttemptFailure;
use super::changes::Change;
use super::client::{Action, FinishedRequest, NextStep, OutgoingRequest, PendingRequest, PendingWrite};
use super::clients::Clients;
use crate::scenario::RequestSpec;
use crate::util::index::{ClientIndex, KeyIndex, NodeIndex};

impl Clients {
    /// Returns the request that `client` sends now, whether a first attempt or a retry.
    pub fn ask(&self, client: ClientIndex) -> OutgoingRequest {
        let pending = self.clients[client]
            .pending
            .as_ref()
            .expect("the client has a pending request");
        let PendingRequest {
            node,
            sent_id: request,
            sloppy,
            primary,
            timeout,
            is_lenient,
            ..
        } = *pending;

        let attempt_number = pending.attempt_number.unwrap_or(0);
        let settings = &self.spec;
        let write_options = WriteOptions {
            sloppy,
            pw: primary.or(settings.pw.map(|pw| pw.0)),
            dw: settings.dw.map(|dw| dw.0),
            node_confirms: settings.node_confirms,
            ..WriteOptions::default()
        };
        let op = match &pending.action {
            Action::Reading { .. } => ClientOp::Get(ReadOptions {
                sloppy,
                pr: primary.or(settings.pr.map(|pr| pr.0)),
                node_confirms: settings.node_confirms,
                basic_quorum: settings.basic_quorum,
                r: if is_lenient { Quorum::One } else { Quorum::Default },
                notfound_ok: Some(settings.notfound_ok.unwrap_or(primary.is_none()) && !is_lenient),
                ..ReadOptions::default()
            }),
            Action::Writing(write) => {
                // If `conditional_every` is 0, there is no remainder, and no write is conditional.
                let is_conditional = write.id.0.checked_rem(self.conditional_every.into()) == Some(0);
                ClientOp::Put {
                    context: write.seen.context.clone().with_attempt(request, attempt_number),
                    value: write.value.clone(),
                    options: WriteOptions {
                        ttl: self.expiry.ttl_of(write.id.0),
                        condition: is_conditional.then(|| write.seen.condition()),
                        ..write_options
                    },
                }
            }
            Action::Changing { op, context } => {
                let ttl = self.expiry.ttl_of(request.0 as u64 + u64::from(client.index()));
                let mut context = context.clone();
                if attempt_number > 0 {
                    context = Some(context.unwrap_or_default().with_attempt(request, attempt_number));
                }
                ClientOp::Update {
                    op: op.clone(),
                    context,
                    options: WriteOptions { ttl, ..write_options },
                }
            }
        };

        let key = self.keyspace.key(pending.key).clone();
        OutgoingRequest {
            node,
            request,
            key,
            op,
            crash_after: None,
            timeout,
        }
    }

    /// Passes `result` to `client`, and returns the client's next step.
    ///
    /// If `result` is `None`, `reached` is `true` if the connection broke after the request reached a node,
    /// and `false` if the client could not connect.
    pub fn on_response(
        &mut self,
        client: ClientIndex,
        now_ns: u64,
        result: Option<Result<Answer, ClientError>>,
        reached: bool,
    ) -> NextStep {
        match AttemptFailure::of(result, reached) {
            Ok(answer) => self.end_request(client, now_ns, Ok(&answer)),
            Err(failure) => self.on_failure(client, now_ns, &failure),
        }
    }

    /// Returns the time from which the latency of the pending request of `client` counts.
    pub(crate) fn waiting_since(&self, client: ClientIndex) -> Option<u64> {
        self.clients[client]
            .pending
            .as_ref()
            .map(|pending| pending.began_ns + pending.down_ns)
    }

    /// Makes `action` the pending request of `client`, and returns its first attempt.
    pub(super) fn start_request(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        began_ns: u64,
        sent_ns: u64,
        action: Action,
        spec: RequestSpec,
    ) -> OutgoingRequest {
        let node = NodeIndex::from_number(spec.node);
        let unusual = self.clients[client].unusual;
        let timeout = if action.is_read() {
            unusual.read_timeout
        } else {
            unusual.write_timeout
        };

        let request = self.next_request(client);
        self.clients[client].requests += 1;
        let mut sent_id = request;
        if let Action::Writing(write) = &action {
            // The oracles identify a write by its value. A tombstone has none, so it always gets a unique ID.
            if unusual.reuse_id && write.value != Value::Tombstone {
                sent_id = self.last_write_id.unwrap_or(request);
            }
            self.last_write_id = Some(sent_id);
            self.record_write_start(client, key, write, request, sent_ns);
        }

        self.log.begin_attempt(client, node, sent_ns);
        if !self.clients[client].is_loading {
            self.statistics.on_sent(client, key, sent_ns);
        }
        self.clients[client].pending = Some(PendingRequest {
            key,
            began_ns,
            first_sent_ns: sent_ns,
            down_ns: 0,
            request,
            attempts: 1,
            repetitions: 0,
            sent_ns,
            timeout,
            sent_id,
            is_lenient: false,
            node,
            first_node: node,
            moves: 0,
            maybe_done: false,
            is_not_applied: false,
            attempt_number: (sent_id == request).then_some(0),
            action,
            sloppy: !spec.strict,
            primary: spec.primary.then_some(Quorum::Majority),
            crash: spec.crash,
        });

        if sent_id != request {
            self.stop_numbering_attempts(sent_id);
        }

        self.transcribe_request(client, sent_ns);
        let crash_after = spec.crash.map(|crash| crash.after);
        OutgoingRequest {
            crash_after,
            ..self.ask(client)
        }
    }

    /// Makes the pending requests that share an ID send their retries without attempt numbers.
    ///
    /// A numbered attempt supersedes the earlier attempts with its ID. If two different writes share that ID,
    /// a retry of one would wrongly supersede the other.
    fn stop_numbering_attempts(&mut self, shared_id: RequestId) {
        for client in &mut self.clients {
            if let Some(pending) = &mut client.pending
                && pending.sent_id == shared_id
            {
                pending.attempt_number = None;
            }
        }
    }

    fn record_write_start(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        write: &PendingWrite,
        request: RequestId,
        sent_ns: u64,
    ) {
        self.truth.set_request(write.id, request);
        self.truth.set_times(write.id, sent_ns, None);

        let change = if write.value == Value::Tombstone {
            check::Change::Delete
        } else {
            check::Change::Put
        };
        let seen = write.seen.writes.iter().copied().collect();
        self.log.begin_write(
            client,
            key.position(),
            check::Write {
                id: write.id,
                change,
                seen,
                what: write.what.clone(),
                ..check::Write::default()
            },
        );
    }

    pub(super) fn next_request(&self, client: ClientIndex) -> RequestId {
        let id = u128::from(client.index()) << 64 | u128::from(self.clients[client].requests + 1);
        if self.spec.request_ids == Some(false) {
            RequestId::anonymous(id)
        } else {
            RequestId(id)
        }
    }

    /// Records the result of a request's last attempt, and continues or ends the visit.
    pub(super) fn end_request(
        &mut self,
        client: ClientIndex,
        now_ns: u64,
        result: Result<&Answer, &AttemptFailure>,
    ) -> NextStep {
        let Some(pending) = self.clients[client].pending.take() else {
            return NextStep::Rest;
        };
        if !self.clients[client].is_loading {
            self.statistics.on_ended(client, now_ns, result.is_ok());
            self.statistics
                .record_request(now_ns, FinishedRequest::of(client, now_ns, &pending), result);
        }

        let PendingRequest {
            key, request, action, ..
        } = pending;
        let outcome = match result {
            Ok(_) => Outcome::Acked,
            Err(_) if pending.maybe_done => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        let read = if action.is_read() { result.ok() } else { None };
        self.transcribe_response(client, now_ns, outcome, read.map(|answer| &answer.siblings));
        if let Ok(answer) = result {
            if !self.clients[client].is_loading {
                self.remember(client, key, answer);
                self.clients[client].last_node = Some(pending.node);
            }
            self.log.end_attempt(client, now_ns, Outcome::Acked);
            self.log.note_answer(client, answer);
            self.log
                .add_read(&self.truth, key, pending.node, now_ns, &answer.siblings);
        }

        self.log.end_write(client);

        match (action, result) {
            (Action::Reading { more }, Ok(read)) => {
                self.statistics.on_read(&self.truth, &read.siblings);
                return self.continue_after_read(client, key, pending.node, more, now_ns, read);
            }
            (Action::Reading { .. }, Err(_)) => {}
            (Action::Writing(write), _) => {
                self.truth
                    .set_times(write.id, pending.first_sent_ns, result.is_ok().then_some(now_ns));
                if result.is_ok() {
                    self.truth.mark_acknowledged(write.id);
                    self.statistics.on_acknowledged(write.id);
                }
            }
            (Action::Changing { op, context }, _) => {
                let change = Change {
                    key,
                    request,
                    op,
                    context,
                    is_acked: result.is_ok(),
                };
                self.truth.add_change(change, self.keyspace.key(key).clone());
            }
        }
        self.end_visit(client, now_ns, result.map(drop).map_err(drop))
    }
}
