//! Starting a node and shutting it down: binding its ports, opening its store, and connecting its tasks.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cartwheel_core::Boot;
use cartwheel_core::internal::{Node, Outbox, StorageCompletion};
use cartwheel_core::membership::{BootId, Cluster, MemberStatus, base_name};
use cartwheel_riak::index;
use cartwheel_store::{
    Identity, Indexing, OpenError, OpenedStore, RebuildReport, ScrubSettings, Store, StoreHandle,
};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{JoinError, JoinHandle};
use tokio::time::timeout;

use super::file_budget::FileBudget;
use crate::admin::report::NodeInfo;
use crate::clients::api::{BodyLimits, ClientApi};
use crate::config::Settings;
use crate::error::{FileError, REJOIN_ADVICE};
use crate::lifecycle::port::{ClientPort, Protocol};
use crate::lifecycle::{degraded, monitor};
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::peers::common_settings::CommonSettings;
use crate::peers::handshake::Credentials;
use crate::peers::listener::{self, Inbox};
use crate::peers::saved_cluster::SavedCluster;
use crate::planted_bugs::PlantedBug;
use crate::runtime::{self, JoinSet};
use crate::security::{Gate, SecurityFileError, SharedPolicy};
use crate::server::current_defaults::CurrentDefaults;
use crate::server::error::RunError;
use crate::server::events::EventLog;
use crate::server::flight::Flight;
use crate::server::{ClientCall, Inputs, MESSAGES_MAX, NodeRequest, PauseDetector, Server};
use crate::surveys::SURVEYS_MAX;
use crate::telemetry::counters::CounterHistory;
use crate::telemetry::slow_requests::SlowRequests;
use crate::tls::{Certificates, TlsFileError, Transport};
use crate::util::connection_limiter::ConnectionLimiter;
use crate::util::stop::StopSignal;

const NODE_REQUESTS_MAX: usize = 16;
/// How long a stopping node waits for in-flight requests to finish and client connections to close.
const CLIENTS_TIMEOUT: Duration = Duration::from_secs(6);

/// Why a node could not start. Its data is unchanged, unless the store's error says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("{key} = \"{address}\": cannot listen: {source}")]
    Listen {
        key: &'static str,
        address: SocketAddr,
        source: io::Error,
    },
    #[error("data: {0}")]
    Store(OpenError),
    /// [`rebuild`] recovers what can be read.
    #[error("data: blocks of the engine fail their checksums")]
    Damaged,
    #[error(
        "{key} = {asked}: this node's cluster was bootstrapped with {key} = {kept}, which cannot change{}",
        raise_advice(key)
    )]
    Shape {
        key: &'static str,
        asked: u32,
        kept: u32,
    },
    #[error("tls: {0}")]
    Tls(FileError<TlsFileError>),
    #[error("client_tls: {0}")]
    ClientTls(FileError<TlsFileError>),
    #[error("security: {0}")]
    Security(FileError<SecurityFileError>),
    #[error("cannot start the store's threads: {0}")]
    Threads(io::Error),
}

fn raise_advice(key: &str) -> &'static str {
    if key == "n" {
        "; `cartwheel cluster raise-n` gives each key more copies"
    } else {
        ""
    }
}

impl StartError {
    /// Returns whether the disk is full or failing, in which case the node can start once the disk recovers.
    pub fn is_disk_problem(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_disk_problem())
    }
}

pub struct RunningNode {
    pub http: SocketAddr,
    pub https: Option<SocketAddr>,
    pub pb: Option<SocketAddr>,
    pub peer: SocketAddr,
    clients_stop: watch::Sender<bool>,
    server_stop: watch::Sender<bool>,
    server: JoinHandle<Result<StoreHandle, RunError>>,
    clients: JoinHandle<()>,
    /// The task that accepts peer connections. The tasks that send to peers are owned by the server task.
    listener: JoinHandle<()>,
    /// The tasks that reload changed files and monitor health. They are aborted when this is dropped.
    _watchers: JoinSet<()>,
}

