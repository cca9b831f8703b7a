//! Summaries of what a node did, which can be read without re-executing its inputs. They contain no values.
//!
//! A summary is encoded as its kind, its duration in microseconds, its text, the three names of its key, and
//! a list of versions. Every request pays for this, so a successful one is encoded without allocating.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::id::{CallId, NodeId, StoreId};
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::Instant;
use cartwheel_core::version::{Actor, Dot, Value, Version};
use cartwheel_core::{ClientError, ClientOp, ClientReply, Event, Input, Key, Output, Update};
use cartwheel_wire::DecodeError;
use foldhash::HashMap;
use prost::encoding::{decode_varint, encode_varint};

use crate::repeated_values::take;

/// What a [`Summary`] describes. The first four are client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub enum SummaryKind {
    Get = 0,
    Put = 1,
    Delete = 2,
    Update = 3,
    /// A write to the node's own store.
    Store = 4,
    /// The removal of a record from the node's own store.
    Drop = 5,
    Event = 6,
}

/// An answered request, a completed change to the store, or an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    pub kind: SummaryKind,
    pub key: Option<Key>,
    pub took: Duration,
    /// The description of an event, or why an operation failed. Empty if it succeeded.
    pub text: String,
    /// The dot of each resulting version, and whether it is a tombstone.
    pub versions: Vec<(Dot, bool)>,
}

impl Summary {
    pub fn is_request(&self) -> bool {
        !matches!(
            self.kind,
            SummaryKind::Store | SummaryKind::Drop | SummaryKind::Event
        )
    }

    pub(crate) fn decode(bytes: &mut Bytes) -> Result<Self, DecodeError> {
        let got = decode_varint(bytes)?;
        let kind =
            SummaryKind::try_from(got as i32).or(Err(DecodeError::OutOfRange { field: "kind", got }))?;
        let took = Duration::from_micros(decode_varint(bytes)?);
        let text = String::from_utf8_lossy(&decode_string(bytes)?).into_owned();

        // A summary without a key has three empty names.
        let key = Key::typed(
            &decode_string(bytes)?,
            &decode_string(bytes)?,
            &decode_string(bytes)?,
        );
        let key = (!key.bucket_type().is_empty()).then_some(key);

        let mut versions = Vec::new();
        for _ in 0..decode_varint(bytes)? {
            let dot = decode_dot(bytes)?;
            let is_tombstone = decode_varint(bytes)? == 1;
            versions.push((dot, is_tombstone));
        }

        Ok(Self {
            kind,
            key,
            took,
            text,
            versions,
        })
    }
}

fn decode_string(bytes: &mut Bytes) -> Result<Bytes, DecodeError> {
    let length = decode_varint(bytes)?;
    take(bytes, length)
}

fn decode_dot(bytes: &mut Bytes) -> Result<Dot, DecodeError> {
    let actor = Actor {
        node: NodeId(decode_varint(bytes)?),
        store: StoreId(decode_varint(bytes)?),
        boot: decode_varint(bytes)?,
        sequence: decode_varint(bytes)?,
    };
    let counter = decode_varint(bytes)?;
    Ok(Dot { actor, counter })
}

/// Formats the summary without its key, as in `put in 1.2ms: [n1.1.0:7]`.
impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            kind,
            took,
            text,
            versions,
            ..
        } = self;
        let name = format!("{kind:?}").to_lowercase();
        let versions = versions
            .iter()
            .map(|(dot, is_tombstone)| format!("{}{dot}", if *is_tombstone { "tombstone " } else { "" }));

        match kind {
            SummaryKind::Event => f.write_str(text),
            _ if !text.is_empty() => write!(f, "{name} FAILED after {took:.1?}: {text}"),
            SummaryKind::Drop => f.write_str("drops its copy"),
            _ => write!(
                f,
                "{name} in {took:.1?}: [{}]",
                Vec::from_iter(versions).join(", ")
            ),
        }
    }
}

/// An operation in flight.
#[derive(Debug)]
struct Pending {
    kind: SummaryKind,
    key: Key,
    began: Instant,
}

impl Pending {
    fn new(kind: SummaryKind, key: &Key, began: Instant) -> Self {
        Self {
            kind,
            key: key.clone(),
            began,
        }
    }
}

/// Derives summaries from a node's inputs and outputs.
#[derive(Debug, Default)]
pub(crate) struct Summarizer {
    requests: HashMap<CallId, Pending>,
    updates: HashMap<Ticket, Pending>,
    /// Events spell out their peer's name, because the inputs that contain it may be gone.
    names: BTreeMap<NodeId, String>,
    /// The summaries that have not been recorded yet.
    pub encoded: Vec<u8>,
}

