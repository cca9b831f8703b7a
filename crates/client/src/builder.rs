use std::sync::Arc;
use std::time::Duration;

use crate::client::{Client, ClientInner};
use crate::connection::Credentials;
use crate::error::Error;
use crate::node::Node;
use crate::tls::Tls;

/// These defaults hold only while another node is left to try.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub(crate) struct Limits {
    pub connections_max: usize,
    pub idle_timeout: Duration,
    pub connect_timeout: Option<Duration>,
    pub attempt_timeout: Option<Duration>,
    pub timeout: Duration,
    pub attempts: u32,
    pub backoff: Duration,
    pub allows_real_nodes: bool,
}

/// Creates a [`Client`]. The defaults of all settings suit most programs.
#[derive(Clone, Debug)]
#[must_use = "nothing is connected before `connect`"]
pub struct Builder {
    limits: Limits,
    tls: Option<Tls>,
    user: Option<(String, String)>,
    named_writes: bool,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            limits: Limits {
                connections_max: 64,
                idle_timeout: Duration::from_mins(1),
                connect_timeout: None,
                attempt_timeout: None,
                timeout: Duration::from_secs(30),
                attempts: 4,
                backoff: Duration::from_millis(50),
                allows_real_nodes: false,
            },
            tls: None,
            user: None,
            named_writes: true,
        }
    }
}

impl Builder {
    /// Lets the client reach its real nodes from a thread or a subprocess while `cartwheel-app` simulates an application. By default,
    /// such a request fails with [`Error::Setup`]. In a visit, the client is still simulated.
    pub fn allow_real_nodes(mut self) -> Self {
        self.limits.allows_real_nodes = true;
        self
    }

    /// Sets the maximum number of connections to each node. Further requests wait for a free connection. The default is 64.
    pub fn connections_max(mut self, connections: usize) -> Self {
        self.limits.connections_max = connections;
        self
    }

    /// Sets how long an unused connection stays open. The default is one minute.
    pub fn idle_timeout(mut self, timeout: Duration) -> Self {
        self.limits.idle_timeout = timeout;
        self
    }

    /// Sets the time limit for connecting to a node, including TLS and authentication. After that, the client tries another
    /// node. A node that has failed must also answer a ping in this time before it is used again. The default is 2 s, but
    /// holds only while another node is left to try.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.limits.connect_timeout = Some(timeout);
        self
    }

    /// Sets how long a node may be silent before the client sends the request again. Each byte that is sent or received restarts
    /// this time. The default is 10 s, but holds only while another node is left to try.
    pub fn attempt_timeout(mut self, timeout: Duration) -> Self {
        self.limits.attempt_timeout = Some(timeout);
        self
    }

    /// Sets the time limit for a call, including all its requests and attempts. The timeout of an individual request
    /// overrides it. The default is 30 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.limits.timeout = timeout;
        self
    }

    /// Sets how often a request is sent at most, including the first attempt. The minimum is 1. The default is 4.
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.limits.attempts = attempts;
        self
    }

    /// Sets the pause before a request is sent again. The pause doubles with each attempt, and a random part of up to one half
    /// is subtracted. There is no pause if another node can take the request at once. The default is 50 ms.
    pub fn backoff(mut self, pause: Duration) -> Self {
        self.limits.backoff = pause;
        self
    }

    /// Uses TLS (`STARTTLS`) to connect to the nodes. Nodes with TLS also authenticate users, so a [`user`](Self::user) is
    /// required too.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Sets the name and password of the user. The password is empty for a user that authenticates with a certificate.
    /// A user requires [`tls`](Self::tls).
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.user = Some((name.into(), password.into()));
        self
    }

    /// Sets whether the nodes remember the [`RequestId`](crate::RequestId)s of writes. Cartwheel's nodes do, and `true` is the
    /// default. Set it to `false` for Riak's nodes: the client then does not repeat an update of a counter, or a put whose key
    /// the node generates, once a node may have received it.
    pub fn named_writes(mut self, named: bool) -> Self {
        self.named_writes = named;
        self
    }

    /// Creates the client, and checks that one of `nodes` responds. Each node is given as `host:port`; the usual port is 8087.
    /// The client distributes its requests over all nodes, and uses the others if one fails.
    ///
    /// # Errors
    ///
    /// The function fails with [`Error::Setup`] if a setting is invalid, and otherwise like [`Client::ping`].
    pub async fn connect<N>(self, nodes: impl IntoIterator<Item = N>) -> Result<Client, Error>
    where
        N: Into<String>,
    {
        let client = self.build(nodes)?;
        client.ping().await?;
        Ok(client)
    }

    /// Creates the client without connecting: the first request opens a connection. Call this on a tokio runtime.
    ///
    /// # Errors
    ///
    /// The function fails with [`Error::Setup`] if a setting is invalid.
    pub fn build<N: Into<String>>(self, nodes: impl IntoIterator<Item = N>) -> Result<Client, Error> {
        let setup = |what: &str| Err(Error::Setup(what.to_owned()));
        let credentials = match (self.tls, self.user) {
            (None, None) => None,
            (Some(tls), Some((user, password))) => Some(Credentials { tls: tls.config()?, user, password }),
            (None, Some(_)) => return setup("user: passwords are not sent unencrypted; set tls too"),
            (Some(_), None) => return setup("tls: nodes with TLS require authentication; set user too"),
        };
        if self.limits.attempts == 0 || self.limits.connections_max == 0 {
            return setup("attempts and connections_max must be at least 1");
        }
        let limits = self.limits;
        let node = |address: N| Arc::new(Node::new(address.into(), credentials.clone(), &limits));
        let nodes: Vec<_> = nodes.into_iter().map(node).collect();
        if nodes.is_empty() {
            return setup("nodes: at least one is needed");
        }
        if let Some(node) = nodes.iter().find(|node| !node.address.contains(':')) {
            return Err(Error::Setup(format!("node {:?}: expected host:port", node.address)));
        }
        Ok(Client::new(ClientInner { nodes, limits, named_writes: self.named_writes, selections: 0.into() }))
    }
}
