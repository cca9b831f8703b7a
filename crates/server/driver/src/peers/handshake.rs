//! The peer handshake, which verifies both nodes' names, cluster and protocol version.
//!
//! The caller sends [`MAGIC`] and a [`Hello`] frame. The callee responds with [`MAGIC`] and an [`Answer`]
//! frame, and closes the connection if it rejects the caller. After a successful handshake, the connection
//! carries either the caller's [link](cartwheel_link) or an [inquiry](crate::peers::inquiry).

use std::io;

use bytes::BytesMut;
use cartwheel_core::id::{ClusterId, NodeId, StoreId};
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::membership::{BootConflict, BootId, Callee};
use cartwheel_link::VERSION;
use cartwheel_wire::limits::NAME_BYTES_MAX;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use crate::peers::callers::CallerTable;
use crate::peers::frame::{self, FrameError, FrameReader};
use crate::peers::namesakes::Namesakes;
use crate::peers::saved_cluster::SavedCluster;
use cartwheel_runtime::connection_limiter::EVICTED;
use cartwheel_tls::{PeerTrust, Proof, TlsError, Transport, Withdrawal, Withdrawals, is_hang_up};

const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// The first bytes of the protocol. HTTP and other protocols never start with them.
const MAGIC: [u8; 8] = *b"\x89cwheel\n";
/// The possible first bytes of a TLS connection: a handshake record, or an alert because the other side
/// expected one.
const TLS_RECORDS: [u8; 2] = [0x16, 0x15];
/// The size limit of each handshake frame, which applies before the caller is authenticated.
pub const HELLO_BYTES_MAX: usize = 4096;

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Hello {
    #[prost(uint32, tag = "1")]
    version_min: u32,
    #[prost(uint32, tag = "2")]
    version_max: u32,
    #[prost(string, tag = "3")]
    cluster: String,
    #[prost(string, tag = "4")]
    node: String,
    #[prost(string, tag = "5")]
    callee: String,
    /// The caller's view of the cluster's immutable settings.
    #[prost(string, tag = "6")]
    shape: String,
    /// The caller's addresses, which the callee needs in order to reply to a joining node.
    #[prost(string, tag = "7")]
    address: String,
    /// `store` and `nonce` make up the boot ID.
    #[prost(fixed64, optional, tag = "8")]
    store: Option<u64>,
    #[prost(fixed64, optional, tag = "9")]
    nonce: Option<u64>,
    /// The identity of the caller's cluster, once it is settled.
    #[prost(fixed64, optional, tag = "10")]
    cluster_id: Option<u64>,
    #[prost(bool, tag = "11")]
    is_inquiry: bool,
    /// The caller's release. Those that are [too old](TooOld) state none.
    #[prost(string, optional, tag = "12")]
    release: Option<String>,
}

/// Why a node is connecting to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    Messages,
    Inquiry,
}

impl Hello {
    fn boot(&self) -> Option<BootId> {
        let (store, nonce) = self.store.zip(self.nonce)?;
        Some(BootId {
            store: StoreId(store),
            nonce,
        })
    }