impl Summarizer {
    pub fn on_input(&mut self, now: Instant, input: &Input) {
        match input {
            Input::Client(request) => {
                let kind = match request.op {
                    ClientOp::Get(_) => SummaryKind::Get,
                    ClientOp::Put {
                        value: Value::Tombstone,
                        ..
                    } => SummaryKind::Delete,
                    ClientOp::Put { .. } | ClientOp::Touch(_) | ClientOp::Merge { .. } => SummaryKind::Put,
                    ClientOp::Update { .. } => SummaryKind::Update,
                };
                self.requests
                    .insert(request.call, Pending::new(kind, &request.key, now));
            }
            Input::Storage(StorageCompletion::Applied { ticket, result }) => {
                let Some(update) = self.updates.remove(ticket) else {
                    return;
                };
                match result {
                    Ok(Ok(change)) => self.add_success(now, &update, change.siblings.versions()),
                    // A refused update changes nothing.
                    Ok(Err(_)) => {}
                    Err(error) => self.add_failure(now, &update, &format!("{error:?}")),
                }
            }
            _ => {}
        }
    }

    pub fn on_output(&mut self, now: Instant, output: &Output) {
        match output {
            Output::Reply(ClientReply { call, result }) => {
                let Some(request) = self.requests.remove(call) else {
                    return;
                };
                match result {
                    Ok(answer) => self.add_success(now, &request, answer.siblings.versions()),
                    // The reason can quote an element of a set.
                    Err(ClientError::Refused(_)) => {
                        self.add_failure(now, &request, "refused by the data type");
                    }
                    Err(error) => self.add_failure(now, &request, &error.to_string()),
                }
            }
            Output::Storage(StorageRequest {
                ticket,
                op: StorageOp::Apply { key, update },
            }) => {
                let kind = match update {
                    Update::Confirm
                    | Update::CheckAge(_)
                    | Update::Stamp { .. }
                    | Update::AddHint { .. }
                    | Update::Redirect { .. }
                    | Update::DeleteHint { .. } => return,
                    Update::Drop { .. } => SummaryKind::Drop,
                    _ => SummaryKind::Store,
                };
                self.updates.insert(*ticket, Pending::new(kind, key, now));
            }
            Output::Contact { node, contact } => _ = self.names.insert(*node, contact.name.clone()),
            Output::Event(event) => self.on_event(event),
            _ => {}
        }
    }

    fn on_event(&mut self, event: &Event) {
        let name = |node: &NodeId| self.names.get(node).cloned().unwrap_or_else(|| node.to_string());
        let (key, text) = match event {
            Event::HintStored { key, home } => (Some(key), format!("stores a hint for {}", name(home))),
            Event::HintRefused { key, home } => {
                (Some(key), format!("has no room for a hint for {}", name(home)))
            }
            Event::HintDelivered { key, home } => {
                (Some(key), format!("has delivered a hint to {}", name(home)))
            }
            Event::ReadRepair { key, node } | Event::AntiEntropyRepair { key, peer: node } => {
                (Some(key), format!("starts a repair with {}", name(node)))
            }
            Event::RecordDamaged { key } => (Some(key), "finds its copy damaged".into()),
            Event::Suspected { node } => (None, format!("suspects {}", name(node))),
            Event::Alive { node } => (None, format!("hears from {} again", name(node))),
            Event::MemberChanged { node, status } => {
                (None, format!("learns the status of {}: {status}", name(node)))
            }
            Event::RingChanged { version, .. } => (None, format!("adopts ring {version}")),
            // The others follow from these summaries, or are in the node's log.
            _ => return,
        };

        self.add(SummaryKind::Event, key, Duration::ZERO, &text, &[]);
    }

    fn add_success(&mut self, now: Instant, op: &Pending, versions: &[Version]) {
        self.add(op.kind, Some(&op.key), now.since(op.began), "", versions);
    }

    fn add_failure(&mut self, now: Instant, op: &Pending, reason: &str) {
        self.add(op.kind, Some(&op.key), now.since(op.began), reason, &[]);
    }

    fn add(
        &mut self,
        kind: SummaryKind,
        key: Option<&Key>,
        took: Duration,
        text: &str,
        versions: &[Version],
    ) {
        let out = &mut self.encoded;
        out.push(kind as u8);
        encode_varint(took.as_micros() as u64, out);

        let strings = match key {
            Some(key) => [text.as_bytes(), key.bucket_type(), key.bucket(), key.key()],
            None => [text.as_bytes(), b"", b"", b""],
        };
        for string in strings {
            encode_varint(string.len() as u64, out);
            out.extend_from_slice(string);
        }

        encode_varint(versions.len() as u64, out);
        for version in versions {
            let Dot { actor, counter } = &version.dot;
            let is_tombstone = matches!(version.value, Value::Tombstone);
            for number in [
                actor.node.0,
                actor.store.0,
                actor.boot,
                actor.sequence,
                *counter,
                is_tombstone.into(),
            ] {
                encode_varint(number, out);
            }
        }
    }
}
