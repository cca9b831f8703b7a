//! Tracing of in-flight client requests through the core's inputs and outputs, to find out what each one
//! waits for.
//!
//! The core does not say which request a message is for. An output is attributed to a request if it has that
//! request's key and was caused by an input attributed to the same request. A timeout or a sync can affect
//! many requests, so the outputs it causes go to the request that has already used the same operation ID, or
//! failing that, to the oldest request with that key.

use std::collections::{BTreeSet, VecDeque};

use cartwheel_core::id::{CallId, NodeId, OpId};
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::ring::Token;
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::Instant;
use cartwheel_core::{Input, Key};
use foldhash::HashMap;

use super::{WaitReport, millis};
use crate::telemetry::Operation;

const WAITS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Traces {
    running: HashMap<CallId, Trace>,
    by_token: BTreeSet<(Token, CallId)>,
    owners: HashMap<WaitId, CallId>,
    /// The applied updates of requests, until their sync, oldest first.
    unsynced: VecDeque<Ticket>,
    /// The cause of the core's next outputs.
    cause: Cause,
}

#[derive(Debug)]
pub(crate) struct Trace {
    pub operation: Operation,
    pub key: Key,
    /// When the connection forwarded the request. `began_at` is when the core received it.
    pub received_at: Instant,
    began_at: Instant,
    waits: Vec<Wait>,
}

#[derive(Debug)]
struct Wait {
    id: WaitId,
    /// `None` if the request is waiting for the local store.
    peer: Option<NodeId>,
    label: &'static str,
    began_at: Instant,
    ended_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum WaitId {
    Update(Ticket),
    Read(Ticket),
    Peer(OpId),
}

#[derive(Clone, Copy, Debug, Default)]
enum Cause {
    Request(CallId),
    AnyRequest,
    #[default]
    Other,
}

impl Traces {
    pub fn begin(
        &mut self,
        call: CallId,
        operation: Operation,
        key: Key,
        received_at: Instant,
        now: Instant,
    ) {
        self.by_token.insert((key.token(), call));
        self.running.insert(
            call,
            Trace {
                operation,
                key,
                received_at,
                began_at: now,
                waits: Vec::new(),
            },
        );
    }

    pub fn end(&mut self, call: CallId) -> Option<Trace> {
        let trace = self.running.remove(&call)?;
        self.by_token.remove(&(trace.key.token(), call));
        for wait in &trace.waits {
            self.owners.remove(&wait.id);
        }
        Some(trace)
    }

    /// Ends the waits that `input` answers, and notes which request causes the core's next outputs.
    pub fn on_input(&mut self, input: &Input, now: Instant) {
        use ForwardMessage::{Declined, Ended, Reply};
        use ReplicaMessage::{DigestReply, Held, ReadReply, WriteReply};

        self.cause = match input {
            Input::Client(request) => Cause::Request(request.call),
            Input::Timeout => Cause::AnyRequest,
            Input::Peer {
                from,
                message:
                    Message::Replica(
                        ReadReply { op, .. }
                        | DigestReply { op, .. }
                        | WriteReply { op, .. }
                        | Held { op, .. },
                    )
                    | Message::Forward(Reply { op, .. } | Declined { op, .. } | Ended { op, .. }),
            } => self.end_wait(WaitId::Peer(*op), Some(*from), now),
            Input::Storage(StorageCompletion::Read { ticket, .. }) => {
                self.end_wait(WaitId::Read(*ticket), None, now)
            }
            // A successful update still has to wait for its sync.
            Input::Storage(StorageCompletion::Applied {
                ticket,
                result: Ok(Ok(_)),
            }) => match self.owners.get(&WaitId::Update(*ticket)) {
                Some(call) => {
                    self.unsynced.push_back(*ticket);
                    Cause::Request(*call)
                }
                None => Cause::Other,
            },
            Input::Storage(StorageCompletion::Applied { ticket, .. }) => {
                self.end_wait(WaitId::Update(*ticket), None, now)
            }
            Input::Storage(StorageCompletion::Synced { through }) => {
                while let Some(ticket) = self.unsynced.pop_front_if(|ticket| *ticket <= *through) {
                    self.end_wait(WaitId::Update(ticket), None, now);
                    self.owners.remove(&WaitId::Update(ticket));
                }
                Cause::AnyRequest
            }
            _ => Cause::Other,
        };
    }

    pub fn on_send(&mut self, to: NodeId, message: &Message, now: Instant) {
        use ReplicaMessage::{Read, ReadDigest, Write};
        let (op, key, label) = match message {
            Message::Replica(Read { op, key } | ReadDigest { op, key, .. }) => (op, key, "read from"),
            Message::Replica(Write { op, key, .. }) => (op, key, "write to"),
            Message::Forward(ForwardMessage::Offer { op, key, .. }) => (op, key, "forward to"),
            _ => return,
        };

        self.add(
            key,
            Wait {
                id: WaitId::Peer(*op),
                peer: Some(to),
                label,
                began_at: now,
                ended_at: None,
            },
        );
    }

