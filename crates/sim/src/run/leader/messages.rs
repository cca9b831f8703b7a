//! The messages between nodes, and their delivery.

use std::rc::Rc;

use cartwheel_core::id::CallId;
use cartwheel_core::version::Value;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::ballot_leader_election::HeartbeatMsg;
use omnipaxos::messages::sequence_paxos::PaxosMsg;

use super::Run;
use super::nodes::NodeInput;
use super::reads::Question;
use super::store::{Command, Outcome, Request};
use crate::report::Traffic;
use crate::util::index::NodeIndex;
use crate::world::event_queue::event_seeds::Subject;
use crate::world::network::Leg;

/// The assumed size of a message or entry, excluding its value. Messages are never actually encoded.
const HEADER_BYTES: u64 = 64;

pub type Paxos = omnipaxos::messages::Message<Command>;

#[derive(Debug)]
pub enum Message {
    Paxos(Paxos),
    /// A client's request, from its router to a replica.
    Forward {
        call: CallId,
        request: Rc<Request>,
    },
    /// The outcome of a forwarded request, with the highest ballot that the replica has promised.
    Answer {
        call: CallId,
        outcome: Outcome,
        ballot: Ballot,
        traffic: Traffic,
    },
    /// A new leader's announcement to the routers outside its group.
    Elected(Ballot),
    /// A leader's question to its followers before it answers a get.
    AskIfLeader(Question),
    /// The follower has not promised a higher ballot.
    StillLeader(Question),
}

/// The kind of a message. Its number is part of the digest, and of the seed for the message's latency.
#[derive(Clone, Copy)]
pub enum Kind {
    Forward = 1,
    Answer = 2,
    Elected = 3,
    HeartbeatRequest = 4,
    HeartbeatReply = 5,
    AskIfLeader = 6,
    StillLeader = 7,
    PrepareReq = 10,
    Prepare = 11,
    Promise = 12,
    AcceptSync = 13,
    AcceptDecide = 14,
    Accepted = 15,
    NotAccepted = 16,
    Decide = 17,
    ProposalForward = 18,
}

impl Kind {
    fn leg(self) -> Leg {
        match self {
            Self::AskIfLeader => Leg::Read,
            Self::StillLeader => Leg::Response,
            Self::AcceptSync | Self::AcceptDecide => Leg::Write,
            Self::Accepted => Leg::Ack,
            _ => Leg::Other,
        }
    }
}

/// The part of a message that the network and the digest see.
pub struct Label {
    pub kind: Kind,
    pub traffic: Traffic,
    pub bytes: u64,
    /// Values that distinguish messages of one kind, such as a ballot and a log index.
    pub numbers: [u64; 2],
}

impl Label {
    /// Creates the label of a message without a payload.
    fn new(kind: Kind, traffic: Traffic, numbers: [u64; 2]) -> Self {
        Self {
            kind,
            traffic,
            bytes: HEADER_BYTES,
            numbers,
        }
    }

    fn of_log(kind: Kind, ballot: Ballot, index: usize, entries: &[Command]) -> Self {
        let bytes = entries.iter().map(entry_bytes).sum();
        Self::new(kind, Traffic::Log, [ballot.n.into(), index as u64]).with_payload(bytes)
    }

    fn with_payload(mut self, bytes: u64) -> Self {
        self.bytes += bytes;
        self
    }
}

impl Message {
    pub fn label(&self) -> Label {
        match self {
            Self::Forward { call, request } => {
                Label::new(Kind::Forward, request.traffic(), [call.0, 0]).with_payload(request.value_bytes())
            }
            Self::Answer {
                call,
                outcome,
                traffic,
                ..
            } => {
                let bytes = outcome
                    .record
                    .as_ref()
                    .map_or(0, |record| value_bytes(&record.value));
                Label::new(Kind::Answer, *traffic, [call.0, outcome.version()]).with_payload(bytes)
            }
            Self::Elected(ballot) => Label::new(Kind::Elected, Traffic::Gossip, [ballot.n.into(), 0]),
            Self::AskIfLeader(question) => Label::new(Kind::AskIfLeader, Traffic::Gets, [question.call.0, 0]),
            Self::StillLeader(question) => Label::new(Kind::StillLeader, Traffic::Gets, [question.call.0, 0]),
            Self::Paxos(Paxos::BLE(heartbeat)) => label_of_heartbeat(&heartbeat.msg),
            Self::Paxos(Paxos::SequencePaxos(message)) => label_of_log(&message.msg),
        }
    }
}

