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
use crate::util::node_index::NodeIndex;
use crate::world::event_queue::event_seeds::Subject;
use crate::world::network::Leg;

/// The assumed size of a message or entry, excluding its value. Messages are never actually encoded.
const HEADER_BYTES: u64 = 64;

pub type Paxos = omnipaxos::messages::Message<Command>;

#[derive(Debug)]
pub enum Message {
    Paxos(Paxos),
    Forward {
        call: CallId,
        request: Rc<Request>,
    },
    Answer {
        call: CallId,
        outcome: Outcome,
        ballot: Ballot,
        traffic: Traffic,
    },
    /// A new leader's announcement to the routers outside its group.
    Elected(Ballot),
    AskIfLeader(Question),
    /// The follower has not promised a higher ballot.
    StillLeader(Question),
}

/// The part of a message that the network and the digest see.
pub struct Label {
    pub kind: u8,
    leg: Leg,
    pub traffic: Traffic,
    pub bytes: u64,
    /// Values that distinguish messages of one kind, such as a ballot and a log index.
    pub numbers: [u64; 2],
}

impl Message {
    pub fn label(&self) -> Label {
        let label = |kind, traffic, bytes, numbers| Label {
            kind,
            leg: Leg::Other,
            traffic,
            bytes: HEADER_BYTES + bytes,
            numbers,
        };
        match self {
            Self::Forward { call, request } => {
                label(1, request.traffic(), request.value_bytes(), [call.0, 0])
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
                label(2, *traffic, bytes, [call.0, outcome.version()])
            }
            Self::Elected(ballot) => label(3, Traffic::Gossip, 0, [ballot.n.into(), 0]),
            Self::AskIfLeader(question) => Label {
                leg: Leg::Read,
                ..label(6, Traffic::Gets, 0, [question.call.0, 0])
            },
            Self::StillLeader(question) => Label {
                leg: Leg::Response,
                ..label(7, Traffic::Gets, 0, [question.call.0, 0])
            },
            Self::Paxos(Paxos::BLE(heartbeat)) => match &heartbeat.msg {
                HeartbeatMsg::Request(request) => {
                    label(4, Traffic::FailureDetection, 0, [request.round.into(), 0])
                }
                HeartbeatMsg::Reply(reply) => label(
                    5,
                    Traffic::FailureDetection,
                    0,
                    [reply.round.into(), reply.leader.n.into()],
                ),
            },
            Self::Paxos(Paxos::SequencePaxos(message)) => label_of_log(&message.msg),
        }
    }
}

fn label_of_log(message: &PaxosMsg<Command>) -> Label {
    let (kind, leg, ballot, index, entries): (_, _, _, _, &[Command]) = match message {
        PaxosMsg::PrepareReq(body) => (10, Leg::Other, body.n, 0, &[]),
        PaxosMsg::Prepare(body) => (11, Leg::Other, body.n, body.accepted_idx, &[]),
        PaxosMsg::Promise(body) => (
            12,
            Leg::Other,
            body.n,
            body.accepted_idx,
            body.log_sync.as_ref().map_or(&[], |sync| &sync.suffix),
        ),
        PaxosMsg::AcceptSync(body) => (13, Leg::Write, body.n, body.decided_idx, &body.log_sync.suffix),
        PaxosMsg::AcceptDecide(body) => (14, Leg::Write, body.n, body.decided_idx, &body.entries),
        PaxosMsg::Accepted(body) => (15, Leg::Ack, body.n, body.accepted_idx, &[]),
        PaxosMsg::NotAccepted(body) => (16, Leg::Other, body.n, 0, &[]),
        PaxosMsg::Decide(body) => (17, Leg::Other, body.n, body.decided_idx, &[]),
        PaxosMsg::ProposalForward(entries) => (18, Leg::Other, Ballot::default(), 0, entries),
        PaxosMsg::Compaction(_) | PaxosMsg::AcceptStopSign(_) | PaxosMsg::ForwardStopSign(_) => {
            unreachable!("no group changes its members or compacts its log")
        }
    };
    let size = |entry: &Command| match entry {
        Command::Request(request) => HEADER_BYTES + request.value_bytes(),
        Command::Seal => HEADER_BYTES,
    };
    let bytes = HEADER_BYTES + entries.iter().map(size).sum::<u64>();
    Label {
        kind,
        leg,
        traffic: Traffic::Log,
        bytes,
        numbers: [ballot.n.into(), index as u64],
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
            kind,
            leg,
            traffic,
            bytes,
            ..
        } = message.label();
        let now_ns = self.now_ns;
        let mut delay_ns = 0;
        if from != to {
            let identity = (kind, Subject::number(group as u32));
            let Some(first_ns) = self
                .network
                .send_sized(now_ns, from, to, identity, leg, bytes)
                .min()
            else {
                return;
            };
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
            if earlier < number {
                *self.meter.bytes.entry(Traffic::Log).or_default() += message.label().bytes;
            }
            self.on_message((from, to), group, message);
        }
    }
}
