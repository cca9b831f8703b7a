//! The network between the nodes: either the loopback interface, or one network namespace per node, connected
//! by a bridge.
//!
//! To cut a link in one direction, the sender gets an unused MAC address for the receiver, so its packets are
//! silently lost, as on a broken cable. This needs no firewall and no extra kernel module. Links with other
//! faults are routed through this process (`detour`).
//!
//! Only Linux has network namespaces. On other systems, all nodes use the loopback interface.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::{Command, Stdio};

use cartwheel_sim::streams::Stream;
use tokio::task::AbortHandle;

use crate::PlayError;
use crate::link_faults::{Link, LinkFault, LinkFaults};

/// The ports of a node that has its own IP address.
const HTTP_PORT: u16 = 8098;
const PEER_PORT: u16 = 8099;
/// Where to look for free loopback ports. This is below the ephemeral port range.
const PORTS: std::ops::Range<u16> = 14_000..18_000;
/// Packets to this MAC address are lost, which cuts a link.
const UNUSED_MAC: [u8; 6] = [0x02, 0x77, 0xff, 0xff, 0xff, 0xff];
/// The MAC address for packets that are routed through this process. It is reachable through the TAP device,
/// which itself has the bridge's address.
pub const DETOUR_MAC: [u8; 6] = [0x02, 0x77, 0xfe, 0, 0, 0];
/// The first three bytes of the nodes' IP addresses.
pub const NET: [u8; 3] = [10, 77, 0];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkKind {
    /// All nodes use 127.0.0.1. Links cannot be cut.
    Loopback,
    /// Each node has its own network namespace. Requires root and `ip` (iproute2).
    Namespaces,
}

impl NetworkKind {
    pub fn detect() -> Self {
        let name = namespace("probe");
        if ip(None, &format!("netns add {name}\n")).is_err() {
            return Self::Loopback;
        }

        // Try each kind of device, because the kernel may not support all of them.
        let parts = "link add br0 type bridge\nlink add v0 type veth peer name v1\nlink set v0 master br0\n";
        let result = ip(Some(&name), parts);
        // If this fails, the next run deletes the namespace.
        _ = ip(None, &format!("netns del {name}\n"));
        if result.is_ok() {
            Self::Namespaces
        } else {
            Self::Loopback
        }
    }
}

/// The nodes' network. Dropping it deletes its namespaces.
#[derive(Debug)]
pub struct Network {
    kind: NetworkKind,
    nodes: u32,
    first_port: u16,
    pub faults: LinkFaults,
    detour: Option<AbortHandle>,
}

impl Network {
    /// Creates the network, and moves the calling thread into it.
    pub fn create(kind: NetworkKind, nodes: u32) -> Result<Self, PlayError> {
        let mut network = Self {
            kind,
            nodes,
            first_port: 0,
            faults: LinkFaults::default(),
            detour: None,
        };
        match kind {
            NetworkKind::Loopback => network.first_port = free_ports(nodes)?,
            NetworkKind::Namespaces => {
                network
                    .create_namespaces()
                    .map_err(PlayError::machine("creating namespaces"))?;
            }
        }
        Ok(network)
    }

    /// Returns the client and peer addresses of the 0-based `node`.
    pub fn addresses(&self, node: u32) -> (SocketAddr, SocketAddr) {
        match self.kind {
            NetworkKind::Namespaces => {
                let ip = address(node);
                (
                    SocketAddr::from((ip, HTTP_PORT)),
                    SocketAddr::from((ip, PEER_PORT)),
                )
            }
            NetworkKind::Loopback => {
                let port = self.first_port + 2 * node as u16;
                let address_at = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
                (address_at(port), address_at(port + 1))
            }
        }
    }

    pub fn namespace(&self, node: u32) -> Option<String> {
        (self.kind == NetworkKind::Namespaces).then(|| node_namespace(node))
    }

    pub fn can_cut(&self) -> bool {
        self.kind == NetworkKind::Namespaces
    }

    pub fn can_detour(&self) -> bool {
        self.detour.is_some()
    }

