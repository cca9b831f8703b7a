//! In-process test clients for both protocols, which appear to connect over TLS. The test itself has to
//! answer any request that reaches the node.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{RpbAuthReq, RpbErrorResp};
use cartwheel_riak::pb::{Request, code};
use cartwheel_store::{Identity, Store, StoreHandle};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{Semaphore, mpsc, watch};

use super::gate::{Gate, Origin};
use super::policy::{Grantee, Method, Policy, Source, User};
use crate::clients::admission::ResponseMemory;
use crate::clients::api::{BodyLimits, ClientApi};
use crate::clients::audit::BulkActions;
use crate::clients::connection::ClientConnection;
use crate::http::serve_connection;
use crate::metrics::Metrics;
use crate::server::{ClientCall, NodeRequest};
use crate::telemetry::rejections::Rejections;
use cartwheel_driver::peers::common_settings::CommonSettings;
use cartwheel_runtime::connection_limiter::{ConnectionLimiter, ConnectionPermit};
use cartwheel_runtime::socket::SocketView;
use cartwheel_runtime::stop::StopSignal;
use cartwheel_tls::{Certificates, Proof, Transport};

/// The size of the buffer between client and node. Large enough for all test messages, so that neither side
/// blocks.
const PIPE_BYTES: usize = 1 << 20;

/// The node's side of both protocols.
pub(crate) struct Node {
    pub api: Arc<ClientApi>,
    /// The requests that the API passes to the node. They fail if the test closes the channel.
    pub client_calls: mpsc::Receiver<ClientCall>,
    pub node_requests: mpsc::Receiver<NodeRequest>,
    _store: StoreHandle,
    _dir: tempfile::TempDir,
}

/// The authorization outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The client has the permission. The request itself may have failed.
    Served,
    /// The client has to authenticate first.
    Unauthenticated,
    Denied,
}

fn reloader() -> crate::Reloader {
    let [http, peer] = [1, 2].map(|port| std::net::SocketAddr::from(([127, 0, 0, 1], port)));
    let members = vec![crate::Member::new("n1".into(), peer)];
    let mut file = crate::ConfigFile::new("shop".into(), "n1".into(), http, peer, members);
    file.n = 1;
    crate::Settings::new(file).expect("valid").reloader
}

impl Node {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let identity = Identity {
            cluster: "shop".to_owned(),
            node: "n1".to_owned(),
        };
        let opened = Store::open(&dir.path().join("data"), &identity).expect("a new store");
        let store = opened.start(8, |_| {}).expect("threads");
        let (client_calls, client_call_receiver) = mpsc::channel(1);
        let (node_requests, node_request_receiver) = mpsc::channel(16);
        let api = Arc::new(ClientApi {
            bulk_actions: BulkActions::default(),
            client_calls,
            node_requests,
            inspector: store.inspector(),
            disk_threads: Arc::new(Semaphore::new(1)),
            damaged_files: Arc::default(),
            inspecting: Arc::new(Semaphore::new(1)),
            defaults: crate::server::current_defaults::CurrentDefaults::new(3),
            node: "n1".to_owned(),
            bodies: BodyLimits::new(1 << 20, 1 << 20, Duration::from_secs(10)),
            metrics: Metrics::new(None),
            health: crate::health::Health::default(),
            settings: CommonSettings::default(),
            surveys: Semaphore::new(1),
            overview: crate::admin::status_page::shared::SharedOverview::default(),
            top: Semaphore::new(1),
            data: dir.path().join("data"),
            backups: dir.path().join("backups"),
            flight_values: crate::config::FlightValues::None,
            reloader: reloader(),
            ping_follows_health: false,
            gate: Arc::new(Gate::open(None).expect("no file")),
            web_origins: Vec::new(),
            rejections: Arc::new(Rejections::default()),
            certificates: Certificates::default(),
            header_bytes_max: 64 << 10,
            header_timeout: Duration::from_secs(10),
        });
        Self {
            api,
            client_calls: client_call_receiver,
            node_requests: node_request_receiver,
            _store: store,
            _dir: dir,
        }
    }

    pub fn set_policy(&self, policy: &Policy) {
        self.api.gate.shared.replace(policy.clone());
    }

    pub async fn http(&self, head: &str, user: Option<&str>) -> String {
        http(&self.api, head, user).await
    }

    pub async fn http_with(&self, head: &str, body: &str) -> String {
        exchange(&self.api, head, None, body).await
    }

    pub async fn post(&self, path: &str, user: Option<&str>, body: &str) -> String {
        exchange(&self.api, &format!("POST {path} HTTP/1.1"), user, body).await
    }

    pub async fn pb(&self, user: Option<&str>) -> PbClient {
        let (client, node) = tokio::io::duplex(PIPE_BYTES);
        let api = Arc::clone(&self.api);
        cartwheel_runtime::tasks::spawn_for_test(async move {
            let (_stop, client) = connection(&api, ConnectionLimiter::new(1, 1).acquire().await);
            crate::pb::serve(Box::new(node), client, &Transport::default()).await;
        });
        let mut client = PbClient {
            stream: client,
            read: BytesMut::new(),
        };
        if let Some(user) = user {
            let (user, password) = user.split_once(':').expect("a password");
            let [user, password] = [user, password].map(|text| Bytes::copy_from_slice(text.as_bytes()));
            client
                .send(code::AUTH_REQ, &RpbAuthReq { user, password }.encode_to_vec())
                .await;
        }
        client
    }
}

