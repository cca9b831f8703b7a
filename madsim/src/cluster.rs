//! The simulated cluster. Each node is a madsim machine that runs the same code as `cartwheel serve`, with
//! its own data directory that survives restarts.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use cartwheel_node::{ConfigFile, Member, PlantedBug, Settings, start};
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::plan::{Kind, Plan};
use crate::trace::Trace;

pub const N: usize = 3;
const PARTITIONS: u32 = 8;
const HTTP_PORT: u16 = 8098;
const PEER_PORT: u16 = 8099;
/// If the coordinator of a put does not answer within this time, the node asks another one.
pub const FORWARD_TIMEOUT: Duration = Duration::from_millis(250);
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Host {
    pub name: String,
    pub http: SocketAddr,
    pub settings: Settings,
    machine: NodeId,
    is_up: bool,
    stop: Option<oneshot::Sender<()>>,
}

pub struct Cluster {
    pub hosts: Vec<Host>,
    trace: Trace,
    latency: std::ops::Range<Duration>,
}

/// Creates a directory for all nodes' data. The files are real and are synced, so it uses tmpfs if possible,
/// where syncs are free.
///
/// Call this outside the simulation: inside it, two processes would choose the same name.
pub fn data() -> TempDir {
    let memory = Path::new("/dev/shm");
    let made = if memory.is_dir() {
        tempfile::tempdir_in(memory)
    } else {
        tempfile::tempdir()
    };
    made.expect("a directory for the nodes' data")
}

fn ip(node: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(node + 1).expect("a few nodes")).into()
}

fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

/// Returns the settings of a node, with intervals that suit a run of a few seconds.
fn settings(node: usize, nodes: usize, data: &Path, sabotage: Option<PlantedBug>) -> Settings {
    let address = |node: usize, port: u16| SocketAddr::new(ip(node), port);
    let members = (0..nodes)
        .map(|node| Member::new(name(node), address(node, PEER_PORT)))
        .collect();
    let mut file = ConfigFile::new(
        "shop".into(),
        name(node),
        address(node, HTTP_PORT),
        address(node, PEER_PORT),
        members,
    );
    file.data = data.join(name(node));
    file.partitions = PARTITIONS;

    file.request_timeout_ms = Some(REQUEST_TIMEOUT.as_millis() as u64);
    file.forward_timeout_ms = Some(FORWARD_TIMEOUT.as_millis() as u64);
    file.probe_interval_ms = Some(200);
    file.hint_interval_ms = Some(300);
    file.anti_entropy_interval_ms = Some(100);
    file.gossip_interval_ms = Some(300);
    file.swim_interval_ms = Some(300);
    file.start_wait_ms = Some(300);
    file.handoff_interval_ms = Some(300);
    // Nothing is pruned, so there is no valid reason for an old version to return.
    file.past_entries_max = Some(1_000);

    let mut settings = Settings::new(file).expect("valid settings");
    settings.planted_bug = sabotage;
    settings
}

impl Cluster {
    /// Creates the machines, without starting the nodes.
    pub fn new(plan: &Plan, sabotage: Option<PlantedBug>, trace: Trace, data: &Path) -> Self {
        let mut hosts = Vec::new();
        for node in 0..plan.nodes {
            let machine = Handle::current()
                .create_node()
                .name(name(node))
                .ip(ip(node))
                .build();
            let settings = settings(node, plan.nodes, data, sabotage);
            hosts.push(Host {
                name: name(node),
                http: settings.file.http,
                settings,
                machine: machine.id(),
                is_up: false,
                stop: None,
            });
        }

        Self {
            hosts,
            trace,
            latency: plan.latency.clone(),
        }
    }

    /// Starts a node, unless it is already up.
    pub fn start(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        if host.is_up {
            return;
        }

        let handle = Handle::current();
        // Kill any previous process that is still shutting down.
        handle.kill(host.machine);
        handle.restart(host.machine);

        let (stop, stopped) = oneshot::channel();
        host.is_up = true;
        host.stop = Some(stop);

        let trace = self.trace.clone();
        let settings = host.settings.clone();
        let name = host.name.clone();
        trace.log(format_args!("{name} starts"));
        handle
            .get_node(host.machine)
            .expect("made above")
            .spawn(async move {
                let ended = match start(settings).await {
                    Ok(running) => running
                        .run_until(async { drop(stopped.await) })
                        .await
                        .map_err(|error| error.to_string()),
                    Err(error) => Err(error.to_string()),
                };
                match ended {
                    Ok(()) => trace.log(format_args!("{name} has stopped")),
                    Err(error) => trace.add_problem(format_args!("{name} broke down: {error}")),
                }
            });
    }

    pub fn kill(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.is_up = false;
        host.stop = None;
        Handle::current().kill(host.machine);
    }

    /// Tells a node to stop cleanly, without waiting for it.
    pub fn stop(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.is_up = false;
        if let Some(stop) = host.stop.take() {
            // The node may already have failed, in which case the trace has the error.
            _ = stop.send(());
        }
    }

    pub(crate) fn start_all(&mut self) {
        for node in 0..self.hosts.len() {
            self.start(node);
        }
    }

    pub(crate) fn kill_all(&mut self) {
        for node in 0..self.hosts.len() {
            self.kill(node);
        }
    }

    pub fn inject(&mut self, kind: &Kind) {
        self.trace.log(kind);

        let net = NetSim::current();
        let machine = |node: &usize| self.hosts[*node].machine;
        match kind {
            Kind::Kill(node) => self.kill(*node),
            Kind::KillAll => self.kill_all(),
            Kind::Stop(node) => self.stop(*node),
            Kind::Pause(node) => Handle::current().pause(machine(node)),
            Kind::Partition(side) => self.across(side, |from, to| net.clog_link(from, to)),
            Kind::OneWay { from, to } => net.clog_link(machine(from), machine(to)),
            Kind::Deaf(node) => net.clog_node_in(machine(node)),
            Kind::Mute(node) => net.clog_node_out(machine(node)),
            Kind::Slow(latency) => net.update_config(|net| net.send_latency = latency.clone()),
            Kind::Lossy(rate) => {
                net.update_config(|net| net.packet_loss_rate = f64::from(*rate) / 1_000.0);
            }
        }
    }

    pub fn heal(&mut self, kind: &Kind) {
        self.trace.log(format_args!("no more: {kind}"));

        let net = NetSim::current();
        let machine = |node: &usize| self.hosts[*node].machine;
        match kind {
            Kind::Kill(node) | Kind::Stop(node) => self.start(*node),
            Kind::KillAll => self.start_all(),
            Kind::Pause(node) => Handle::current().resume(machine(node)),
            Kind::Partition(side) => self.across(side, |from, to| net.unclog_link(from, to)),
            Kind::OneWay { from, to } => net.unclog_link(machine(from), machine(to)),
            Kind::Deaf(node) => net.unclog_node_in(machine(node)),
            Kind::Mute(node) => net.unclog_node_out(machine(node)),
            Kind::Slow(_) => net.update_config(|net| net.send_latency = self.latency.clone()),
            Kind::Lossy(_) => net.update_config(|net| net.packet_loss_rate = 0.0),
        }
    }

    /// Calls `act` for each link between a node in `side` and one outside, in both directions.
    fn across(&self, side: &[usize], act: impl Fn(NodeId, NodeId)) {
        for (inside, one) in self.hosts.iter().enumerate() {
            for (outside, other) in self.hosts.iter().enumerate() {
                if side.contains(&inside) && !side.contains(&outside) {
                    act(one.machine, other.machine);
                    act(other.machine, one.machine);
                }
            }
        }
    }
}