    fn check_release(&self) -> Result<(), Rejection> {
        if self.release.is_none() {
            return Err(Rejection::TooOld(TooOld(self.node.clone())));
        }
        if !(self.version_min..=self.version_max).contains(&VERSION) {
            return Err(Rejection::Version {
                min: self.version_min,
                max: self.version_max,
            });
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub name: String,
    /// The addresses that the caller advertised, as text.
    pub address: String,
    /// `None` for an inquiry.
    pub boot: Option<BootId>,
    pub release: Option<String>,
    pub intent: Intent,
    pub callee: Callee,
    pub trust: PeerTrust,
}

/// The callee's response: either the negotiated version or a refusal.
#[derive(Clone, PartialEq, Eq, Message)]
struct Answer {
    #[prost(uint32, optional, tag = "1")]
    version: Option<u32>,
    #[prost(string, tag = "2")]
    refusal: String,
    /// The boot ID of another process that the callee has already accepted under the caller's name.
    #[prost(message, optional, tag = "3")]
    occupied: Option<ActiveBoot>,
    /// The callee's release. Those that are [too old](TooOld) state none, and use the tag 4.
    #[prost(string, optional, tag = "5")]
    release: Option<String>,
}

impl Answer {
    fn refusing(rejection: &Rejection, conflict: Option<BootConflict>) -> Self {
        Self {
            refusal: rejection.to_string(),
            occupied: conflict.map(ActiveBoot::from),
            ..Self::default()
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct ActiveBoot {
    #[prost(fixed64, tag = "1")]
    store: u64,
    #[prost(fixed64, tag = "2")]
    nonce: u64,
    #[prost(bool, tag = "3")]
    is_proven: bool,
}

impl From<BootConflict> for ActiveBoot {
    fn from(BootConflict { by, is_proven }: BootConflict) -> Self {
        Self {
            store: by.store.0,
            nonce: by.nonce,
            is_proven,
        }
    }
}

impl ActiveBoot {
    fn conflict(self) -> BootConflict {
        BootConflict {
            by: BootId {
                store: StoreId(self.store),
                nonce: self.nonce,
            },
            is_proven: self.is_proven,
        }
    }
}

/// The reason why the named node is refused.
#[derive(Debug, thiserror::Error)]
#[error("{0} is too old: it runs a release before 0.2.0, and must be upgraded through 0.2.0")]
pub struct TooOld(String);

#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// No TCP connection was established.
    #[error(transparent)]
    Connect(io::Error),
    #[error("the other side has closed the connection")]
    Closed,
    #[error("speaks another protocol")]
    OtherProtocol,
    #[error("speaks TLS; there is no [tls] in this node's configuration")]
    SpeaksTls,
    #[error("TLS: {0}")]
    Tls(TlsError),
    #[error(transparent)]
    Withdrawn(Withdrawal),
    #[error("handshake cannot be decoded: {0}")]
    Decode(#[from] prost::DecodeError),
    #[error("handshake timed out")]
    TimedOut,
    #[error("{EVICTED}")]
    Evicted,
    #[error("too many unknown nodes are connected; the limit is {max}")]
    TooManyUnknown { max: usize },
    #[error("refused: {0}")]
    Refused(Rejection),
    /// This node has already accepted another process under the caller's name.
    #[error("refused: {rejection}")]
    CallerNameInUse { node: NodeId, rejection: Rejection },
    #[error("refused by the other side: {0}")]
    RefusedByPeer(String),
    /// The callee has already accepted another process under this node's name.
    #[error("refused by the other side: {text}")]
    OwnNameInUse { occupied: BootConflict, text: String },
    /// This node closed the connection deliberately, to open a new one or because the peer has left the
    /// cluster.
    #[error("closed: the peer was silent, changed its address, or left the cluster")]
    Abandoned,
    #[error("closed: its certificate is no longer trusted")]
    NoLongerTrusted,
    #[error("closed: the peer is not acknowledging messages")]
    Stalled,
    #[error("speaks peer protocol version {0}, which was not offered")]
    Version(u32),
    #[error(transparent)]
    TooOld(TooOld),
}

/// Why this node rejects a caller. The message is sent to the caller, so it appears in both logs.
#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    #[error("cluster {theirs:?} called cluster {ours:?}")]
    OtherCluster { theirs: String, ours: String },
    #[error(
        "two clusters are called {name:?}: a node of the one with identity {theirs} called one of {ours}"
    )]
    OtherIdentity {
        name: String,
        theirs: ClusterId,
        ours: ClusterId,
    },
    #[error("node {callee:?} was called here, but this is {node:?}")]
    WrongCallee { callee: String, node: String },
    #[error("a node that calls itself {caller:?} called {node:?}")]
    InvalidName { caller: String, node: String },
    #[error("the caller has no certificate for {caller:?}, but claims to be {caller:?}")]
    UnprovenName { caller: String },
    #[error(transparent)]
    Withdrawn(#[from] Withdrawal),
    #[error(
        "another process runs as {caller:?} and is connected here; a copy of its data must not run beside it"
    )]
    NameInUse { caller: String },
    #[error("a node with {theirs} called one with {ours}")]
    OtherShape { theirs: String, ours: String },
    #[error("peer protocol {min}..={max} does not include {VERSION}")]
    Version { min: u32, max: u32 },
    #[error(transparent)]
    TooOld(TooOld),
}

impl HandshakeError {
    /// Returns whether the other side has closed the connection without saying anything wrong, as a probe does.
    pub fn is_hang_up(&self) -> bool {
        match self {
            Self::Closed | Self::Frame(FrameError::Truncated) => true,
            Self::Frame(FrameError::Io(error)) => is_hang_up(error),
            Self::Tls(error) => error.is_hang_up(),
            _ => false,
        }
    }