pub(super) async fn http(api: &Arc<ClientApi>, head: &str, user: Option<&str>) -> String {
    exchange(api, head, user, "{}").await
}

async fn exchange(api: &Arc<ClientApi>, head: &str, user: Option<&str>, body: &str) -> String {
    let (mut client, node) = tokio::io::duplex(PIPE_BYTES);
    let (stop, connection) = connection(api, ConnectionLimiter::new(1, 1).acquire().await);
    let server = cartwheel_runtime::tasks::spawn_for_test(serve_connection(Box::new(node), connection));
    let credentials = user.map(|user| format!("authorization: Basic {}\r\n", STANDARD.encode(user)));
    let credentials = credentials.unwrap_or_default();
    let request = format!(
        "{head}\r\nhost: 127.0.0.1:8098\r\nconnection: close\r\n\
                 content-type: application/json\r\n{credentials}content-length: {}\r\n\r\n{body}",
        body.len()
    );
    client
        .write_all(request.as_bytes())
        .await
        .expect("the write succeeds");
    let mut answer = Vec::new();
    client.read_to_end(&mut answer).await.expect("an answer");
    drop(client);
    server.await.expect("no panic");
    drop(stop);
    String::from_utf8_lossy(&answer).into_owned()
}

/// Creates a connection from a client that uses TLS without a certificate. It ends when the sender is
/// dropped.
pub fn connection(api: &Arc<ClientApi>, permit: ConnectionPermit) -> (watch::Sender<bool>, ClientConnection) {
    let from = ([127, 0, 0, 1], 1).into();
    let origin = Origin {
        address: [127, 0, 0, 1].into(),
        proof: Proof::NoCertificate,
    };
    let (stop_sender, stop) = StopSignal::channel();
    let client = ClientConnection {
        memory: ResponseMemory::new(&api.bodies.budget),
        api: Arc::clone(api),
        from,
        origin,
        socket: SocketView::default(),
        permit: Arc::new(permit),
        stop,
        watch: Arc::default(),
    };
    (stop_sender, client)
}

/// Returns a policy with security enabled and two users: `alice` needs no password, and `bob` has one that
/// nobody knows.
pub(super) fn users() -> Policy {
    let network = "127.0.0.0/8".parse().expect("a network");
    let source = |user: &str, method| Source {
        grantee: Grantee::Role(user.to_owned()),
        network,
        method,
    };
    let mut policy = Policy {
        enabled: Some(true),
        sources: vec![source("alice", Method::Trust), source("bob", Method::Password)],
        ..Policy::default()
    };
    // This hash is quick to check.
    let password = format!("$pbkdf2-sha256$i=1000${}${}", "A".repeat(22), "A".repeat(43));
    policy.users.insert("alice".to_owned(), User::default());
    let bob = User {
        password: Some(password.parse().expect("a hash")),
        ..User::default()
    };
    policy.users.insert("bob".to_owned(), bob);
    policy
}

pub struct PbClient {
    stream: DuplexStream,
    read: BytesMut,
}

impl PbClient {
    /// Sends a message, and returns the first message of the response.
    pub async fn send(&mut self, code: u8, body: &[u8]) -> Frame {
        let length = u32::try_from(body.len() + 1).expect("the length is within the limit");
        let message = [&length.to_be_bytes(), [code].as_slice(), body].concat();
        self.stream.write_all(&message).await.expect("the write succeeds");
        self.next().await.expect("an answer")
    }

    pub async fn next(&mut self) -> Option<Frame> {
        loop {
            if let Some(frame) = frame::take(&mut self.read, PIPE_BYTES).expect("a frame") {
                return Some(frame);
            }
            if self.stream.read_buf(&mut self.read).await.ok()? == 0 {
                return None;
            }
        }
    }
}

impl Outcome {
    pub fn over_http(answer: &str) -> Self {
        match answer.get(9..12) {
            Some("401") => Self::Unauthenticated,
            Some("403") if answer.contains("Permission denied: ") => Self::Denied,
            Some(_) => Self::Served,
            None => panic!("no answer"),
        }
    }

    pub fn over_pb(answer: &Frame) -> Self {
        if answer.code != code::ERROR_RESP {
            return Self::Served;
        }
        let error = RpbErrorResp::decode(answer.body.clone()).expect("an error");
        let text = String::from_utf8_lossy(&error.errmsg).into_owned();
        match text.as_str() {
            "Security is enabled, please authenticate first" => Self::Unauthenticated,
            text if text.starts_with("Permission denied: ") => Self::Denied,
            _ => Self::Served,
        }
    }
}

pub(super) fn is_request(code: u8) -> bool {
    let unknown = cartwheel_riak::pb::Refusal::UnknownCode(code);
    Request::read(Frame {
        code,
        body: Bytes::new(),
    }) != Err(unknown)
}
