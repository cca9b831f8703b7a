//! The client, and the requests that do not belong to a bucket.

use std::fmt;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::Frame;
use cartwheel_riak::pb::message::{CodedMessage, RpbGetServerInfoResp};
use parking_lot::Mutex;

use crate::bucket::{Bucket, BucketType};
use crate::builder::{Builder, Limits};
use crate::call::Call;
use crate::datatype::OpenUpdates;
use crate::deadline::Deadline;
use crate::error::Error;
use crate::name::{Name, nodes_of};
use crate::node::Lease;
use crate::request_id::RequestId;
use crate::{escapes, simulation};

const IDLE_CHECK_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// A pool of connections to the nodes of one cluster. Cloning it is cheap, because all clones share the
/// connections.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = cartwheel_client::testing::TestCluster::start(1).await?;
/// # let address = cluster.addresses()[0].to_string();
/// use std::time::Duration;
///
/// let client = cartwheel_client::Client::builder()
///     .timeout(Duration::from_secs(30))
///     .connect([address])
///     .await?;
/// client.ping().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<ClientInner>,
    /// Set on the clone that a multi-request call uses, so that its requests share a deadline.
    deadline: Option<Arc<Mutex<Deadline>>>,
}

/// The state that all clones of a [`Client`] share.
pub(crate) struct ClientInner {
    pub names: Vec<Arc<Name>>,
    pub limits: Limits,
    /// Whether the nodes deduplicate writes by their ID.
    pub named_writes: bool,
    /// Incremented on each selection, so that equally loaded nodes take turns.
    pub selections: AtomicUsize,
    pub open_updates: OpenUpdates,
}

/// A node's name and version.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerInfo {
    /// The name of the node that responded, which can be any of the client's nodes.
    pub node: String,
    /// The Riak release whose protocol the node implements.
    pub version: String,
}

impl Client {
    /// Creates a client with the default settings. See [`Builder::connect`].
    ///
    /// # Errors
    ///
    /// Fails if no node responds.
    pub async fn connect<N: Into<String>>(nodes: impl IntoIterator<Item = N>) -> Result<Self, Error> {
        Builder::default().connect(nodes).await
    }

    /// Returns a builder, for changing limits or configuring TLS and a user.
    pub fn builder() -> Builder {
        Builder::default()
    }

    pub(crate) fn new(inner: ClientInner) -> Self {
        let inner = Arc::new(inner);
        if tokio::runtime::Handle::try_current().is_ok() && !simulation::is_running() {
            tokio::spawn(close_idle(Arc::downgrade(&inner)));
        }
        Self {
            inner,
            deadline: None,
        }
    }

    /// Returns a handle for a bucket of the type `default`.
    pub fn bucket(&self, name: impl Into<Bytes>) -> Bucket {
        Bucket::new(self.clone(), None, name.into())
    }

    /// Returns a handle for a bucket type. This sends no request, so it does not check that the type exists.
    pub fn bucket_type(&self, name: impl Into<Bytes>) -> BucketType {
        BucketType {
            client: self.clone(),
            name: name.into(),
        }
    }

    /// Checks that at least one node responds. Other nodes may still be down.
    ///
    /// # Errors
    ///
    /// Fails if no node responds.
    pub async fn ping(&self) -> Result<(), Error> {
        self.request_ack(&Call::without_body(code::PING_REQ), code::PING_RESP)
            .await
    }

    /// Returns a client that only uses node `index`, and never retries.
    #[cfg(feature = "testing")]
    pub(crate) fn with_single_node(&self, index: usize) -> Self {
        let ClientInner {
            names,
            limits,
            named_writes,
            ..
        } = &*self.inner;
        let names = vec![Arc::clone(&names[index])];
        let limits = Limits {
            attempts: 1,
            ..limits.clone()
        };

        Self {
            inner: Arc::new(ClientInner {
                names,
                limits,
                named_writes: *named_writes,
                selections: 0.into(),
                open_updates: OpenUpdates::default(),
            }),
            deadline: None,
        }
    }

    /// Asks any one of the nodes for its name and version.
    ///
    /// # Errors
    ///
    /// Fails if no node responds.
    pub async fn server_info(&self) -> Result<ServerInfo, Error> {
        let response: RpbGetServerInfoResp = self
            .request(&Call::without_body(code::GET_SERVER_INFO_REQ))
            .await?;
        let text = |bytes: Option<Bytes>| String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
        Ok(ServerInfo {
            node: text(response.node),
            version: text(response.server_version),
        })
    }