    pub fn is_refused_connection(&self) -> bool {
        matches!(self, Self::Connect(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

/// This node's identity in handshakes. The handshake does not require the caller to be a member, because a
/// joining node has to make contact before it can become one.
#[derive(Debug, Default)]
pub struct Credentials {
    pub cluster: String,
    pub node: String,
    /// The cluster's immutable settings, as text. Nodes whose settings differ reject each other, because they
    /// would look for keys in the wrong places.
    pub shape: String,
    pub address: String,
    pub boot: Option<BootId>,
    pub saved_cluster: SavedCluster,
    pub callers: CallerTable,
    pub namesakes: Namesakes,
    pub tls: Transport,
    pub withdrawals: Withdrawals,
}

impl Credentials {
    /// Creates minimal credentials for tests and fuzzers.
    pub fn plain(cluster: &str, node: &str) -> Self {
        Self {
            cluster: cluster.to_owned(),
            node: node.to_owned(),
            ..Self::default()
        }
    }

    /// Performs the caller's side of the handshake with the node named `callee`.
    pub async fn call(
        &self,
        callee: &str,
        intent: Intent,
        reader: &mut FrameReader<impl AsyncRead + Unpin>,
        writer: &mut (impl AsyncWrite + Unpin),
    ) -> Result<(), HandshakeError> {
        let hello = Hello {
            // An old callee then answers with its version, and not with a refusal that names no remedy.
            version_min: 1,
            version_max: VERSION,
            cluster: self.cluster.clone(),
            node: self.node.clone(),
            callee: callee.to_owned(),
            shape: self.shape.clone(),
            address: self.address.clone(),
            store: self.boot.map(|own| own.store.0),
            nonce: self.boot.map(|own| own.nonce),
            cluster_id: self.saved_cluster.id().map(|id| id.0),
            is_inquiry: intent == Intent::Inquiry,
            release: Some(RELEASE.to_owned()),
        };
        send(writer, &hello).await?;

        let answer: Answer = receive(reader).await?;
        match (answer.version, answer.occupied) {
            (Some(_), _) if answer.release.is_none() => Err(HandshakeError::TooOld(TooOld(hello.callee))),
            (Some(VERSION), _) => Ok(()),
            (Some(version), _) => Err(HandshakeError::Version(version)),
            (None, Some(active)) => Err(HandshakeError::OwnNameInUse {
                occupied: active.conflict(),
                text: answer.refusal,
            }),
            (None, None) => Err(HandshakeError::RefusedByPeer(answer.refusal)),
        }
    }

    /// Performs the callee's side of the handshake. `proof` is what TLS has established about the caller.
    pub async fn answer(
        &self,
        proof: &Proof,
        reader: &mut FrameReader<impl AsyncRead + Unpin>,
        writer: &mut (impl AsyncWrite + Unpin),
    ) -> Result<Caller, HandshakeError> {
        let hello: Hello = receive(reader).await?;
        let (callee, trust) = match self.admit(&hello, proof) {
            Ok(admitted) => admitted,
            Err(rejection) => {
                send(writer, &Answer::refusing(&rejection, None)).await?;
                return Err(HandshakeError::Refused(rejection));
            }
        };

        // Reject the caller if another process has already been accepted under the same name. An inquiry
        // must not affect which process is accepted.
        let node = NodeId::from_name(&hello.node);
        let boot = if hello.is_inquiry { None } else { hello.boot() };
        if let Some(boot) = boot
            && let Err(conflict) = self.callers.admit(node, boot)
        {
            let rejection = Rejection::NameInUse { caller: hello.node };
            send(writer, &Answer::refusing(&rejection, Some(conflict))).await?;
            return Err(HandshakeError::CallerNameInUse { node, rejection });
        }

        let answer = Answer {
            version: Some(VERSION),
            release: Some(RELEASE.to_owned()),
            ..Answer::default()
        };
        send(writer, &answer).await?;

        let intent = if hello.is_inquiry {
            Intent::Inquiry
        } else {
            Intent::Messages
        };
        Ok(Caller {
            name: hello.node,
            address: hello.address,
            boot,
            release: hello.release,
            intent,
            callee,
            trust,
        })
    }

    /// Returns whether the caller has reached the generation it asked for, and how far it is trusted.
    fn admit(&self, hello: &Hello, proof: &Proof) -> Result<(Callee, PeerTrust), Rejection> {
        let Self {
            cluster, node, shape, ..
        } = self;
        if hello.cluster != *cluster {
            return Err(Rejection::OtherCluster {
                theirs: hello.cluster.clone(),
                ours: cluster.clone(),
            });
        }

        // A link may reach another generation of the node that it asked for, but an inquiry may not.
        let callee = match Callee::of(&hello.callee, node) {
            Some(callee) if callee == Callee::Intended || !hello.is_inquiry => callee,
            _ => {
                return Err(Rejection::WrongCallee {
                    callee: hello.callee.clone(),
                    node: node.clone(),
                });
            }
        };

        if hello.node == *node || hello.node.is_empty() || hello.node.len() > NAME_BYTES_MAX {
            return Err(Rejection::InvalidName {
                caller: hello.node.clone(),
                node: node.clone(),
            });
        }
        if !proof.proves_name(&hello.node) {
            return Err(Rejection::UnprovenName {
                caller: hello.node.clone(),
            });
        }

        if hello.shape != *shape {
            return Err(Rejection::OtherShape {
                theirs: hello.shape.clone(),
                ours: shape.clone(),
            });
        }
        self.check_cluster_id(hello)?;
        hello.check_release()?;
        Ok(match self.withdrawals.check_peer(proof, &hello.node)? {
            PeerTrust::Full => (callee, PeerTrust::Full),
            // A removed node may have the only copy of writes that it has acknowledged. The core takes those, and
            // nothing else.
            PeerTrust::Retired if self.withdrawals.status(&hello.node) == Some(MemberStatus::Removed) => {
                (callee, PeerTrust::Retired)
            }
            // Only gossip and pings reach another generation.
            PeerTrust::Retired => (Callee::OtherGeneration, PeerTrust::Retired),
        })
    }

    /// Rejects a node from a different cluster with the same name.
    ///
    /// This only happens when both sides are certain: each must know its cluster's settled identity, and the
    /// caller's store must never have been part of this cluster.
    fn check_cluster_id(&self, hello: &Hello) -> Result<(), Rejection> {
        let Some(ours) = self.saved_cluster.id() else {
            return Ok(());
        };
        let Some(theirs) = hello.cluster_id.map(ClusterId) else {
            return Ok(());
        };
        if ours == theirs || self.saved_cluster.knows_store(&hello.node, hello.boot()) {
            return Ok(());
        }
        self.namesakes.record(&hello.node);
        Err(Rejection::OtherIdentity {
            name: self.cluster.clone(),
            theirs,
            ours,
        })
    }
}

async fn send<W: AsyncWrite + Unpin>(writer: &mut W, message: &impl Message) -> Result<(), FrameError> {
    let mut out = BytesMut::from(&MAGIC[..]);
    frame::put(&mut out, message);
    writer.write_all(&out).await?;
    Ok(writer.flush().await?)
}

async fn receive<M: Message + Default>(
    reader: &mut FrameReader<impl AsyncRead + Unpin>,
) -> Result<M, HandshakeError> {
    let [first] = reader.raw().await?;
    if TLS_RECORDS.contains(&first) {
        return Err(HandshakeError::SpeaksTls);
    }
    if first != MAGIC[0] || reader.raw::<7>().await? != MAGIC[1..] {
        return Err(HandshakeError::OtherProtocol);
    }

    let payload = reader.next().await?.ok_or(HandshakeError::Closed)?;
    Ok(M::decode(payload)?)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use cartwheel_core::id::NodeId;
    use cartwheel_core::membership::{Cluster, LastBoot};
    use cartwheel_core::ring::Ring;

    const PLAIN: Proof = Proof::NoTls;

    fn credentials(cluster: &str, node: &str) -> Credentials {
        let shape = "64 partitions".to_owned();
        let address = format!("peer={node}");
        Credentials {
            shape,
            address,
            ..Credentials::plain(cluster, node)
        }
    }

    async fn handshake(
        caller: &Credentials,
        name: &str,
        callee: &Credentials,
    ) -> (Result<(), HandshakeError>, Result<Caller, HandshakeError>) {
        handshake_with(&PLAIN, caller, name, callee).await
    }

    async fn handshake_with(
        proof: &Proof,
        caller: &Credentials,
        name: &str,
        callee: &Credentials,
    ) -> (Result<(), HandshakeError>, Result<Caller, HandshakeError>) {
        let (here, there) = tokio::io::duplex(1024);
        let (here_in, mut here_out) = tokio::io::split(here);
        let (there_in, mut there_out) = tokio::io::split(there);
        let mut here_in = FrameReader::new(here_in, HELLO_BYTES_MAX);
        let mut there_in = FrameReader::new(there_in, HELLO_BYTES_MAX);
        tokio::join!(
            caller.call(name, Intent::Messages, &mut here_in, &mut here_out),
            callee.answer(proof, &mut there_in, &mut there_out)
        )
    }

    #[tokio::test]
    async fn the_callee_learns_the_name_address_and_boot_of_the_caller() {
        for boot in [
            None,
            Some(BootId {
                store: StoreId(7),
                nonce: 0,
            }),
        ] {
            let caller = Credentials {
                boot,
                ..credentials("shop", "n1")
            };
            let (here, there) = handshake(&caller, "n2", &credentials("shop", "n2")).await;
            let caller = Caller {
                trust: PeerTrust::Full,
                name: "n1".to_owned(),
                address: "peer=n1".to_owned(),
                boot,
                release: Some(RELEASE.to_owned()),
                intent: Intent::Messages,
                callee: Callee::Intended,
            };
            assert_eq!((here.ok(), there.ok()), (Some(()), Some(caller)));
        }
    }

    #[tokio::test]
    async fn a_peer_that_states_no_release_is_refused_as_caller_and_as_callee() {
        let n1 = credentials("shop", "n1");
        let why = TooOld("n2".to_owned()).to_string();

        let answer = Answer {
            version: Some(VERSION),
            ..Answer::default()
        };
        let mut bytes = Vec::new();
        send(&mut bytes, &answer).await.expect("written");
        let mut reader = FrameReader::new(&bytes[..], HELLO_BYTES_MAX);
        let called = n1
            .call("n2", Intent::Messages, &mut reader, &mut Vec::new())
            .await;
        assert_eq!(called.expect_err("refused").to_string(), why);

        let hello = Hello {
            version_min: 1,
            version_max: VERSION,
            cluster: "shop".to_owned(),
            node: "n2".to_owned(),
            callee: "n1".to_owned(),
            shape: n1.shape.clone(),
            ..Hello::default()
        };
        assert_eq!(n1.admit(&hello, &PLAIN).expect_err("refused").to_string(), why);
    }

    #[tokio::test]
    async fn both_sides_learn_the_reason_of_a_refusal() {
        let n2 = credentials("shop", "n2");
        let other_shape = Credentials {
            shape: "128 partitions".to_owned(),
            ..credentials("shop", "n1")
        };
        for (caller, name, why) in [
            (
                credentials("bank", "n1"),
                "n2",
                r#"cluster "bank" called cluster "shop""#,
            ),
            (
                credentials("shop", "n2"),
                "n2",
                r#"a node that calls itself "n2" called "n2""#,
            ),
            (
                credentials("shop", "n1"),
                "n3",
                r#"node "n3" was called here, but this is "n2""#,
            ),
            (
                other_shape,
                "n2",
                "a node with 128 partitions called one with 64 partitions",
            ),
        ] {
            let (here, there) = handshake(&caller, name, &n2).await;
            assert_eq!(
                here.expect_err(why).to_string(),
                format!("refused by the other side: {why}")
            );
            assert_eq!(there.expect_err(why).to_string(), format!("refused: {why}"));
        }
    }

    /// Returns the saved state of a cluster whose settled identity depends on `name`.
    fn settled_cluster(name: &str) -> SavedCluster {
        let n2 = NodeId::from_name("n2");
        let ring = Ring::new(&[n2], 8, 1).expect("a ring");
        let mut cluster = Cluster::founded(&[n2], ring, 1, &BTreeMap::new());
        cluster.members.update(n2, |member| {
            member.progress.seen = cluster.ring.version();
            member.boots.insert(StoreId(7), LastBoot::new(1, 1));
        });
        let again = cluster.clone();
        cluster.merge(&again);
        cluster.rename(name);
        SavedCluster::new(Some(Arc::new(cluster)))
    }

    #[tokio::test]
    async fn clusters_of_the_same_name_refuse_each_other_once_both_identities_are_settled() {
        let node = |name: &str, kept: &SavedCluster, store: u64| Credentials {
            saved_cluster: kept.clone(),
            boot: Some(BootId {
                store: StoreId(store),
                nonce: 1,
            }),
            ..credentials("shop", name)
        };
        let one = settled_cluster("one");
        let other = settled_cluster("other");
        let unsettled = SavedCluster::default();
        for (caller, callee) in [(&one, &one), (&one, &unsettled), (&unsettled, &one)] {
            let (here, there) = handshake(&node("n1", caller, 1), "n2", &node("n2", callee, 7)).await;
            assert!(here.is_ok() && there.is_ok(), "{there:?}");
        }
        let (here, there) = handshake(&node("n1", &one, 1), "n2", &node("n2", &other, 7)).await;
        assert!(here.is_err_and(|why| {
            why.to_string()
                .starts_with("refused by the other side: two clusters are called")
        }));
        assert!(there.is_err_and(|why| {
            why.to_string()
                .starts_with("refused: two clusters are called \"shop\"")
        }));
        // The caller used to be a member, with that store.
        let (_, there) = handshake(&node("n2", &one, 7), "n1", &node("n1", &other, 1)).await;
        assert!(there.is_ok(), "{there:?}");
    }

    #[tokio::test]
    async fn the_certificate_must_name_the_caller() {
        let n1 = credentials("shop", "n1");
        let n2 = credentials("shop", "n2");
        let certificate = |names: &[&str]| Proof::Certificate {
            key: String::new(),
            valid_from: 0,
            expires: i64::MAX,
            common_name: Some("n1".to_owned()),
            names: names.iter().copied().map(str::to_owned).collect(),
        };
        let (_, accepted) = handshake_with(&certificate(&["other", "n1"]), &n1, "n2", &n2).await;
        assert_eq!(accepted.expect("accepted").name, "n1");
        for proof in [
            Proof::NoCertificate,
            certificate(&[]),
            certificate(&["n11", "*", "N1"]),
        ] {
            let (here, there) = handshake_with(&proof, &n1, "n2", &n2).await;
            let why = r#"the caller has no certificate for "n1", but claims to be "n1""#;
            assert_eq!(
                here.expect_err(why).to_string(),
                format!("refused by the other side: {why}")
            );
            assert_eq!(there.expect_err(why).to_string(), format!("refused: {why}"));
        }
    }

    #[tokio::test]
    async fn a_tls_caller_gets_a_specific_error() {
        for alert_or_hello in [
            &[0x15, 3, 3, 0, 2, 2, 70][..],
            &[0x16, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3],
        ] {
            let mut reader = FrameReader::new(alert_or_hello, HELLO_BYTES_MAX);
            let result = credentials("shop", "n2")
                .answer(&PLAIN, &mut reader, &mut Vec::new())
                .await;
            assert!(matches!(result, Err(HandshakeError::SpeaksTls)), "{result:?}");
        }
    }

    #[tokio::test]
    async fn a_caller_with_another_protocol_gets_no_answer() {
        let mut reader = FrameReader::new(&b"GET / HTTP/1.1\r\n\r\n"[..], HELLO_BYTES_MAX);
        let mut sent = Vec::new();
        let result = credentials("shop", "n2")
            .answer(&PLAIN, &mut reader, &mut sent)
            .await;
        assert!(matches!(result, Err(HandshakeError::OtherProtocol)), "{result:?}");
        assert!(sent.is_empty());
    }
}
