//! The contents of messages, updates and events as typed fields. The rules in `cause` read them, and traces
//! export them as JSON.

mod json;

use std::fmt;
use std::sync::Arc;

use cartwheel_check::WriteId;
use cartwheel_core::id::{NodeId, OpId};
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::membership::PlanError;
use cartwheel_core::message::{AntiEntropyMessage, ForwardMessage, Message, ReplicaError, ReplicaMessage};
use cartwheel_core::replica::UpdateError;
use cartwheel_core::ring::Partition;
use cartwheel_core::version::{Dot, Siblings};
use cartwheel_core::{AdminOp, Answer, Change, ClientError, ClientRequest, Event, Input, Output, Update};
use strum::IntoStaticStr;

use crate::report::Traffic;
use crate::scenario::faults::Fault;
use crate::workload::Truth;
use crate::world::network::message_role::{Role, classify};

pub(crate) type Fields = Vec<Field>;

#[derive(Clone, Debug)]
pub(crate) enum Field {
    /// The write that a request or an update makes.
    Write(WriteId),
    /// The writes of the versions in a state.
    Writes(Vec<WriteId>),
    /// The dots of the versions in a state.
    Dots(Vec<Dot>),
    /// The dot assigned to a put.
    Dot(Box<Dot>),
    /// The nodes that formed a quorum.
    By(Vec<NodeId>),
    Error(Box<Error>),
    /// The operation ID, shared by a request and its reply.
    Op(OpId),
    Purpose(Traffic),
    Bytes(u64),
    /// The request allows no fallbacks.
    Strict,
    /// The options of a request that differ from the defaults, such as `r = 1 and pr = 2`.
    Options(Box<str>),
    /// The request has its own timeout.
    OwnTimeout,
    Fence(u64),
    /// The home for which the receiver of a write must store a hint.
    HintFor(NodeId),
    NewHints(Vec<NodeId>),
    Partition(Partition),
    Count(usize),
    Update(UpdateKind),
    Boot(u64),
    Event(Box<Event>),
    Fault(Box<Fault>),
    /// The partitions that a listing requests from a node.
    Listed(Arc<[Partition]>),
    /// An operator's request.
    Command(Box<AdminOp>),
    /// Why a node refused an operator's request.
    Refusal(Box<PlanError>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum UpdateKind {
    Coordinate,
    Stamp,
    Merge,
    StoreHint,
    RedirectHint,
    Expire,
    Confirm,
    Drop,
    DeleteHint,
    Mend,
}

/// The error in a response, a reply or an update. Displayed as its name, such as `quorum_unmet`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Error {
    Client(ClientError),
    Replica(ReplicaError),
    Update(UpdateError),
}

impl Error {
    pub fn is_overload(&self) -> bool {
        matches!(
            self,
            Self::Client(ClientError::Overloaded { .. }) | Self::Replica(ReplicaError::Overloaded)
        )
    }

    pub fn is_of_storage(&self) -> bool {
        matches!(
            self,
            Self::Client(ClientError::StorageFailed) | Self::Replica(ReplicaError::Storage(_))
        )
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Client(error) => json::variant(error),
            Self::Replica(error) => json::variant(error),
            Self::Update(error) => json::variant(error),
        })
    }
}

impl From<Error> for Field {
    fn from(error: Error) -> Self {
        Self::Error(Box::new(error))
    }
}

