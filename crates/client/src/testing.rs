//! An in-process cluster of real nodes, for tests. The nodes use loopback ports and temporary directories.
//!
//! ```
//! # async fn in_a_test() -> Result<(), Box<dyn std::error::Error>> {
//! use cartwheel_client::testing::TestCluster;
//!
//! let mut cluster = TestCluster::start(3).await?;
//! let carts = cluster.client().bucket("carts");
//! carts.put("alice", "milk").await?;
//! cluster.kill_node(1).await;
//! assert!(carts.get("alice").await?.is_found());
//! cluster.start_node(1).await?;
//! cluster.wipe().await?;
//! assert!(!carts.get("alice").await?.is_found());
//! # Ok(())
//! # }
//! # tokio::runtime::Runtime::new().unwrap().block_on(in_a_test()).unwrap();
//! ```
//!
//! Several clusters can run at the same time, in one process or on one machine: they share only memory and
//! the temporary directory. Each node has its own runtime, so its clock keeps running when a test pauses the
//! clock of the test's runtime. Starting a cluster raises the process's soft limit on open files, which a few
//! clusters would otherwise use up.

mod node;
mod types;

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::time::{Duration, Instant};

pub use cartwheel_node::ClientTls;
use cartwheel_node::{ConfigFile, Member};
use tempfile::TempDir;

use self::node::{StartFailure, TestNode};
use crate::client::Client;
use crate::error::Error;
use crate::props::Props;
use crate::quorum::Quorum;

const READY_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Starting is retried if another program takes one of the free ports first.
const START_ATTEMPTS_MAX: usize = 10;
/// Fewer than in a real cluster, because each partition slows down a node's startup.
const PARTITIONS: u32 = 16;

/// A failure to start, wipe or set up a [`TestCluster`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TestError {
    /// A node did not start.
    #[error("node {node}: {why}")]
    Node {
        /// The node's zero-based index.
        node: usize,
        /// The reason, which contains "cannot listen" if another program has taken one of the node's ports.
        why: String,
    },
    /// A local I/O error, for example because there are no free ports.
    #[error(transparent)]
    Machine(#[from] std::io::Error),
    /// The nodes are running, but do not respond correctly.
    #[error("not ready after {} s: {last}", READY_TIMEOUT.as_secs())]
    NotReady {
        /// The error of the last attempt before the timeout.
        last: Error,
    },
    /// No node is running, or the request to create or activate the type failed.
    #[error("bucket type: {0}")]
    BucketType(String),
    /// The client for the cluster could not be built from the given settings.
    #[error("{0}")]
    Config(String),
}

/// Hashes a password for the user file that is passed to [`TestClusterBuilder::security`].
pub fn hash_password(password: &str) -> String {
    cartwheel_node::hash_password(password).to_string()
}

/// A cluster of nodes in this process. Dropping it stops the nodes and deletes their data.
pub struct TestCluster {
    /// `None` for a node that is down.
    nodes: Vec<Option<TestNode>>,
    configs: Vec<ConfigFile>,
    dir: TempDir,
    /// Each call of [`TestCluster::wipe`] starts a new data directory.
    wipe_count: usize,
    client: Client,
}

/// A builder for a [`TestCluster`] with custom security or client settings.
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `start` is called"]
pub struct TestClusterBuilder {
    nodes: usize,
    client: crate::builder::Builder,
    security: Option<PathBuf>,
    client_tls: Option<ClientTls>,
}

impl TestClusterBuilder {
    /// Replaces the default settings of [`TestCluster::client`]. The cluster adds the addresses of its nodes.
    pub fn client(mut self, builder: crate::builder::Builder) -> Self {
        self.client = builder;
        self
    }

    /// Turns on authentication, with the users in the file `security` and the TLS settings in `client_tls`.
    /// The user of [`client`](Self::client) must be able to log in and needs permission to read.
    pub fn security(mut self, security: impl Into<PathBuf>, client_tls: ClientTls) -> Self {
        self.security = Some(security.into());
        self.client_tls = Some(client_tls);
        self
    }

