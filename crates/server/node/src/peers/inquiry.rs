//! Inquiries, by which one node asks another for its clock, its status, or its record of a key.
//!
//! Each inquiry uses a separate connection to the peer port, with the usual TLS and handshake. The caller
//! sends one [`Question`] and gets one [`Reply`]. The core is not involved, so an inquiry can neither repair
//! a key nor make a peer look alive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::storage::StorageError;
use cartwheel_wire::{DecodeError, EncodeError};
use prost::Message;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use crate::admin::cluster::AdminError;
use crate::clients::api::ClientApi;
use crate::peers::clocks::Measurement;
use crate::peers::dial::{self, Connection};
use crate::peers::frame::{self, FrameError};
use crate::peers::handshake::{Credentials, HandshakeError, Intent};
use crate::peers::outgoing::Peer;
use crate::runtime::{self, JoinSet};

/// How long a node may take before it is considered unresponsive.
pub(crate) const INQUIRY_TIMEOUT: Duration = Duration::from_secs(3);
/// Large enough for the longest key.
const QUESTION_BYTES_MAX: usize = 64 << 10;
const REPLY_BYTES_MAX: usize = 64 << 20;
/// The maximum number of concurrent requests that fan out to all members. Any more have to wait.
pub(crate) const SURVEYS_MAX: usize = 4;

/// The request of an inquiry. Every reply includes the clock. The default question asks for the settings
/// that must agree, which earlier releases leave out.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Question {
    #[prost(bool, tag = "1")]
    wants_summary: bool,
    /// The key whose record the caller wants.
    #[prost(bytes = "bytes", optional, tag = "2")]
    key: Option<Bytes>,
}

impl Question {
    pub fn summary() -> Self {
        Self {
            wants_summary: true,
            key: None,
        }
    }

    pub fn record(key: &Key) -> Self {
        Self {
            wants_summary: false,
            key: Some(cartwheel_wire::encode_key(key)),
        }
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
pub(crate) enum InquiryError {
    #[error("its address is not known")]
    UnknownAddress,
    #[error("it is no longer a member")]
    NotAMember,
    #[error("no answer within {} s", INQUIRY_TIMEOUT.as_secs())]
    TimedOut,
    #[error(transparent)]
    Connection(#[from] HandshakeError),
    /// The message that the other node replied with.
    #[error("{0}")]
    Remote(String),
    #[error("it is stopping")]
    Stopping,
    #[error("it does not know the requesting node")]
    UnknownCaller,
    #[error("{}", .0.message)]
    Status(AdminError),
    #[error("its release does not report health")]
    NoHealth,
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
pub(crate) type Content = Result<Bytes, InquiryError>;

/// The nodes that the cluster knows, and the links to its active members.
#[derive(Debug)]
pub(crate) struct Directory {
    pub me: NodeId,
    pub names: BTreeMap<NodeId, String>,
    /// There is no link to this node itself, or to a member whose address is unknown.
    pub members: Vec<(NodeId, Option<Arc<Peer>>)>,
    pub joining: Vec<(NodeId, Option<Arc<Peer>>)>,
    pub credentials: Arc<Credentials>,
}

impl Directory {
    pub fn name(&self, node: NodeId) -> String {
        self.names.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }
}

/// Sends `question` to `peer`, and returns the content of its reply with a measurement of its clock.
pub(crate) async fn ask(
    peer: &Peer,
    credentials: &Credentials,
    question: &Question,
) -> Result<(Bytes, Measurement), InquiryError> {
    let (reply, clock) = timeout(INQUIRY_TIMEOUT, exchange(peer, credentials, question))
        .await
        .map_err(|_| InquiryError::TimedOut)??;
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
    let ((mut reader, mut writer), _) = dial::connect(peer, credentials, Intent::Inquiry).await?;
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

/// Reads a caller's question, and replies with the result of `respond`.
pub(crate) async fn answer<F: Future<Output = Content>>(
    (mut reader, mut writer): Connection,
    respond: impl FnOnce(Question) -> F,
) -> Result<(), HandshakeError> {
    reader.payload_max = QUESTION_BYTES_MAX;
    let question = Question::decode(reader.next().await?.ok_or(HandshakeError::Closed)?)?;

    let (content, error) = match respond(question).await {
        Ok(content) => (content, None),
        Err(error) => (Bytes::new(), Some(error.to_string())),
    };
    let reply = Reply {
        clock_us: runtime::unix_micros(),
        content,
        error,
    };
    Ok(send(&mut writer, &reply).await?)
}

async fn send(writer: &mut (impl AsyncWrite + Unpin), message: &impl Message) -> Result<(), FrameError> {
    let mut out = BytesMut::new();
    frame::put(&mut out, message);
    writer.write_all(&out).await?;
    Ok(writer.flush().await?)
}

impl ClientApi {
    /// Asks all active members concurrently, including this node. The result has an entry for each.
    pub async fn survey(&self, directory: &Directory, question: Question) -> BTreeMap<NodeId, Content> {
        let _permit = self.surveys.acquire().await;

        let mut contents = BTreeMap::new();
        let mut inquiries = JoinSet::new();
        for (node, peer) in directory.members.iter().cloned() {
            contents.insert(node, Err(InquiryError::UnknownAddress));
            let Some(peer) = peer else { continue };
            let credentials = Arc::clone(&directory.credentials);
            let question = question.clone();
            inquiries.spawn(async move { (node, ask(&peer, &credentials, &question).await) });
        }

        let own = timeout(INQUIRY_TIMEOUT, self.reply_to(question)).await;
        contents.insert(directory.me, own.unwrap_or(Err(InquiryError::TimedOut)));

        while let Some(joined) = inquiries.join_next().await {
            if let Ok((node, result)) = joined {
                contents.insert(node, result.map(|(content, _)| content));
            }
        }
        contents
    }

    pub async fn reply_to(&self, question: Question) -> Content {
        match question.key {
            Some(key) => self.own_record(&key).await,
            None if question.wants_summary => {
                let summary = self.summary().await.map_err(InquiryError::Status)?;
                Ok(summary.to_string().into())
            }
            None => Ok(serde_json::to_vec(&self.settings.with_security(&self.gate))?.into()),
        }
    }

    async fn own_record(&self, key: &[u8]) -> Content {
        let key = cartwheel_wire::decode_key(key)?;
        let inspector = self.inspector.clone();
        let record = match runtime::blocking(move || inspector.record(&key)).await {
            Ok(Ok(Some(record))) => record,
            Ok(Ok(None)) => return Ok(Bytes::new()),
            Ok(Err(StorageError::Corrupt)) => return Err(InquiryError::CorruptRecord),
            _ => return Err(InquiryError::UnreadableStore),
        };

        let bytes = record.siblings.value_bytes();
        if bytes > REPLY_BYTES_MAX as u64 {
            return Err(InquiryError::TooLarge { bytes });
        }
        Ok(cartwheel_wire::encode_record(&record)?.into())
    }
}