    /// Starts forwarding packets through this process, if the machine has TAP devices. Must be called inside
    /// the runtime, from the thread that created the network.
    #[cfg(target_os = "linux")]
    pub fn open_detour(&mut self, random: Stream) -> Result<(), PlayError> {
        if self.kind == NetworkKind::Loopback {
            return Ok(());
        }
        let Ok(taps) = tokio_tun::Tun::builder().name("detour").tap().build() else {
            return Ok(());
        };
        let Some(tap) = taps.into_iter().next() else {
            return Ok(());
        };

        let name = tap.name();
        let up = format!("link set {name} master br0\nlink set {name} up\n");
        ip(Some(&namespace("hub")), &up).map_err(PlayError::machine("opening a TAP device"))?;

        let detour = crate::detour::Detour {
            tap,
            faults: self.faults.clone(),
            random,
        };
        self.detour = Some(tokio::spawn(detour.forward_frames()).abort_handle());
        Ok(())
    }

    /// Does nothing, because this needs Linux's TAP devices.
    #[cfg(not(target_os = "linux"))]
    pub fn open_detour(&mut self, _: Stream) -> Result<(), PlayError> {
        Ok(())
    }

    pub fn add_fault(&mut self, links: &[Link], fault: LinkFault) -> io::Result<()> {
        self.change(links, |faults| faults.add(links, fault))
    }

    pub fn remove_fault(&mut self, links: &[Link], fault: LinkFault) -> io::Result<()> {
        self.change(links, |faults| faults.remove(links, fault))
    }

    pub fn clear_faults(&mut self) -> io::Result<()> {
        let links = self.faults.clear();
        set_neighbours(&links, |(_, to)| mac_address(to))
    }

    /// Changes the faults of `links`, and updates their senders' neighbour tables where necessary.
    fn change(&mut self, links: &[Link], change: impl FnOnce(&LinkFaults)) -> io::Result<()> {
        let before: Vec<[u8; 6]> = links.iter().map(|link| self.next_hop(*link)).collect();
        change(&self.faults);

        let mut changed = Vec::new();
        for (&link, before) in links.iter().zip(before) {
            if self.next_hop(link) != before {
                changed.push(link);
            }
        }
        set_neighbours(&changed, |link| self.next_hop(link))
    }

    /// Returns the MAC address that the sender of `link` must use for its receiver.
    fn next_hop(&self, link: Link) -> [u8; 6] {
        let (_, receiver) = link;
        let faults = self.faults.of(link);
        if faults.is_empty() {
            mac_address(receiver)
        } else if faults.contains(&LinkFault::Cut) {
            UNUSED_MAC
        } else {
            DETOUR_MAC
        }
    }

    /// Creates a namespace with a bridge, and one namespace per node with a veth pair to the bridge. Then
    /// moves this thread into the bridge's namespace.
    fn create_namespaces(&self) -> io::Result<()> {
        delete_stale_namespaces();
        let hub = namespace("hub");
        let nodes = || (0..self.nodes).map(|node| (node, node_namespace(node)));
        let mut all = format!("netns add {hub}\n");
        for (node, name) in nodes() {
            all += &format!(
                "netns add {name}\nlink add v{node} netns {hub} type veth peer name eth0 netns {name}\n"
            );
        }
        ip(None, &all)?;

        let mut bridge = "link set lo up\nlink add br0 type bridge\nlink set br0 up\n".to_owned();
        bridge += &format!("addr add {}/24 dev br0\n", ip_address(254));
        for node in 0..self.nodes {
            bridge += &format!("link set v{node} master br0 up\n");
        }
        ip(Some(&hub), &bridge)?;

        for (node, name) in nodes() {
            let mut end = format!(
                "link set lo up\nlink set eth0 address {}\naddr add {}/24 dev eth0\nlink set eth0 up\n",
                format_mac(mac_address(node)),
                address(node)
            );
            for other in (0..self.nodes).filter(|other| *other != node) {
                end += &neighbour(other, mac_address(other));
            }
            ip(Some(&name), &end)?;
        }
        enter(&hub)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if let Some(detour) = self.detour.take() {
            detour.abort();
        }
        if self.kind == NetworkKind::Namespaces {
            for name in (0..self.nodes).map(node_namespace).chain([namespace("hub")]) {
                // Fails harmlessly if the namespace was never created.
                _ = ip(None, &format!("netns del {name}\n"));
            }
        }
    }
}