/// Starts a node. All addresses are bound before the store is opened, so a second instance of the same node
/// fails before it touches any data.
///
/// The future is boxed so that the node is compiled as part of this crate. Otherwise, the caller's crate
/// would compile it again, at the caller's optimization level.
pub fn start(settings: Settings) -> Pin<Box<dyn Future<Output = Result<RunningNode, StartError>> + Send>> {
    Box::pin(bind_and_open(settings.of_data()))
}

async fn bind_and_open(settings: Settings) -> Result<RunningNode, StartError> {
    let http = listen("http", settings.file.http).await?;
    let peer = listen("peer", settings.file.peer).await?;
    let https = listen_if_set("https", settings.file.https).await?;
    let pb = listen_if_set("pb", settings.file.pb).await?;
    let pauses = PauseDetector::new(settings.core.request_timeout);

    let (tls, gate) = open_security(&settings)?;
    let mut watchers = watch_files(&tls, &gate);

    let (completion_sender, completions) = mpsc::unbounded_channel();
    let opening = open_in_background(settings.clone(), completion_sender);
    let (boot, store) = degraded::serve_while_opening(&http, &settings, opening).await?;

    let credentials = Arc::new(credentials(&settings, &boot, tls.peers.clone()));
    let (client_calls, calls) = ClientCall::channel(settings.core.requests_max);
    let (peer_inputs, messages) = mpsc::channel(MESSAGES_MAX);
    let peers = Peers::of(&settings, Arc::clone(&credentials), peer_inputs.clone());
    let (node_requests, requests) = mpsc::channel(NODE_REQUESTS_MAX);
    let (clients_stop, clients_signal) = StopSignal::channel();
    let (server_stop, server_signal) = StopSignal::channel();

    let file = &settings.file;
    let api = Arc::new(client_api(
        &settings,
        &boot,
        &store,
        gate,
        &tls,
        client_calls,
        node_requests,
    ));
    watchers.spawn(monitor::watch_node(Arc::clone(&api), file.data.clone()));

    let inbox = Inbox {
        credentials,
        roster: peers.roster.clone(),
        rejections: Arc::clone(&settings.rejections),
        peer_inputs,
        responder: api.responder(),
    };
    let inputs = Inputs {
        client_calls: calls,
        peer: messages,
        completions,
        requests,
        stop: server_signal,
    };
    let security = api.gate.shared.clone();
    let defaults = api.defaults.clone();
    let server = server(&settings, boot, store, peers, security, defaults, pauses);

    let https_address = https.as_ref().and_then(|bound| bound.local_addr().ok());
    let pb_address = pb.as_ref().and_then(|bound| bound.local_addr().ok());
    let http_address = http.local_addr().unwrap_or(file.http);
    let ports = client_ports(http, https, pb, tls.clients, file.connections_max);
    Ok(RunningNode {
        http: http_address,
        https: https_address,
        pb: pb_address,
        peer: peer.local_addr().unwrap_or(file.peer),
        server: tokio::spawn(server.run(inputs)),
        clients: tokio::spawn(serve(ports, api, clients_signal)),
        listener: tokio::spawn(listener::run(peer, inbox)),
        clients_stop,
        server_stop,
        _watchers: watchers,
    })
}

/// Creates the state that all client connections share.
fn client_api(
    settings: &Settings,
    boot: &Boot,
    store: &StoreHandle,
    gate: Gate,
    certificates: &Certificates,
    client_calls: mpsc::Sender<ClientCall>,
    node_requests: mpsc::Sender<NodeRequest>,
) -> ClientApi {
    let file = &settings.file;
    // `cluster raise-n` may have raised N above the configured value.
    let n = match &boot.cluster {
        Some(cluster) => cluster.homes_per_key(),
        None => file.n,
    };

    ClientApi {
        client_calls,
        node_requests,
        inspector: store.inspector(),
        damaged_files: Arc::clone(&settings.damaged_files),
        inspecting: Arc::new(Semaphore::new(1)),
        defaults: CurrentDefaults::new(n),
        node: file.node.clone(),
        metrics: Metrics::new(settings.commit),
        health: settings.health.clone(),
        settings: CommonSettings::of(settings),
        surveys: Semaphore::new(SURVEYS_MAX),
        backups: file.backups.clone(),
        bodies: BodyLimits::new(
            file.body_bytes_max as usize,
            file.bodies_bytes_max as usize,
            Duration::from_millis(file.body_timeout_ms),
        ),
        gate: Arc::new(gate),
        web_origins: file
            .web_origins
            .iter()
            .filter_map(|origin| origin.parse().ok())
            .collect(),
        rejections: Arc::clone(&settings.rejections),
        certificates: certificates.clone(),
        header_bytes_max: file.header_bytes_max as usize,
        header_timeout: Duration::from_millis(file.header_timeout_ms),
    }
}