    /// Starts the nodes, and waits until each of them can reach all primary replicas of a key.
    ///
    /// # Errors
    ///
    /// Returns [`TestError::Node`] if a node does not start, or [`TestError::NotReady`] if reads keep
    /// failing.
    pub async fn start(self) -> Result<TestCluster, TestError> {
        cartwheel_node::raise_open_file_limit();

        let mut attempt = 1;
        loop {
            let mut cluster = self.stopped_cluster()?;
            match cluster.launch_all().await {
                Ok(()) => {
                    cluster.wait_until_all_ready().await?;
                    return Ok(cluster);
                }
                Err((_, failure)) if failure.is_port_taken && attempt < START_ATTEMPTS_MAX => attempt += 1,
                Err((node, failure)) => return Err(failure.into_error(node)),
            }
        }
    }

    fn stopped_cluster(&self) -> Result<TestCluster, TestError> {
        let configs = self.configs()?;
        let addresses = configs
            .iter()
            .filter_map(|config| config.pb)
            .map(|pb| pb.to_string());
        let client = self
            .client
            .clone()
            .build(addresses)
            .map_err(|error| TestError::Config(error.to_string()))?;

        let nodes = configs.iter().map(|_| None).collect();
        Ok(TestCluster {
            nodes,
            configs,
            dir: TempDir::new()?,
            wipe_count: 0,
            client,
        })
    }

    /// Returns a configuration for each node, with ports that are free at the moment.
    fn configs(&self) -> Result<Vec<ConfigFile>, TestError> {
        let addresses = free_addresses(self.nodes)?;
        let members: Vec<_> = addresses
            .iter()
            .enumerate()
            .map(|(index, addresses)| Member::new(node_name(index), addresses.peer))
            .collect();
        let n = u8::try_from(self.nodes).unwrap_or(u8::MAX).min(3);

        let mut configs = Vec::new();
        for (index, Addresses { http, pb, peer }) in addresses.into_iter().enumerate() {
            configs.push(ConfigFile {
                n,
                partitions: PARTITIONS,
                founding_wait_ms: Some(0),
                pb: Some(pb),
                connections_max: 1_000,
                flight_bytes_max: Some(0),
                security: self.security.clone(),
                client_tls: self.client_tls.clone(),
                ..ConfigFile::new("test".to_owned(), node_name(index), http, peer, members.clone())
            });
        }
        Ok(configs)
    }
}

struct Addresses {
    http: SocketAddr,
    pb: SocketAddr,
    peer: SocketAddr,
}

fn free_addresses(nodes: usize) -> std::io::Result<Vec<Addresses>> {
    // The listeners stay open until all ports are known, so that no port is used twice.
    let mut listeners = Vec::new();
    let mut free_address = || -> std::io::Result<SocketAddr> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        listeners.push(listener);
        Ok(address)
    };

    let mut addresses = Vec::new();
    for _ in 0..nodes {
        addresses.push(Addresses {
            http: free_address()?,
            pb: free_address()?,
            peer: free_address()?,
        });
    }
    Ok(addresses)
}

fn node_name(index: usize) -> String {
    format!("n{}", index + 1)
}

impl TestCluster {
    /// Starts a cluster of `nodes` nodes, and waits until each of them can reach all primary replicas of a
    /// key. N is 3, or the number of nodes if that is lower.
    ///
    /// # Errors
    ///
    /// See [`TestClusterBuilder::start`].
    pub async fn start(nodes: usize) -> Result<Self, TestError> {
        Self::builder(nodes).start().await
    }

    /// Returns a builder, for a cluster that needs authentication or custom client settings.
    pub fn builder(nodes: usize) -> TestClusterBuilder {
        let client = crate::client::Client::builder();
        TestClusterBuilder {
            nodes,
            client,
            security: None,
            client_tls: None,
        }
    }

