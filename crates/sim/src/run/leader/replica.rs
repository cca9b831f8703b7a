//! A replica, which runs Multi-Paxos for one group on one node and applies the decided entries.
//!
//! A replica sends a promise or an acknowledgement only after syncing. A leader sends new entries
//! immediately, so that its sync overlaps with those of its followers. `omnipaxos` counts the leader's own
//! copy from the start, so the leader holds back acknowledgements until that copy is synced too.

use std::collections::BTreeMap;
use std::rc::Rc;

use cartwheel_core::id::CallId;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::ballot_leader_election::{BLEMessage, HeartbeatMsg};
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg};
use omnipaxos::storage::Storage;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};

use super::groups::Group;
use super::log::Log;
use super::messages::Paxos;
use super::reads::{PendingReads, Question};
use super::store::{Command, Outcome, Request, Store};
use crate::scenario::LeaderReads;
use crate::util::index::{ClientIndex, NodeIndex};

pub struct Replica {
    paxos: OmniPaxos<Command, Log>,
    log: Log,
    pub store: Store,
    /// The number of entries applied to `store`.
    applied: usize,
    /// At most one per client.
    waiters: BTreeMap<ClientIndex, Waiter>,
    answers: Vec<(Waiter, Outcome)>,
    homes: usize,
    reads: PendingReads,
    leadership: Leadership,
    /// Outgoing messages, each with the number of writes that must be synced first.
    held: Vec<(u64, Paxos)>,
    /// The followers' acknowledgements of entries that this leader has not synced yet.
    early_acks: Vec<Paxos>,
    /// Whether the replica has sent a promise since its last tick.
    has_just_promised: bool,
    /// The ballot that the replica had promised before it started.
    recovered: Option<Ballot>,
}

/// A replica's latest term as the leader.
#[derive(Default)]
struct Leadership {
    ballot: Ballot,
    /// The length of the log when the term began. An earlier leader may have decided all those entries.
    inherited_entries: usize,
}

#[derive(Debug)]
pub struct Waiter {
    pub router: NodeIndex,
    pub call: CallId,
    pub request: Rc<Request>,
}

impl Replica {
    pub fn start(group: &Group, node: NodeIndex, log: Log) -> Self {
        let nodes = (1..=group.homes.len() as u64).collect();
        let cluster = ClusterConfig {
            configuration_id: 1,
            nodes,
            flexible_quorum: None,
        };
        let server = ServerConfig {
            pid: group.pid(node),
            election_tick_timeout: 1,
            resend_message_tick_timeout: 1,
            buffer_size: 1,
            leader_priority: u32::from(node == group.first_leader),
            ..ServerConfig::default()
        };

        Self {
            recovered: log.get_promise().expect("a simulated log has no errors"),
            paxos: cluster
                .build_for_server(server, log.clone())
                .expect("a group has several homes"),
            log,
            store: Store::default(),
            applied: 0,
            waiters: BTreeMap::new(),
            answers: Vec::new(),
            homes: group.homes.len(),
            reads: PendingReads::default(),
            leadership: Leadership::default(),
            held: Vec::new(),
            early_acks: Vec::new(),
            has_just_promised: false,
        }
    }

    /// Returns whether this replica considers itself the leader. A deposed leader may not know yet.
    pub fn is_leader(&self) -> bool {
        self.paxos.get_current_leader() == Some((self.paxos.get_pid(), true))
    }

    pub fn ballot(&self) -> Ballot {
        self.paxos.get_promise()
    }

    pub fn stand_for_election(&mut self) {
        self.paxos.try_become_leader();
    }

    /// Ends a heartbeat round, and resends unanswered election messages.
    pub fn tick(&mut self) {
        self.paxos.tick();
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);