/// Creates the client ports, which share one connection limit.
fn client_ports(
    http: TcpListener,
    https: Option<TcpListener>,
    pb: Option<TcpListener>,
    tls: Transport,
    connections_max: u32,
) -> [Option<ClientPort>; 3] {
    let FileBudget {
        connections_max,
        waiting_max,
    } = FileBudget::of_process(connections_max);
    let limiter = ConnectionLimiter::new(connections_max, connections_max as usize);
    let port = |protocol, listener: Option<TcpListener>, tls| {
        listener.map(|listener| ClientPort {
            protocol,
            listener,
            tls,
            limiter: Arc::clone(&limiter),
            waiting_max,
        })
    };
    [
        port(Protocol::Http, Some(http), Transport::default()),
        port(Protocol::Http, https, tls.clone()),
        port(Protocol::ProtocolBuffers, pb, tls),
    ]
}

/// Starts the tasks that reload certificates and users when their files change.
fn watch_files(tls: &Certificates, gate: &Gate) -> JoinSet<()> {
    let mut watchers = JoinSet::new();
    watchers.spawn(tls.peers.clone().watch());
    watchers.spawn(tls.clients.clone().watch());
    if let Some(users) = gate.file.clone() {
        watchers.spawn(users.watch());
    }
    watchers
}

async fn serve(ports: [Option<ClientPort>; 3], api: Arc<ClientApi>, stop: StopSignal) {
    let [http, https, pb] = ports.map(|port| {
        let api = Arc::clone(&api);
        let stop = stop.clone();
        async move {
            if let Some(port) = port {
                port.serve(api, stop).await;
            }
        }
    });
    tokio::join!(http, https, pb);
}

/// Checks the files that the configuration refers to, such as certificates and users, as startup would.
/// Unlike startup, this also fails if a certificate would be rejected, for example by peers.
pub fn check_files(settings: &Settings) -> Result<(), StartError> {
    let (Certificates { peers, clients }, _) = open_security(settings)?;
    if let Some(problem) = peers.problem() {
        return Err(StartError::Tls(problem));
    }
    if let Some(problem) = clients.problem() {
        return Err(StartError::ClientTls(problem));
    }
    Ok(())
}

fn open_security(settings: &Settings) -> Result<(Certificates, Gate), StartError> {
    let file = &settings.file;
    let peers = Transport::for_peers(file.tls.as_ref(), base_name(&file.node)).map_err(StartError::Tls)?;
    let clients = Transport::for_clients(file.client_tls.as_ref()).map_err(StartError::ClientTls)?;
    let gate = Gate::open(file.security.as_deref()).map_err(StartError::Security)?;
    Ok((Certificates { peers, clients }, gate))
}

/// Quarantines a stopped node's data, so that it next starts with an empty disk, and returns the data's new
/// path. On error, the data stays where it was.
pub fn set_aside(settings: &Settings) -> io::Result<PathBuf> {
    Store::set_aside(&settings.file.data)
}

fn credentials(settings: &Settings, boot: &Boot, tls: Transport) -> Credentials {
    Credentials {
        cluster: settings.file.cluster.clone(),
        node: settings.file.node.clone(),
        shape: settings.file.shape_text(),
        address: settings.core.contact.address.clone(),
        boot: Some(BootId {
            store: boot.store,
            life: boot.life(),
        }),
        saved_cluster: SavedCluster::new(boot.cluster.clone()),
        tls,
        ..Credentials::default()
    }
}