#[cfg(target_os = "linux")]
fn enter(namespace: &str) -> io::Result<()> {
    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

    let namespace = std::fs::File::open(format!("/run/netns/{namespace}"))?;
    move_into_link_name_space(
        std::os::fd::AsFd::as_fd(&namespace),
        Some(LinkNameSpaceType::Network),
    )?;
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn enter(_: &str) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Deletes the namespaces of runs whose process no longer exists.
fn delete_stale_namespaces() {
    let Ok(entries) = std::fs::read_dir("/run/netns") else {
        return;
    };
    for entry in entries.flatten() {
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        let pid = name
            .strip_prefix("cw-")
            .and_then(|rest| rest.split('-').next()?.parse::<u32>().ok());
        if pid.is_some_and(|pid| !std::path::Path::new(&format!("/proc/{pid}")).exists()) {
            // Another run may delete the same namespace.
            _ = ip(None, &format!("netns del {name}\n"));
        }
    }
}

fn namespace(name: &str) -> String {
    format!("cw-{}-{name}", std::process::id())
}

fn node_namespace(node: u32) -> String {
    namespace(&format!("n{}", node + 1))
}

fn address(node: u32) -> Ipv4Addr {
    ip_address(node as u8 + 1)
}

fn ip_address(last: u8) -> Ipv4Addr {
    let [a, b, c] = NET;
    Ipv4Addr::new(a, b, c, last)
}

/// Returns a node's MAC address.
pub fn mac_address(node: u32) -> [u8; 6] {
    [0x02, 0x77, 0, 0, 0, node as u8 + 1]
}

fn format_mac(mac_address: [u8; 6]) -> String {
    mac_address.map(|byte| format!("{byte:02x}")).join(":")
}

/// Returns the `ip` command that maps a node's IP address to a MAC address.
fn neighbour(node: u32, mac_address: [u8; 6]) -> String {
    format!(
        "neigh replace {} lladdr {} dev eth0 nud permanent\n",
        address(node),
        format_mac(mac_address)
    )
}

fn set_neighbours(links: &[Link], mac_address: impl Fn(Link) -> [u8; 6]) -> io::Result<()> {
    let mut by_sender: BTreeMap<u32, String> = BTreeMap::new();
    for link @ (from, to) in links {
        *by_sender.entry(*from).or_default() += &neighbour(*to, mac_address(*link));
    }
    for (from, commands) in by_sender {
        ip(Some(&node_namespace(from)), &commands)?;
    }
    Ok(())
}

fn ip(namespace: Option<&str>, commands: &str) -> io::Result<()> {
    let mut ip = Command::new("ip");
    if let Some(namespace) = namespace {
        ip.args(["-n", namespace]);
    }
    ip.args(["-batch", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());

    let mut process = ip.spawn()?;
    if let Some(mut stdin) = process.stdin.take() {
        stdin.write_all(commands.as_bytes())?;
    }
    let output = process.wait_with_output()?;
    if output.status.success() {
        return Ok(());
    }

    let why = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!(
        "ip: {}",
        why.lines().next().unwrap_or("failed")
    )))
}

/// Finds a range with two free ports for each node, and returns its first port.
fn free_ports(nodes: u32) -> Result<u16, PlayError> {
    let count = 2 * nodes as u16;
    // Concurrent runs should start searching at different ports, so the process ID picks one of 97 starting
    // points, 40 ports apart, which all lie within `PORTS`.
    let start = (std::process::id() % 97) as u16 * 40;
    for first in (PORTS.start + start..PORTS.end - count).step_by(usize::from(count)) {
        if (first..first + count).all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()) {
            return Ok(first);
        }
    }

    Err(PlayError::Machine {
        what: format!("looking for {count} free ports in {PORTS:?}"),
        source: io::ErrorKind::AddrInUse.into(),
    })
}
