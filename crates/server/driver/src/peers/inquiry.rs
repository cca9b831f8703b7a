//! Inquiries, by which one node asks another for its clock, its status, its record of a key, or its part
//! of a `top`.
//!
//! Each inquiry uses a separate connection to the peer port, with the usual TLS and handshake. The caller
//! sends one [`Question`] and gets one [`Reply`]. The core is not involved, so an inquiry can neither repair
//! a key nor make a peer look alive.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_wire::{DecodeError, EncodeError};
use prost::Message;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use crate::peers::clocks::Measurement;
use crate::peers::dial::{self, Connection};
use crate::peers::frame::{self, FrameError};
use crate::peers::handshake::{Credentials, HandshakeError, Intent};
use crate::peers::outgoing::Peer;
use cartwheel_runtime as runtime;

/// How long a node may take before it is considered unresponsive.
const INQUIRY_TIMEOUT: Duration = Duration::from_secs(3);
/// Large enough for the longest key.
const QUESTION_BYTES_MAX: usize = 64 << 10;
pub const REPLY_BYTES_MAX: usize = 64 << 20;

/// The request of an inquiry. Every reply includes the clock. A question with no field set asks for the
/// settings that must be the same on all nodes.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Question {
    #[prost(bool, tag = "1")]
    pub wants_summary: bool,
    /// The key whose record the caller wants.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub key: Option<Bytes>,
    /// Whether the caller is about to stop. This only changes how the callee logs its absence.
    #[prost(bool, tag = "3")]
    pub is_stopping: bool,
    /// Whether the caller is about to change the membership.
    #[prost(bool, tag = "4")]
    pub wants_standing: bool,
    /// Whether the caller is about to assign the partitions of a `top`.
    #[prost(bool, tag = "5")]
    pub wants_readiness: bool,
    #[prost(message, optional, tag = "6")]
    pub top: Option<TopQuestion>,
}

/// A request to read `partitions` and to count client requests, both for `seconds`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TopQuestion {
    #[prost(uint32, tag = "1")]
    pub seconds: u32,
    #[prost(uint32, repeated, tag = "2")]
    pub partitions: Vec<u32>,
}

impl TopQuestion {
    pub fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}

impl Question {
    pub fn summary() -> Self {
        Self {
            wants_summary: true,
            ..Self::default()
        }
    }

    pub fn standing() -> Self {
        Self {
            wants_standing: true,
            ..Self::default()
        }
    }

    pub fn record(key: &Key) -> Self {
        Self {
            key: Some(cartwheel_wire::encode_key(key)),
            ..Self::default()
        }
    }

    pub fn top_readiness() -> Self {
        Self {
            wants_readiness: true,
            ..Self::default()
        }
    }

    pub fn top(top: TopQuestion) -> Self {
        Self {
            top: Some(top),
            ..Self::default()
        }
    }

    /// Waits for `reply`, but only as long as this question may take.
    pub async fn in_time<T>(
        &self,
        reply: impl Future<Output = Result<T, InquiryError>>,
    ) -> Result<T, InquiryError> {
        let limit = self.time_limit();
        timeout(limit, reply)
            .await
            .unwrap_or(Err(InquiryError::TimedOut(limit)))
    }