/// Checks that the configuration does not change a setting that was fixed when the cluster was bootstrapped.
fn check_shape(settings: &Settings, cluster: &Cluster) -> Result<(), StartError> {
    let file = &settings.file;
    let kept = cluster.ring.partitions();
    for (key, asked, kept) in [
        ("partitions", file.partitions, kept),
        ("n", file.n.into(), cluster.n.into()),
    ] {
        if asked != kept {
            return Err(StartError::Shape { key, asked, kept });
        }
    }
    Ok(())
}

async fn listen(key: &'static str, address: SocketAddr) -> Result<TcpListener, StartError> {
    runtime::listen(address)
        .await
        .map_err(|source| StartError::Listen { key, address, source })
}

async fn listen_if_set(
    key: &'static str,
    address: Option<SocketAddr>,
) -> Result<Option<TcpListener>, StartError> {
    let Some(address) = address else { return Ok(None) };
    listen(key, address).await.map(Some)
}

/// Salvages the readable part of a stopped node's damaged data, and returns a human-readable summary. On its
/// next start, the node is treated as having lost data, and fetches what it is missing. On error, the data is
/// unchanged.
pub fn rebuild(settings: &Settings) -> Result<String, StartError> {
    let settings = &settings.clone().of_data();
    let identity = Identity {
        cluster: settings.file.cluster.clone(),
        node: settings.file.node.clone(),
    };
    let RebuildReport {
        records,
        gaps,
        kept_as,
    } = Store::rebuild(&settings.file.data, &identity)?;

    let kept_as = kept_as.display();
    Ok(format!(
        "{records} records could be read, with {gaps} gaps; the damaged engine is kept as {kept_as}"
    ))
}

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Blocks { .. } => Self::Damaged,
            other => Self::Store(other),
        }
    }
}

/// Opens the store on a blocking thread, because that can take minutes for a large or damaged store.
async fn open_in_background(
    settings: Settings,
    completion_sender: mpsc::UnboundedSender<Vec<StorageCompletion>>,
) -> Result<(Boot, StoreHandle), StartError> {
    let storage_failures = Arc::clone(&settings.storage_failures);
    let opened = runtime::blocking(move || open(&settings, completion_sender)).await;
    let opened = opened.unwrap_or_else(|error| panic!("the store could not be opened: {error}"));
    if matches!(opened, Err(StartError::Store(_))) {
        storage_failures.fetch_add(1, Ordering::Relaxed);
    }
    opened
}

pub(crate) fn open_store(settings: &Settings) -> Result<OpenedStore, OpenError> {
    let identity = Identity {
        cluster: settings.file.cluster.clone(),
        node: settings.file.node.clone(),
    };
    let indexing = Indexing {
        version: index::INDEXER_VERSION,
        indexer: index::entries,
    };
    let opened = Store::open_indexed(&settings.file.data, &identity, indexing)?;
    opened.keep_free(settings.file.disk_reserve_bytes);
    Ok(opened)
}

/// Opens the store and starts its workers. Also returns what the core needs to know about this boot.
fn open(
    settings: &Settings,
    completion_sender: mpsc::UnboundedSender<Vec<StorageCompletion>>,
) -> Result<(Boot, StoreHandle), StartError> {
    let mut opened = open_store(settings)?;
    let interval = match settings.file.scrub_interval_ms {
        0 => None,
        ms => Some(Duration::from_millis(ms)),
    };
    opened.scrub_regularly(ScrubSettings {
        interval,
        bytes_per_second: settings.file.scrub_bytes_per_second,
    });
    opened.count_damage_in(Arc::clone(&settings.damaged_files));

    let cluster = opened.cluster.take();
    if let Some(cluster) = &cluster {
        check_shape(settings, cluster)?;
    }
    if settings.planted_bug == Some(PlantedBug::HintScanSkipped) {
        opened.hint_totals.clear();
    }

    let boot = Boot {
        store: opened.store,
        number: opened.number,
        continuous_since: opened.continuous_since,
        owed: opened.hint_totals.clone(),
        cluster: cluster.map(Arc::new),
        seed: runtime::random(),
    };
    let on_completions = move |completions| drop(completion_sender.send(completions));
    let store = runtime::start_store(opened, settings.file.partitions, on_completions);
    Ok((boot, store.map_err(StartError::Threads)?))
}