    /// Returns a client that knows the addresses of all nodes, including those that are down.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Returns the protocol-buffers addresses of all nodes, including those that are down.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.configs.iter().filter_map(|config| config.pb).collect()
    }

    /// Returns the HTTP addresses of all nodes, including those that are down.
    pub fn http_addresses(&self) -> Vec<SocketAddr> {
        self.configs.iter().map(|config| config.http).collect()
    }

    /// Stops node `index` cleanly: it finishes the requests in flight and closes its store. Does nothing if
    /// the node is down.
    pub async fn stop_node(&mut self, index: usize) {
        if let Some(node) = self.nodes[index].take() {
            node.stop().await;
        }
    }

    /// Stops node `index` abruptly, as if its process had crashed. Writes that it acknowledged are on its
    /// disk. Does nothing if the node is down.
    pub async fn kill_node(&mut self, index: usize) {
        if let Some(node) = self.nodes[index].take() {
            node.kill().await;
        }
    }

    /// Starts node `index` with its existing data, and waits until it responds to reads.
    ///
    /// # Errors
    ///
    /// Returns [`TestError::Node`] if the node does not start, or [`TestError::NotReady`] if reads keep
    /// failing.
    pub async fn start_node(&mut self, index: usize) -> Result<(), TestError> {
        if self.nodes[index].is_none() {
            let started = TestNode::start(self.config(index)).await;
            self.nodes[index] = Some(started.map_err(|failure| failure.into_error(index))?);
        }
        self.wait_until_ready(index, Quorum::Default).await
    }

    /// Creates and activates a bucket type, which all running nodes then know. [`wipe`](Self::wipe)
    /// deletes bucket types. This method does not work in a cluster with users, because it does not log in as
    /// one.
    ///
    /// # Errors
    ///
    /// Returns [`TestError::BucketType`] if no majority of the nodes is running, or they reject the type.
    pub async fn create_bucket_type(&self, name: &str, props: &Props) -> Result<(), TestError> {
        let Some(first) = self.nodes.iter().position(Option::is_some) else {
            return Err(TestError::BucketType("no node is running".to_owned()));
        };
        types::create(self.configs[first].http, name, props)
            .await
            .map_err(TestError::BucketType)
    }

    /// Deletes all data: keys, properties, bucket types and hints. Afterwards all nodes run, including those
    /// that were down. They keep their addresses, and existing clients keep working.
    ///
    /// The nodes are killed and restarted with empty disks. Deleting the keys would not be enough, because a
    /// deleted key keeps its context. Wiping takes about as long as a start, which depends on the machine's
    /// disk.
    ///
    /// # Errors
    ///
    /// Fails like [`start_node`](Self::start_node). Do not use the cluster after an error.
    pub async fn wipe(&mut self) -> Result<(), TestError> {
        let killed: Vec<_> = self
            .nodes
            .iter_mut()
            .filter_map(Option::take)
            .map(|node| tokio::spawn(node.kill()))
            .collect();
        for node in killed {
            // A node that panicked has stopped too.
            _ = node.await;
        }

        // The nodes restart in a new directory, so the old one can be deleted in the background.
        let old = self.data_dir();
        self.wipe_count += 1;
        drop(tokio::task::spawn_blocking(move || std::fs::remove_dir_all(old)));

        self.launch_all()
            .await
            .map_err(|(node, failure)| failure.into_error(node))?;
        self.wait_until_all_ready().await
    }

    fn data_dir(&self) -> PathBuf {
        self.dir.path().join(self.wipe_count.to_string())
    }

    /// Starts all nodes concurrently. On failure, returns the index of the first node that did not start.
    async fn launch_all(&mut self) -> Result<(), (usize, StartFailure)> {
        let starting: Vec<_> = (0..self.configs.len())
            .map(|index| tokio::spawn(TestNode::start(self.config(index))))
            .collect();

        for (index, starting) in starting.into_iter().enumerate() {
            let started = starting
                .await
                .unwrap_or_else(|error| Err(error.to_string().into()));
            self.nodes[index] = Some(started.map_err(|failure| (index, failure))?);
        }
        Ok(())
    }

    async fn wait_until_all_ready(&self) -> Result<(), TestError> {
        // With PR = N, a read succeeds only if the node can reach all homes.
        for index in 0..self.configs.len() {
            self.wait_until_ready(index, Quorum::All).await?;
        }
        Ok(())
    }

    fn config(&self, index: usize) -> ConfigFile {
        let config = self.configs[index].clone();
        ConfigFile {
            data: self.data_dir().join(&config.node),
            ..config
        }
    }

    async fn wait_until_ready(&self, index: usize, pr: Quorum) -> Result<(), TestError> {
        let client = self.client.with_single_node(index);
        self.retry_until_ok(async || client.bucket("ready?").get("ready?").pr(pr).await.map(drop))
            .await
    }

    async fn retry_until_ok(&self, request: impl AsyncFn() -> Result<(), Error>) -> Result<(), TestError> {
        let started_at = Instant::now();
        loop {
            match request().await {
                Ok(()) => return Ok(()),
                Err(last) if started_at.elapsed() > READY_TIMEOUT => {
                    return Err(TestError::NotReady { last });
                }
                Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }
}
