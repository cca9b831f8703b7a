//! Starting a node: binding its ports, opening its store, and connecting its tasks.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cartwheel_core::membership::{BootId, MemberStatus, base_name};
use cartwheel_core::{BackgroundLimits, Boot, Input, Node, Outbox};
use cartwheel_driver::{ClientCall, Inputs, MESSAGES_MAX, PauseDetector, State, TASK};
use cartwheel_store::StoreHandle;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc, watch};

use super::degraded::{StartStep, serve_while_starting};
use super::file_budget::FileBudget;
use super::running::RunningNode;
use super::start_error::StartError;
use crate::admin::status_page::shared::SharedOverview;
use crate::clients::api::{BodyLimits, ClientApi, DISK_THREADS_MAX};
use crate::clients::audit::BulkActions;
use crate::config::Settings;
use crate::error::REJOIN_ADVICE;
use crate::health::Phase;
use crate::health::disk_probe::DiskProbe;
use crate::lifecycle::port::{ClientPort, Protocol};
use crate::lifecycle::{data_directory, exposure, monitor};
use crate::metrics::Metrics;
use crate::security::{Audience, Gate, Ports, SharedPolicy, without_users};
use crate::server::current_defaults::CurrentDefaults;
use crate::server::{NodeRequest, Observers, Server, common_settings};
use crate::surveys::SURVEYS_MAX;
use cartwheel_driver::peers::handshake::Credentials;
use cartwheel_driver::peers::listener::{self, Inbox};
use cartwheel_driver::peers::saved_cluster::SavedCluster;
use cartwheel_driver::peers::{PeerSettings, Peers};
use cartwheel_runtime as runtime;
use cartwheel_runtime::connection_limiter::ConnectionLimiter;
use cartwheel_runtime::stop::StopSignal;
use cartwheel_runtime::tasks::{Supervisor, Task};
use cartwheel_tls::{Certificates, Transport, Withdrawals};

const NODE_REQUESTS_MAX: usize = 16;

/// Starts a node. All addresses are bound before the store is opened, so a second instance of the same node
/// fails before it touches any data.
///
/// The future is boxed so that the node is compiled as part of this crate. Otherwise, the caller's crate
/// would compile it again, at the caller's optimization level.
pub fn start(settings: Settings) -> Pin<Box<dyn Future<Output = Result<RunningNode, StartError>> + Send>> {
    Box::pin(bind_and_open(settings))
}

async fn bind_and_open(settings: Settings) -> Result<RunningNode, StartError> {
    settings.health.set_phase(Phase::Starting);
    let file = &settings.file;
    exposure::check_peer_port(file)?;
    let http = listen("http", file.http).await?;
    let peer = listen("peer", file.peer).await?;
    let https = listen_if_set("https", file.https).await?;
    let pb = listen_if_set("pb", file.pb).await?;
    let pauses = PauseDetector::new(settings.core.request_timeout);

    let reading = runtime::blocking({
        let settings = settings.clone();
        move || open_security(&settings)
    });
    let (tls, gate) = serve_while_starting(&http, &settings, StartStep::ReadFiles, reading).await?;
    let supervisor = Supervisor::default();
    let mut services = watch_files(&supervisor, &tls, &gate);

    settings.health.set_phase(Phase::OpeningStore);
    let opening = runtime::blocking({
        let settings = settings.clone();
        let supervisor = supervisor.clone();
        move || Parts::open(&settings.of_data(), &tls, gate, pauses, supervisor)
    });
    let opened = serve_while_starting(&http, &settings, StartStep::OpenStore, opening).await;
    if matches!(opened, Err(StartError::Store(_))) {
        settings.storage_failures.fetch_add(1, Ordering::Relaxed);
    }
    let Parts {
        server,
        inputs,
        server_stop,
        api,
        inbox,
    } = opened?;

    let peer_address = peer.local_addr().unwrap_or(file.peer);
    let probe = Arc::new(DiskProbe::new(&file.data, api.inspector.clone()));
    services.extend([
        supervisor.spawn("peer-port", listener::run(peer, inbox)),
        supervisor.spawn("disk-probe", Arc::clone(&probe).run()),
        supervisor.spawn("health", monitor::watch_node(Arc::clone(&api), probe)),
        supervisor.spawn(
            "apply-settings",
            apply_live_settings(Arc::clone(&api), BackgroundLimits::of(&settings.core)),
        ),
        supervisor.spawn("security-marker", api.gate.shared.marker.clone().save_changes()),
    ]);

    let https_address = https.as_ref().and_then(|bound| bound.local_addr().ok());
    let pb_address = pb.as_ref().and_then(|bound| bound.local_addr().ok());
    let http_address = http.local_addr().unwrap_or(file.http);
    let ports = client_ports(
        http,
        https,
        pb,
        api.certificates.clients.clone(),
        file.connections_max,
    );
    let (clients_stop, clients_signal) = StopSignal::channel();
    Ok(RunningNode {
        http: http_address,
        https: https_address,
        pb: pb_address,
        peer: peer_address,
        settings,
        api: Arc::clone(&api),
        server: Task::spawn(TASK, server.run(inputs)),
        server_stop,
        clients: Task::spawn("client-ports", serve(ports, api, clients_signal)),
        clients_stop,
        services,
        supervisor,
    })
}