/// Starts the core, and returns the state of the server task that will drive it.
fn server(
    settings: &Settings,
    boot: Boot,
    store: StoreHandle,
    peers: Peers,
    security: SharedPolicy,
    current_defaults: CurrentDefaults,
    pauses: PauseDetector,
) -> Server {
    if boot.cluster.is_none() && !settings.file.is_founder() {
        let node = &settings.file.node;
        tracing::info!(
            node,
            "not a member yet: contacting the members and waiting to join"
        );
    }
    if settings.file.riak_defaults {
        tracing::warn!(
            "riak_defaults: an untyped bucket shows only one of several concurrent writes, \
                        and the next write discards the others, even if acknowledged; set allow_mult = \
                        true to keep them (docs/use/bucket-types.md)"
        );
    }

    let clock = peers.clock;
    let mut out = Outbox::new();
    let about = NodeInfo {
        cluster: settings.file.cluster.clone(),
        node: settings.file.node.clone(),
        node_id: format!("{:016x}", settings.core.node.0),
        store: format!("{:016x}", boot.store.0),
        boot: boot.number,
        continuous_since: boot.continuous_since,
    };
    let now = clock.now();
    let node = Node::start(settings.core.clone(), boot.clone(), now, &mut out);

    // Publish users and grants before the node answers its first client.
    security.set_awaited(true);
    security.publish(node.status().cluster(), &settings.file.data);

    let status = boot
        .cluster
        .as_ref()
        .and_then(|cluster| cluster.status(settings.core.node));
    if status == Some(MemberStatus::Removed) {
        tracing::warn!("this node was removed, so it refuses clients; {REJOIN_ADVICE}");
    }
    let may_rejoin = boot.cluster.is_none() || status == Some(MemberStatus::Left);

    let flight = Flight::begin(settings, boot, now, (out.outputs(), node.next_timeout()));
    Server {
        node,
        current_defaults,
        may_rejoin,
        lists_only_itself: settings.core.founders == [settings.core.node],
        flight,
        clock,
        now,
        out,
        store,
        peers,
        about,
        counters: CounterHistory::new(Arc::clone(&settings.storage_failures)),
        events: EventLog::new(settings.core.node),
        slow: SlowRequests::new(settings.file.slow_request_ms),
        admin_calls: BTreeMap::new(),
        listings: BTreeMap::new(),
        calls: BTreeMap::new(),
        pauses,
        next_call: 0,
        storage_requests: Vec::new(),
        cached_reads: VecDeque::new(),
        stop_reason: None,
        has_logged_ready: false,
        has_heard_peer: false,
        planted_bug: settings.planted_bug,
        security,
        data: settings.file.data.clone(),
    }
}

impl RunningNode {
    /// Runs until `stop` completes, then shuts down gracefully: stops accepting requests, lets in-flight ones
    /// finish, disconnects from peers, and closes the store. Fails if the node stops on its own first, or if
    /// the store cannot be closed cleanly.
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> Result<(), RunError> {
        tokio::select! {
            result = &mut self.server => {
                let error = run_error(result);
                // Release the node's addresses, so that it can be restarted.
                for task in [self.clients, self.listener] {
                    task.abort();
                    _ = task.await;
                }
                return Err(error);
            }
            () = stop => {}
        }

        tracing::info!("stopping");
        self.clients_stop.send_replace(true);
        if timeout(CLIENTS_TIMEOUT, &mut self.clients).await.is_err() {
            tracing::warn!("clients are still connected; disconnecting them");
            self.clients.abort();
        }

        // The server task stops only now, because the requests in flight needed it.
        self.server_stop.send_replace(true);
        let store = match self.server.await {
            Ok(Ok(store)) => store,
            result => return Err(run_error(result)),
        };

        self.listener.abort();
        let closed = runtime::blocking(move || store.close()).await;
        closed.map_err(RunError::ClosePanicked)?.map_err(RunError::Close)
    }
}

fn run_error(result: Result<Result<StoreHandle, RunError>, JoinError>) -> RunError {
    match result {
        Ok(Ok(_)) => RunError::Exited,
        Ok(Err(error)) => error,
        Err(error) => RunError::Crashed(error),
    }
}