        // The reply to a recent promise may still be in flight. A second promise would make the leader start
        // over with this follower.
        if std::mem::take(&mut self.has_just_promised) {
            messages.retain(|message| !matches!(content(message), Some(PaxosMsg::Promise(_))));
        }
        self.hold(messages);
    }

    pub fn receive(&mut self, message: Paxos) {
        if self.is_shut_out_by(&message) {
            self.stand_for_election();
        }

        match content(&message) {
            Some(PaxosMsg::Accepted(ack))
                if ack.n == self.ballot() && !self.log.has_synced(ack.n, ack.accepted_idx) =>
            {
                self.early_acks.push(message);
            }
            _ => self.paxos.handle_incoming(message),
        }
    }

    /// Returns whether `message` shows a leader that this replica could never follow. A restarted candidate
    /// keeps its promise to its own ballot, but `omnipaxos` stops campaigning for it. If the others never
    /// heard of that ballot, they keep a leader with a lower one.
    fn is_shut_out_by(&self, message: &Paxos) -> bool {
        let Paxos::BLE(BLEMessage {
            msg: HeartbeatMsg::Reply(peer),
            ..
        }) = message
        else {
            return false;
        };

        let own = self.ballot();
        let has_stood = own.pid == self.paxos.get_pid() && self.recovered == Some(own);
        has_stood && peer.happy && peer.leader == peer.ballot && peer.ballot < own
    }

    pub fn on_synced(&mut self) {
        for ack in std::mem::take(&mut self.early_acks) {
            self.receive(ack);
        }
    }

    /// Proposes an entry. A follower forwards it to its leader.
    pub fn propose(&mut self, command: Command) {
        self.paxos.append(command).expect("no group changes its members");
    }

    pub fn on_request(&mut self, waiter: Waiter, reads: LeaderReads) {
        let request = Rc::clone(&waiter.request);
        // Only a get at the leader can bypass the log.
        let reads = if request.put.is_none() && self.is_leader() {
            reads
        } else {
            LeaderReads::Log
        };

        if reads == LeaderReads::Local {
            self.answers.push((waiter, self.store.read(request.key)));
        } else if let Some(outcome) = self.store.outcome_of(&request) {
            self.answers.push((waiter, outcome));
        } else if reads == LeaderReads::Confirmed {
            self.note_leadership();
            // The get must reflect every entry that may have been decided, also by an earlier leader.
            let index = self
                .paxos
                .get_decided_idx()
                .max(self.leadership.inherited_entries);
            self.reads.begin(waiter, self.ballot(), index);
        } else if !self.has_later_call(&waiter) {
            self.waiters.insert(request.client, waiter);
            // The request may already be in the log, but another entry lets the followers detect whether they
            // missed one.
            self.propose(Command::Request(request));
        }
    }

    fn has_later_call(&self, waiter: &Waiter) -> bool {
        let other = self.waiters.get(&waiter.request.client);
        other.is_some_and(|other| other.call > waiter.call)
    }

    pub fn on_confirmation(&mut self, follower: NodeIndex, question: Question) {
        self.reads.confirm(follower, question);
    }

    pub fn take_questions(&mut self) -> Vec<Question> {
        std::mem::take(&mut self.reads.unsent)
    }

    fn note_leadership(&mut self) {
        if self.is_leader() && self.leadership.ballot != self.ballot() {
            self.leadership = Leadership {
                ballot: self.ballot(),
                inherited_entries: self.log.get_log_len().expect("a simulated log has no errors"),
            };
        }
    }

    /// Applies the entries that have been decided, and returns the requests that have an outcome.
    pub fn take_answers(&mut self) -> Vec<(Waiter, Outcome)> {
        for entry in self.paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            let LogEntry::Decided(command) = entry else {
                unreachable!("no log is compacted")
            };
            self.store.apply(&command);
            self.applied += 1;

            if let Command::Request(request) = command
                && let Some(waiter) = self.waiters.get(&request.client)
                && let Some(outcome) = self.store.outcome_of(&waiter.request)
                && let Some(waiter) = self.waiters.remove(&request.client)
            {
                self.answers.push((waiter, outcome));
            }
        }

        self.note_leadership();
        for waiter in self.reads.take_ready(self.homes, self.applied) {
            let outcome = self.store.read(waiter.request.key);
            self.answers.push((waiter, outcome));
        }
        std::mem::take(&mut self.answers)
    }

    /// Returns the messages that may be sent now. Except for heartbeats, messages to the same peer stay in
    /// order.
    pub fn take_messages(&mut self) -> Vec<Paxos> {
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        self.hold(messages);

        // A message that waits for a sync also holds up the later ones to the same peer.
        let synced = self.log.synced_writes();
        let mut blocked = Vec::new();
        let may_leave = |(writes, message): &mut (u64, Paxos)| {
            let Paxos::SequencePaxos(PaxosMessage { to, .. }) = message else {
                return true;
            };
            if *writes > synced {
                blocked.push(*to);
            }
            !blocked.contains(to)
        };
        self.held
            .extract_if(.., may_leave)
            .map(|(_, message)| message)
            .collect()
    }

    /// Queues outgoing messages. Those that vouch for the state of the log wait for its current writes.
    fn hold(&mut self, messages: Vec<Paxos>) {
        for message in messages {
            let content = content(&message);
            self.has_just_promised |= matches!(content, Some(PaxosMsg::Promise(_)));
            let needs_sync = matches!(
                content,
                Some(PaxosMsg::Prepare(_) | PaxosMsg::Promise(_) | PaxosMsg::Accepted(_))
            );
            let writes = if needs_sync { self.log.writes() } else { 0 };
            self.held.push((writes, message));
        }
    }
}

/// Returns `None` for a heartbeat.
fn content(message: &Paxos) -> Option<&PaxosMsg<Command>> {
    if let Paxos::SequencePaxos(message) = message {
        Some(&message.msg)
    } else {
        None
    }
}