fn label_of_heartbeat(message: &HeartbeatMsg) -> Label {
    let (kind, numbers) = match message {
        HeartbeatMsg::Request(request) => (Kind::HeartbeatRequest, [request.round.into(), 0]),
        HeartbeatMsg::Reply(reply) => (Kind::HeartbeatReply, [reply.round.into(), reply.leader.n.into()]),
    };
    Label::new(kind, Traffic::FailureDetection, numbers)
}

fn label_of_log(message: &PaxosMsg<Command>) -> Label {
    match message {
        PaxosMsg::PrepareReq(body) => Label::of_log(Kind::PrepareReq, body.n, 0, &[]),
        PaxosMsg::Prepare(body) => Label::of_log(Kind::Prepare, body.n, body.accepted_idx, &[]),
        PaxosMsg::Promise(body) => {
            let entries: &[Command] = body.log_sync.as_ref().map_or(&[], |sync| &sync.suffix);
            Label::of_log(Kind::Promise, body.n, body.accepted_idx, entries)
        }
        PaxosMsg::AcceptSync(body) => {
            Label::of_log(Kind::AcceptSync, body.n, body.decided_idx, &body.log_sync.suffix)
        }
        PaxosMsg::AcceptDecide(body) => {
            Label::of_log(Kind::AcceptDecide, body.n, body.decided_idx, &body.entries)
        }
        PaxosMsg::Accepted(body) => Label::of_log(Kind::Accepted, body.n, body.accepted_idx, &[]),
        PaxosMsg::NotAccepted(body) => Label::of_log(Kind::NotAccepted, body.n, 0, &[]),
        PaxosMsg::Decide(body) => Label::of_log(Kind::Decide, body.n, body.decided_idx, &[]),
        PaxosMsg::ProposalForward(entries) => {
            Label::of_log(Kind::ProposalForward, Ballot::default(), 0, entries)
        }
        PaxosMsg::Compaction(_) | PaxosMsg::AcceptStopSign(_) | PaxosMsg::ForwardStopSign(_) => {
            unreachable!("no group changes its members or compacts its log")
        }
    }
}

fn entry_bytes(entry: &Command) -> u64 {
    match entry {
        Command::Request(request) => HEADER_BYTES + request.value_bytes(),
        Command::Seal => HEADER_BYTES,
    }
}

impl Request {
    pub fn traffic(&self) -> Traffic {
        if self.put.is_some() {
            Traffic::Puts
        } else {
            Traffic::Gets
        }
    }

    fn value_bytes(&self) -> u64 {
        self.put.as_ref().map_or(0, |put| value_bytes(&put.value))
    }
}

fn value_bytes(value: &Value) -> u64 {
    if let Value::Data(bytes) = value {
        bytes.len() as u64
    } else {
        0
    }
}

impl Run<'_> {
    /// Sends a message. Delivery to the sender itself is immediate, and duplicates are ignored.
    pub(super) fn send(&mut self, (from, to): (NodeIndex, NodeIndex), group: usize, message: Message) {
        let Label {
            kind, traffic, bytes, ..
        } = message.label();

        let mut delay_ns = 0;
        if from != to {
            let identity = (kind as u8, Subject::number(group as u32));
            let arrivals = self
                .network
                .send_sized(self.now_ns, from, to, identity, kind.leg(), bytes);
            let Some(first_ns) = arrivals.min() else { return };
            delay_ns = first_ns;
        }

        if traffic != Traffic::Log {
            self.schedule_input(delay_ns, to, NodeInput::Peer { from, group, message });
        } else if self.node(to).is_running {
            self.log_messages_sent += 1;
            let number = self.log_messages_sent;
            self.node(to)
                .log_messages
                .entry((group, from))
                .or_default()
                .push_back((number, message));
            self.schedule_input(delay_ns, to, NodeInput::LogMessage { from, group, number });
        }
    }

    /// Delivers a log message. `omnipaxos` needs these in order, but the network can reorder them. So each
    /// one also carries the earlier ones still in flight, much as a Raft leader resends unacknowledged
    /// entries, and no message waits for another.
    pub(super) fn on_log_message(&mut self, from: NodeIndex, to: NodeIndex, group: usize, number: u64) {
        while let Some(waiting) = self.node(to).log_messages.get_mut(&(group, from))
            && let Some((earlier, message)) = waiting.pop_front_if(|(earlier, _)| *earlier <= number)
        {
            // An earlier message counts twice: it was sent on its own, and again as part of this one.
            if earlier < number {
                *self.meter.bytes.entry(Traffic::Log).or_default() += message.label().bytes;
            }
            self.on_message((from, to), group, message);
        }
    }
}
