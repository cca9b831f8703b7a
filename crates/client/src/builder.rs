use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::client::{Client, ClientInner};
use crate::connection::Credentials;
use crate::datatype::OpenUpdates;
use crate::error::Error;
use crate::name::Name;
use crate::tls::{CurrentTls, Tls};

/// The default connect timeout. It only applies while there is another node left to try.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings of a client. The setters of [`Builder`] document them.
#[derive(Clone, Debug)]
pub(crate) struct Limits {
    pub connections_max: usize,
    pub idle_timeout: Duration,
    pub connect_timeout: Option<Duration>,
    pub attempt_timeout: Option<Duration>,
    pub timeout: Option<Duration>,
    pub attempts: u32,
    pub backoff: Duration,
    pub allows_real_nodes: bool,
}

/// A builder for a [`Client`]. The defaults suit most programs.
#[derive(Clone)]
#[must_use = "a builder does nothing until `connect` or `build` is called"]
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
                timeout: None,
                attempts: cartwheel_core::retry::ATTEMPTS,
                backoff: Duration::from_millis(50),
                allows_real_nodes: false,
            },
            tls: None,
            user: None,
            named_writes: true,
        }
    }
}

/// Omits the password, because programs log their settings.
impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("limits", &self.limits)
            .field("tls", &self.tls)
            .field("user", &self.user.as_ref().map(|(name, _)| name))
            .field("named_writes", &self.named_writes)
            .finish()
    }
}

impl Builder {
    /// Allows the client to reach its real nodes from another thread or a subprocess while `cartwheel-app` is
    /// simulating an application. By default, such requests fail with [`Error::Setup`]. Within a visit, the
    /// client is always simulated.
    pub fn allow_real_nodes(mut self) -> Self {
        self.limits.allows_real_nodes = true;
        self
    }

    /// Sets the maximum number of connections to each node. Additional requests wait for a free connection.
    /// The default is 64.
    pub fn connections_max(mut self, connections: usize) -> Self {
        self.limits.connections_max = connections;
        self
    }

    /// Sets how long an unused connection stays open. The default is one minute.
    pub fn idle_timeout(mut self, timeout: Duration) -> Self {
        self.limits.idle_timeout = timeout;
        self
    }

    /// Sets the timeout for connecting to a node, including TLS and authentication, after which the client
    /// tries another node. A failed node must also answer a ping within this time before it is used again.
    /// The default is 2 s. It does not apply to the last node that is left, unless that is the first attempt.
    ///
    /// Looking up the node's name does not count, and may take two thirds of the time left for the call.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.limits.connect_timeout = Some(timeout);
        self
    }

    /// Sets how long a node may be silent before the client retries the request. Every byte sent or received
    /// resets the timer. The default is 10 s. It does not apply to the last node that is left, unless that is
    /// the first attempt.
    pub fn attempt_timeout(mut self, timeout: Duration) -> Self {
        self.limits.attempt_timeout = Some(timeout);
        self
    }

    /// Sets the timeout for a call, including all its requests and retries. Individual requests can override
    /// it. By default a call fails after 30 s, not counting the time in which its bytes are flowing.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.limits.timeout = Some(timeout);
        self
    }

    /// Sets the maximum number of attempts per request, including the first. Must be at least 1. The default
    /// is 4. A failure to connect does not count while some node has not been tried.
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.limits.attempts = attempts;
        self
    }

    /// Sets the delay before a retry. It doubles with each attempt, and is reduced by up to half at random.
    /// There is no delay if another node can take the request immediately. The default is 50 ms.
    pub fn backoff(mut self, pause: Duration) -> Self {
        self.limits.backoff = pause;
        self
    }

    /// Uses TLS (`STARTTLS`) to connect to the nodes. Nodes with TLS also authenticate users, so a
    /// [`user`](Self::user) is required too.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Sets the name and password of the user. The password is empty for a user that authenticates with a
    /// certificate. A user requires [`tls`](Self::tls).
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.user = Some((name.into(), password.into()));
        self
    }

    /// Sets whether the nodes deduplicate writes by their [`RequestId`](crate::RequestId). Cartwheel nodes
    /// do, so the default is `true`.
    ///
    /// Set it to `false` for Riak nodes. The client then does not retry a counter update, or a put with a
    /// generated key, once a node may have received it.
    pub fn named_writes(mut self, named: bool) -> Self {
        self.named_writes = named;
        self
    }

    /// Creates the client, and checks that one of `nodes` responds.
    ///
    /// Each node is given as `host:port`; the usual port is 8087. A name with several addresses is several nodes. The
    /// client spreads its requests over all nodes, and fails over to the others if one fails.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Setup`] if a setting is invalid. Otherwise fails like [`Client::ping`].
    pub async fn connect<N>(self, nodes: impl IntoIterator<Item = N>) -> Result<Client, Error>
    where
        N: Into<String>,
    {
        let client = self.build(nodes)?;
        client.ping().await?;
        Ok(client)
    }

    /// Creates the client without connecting: the first request opens a connection. Call this on a tokio
    /// runtime.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Setup`] if a setting is invalid.
    pub fn build<N: Into<String>>(self, nodes: impl IntoIterator<Item = N>) -> Result<Client, Error> {
        let setup = |what: &str| Err(Error::Setup(what.to_owned()));
        let credentials = match (self.tls, self.user) {
            (None, None) => None,
            (Some(tls), Some((user, password))) => Some(Credentials {
                tls: Arc::new(CurrentTls::new(tls)?),
                user,
                password,
            }),
            (None, Some(_)) => return setup("user: passwords are not sent unencrypted; set tls too"),
            (Some(_), None) => return setup("tls: nodes with TLS require authentication; set user too"),
        };
        if self.limits.attempts == 0 || self.limits.connections_max == 0 {
            return setup("attempts and connections_max must be at least 1");
        }

        let limits = self.limits;
        let names: Vec<_> = nodes
            .into_iter()
            .map(|address| Name::new(address.into(), credentials.clone(), &limits))
            .collect();
        if names.is_empty() {
            return setup("nodes: at least one is needed");
        }
        if let Some(node) = names.iter().find(|node| !node.address.contains(':')) {
            return setup(&format!("node {:?}: expected host:port", node.address));
        }

        Ok(Client::new(ClientInner {
            names,
            limits,
            named_writes: self.named_writes,
            selections: 0.into(),
            open_updates: OpenUpdates::default(),
        }))
    }
}
