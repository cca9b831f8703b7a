//! The simulated cluster. Each node is a madsim machine that runs the same code as `cartwheel serve`, with
//! its own data directory that survives restarts.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cartwheel_node::{ConfigFile, Member, PlantedBug, RunError, ServeError, Settings, serve};
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::{JoinHandle, NodeId};
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::names::{Lookups, NameServer};
use crate::plan::{Kind, Naming, Plan};
use crate::trace::Trace;

pub const N: usize = 3;
pub const CLUSTER: &str = "shop";
pub const PARTITIONS: u32 = 8;
pub const HTTP_PORT: u16 = 8098;
const PEER_PORT: u16 = 8099;
/// If the coordinator of a put does not answer within this time, the node asks another one.
pub const FORWARD_TIMEOUT: Duration = Duration::from_millis(250);
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Host {
    pub name: String,
    pub data: PathBuf,
    machine: NodeId,
    ip: IpAddr,
    /// The address in the name server and in the other nodes' configuration.
    published_ip: IpAddr,
    is_up: bool,
    stop: Option<oneshot::Sender<()>>,
    process: Option<JoinHandle<()>>,
}

impl Host {
    /// Returns where [`Kind::Displace`] moves the data.
    fn displaced_data(&self) -> PathBuf {
        self.data.with_extension("moved")
    }

    /// Returns the first file that a start writes.
    fn first_file(&self) -> PathBuf {
        self.data.join("boot.tmp")
    }
}

pub struct Cluster {
    pub hosts: Vec<Host>,
    trace: Trace,
    latency: std::ops::Range<Duration>,
    naming: Naming,
    names: NameServer,
    addresses_used: usize,
    sabotage: Option<PlantedBug>,
    /// The nodes that may be degraded at some time.
    bad_disks: Vec<usize>,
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

fn ip(number: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(number + 1).expect("a few addresses")).into()
}

pub fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

/// Returns the configuration of a node, with intervals that suit a run of a few seconds.
fn config(host: &Host, members: Vec<Member>) -> ConfigFile {
    let [http, peer] = [HTTP_PORT, PEER_PORT].map(|port| SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
    let mut file = ConfigFile::new(CLUSTER.into(), host.name.clone(), http, peer, members);
    file.insecure = true;
    file.data.clone_from(&host.data);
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
    file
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
            NetSim::current().add_dns_record(&name(node), ip(node));
            hosts.push(Host {
                name: name(node),
                data: data.join(name(node)),
                machine: machine.id(),
                ip: ip(node),
                published_ip: ip(node),
                is_up: false,
                stop: None,
                process: None,
            });
        }

        let mut cluster = Self {
            hosts,
            trace,
            latency: plan.latency.clone(),
            naming: plan.naming,
            names: NameServer::default(),
            addresses_used: plan.nodes,
            sabotage,
            bad_disks: plan.bad_disks(),
        };
        for node in 0..plan.nodes {
            cluster.publish_address(node);
        }
        cluster
    }

    fn settings(&self, node: usize) -> Settings {
        let mut members = Vec::new();
        for (index, host) in self.hosts.iter().enumerate() {
            let ip = if index == node { host.ip } else { host.published_ip };
            let mut member = Member::new(host.name.clone(), SocketAddr::new(ip, PEER_PORT));
            if self.naming != Naming::Addresses {
                member.peer = format!("{}.test:{PEER_PORT}", host.name)
                    .parse()
                    .expect("an address");
            }
            members.push(member);
        }

        let mut settings = Settings::new(config(&self.hosts[node], members)).expect("valid settings");
        settings.planted_bug = self.sabotage;
        settings.resolver = self.names.resolver();
        settings
    }

    /// Kills a node, and gives its machine a new address, which only clients know.
    pub fn move_host(&mut self, node: usize) {
        self.kill(node);
        let host = &mut self.hosts[node];
        host.ip = ip(self.addresses_used);
        self.addresses_used += 1;

        NetSim::current().set_ip(host.machine, host.ip);
        NetSim::current().add_dns_record(&host.name, host.ip);
    }

    pub fn publish_address(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.published_ip = host.ip;

        let mut addresses = vec![host.ip];
        if self.naming == Naming::DualStackNames {
            addresses.insert(0, Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into());
        }
        self.names.set_record(format!("{}.test", host.name), addresses);
    }

    /// Starts a node, unless it is already up.
    pub fn start(&mut self, node: usize) {
        let settings = self.settings(node);
        let host = &mut self.hosts[node];
        if host.is_up {
            return;
        }

        let handle = Handle::current();
        // Kill any previous process that is still shutting down.
        handle.kill(host.machine);
        handle.restart(host.machine);
        if host.displaced_data().exists() {
            fs::rename(host.displaced_data(), &host.data).expect("the node has created no other directory");
        }

        let (stop, stopped) = oneshot::channel();
        host.is_up = true;
        host.stop = Some(stop);

        let trace = self.trace.clone();
        let has_bad_disk = self.bad_disks.contains(&node);
        let name = host.name.clone();
        trace.log(format_args!("{name} starts"));
        let machine = handle.get_node(host.machine).expect("made above");
        host.process = Some(machine.spawn(async move {
            match serve(settings, Box::pin(async { drop(stopped.await) })).await {
                Ok(()) => trace.log(format_args!("{name} has stopped")),
                Err(ServeError::Degraded(_) | ServeError::Failed(RunError::Close(_))) if has_bad_disk => {
                    trace.log(format_args!("{name} has stopped without its disk"));
                }
                Err(error) => trace.add_problem(format_args!("{name} broke down: {error}")),
            }
        }));
    }

    pub fn has_exited(&self, node: usize) -> bool {
        self.hosts[node]
            .process
            .as_ref()
            .is_none_or(JoinHandle::is_finished)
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
            Kind::Lookups(lookups) => self.names.set_lookups(*lookups),
            Kind::Move(node) => {
                self.move_host(*node);
                self.start(*node);
            }
            Kind::FullDisk(node) => {
                self.kill(*node);
                self.start(*node);
                // The link exists already if two such faults overlap.
                _ = std::os::unix::fs::symlink("/dev/full", self.hosts[*node].first_file());
            }
            Kind::Displace(node) => {
                let host = &self.hosts[*node];
                fs::rename(&host.data, host.displaced_data()).expect("the node has its directory");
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
            Kind::Lookups(_) => self.names.set_lookups(Lookups::Quick),
            Kind::Move(node) => self.publish_address(*node),
            Kind::FullDisk(node) => _ = fs::remove_file(self.hosts[*node].first_file()),
            Kind::Displace(node) => {
                self.kill(*node);
                self.start(*node);
            }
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