/// The state of a node's tasks, connected by their channels.
struct Parts {
    server: Server,
    inputs: Inputs<Observers>,
    server_stop: watch::Sender<bool>,
    api: Arc<ClientApi>,
    inbox: Inbox,
}

impl Parts {
    /// Opens the store, and starts the core on it. Blocks on the disk.
    fn open(
        settings: &Settings,
        tls: &Certificates,
        gate: Gate,
        pauses: PauseDetector,
        supervisor: Supervisor,
    ) -> Result<Self, StartError> {
        exposure::check_client_ports_at_start(&settings.file, &gate)?;
        let (completion_sender, completions) = mpsc::unbounded_channel();
        let (boot, store) = data_directory::open(settings, completion_sender)?;
        gate.shared.marker.load(&settings.file.data);
        if let Some(cluster) = &boot.cluster {
            tls.withdrawals.set_cluster(Arc::clone(cluster));
        }

        let credentials = Arc::new(credentials(settings, &boot, tls));
        let (client_calls, calls) = ClientCall::channel(settings.core.requests_max);
        let (peer_inputs, messages) = mpsc::channel(MESSAGES_MAX);
        let peers = Peers::new(
            peer_settings(settings),
            Arc::clone(&credentials),
            peer_inputs.clone(),
            supervisor,
        );
        let (node_requests, requests) = mpsc::channel(NODE_REQUESTS_MAX);
        let (server_stop, stop) = StopSignal::channel();

        let api = client_api(settings, &boot, &store, gate, tls, client_calls, node_requests);
        let api = Arc::new(api);
        let rejections = Arc::clone(&settings.rejections);
        let inbox = Inbox {
            credentials,
            roster: peers.roster.clone(),
            count_refusal: Arc::new(move |ip, reason| {
                rejections.count_connection("peer");
                rejections.peers.count_kind(&(ip, reason))
            }),
            peer_inputs,
            responder: api.responder(),
        };
        let inputs = Inputs {
            client_calls: calls,
            peer: messages,
            completions,
            requests,
            stop,
        };

        let security = api.gate.shared.clone();
        let defaults = api.defaults.clone();
        let server = server(settings, &boot, store, peers, security, defaults, pauses);
        Ok(Self {
            server,
            inputs,
            server_stop,
            api,
            inbox,
        })
    }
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
        bulk_actions: BulkActions::default(),
        client_calls,
        node_requests,
        inspector: store.inspector(),
        damaged_files: Arc::clone(&settings.damaged_files),
        disk_threads: Arc::new(Semaphore::new(DISK_THREADS_MAX)),
        inspecting: Arc::new(Semaphore::new(1)),
        defaults: CurrentDefaults::new(n),
        node: file.node.clone(),
        metrics: Metrics::new(settings.commit),
        health: settings.health.clone(),
        settings: common_settings::of(settings),
        surveys: Semaphore::new(SURVEYS_MAX),
        overview: SharedOverview::default(),
        top: Semaphore::new(1),
        data: file.data.clone(),
        backups: file.backups.clone(),
        flight_values: file.flight_values,
        reloader: settings.reloader.clone(),
        ping_follows_health: !settings.stop_wait().is_zero(),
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
fn watch_files(supervisor: &Supervisor, tls: &Certificates, gate: &Gate) -> Vec<Task> {
    let mut reloaders = vec![
        supervisor.spawn("reload-peer-certificates", tls.peers.clone().watch()),
        supervisor.spawn("reload-client-certificates", tls.clients.clone().watch()),
    ];
    if let Some(users) = gate.file.clone() {
        reloaders.push(supervisor.spawn("reload-users", users.watch()));
    }
    reloaders
}

/// Passes reloaded settings to the store, and to the core, which has started with `limits`.
async fn apply_live_settings(api: Arc<ClientApi>, mut limits: BackgroundLimits) -> ! {
    let mut changes = api.reloader.subscribe();
    loop {
        let live = *changes.borrow_and_update();
        _ = api
            .with_store(move |store| store.scrub_regularly(live.scrub))
            .await;
        if live.background != limits {
            limits = live.background;
            _ = api
                .with_server(move |server| server.input(Input::BackgroundLimits(limits)))
                .await;
        }

        // `api` keeps the channel open.
        _ = changes.changed().await;
    }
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

pub(super) fn open_security(settings: &Settings) -> Result<(Certificates, Gate), StartError> {
    let file = &settings.file;
    let peers = Transport::for_peers(file.tls.as_ref(), base_name(&file.node)).map_err(StartError::Tls)?;
    let withdrawals = Withdrawals::default();
    let clients =
        Transport::for_clients(file.client_tls.as_ref(), &withdrawals).map_err(StartError::ClientTls)?;
    let mut gate = Gate::open(file.security.as_deref()).map_err(StartError::Security)?;
    gate.audience = Audience::of(file);
    gate.ports = Ports::of(file);
    Ok((
        Certificates {
            peers,
            clients,
            withdrawals,
        },
        gate,
    ))
}

fn peer_settings(settings: &Settings) -> PeerSettings {
    let members = settings.file.members.iter();
    PeerSettings {
        members: members
            .map(|member| (member.name.clone(), member.peer.clone()))
            .collect(),
        queue_max: settings.file.peer_queue_max as usize,
        resolver: settings.resolver.clone(),
        without_secrets: without_users,
        planted_bug: settings.planted_bug,
    }
}

fn credentials(settings: &Settings, boot: &Boot, tls: &Certificates) -> Credentials {
    Credentials {
        cluster: settings.file.cluster.clone(),
        node: settings.file.node.clone(),
        shape: settings.file.shape_text(),
        address: settings.core.contact.address.clone(),
        boot: Some(BootId {
            store: boot.store,
            nonce: boot.nonce(),
        }),
        saved_cluster: SavedCluster::new(boot.cluster.clone()),
        tls: tls.peers.clone(),
        withdrawals: tls.withdrawals.clone(),
        ..Credentials::default()
    }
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

/// Starts the core, and returns the state of the server task that will drive it.
fn server(
    settings: &Settings,
    boot: &Boot,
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

    let status = boot
        .cluster
        .as_ref()
        .and_then(|cluster| cluster.status(settings.core.node));
    if status == Some(MemberStatus::Removed) {
        tracing::warn!("this node was removed, so it refuses clients; {REJOIN_ADVICE}");
    }

    let mut out = Outbox::new();
    let now = peers.clock.now();
    let state = State {
        node: Node::start(settings.core.clone(), boot.clone(), now, &mut out),
        now,
        store,
        peers,
    };
    let observers = Observers::new(settings, boot, &state, out.outputs(), security, current_defaults);
    Server::new(state, boot, out, pauses, observers)
}