pub(crate) fn message(message: &Message, truth: &Truth) -> Fields {
    let mut fields = match message {
        Message::Replica(ReplicaMessage::ReadReply { result: Ok(held), .. }) => state(held, truth),
        Message::Replica(
            ReplicaMessage::ReadReply {
                result: Err(error), ..
            }
            | ReplicaMessage::WriteReply {
                result: Err(error), ..
            },
        ) => vec![Error::Replica(*error).into()],
        Message::Replica(ReplicaMessage::Write {
            siblings,
            hint_home,
            fence,
            ..
        }) => {
            let mut fields = state(siblings, truth);
            fields.push(Field::Fence(*fence));
            if let Some(home) = hint_home {
                fields.push(Field::HintFor(*home));
            }
            fields
        }
        Message::Forward(
            ForwardMessage::Request { request, value, .. } | ForwardMessage::Offer { request, value, .. },
        ) => {
            let write = truth.of_request(truth.own_request_of(*request, value));
            Fields::from_iter(write.map(Field::Write))
        }
        Message::Forward(ForwardMessage::Declined { error, .. }) => vec![Error::Client(error.clone()).into()],
        Message::Forward(ForwardMessage::Reply { result, .. }) => response(result, truth),
        Message::AntiEntropy(AntiEntropyMessage::Compare { partition, nodes, .. }) => {
            vec![Field::Partition(*partition), Field::Count(nodes.len())]
        }
        Message::AntiEntropy(AntiEntropyMessage::Differ { nodes, .. }) => vec![Field::Count(nodes.len())],
        Message::AntiEntropy(AntiEntropyMessage::Keys {
            partition, leaves, ..
        }) => {
            vec![Field::Partition(*partition), Field::Count(leaves.len())]
        }
        Message::Listing(ListingMessage::Ask { scan, .. }) => {
            vec![Field::Listed(Arc::clone(&scan.partitions))]
        }
        _ => Fields::new(),
    };

    if let Role::Request(op, _) | Role::PartialReply(op) | Role::FinalReply(op) = classify(message).1 {
        fields.push(Field::Op(op));
    }
    fields
}

pub(crate) fn request(request: &ClientRequest, truth: &Truth) -> Fields {
    Fields::from_iter(truth.of_request(request.request).map(Field::Write))
}

pub(crate) fn response(result: &Result<Answer, ClientError>, truth: &Truth) -> Fields {
    match result {
        Ok(answer) => {
            let mut fields = state(&answer.siblings, truth);
            fields.push(Field::By(answer.by.clone()));
            if let Some(dot) = answer.dot {
                fields.push(Field::Dot(Box::new(dot)));
            }
            fields
        }
        Err(error) => vec![Error::Client(error.clone()).into()],
    }
}

pub(crate) fn update(update: &Update, result: &Result<Change, UpdateError>, truth: &Truth) -> Fields {
    let kind = match update {
        Update::Coordinate { .. } => UpdateKind::Coordinate,
        Update::Stamp { .. } => UpdateKind::Stamp,
        Update::Merge { .. } => UpdateKind::Merge,
        Update::AddHint { .. } => UpdateKind::StoreHint,
        Update::Redirect { .. } => UpdateKind::RedirectHint,
        Update::Expire { .. } => UpdateKind::Expire,
        Update::Confirm | Update::CheckAge(_) => UpdateKind::Confirm,
        Update::Drop { .. } => UpdateKind::Drop,
        Update::DeleteHint { .. } => UpdateKind::DeleteHint,
        Update::Rebuild { .. } => UpdateKind::Mend,
    };

    let mut fields = vec![Field::Update(kind)];
    if let Some(write) = update.write()
        && let Some(id) = truth.of_request(write.request)
    {
        fields.push(Field::Write(id));
    }

    match result {
        Ok(change) => {
            fields.extend(state(&change.siblings, truth));
            if let Some(dot) = change.dot {
                fields.push(Field::Dot(Box::new(dot)));
            }
            if !change.new_hints.is_empty() {
                fields.push(Field::NewHints(change.new_hints.to_vec()));
            }
        }
        Err(error) => fields.push(Error::Update(error.clone()).into()),
    }
    fields
}

pub(crate) fn input(input: &Input) -> Fields {
    match input {
        Input::Admin(request) => vec![Field::Command(Box::new(request.op.clone()))],
        _ => Fields::new(),
    }
}

pub(crate) fn output(output: &Output) -> Fields {
    match output {
        Output::Event(event) => vec![Field::Event(Box::new(event.clone()))],
        Output::AdminReply(reply) => match &reply.result {
            Ok(_) => Fields::new(),
            Err(error) => vec![Field::Refusal(Box::new(error.clone()))],
        },
        _ => Fields::new(),
    }
}

fn state(state: &Siblings, truth: &Truth) -> Fields {
    let dots = state.versions().iter().map(|version| version.dot);
    vec![
        Field::Writes(truth.of_siblings(state).collect()),
        Field::Dots(dots.collect()),
    ]
}