    /// Returns the number of open but unused connections to each node, in the order in which the nodes were
    /// given.
    pub fn idle_connections(&self) -> Vec<usize> {
        let idle = |name| {
            nodes_of(std::slice::from_ref(name))
                .iter()
                .map(|node| node.idle())
                .sum()
        };
        self.inner.names.iter().map(idle).collect()
    }

    /// Returns a client whose requests share a deadline: `timeout` from now, or the default timeout.
    pub(crate) fn within(&self, timeout: Option<Duration>) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            deadline: self
                .deadline
                .clone()
                .or_else(|| Some(Arc::new(self.deadline(timeout).into()))),
        }
    }

    pub(crate) fn deadline(&self, timeout: Option<Duration>) -> Deadline {
        match &self.deadline {
            Some(shared) => *shared.lock(),
            None => Deadline::of_call(timeout.or(self.inner.limits.timeout)),
        }
    }

    /// Sends a request with retries, to the simulated nodes if this thread runs a simulation. Returns what
    /// `read` made of the first frame, and the connection, on which more frames may follow.
    pub(crate) async fn call<T>(
        &self,
        call: &Call,
        read: impl Fn(Frame) -> Result<T, String>,
    ) -> Result<(T, Lease), Error> {
        if !simulation::is_running() && !self.inner.limits.allows_real_nodes {
            escapes::check()?;
        }

        let stand_in = simulation::stand_in(&self.inner);
        let inner = stand_in.as_ref().unwrap_or(&self.inner);
        let mut deadline = self.deadline(call.timeout);
        let result = inner.call(call, &mut deadline, read).await;
        if let Some(shared) = &self.deadline {
            *shared.lock() = deadline;
        }
        if let Err(error) = &result {
            simulation::note_error(error);
        }
        result
    }

    /// Sends a request whose response is a single frame.
    pub(crate) async fn request_with<T>(
        &self,
        call: &Call,
        read: impl Fn(Frame) -> Result<T, String>,
    ) -> Result<T, Error> {
        let (response, lease) = self.call(call, read).await?;
        lease.release();
        Ok(response)
    }

    pub(crate) async fn request<A: CodedMessage + Default>(&self, call: &Call) -> Result<A, Error> {
        self.request_with(call, decode).await
    }

    /// Sends a request whose response has no content, only the message code `expected`.
    pub(crate) async fn request_ack(&self, call: &Call, expected: u8) -> Result<(), Error> {
        self.request_with(call, |frame| expect_code(&frame, expected))
            .await
    }

    /// Returns the encoded ID for a write, or `None` if the nodes do not use IDs.
    pub(crate) fn write_id(&self, id: Option<RequestId>) -> Option<Bytes> {
        self.inner
            .named_writes
            .then(|| id.unwrap_or_else(RequestId::random).to_field())
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes: Vec<_> = self.inner.names.iter().map(|name| &name.address).collect();
        f.debug_struct("Client")
            .field("nodes", &nodes)
            .finish_non_exhaustive()
    }
}

pub(crate) fn decode<A: CodedMessage + Default>(frame: Frame) -> Result<A, String> {
    expect_code(&frame, A::CODE)?;
    A::decode(frame.body).map_err(|error| error.to_string())
}

fn expect_code(&Frame { code, .. }: &Frame, expected: u8) -> Result<(), String> {
    if code == expected {
        Ok(())
    } else {
        Err(format!("expected message {expected}, but got {code}"))
    }
}

/// Returns the key of a write. If the request had none, the response must contain the generated key.
pub(crate) fn written_key(asked: Option<&Bytes>, generated: Option<&Bytes>) -> Result<Bytes, String> {
    asked
        .or(generated)
        .cloned()
        .ok_or_else(|| "the generated key is missing".to_owned())
}

/// Closes connections that have been idle for too long, until the client is dropped.
async fn close_idle(client: Weak<ClientInner>) {
    while let Some(inner) = client.upgrade() {
        let pause = inner.limits.idle_timeout / 2;
        for node in nodes_of(&inner.names) {
            node.close_idle();
        }

        // Do not keep the client alive while sleeping.
        drop(inner);
        tokio::time::sleep(pause.max(IDLE_CHECK_INTERVAL_MIN)).await;
    }
}