    fn time_limit(&self) -> Duration {
        INQUIRY_TIMEOUT + self.top.as_ref().map_or(Duration::ZERO, TopQuestion::duration)
    }
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Reply {
    /// When the reply was sent, in microseconds since the Unix epoch.
    #[prost(uint64, tag = "1")]
    clock_us: u64,
    #[prost(bytes = "bytes", tag = "2")]
    content: Bytes,
    #[prost(string, optional, tag = "3")]
    error: Option<String>,
}

/// Why an inquiry has no usable result. Reports show the message next to the node that was asked.
#[derive(Debug, thiserror::Error)]
pub enum InquiryError {
    #[error("its address is not known")]
    UnknownAddress,
    #[error("it is no longer a member")]
    NotAMember,
    #[error("no answer within {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error(transparent)]
    Connection(#[from] HandshakeError),
    #[error("{0}")]
    Remote(String),
    #[error("it is stopping")]
    Stopping,
    #[error("it does not know the requesting node")]
    UnknownCaller,
    #[error("its record fails the checksum")]
    CorruptRecord,
    #[error("its store cannot be read")]
    UnreadableStore,
    #[error("its values have {bytes} bytes; at most {REPLY_BYTES_MAX} can be compared")]
    TooLarge { bytes: u64 },
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(transparent)]
    Encode(#[from] EncodeError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

/// The content of a reply, or why there is none. The content is JSON or an encoded record, and is
/// empty if the node has no record.
pub type Content = Result<Bytes, InquiryError>;

/// A function that answers a question about this node.
pub type Responder = Arc<dyn Fn(Question) -> Pin<Box<dyn Future<Output = Content> + Send>> + Send + Sync>;

/// The nodes that the cluster knows, and the links to its active members.
#[derive(Debug)]
pub struct Directory {
    pub me: NodeId,
    pub names: BTreeMap<NodeId, String>,
    /// There is no link to this node itself, or to a member whose address is unknown.
    pub members: Vec<(NodeId, Option<Arc<Peer>>)>,
    pub joining: Vec<(NodeId, Option<Arc<Peer>>)>,
    pub unreachable: Vec<NodeId>,
    pub credentials: Arc<Credentials>,
}

impl Directory {
    pub fn name(&self, node: NodeId) -> String {
        self.names.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// Sends `question` to another member.
    pub async fn ask(&self, node: NodeId, question: &Question) -> Content {
        let member = self.members.iter().find(|(member, _)| *member == node);
        let peer = member.and_then(|(_, peer)| peer.as_deref());
        let (content, _) = ask(
            peer.ok_or(InquiryError::UnknownAddress)?,
            &self.credentials,
            question,
        )
        .await?;
        Ok(content)
    }
}

/// Sends `question` to `peer`, and returns the content of its reply with a measurement of its clock.
pub async fn ask(
    peer: &Peer,
    credentials: &Credentials,
    question: &Question,
) -> Result<(Bytes, Measurement), InquiryError> {
    let exchanged = async { Ok(exchange(peer, credentials, question).await?) };
    let (reply, clock) = question.in_time(exchanged).await?;
    match reply.error {
        Some(message) => Err(InquiryError::Remote(message)),
        None => Ok((reply.content, clock)),
    }
}

async fn exchange(
    peer: &Peer,
    credentials: &Credentials,
    question: &Question,
) -> Result<(Reply, Measurement), HandshakeError> {
    let (mut reader, mut writer) = dial::connect(peer, credentials, Intent::Inquiry)
        .await?
        .connection;
    reader.payload_max = REPLY_BYTES_MAX + QUESTION_BYTES_MAX;

    // The measurement starts after the handshake, whose round trips would add to its error.
    let asked_us = runtime::unix_micros();
    let asked_at = tokio::time::Instant::now();
    send(&mut writer, question).await?;
    let reply = Reply::decode(reader.next().await?.ok_or(HandshakeError::Closed)?)?;

    let clock = Measurement {
        asked_at,
        asked_us,
        answered_us: reply.clock_us,
    };
    Ok((reply, clock))
}

/// Reads a caller's question, and replies with the result of `respond`, unless the caller has given up by then.
pub async fn answer<F: Future<Output = Content>>(
    (mut reader, mut writer): Connection,
    respond: impl FnOnce(Question) -> F,
) -> Result<(), HandshakeError> {
    reader.payload_max = QUESTION_BYTES_MAX;
    let began = tokio::time::Instant::now();
    let Ok(frame) = timeout(INQUIRY_TIMEOUT, reader.next()).await else {
        return Ok(());
    };
    let question = Question::decode(frame?.ok_or(HandshakeError::Closed)?)?;

    // madsim has no `timeout_at`.
    let time_left = question.time_limit().saturating_sub(began.elapsed());
    let replied = async { reply(&mut writer, respond(question).await).await };
    timeout(time_left, replied).await.unwrap_or(Ok(()))
}

async fn reply(writer: &mut (impl AsyncWrite + Unpin), content: Content) -> Result<(), HandshakeError> {
    let (content, error) = match content {
        Ok(content) => (content, None),
        Err(error) => (Bytes::new(), Some(error.to_string())),
    };
    let reply = Reply {
        clock_us: runtime::unix_micros(),
        content,
        error,
    };
    Ok(send(writer, &reply).await?)
}

async fn send(writer: &mut (impl AsyncWrite + Unpin), message: &impl Message) -> Result<(), FrameError> {
    let mut out = BytesMut::new();
    frame::put(&mut out, message);
    writer.write_all(&out).await?;
    Ok(writer.flush().await?)
}