    pub fn on_storage(&mut self, StorageRequest { ticket, op }: &StorageRequest, now: Instant) {
        let (id, key, label) = match op {
            StorageOp::Read { key } => (WaitId::Read(*ticket), key, "read from own disk"),
            StorageOp::Apply { key, .. } => (WaitId::Update(*ticket), key, "write to own disk"),
            _ => return,
        };

        self.add(
            key,
            Wait {
                id,
                peer: None,
                label,
                began_at: now,
                ended_at: None,
            },
        );
    }

    fn add(&mut self, key: &Key, wait: Wait) {
        let owner = self.owners.get(&wait.id).copied();
        let Some(call) = owner.or_else(|| self.causing_request(key)) else {
            return;
        };
        let Some(trace) = self.running.get_mut(&call) else {
            return;
        };

        let is_repeated = trace
            .waits
            .iter()
            .any(|earlier| earlier.is_open(wait.id, wait.peer));
        if trace.key == *key && !is_repeated && trace.waits.len() < WAITS_MAX {
            if owner.is_none() {
                self.owners.insert(wait.id, call);
            }
            trace.waits.push(wait);
        }
    }

    /// Returns the request that has caused the current output.
    fn causing_request(&self, key: &Key) -> Option<CallId> {
        match self.cause {
            Cause::Request(call) => Some(call),
            Cause::AnyRequest => self.oldest_with(key),
            Cause::Other => None,
        }
    }

    fn oldest_with(&self, key: &Key) -> Option<CallId> {
        let calls = (key.token(), CallId(0))..=(key.token(), CallId(u64::MAX));
        self.by_token.range(calls).next().map(|(_, call)| *call)
    }

    fn end_wait(&mut self, id: WaitId, peer: Option<NodeId>, now: Instant) -> Cause {
        let Some(call) = self.owners.get(&id) else {
            return Cause::Other;
        };

        if let Some(trace) = self.running.get_mut(call) {
            for wait in &mut trace.waits {
                if wait.is_open(id, peer) {
                    wait.ended_at = Some(now);
                }
            }
        }
        Cause::Request(*call)
    }
}

impl Wait {
    fn is_open(&self, id: WaitId, peer: Option<NodeId>) -> bool {
        self.id == id && self.peer == peer && self.ended_at.is_none()
    }
}

impl Trace {
    pub fn waits(&self, now: Instant, name: impl Fn(NodeId) -> String) -> Vec<WaitReport> {
        let report = |what, began_at: Instant, ended_at: Option<Instant>| WaitReport {
            what,
            after_ms: millis(began_at.since(self.received_at)),
            took_ms: millis(ended_at.unwrap_or(now).since(began_at)),
            is_answered: ended_at.is_some(),
        };

        let queue = report("queue".to_owned(), self.received_at, Some(self.began_at));
        let others = self.waits.iter().map(|wait| {
            let what = match wait.peer {
                Some(peer) => format!("{} {}", wait.label, name(peer)),
                None => wait.label.to_owned(),
            };
            report(what, wait.began_at, wait.ended_at)
        });
        std::iter::once(queue).chain(others).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel_core::version::Siblings;

    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::default() + Duration::from_millis(ms)
    }

    #[test]
    fn a_request_gets_its_own_waits_and_leaves_nothing_behind() {
        let mut traces = Traces::default();
        let key = Key::new(b"b", b"k");
        let read = |op| {
            Message::Replica(ReplicaMessage::Read {
                op: OpId(op),
                key: key.clone(),
            })
        };
        let from_n2 = |message| Input::Peer {
            from: NodeId(2),
            message,
        };
        for call in [1, 2] {
            traces.begin(CallId(call), Operation::Get, key.clone(), at(0), at(5));
            traces.cause = Cause::Request(CallId(call));
            [2, 3]
                .into_iter()
                .for_each(|node| traces.on_send(NodeId(node), &read(call), at(5)));
        }
        let reply = ReplicaMessage::ReadReply {
            op: OpId(2),
            result: Ok(Siblings::default()),
            is_behind: false,
        };
        traces.on_input(&from_n2(Message::Replica(reply)), at(12));
        // Another coordinator reads the same key from this node.
        traces.on_input(&from_n2(read(7)), at(20));
        traces.on_storage(
            &StorageRequest {
                ticket: Ticket(1),
                op: StorageOp::Read { key: key.clone() },
            },
            at(20),
        );
        traces.on_input(&Input::Timeout, at(255));
        traces.on_send(NodeId(4), &read(2), at(255));

        let mut waits = |call| {
            let waits = traces
                .end(CallId(call))
                .expect("traced")
                .waits(at(300), |node| node.to_string());
            waits
                .iter()
                .map(|wait| format!("{} {} {}", wait.what, wait.took_ms, wait.is_answered))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            waits(1),
            ["queue 5 true", "read from n2 295 false", "read from n3 295 false"]
        );
        assert_eq!(
            waits(2),
            [
                "queue 5 true",
                "read from n2 7 true",
                "read from n3 295 false",
                "read from n4 45 false"
            ]
        );
        assert!(traces.owners.is_empty() && traces.by_token.is_empty());
    }
}
