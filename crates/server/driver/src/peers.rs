//! Connections to all other nodes: those in the configuration, those in the cluster state, and a limited
//! number of unknown nodes that have connected to this one.

mod address_book;
pub mod addresses;
mod callers;
pub mod clock_offset;
pub mod clocks;
pub mod common_settings;
mod dial;
pub mod endpoint;
pub mod frame;
pub mod handshake;
pub mod inquiry;
pub mod listener;
mod namesakes;
pub mod outgoing;
mod roster;
pub mod saved_cluster;
mod timeouts;
mod trust;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, Contact, MemberStatus, base_name};
use cartwheel_core::message::{MembershipMessage, Message};
use cartwheel_link::Priority;
use tokio::sync::mpsc;

use self::address_book::AddressBook;
use self::handshake::{Caller, Credentials};
use self::listener::PeerInput;
use self::outgoing::Peer;
use self::roster::{Roster, UNKNOWN_CALLERS_MAX};
use crate::peers::addresses::Addresses;
use crate::peers::endpoint::Endpoint;
use crate::planted_bugs::PlantedBug;
use cartwheel_runtime::tasks::{Supervisor, Task};
use cartwheel_runtime::{Clock, Resolver};

/// Another node, and the tasks that send messages to it and read its clock.
struct Link {
    peer: Arc<Peer>,
    _tasks: [Task; 2],
    /// The link's position in creation order. Among unknown nodes, the oldest link is dropped first.
    order: u64,
}

pub struct PeerSettings {
    /// The nodes in the configuration, by name. They may include this one.
    pub members: Vec<(String, Endpoint)>,
    pub queue_max: usize,
    pub resolver: Resolver,
    /// Removes from the cluster state what a former member must not learn.
    pub without_secrets: fn(&Cluster) -> Cluster,
    pub planted_bug: Option<PlantedBug>,
}

pub struct Peers {
    me: NodeId,
    links: BTreeMap<NodeId, Link>,
    pub roster: Roster,
    credentials: Arc<Credentials>,
    /// Carries the peers' clock readings to the core, and reports that a peer has rejected this node because
    /// another process is running under its name.
    peer_inputs: mpsc::Sender<PeerInput>,
    settings: PeerSettings,
    supervisor: Supervisor,
    links_made: u64,
    /// The core must use this clock, because peer clock readings are relative to it.
    pub clock: Clock,
    clock_jumps: u64,
}

impl Peers {
    pub fn new(
        settings: PeerSettings,
        credentials: Arc<Credentials>,
        peer_inputs: mpsc::Sender<PeerInput>,
        supervisor: Supervisor,
    ) -> Self {
        let mut others = settings.members.clone();
        others.retain(|(name, _)| name != base_name(&credentials.node));
        let mut peers = Self {
            me: NodeId::from_name(&credentials.node),
            links: BTreeMap::new(),
            roster: Roster::default(),
            credentials,
            peer_inputs,
            settings,
            supervisor,
            links_made: 0,
            clock: Clock::start(),
            clock_jumps: 0,
        };

        for (name, address) in others {
            peers.link(&name, address);
            peers.roster.add(NodeId::from_name(&name));
        }
        peers
    }

    /// Records that the cluster knows `node`, and links to the address in its `contact`.
    pub fn on_contact(&mut self, node: NodeId, contact: &Contact) {
        if node == self.me {
            return;
        }
        if NodeId::from_name(&contact.name) != node {
            tracing::warn!(%node, name = contact.name, "ignored a node whose name does not match its id");
            return;
        }

        match Addresses::parse(&contact.address) {
            Some(addresses) => self.link(&contact.name, addresses.peer),
            // After a restore, the address is unknown until the member reports it. Members that have left
            // never do.
            None if contact.address.is_empty() => {}
            None => tracing::warn!(
                node = contact.name,
                address = contact.address,
                "ignored an address that this release cannot parse"
            ),
        }
        self.roster.add(node);
    }

    /// Records that `caller` connected from `ip`, and the address that it advertised. Joining nodes, and
    /// nodes whose address has changed, are answered at that address.
    pub fn on_caller(&mut self, caller: &Caller, ip: IpAddr) {
        if let Some(addresses) = Addresses::parse(&caller.address) {
            self.link(&caller.name, addresses.peer);
            if let Some(link) = self.links.get(&NodeId::from_name(&caller.name)) {
                link.peer.on_call(ip);
            }
            self.drop_excess_unknown();
        }
    }

    /// Creates the link to the node `name`, or updates its address if the link exists.
    fn link(&mut self, name: &str, address: Endpoint) {
        let node = NodeId::from_name(name);
        if let Some(link) = self.links.get(&node) {
            link.peer.set_address(address);
            return;
        }

        let settings = &self.settings;
        let configured = [name, base_name(name)]
            .into_iter()
            .find_map(|name| settings.members.iter().find(|(member, _)| member == name))
            .map(|(_, address)| address.clone());
        let addresses = AddressBook::new(address, configured, settings.resolver.clone());
        let mut peer = Peer::new(name.to_owned(), addresses, settings.queue_max);
        peer.planted_bug = settings.planted_bug;
        let peer = Arc::new(peer);

        let run = outgoing::run(
            Arc::clone(&peer),
            Arc::clone(&self.credentials),
            self.peer_inputs.clone(),
        );
        let watch = clocks::watch(
            Arc::clone(&peer),
            self.credentials(),
            self.clock,
            self.peer_inputs.clone(),
        );
        let tasks = [
            self.supervisor.spawn("peer-link", run),
            self.supervisor.spawn("peer-clock", watch),
        ];

        self.links_made += 1;
        self.links.insert(
            node,
            Link {
                peer,
                _tasks: tasks,
                order: self.links_made,
            },
        );
    }

    /// Drops the oldest link to a node that the cluster does not know, if there are too many such links.
    fn drop_excess_unknown(&mut self) {
        let unknown_links = || self.links.iter().filter(|(node, _)| !self.roster.knows(**node));
        if unknown_links().count() <= UNKNOWN_CALLERS_MAX {
            return;
        }
        if let Some((&oldest, _)) = unknown_links().min_by_key(|(_, link)| link.order) {
            self.links.remove(&oldest);
        }
    }

    /// Makes future handshakes check callers against `cluster`.
    pub fn on_cluster_saved(&self, cluster: &Arc<Cluster>) {
        self.credentials.saved_cluster.replace(Arc::clone(cluster));
        self.credentials.withdrawals.set_cluster(Arc::clone(cluster));
    }

    /// Disconnects from a member that has left or been removed. If that node reconnects, it is told its
    /// status.
    pub fn on_status(&self, node: NodeId, status: MemberStatus) {
        if status.is_gone()
            && let Some(link) = self.links.get(&node)
        {
            link.peer.disconnect();
        }
    }

    pub fn send(&self, node: NodeId, mut message: Box<Message>, priority: Priority) {
        // A former member needs the state to learn its status.
        if let Message::Membership(MembershipMessage::State { cluster, .. }) = &mut *message
            && cluster.is_gone(node)
            && self.credentials.tls.has_tls()
        {
            *cluster = Arc::new((self.settings.without_secrets)(cluster));
        }
        if let Some(link) = self.links.get(&node) {
            link.peer.send(message, priority);
        }
    }

    pub fn on_background_request(&self, node: NodeId, message: &Message) {
        if let Some(link) = self.links.get(&node) {
            link.peer.on_background_request(message);
        }
    }

    pub fn on_stopping(&self, node: NodeId) {
        if let Some(Link { peer, .. }) = self.links.get(&node) {
            peer.has_stopped.store(true, Ordering::Relaxed);
            tracing::info!(
                peer = peer.name,
                "peer is stopping cleanly: fallbacks take its place"
            );
        }
    }

    pub fn has_stopped(&self, node: NodeId) -> bool {
        self.links
            .get(&node)
            .is_some_and(|link| link.peer.has_stopped.load(Ordering::Relaxed))
    }

    pub fn retry_now(&self, node: NodeId) {
        if let Some(link) = self.links.get(&node) {
            link.peer.retry_now();
        }
    }

    /// Measures all peers' clocks again if the core has detected another jump of this node's clock.
    pub fn on_clock_jumps(&mut self, jumps: u64) {
        if jumps == self.clock_jumps {
            return;
        }
        self.clock_jumps = jumps;
        for peer in self.iter() {
            peer.doubt_clock();
        }
    }

    pub fn has_failed(&self, node: NodeId) -> bool {
        self.links.get(&node).is_some_and(|link| link.peer.has_failed())
    }

    pub fn name(&self, node: NodeId) -> String {
        if node == self.me {
            return self.credentials.node.clone();
        }
        match self.links.get(&node) {
            Some(link) => link.peer.name.clone(),
            None => node.to_string(),
        }
    }

    pub fn get(&self, node: NodeId) -> Option<Arc<Peer>> {
        self.links.get(&node).map(|link| Arc::clone(&link.peer))
    }

    pub fn credentials(&self) -> Arc<Credentials> {
        Arc::clone(&self.credentials)
    }

    pub fn planted_bug(&self) -> Option<PlantedBug> {
        self.settings.planted_bug
    }

    pub fn iter(&self) -> impl Iterator<Item = &Peer> {
        self.links.values().map(|link| &*link.peer)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use cartwheel_core::membership::Callee;

    use super::*;
    use crate::peers::handshake::Intent;

    const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn peers() -> Peers {
        let member = |name: &str, port: u16| {
            (
                name.to_owned(),
                std::net::SocketAddr::from((LOCALHOST, port)).into(),
            )
        };
        let settings = PeerSettings {
            members: vec![member("n1", 2), member("n2", 3)],
            queue_max: 1 << 20,
            resolver: Resolver::default(),
            without_secrets: Cluster::clone,
            planted_bug: None,
        };
        let (peer_inputs, _) = mpsc::channel(1);
        Peers::new(
            settings,
            Arc::new(Credentials::plain("shop", "n1")),
            peer_inputs,
            Supervisor::default(),
        )
    }

    fn caller(name: &str) -> Caller {
        Caller {
            trust: cartwheel_tls::PeerTrust::Full,
            name: name.to_owned(),
            address: "peer=127.0.0.1:9".to_owned(),
            boot: None,
            release: None,
            intent: Intent::Messages,
            callee: Callee::Intended,
        }
    }

    #[tokio::test]
    async fn unknown_nodes_are_limited_and_do_not_displace_known_ones() {
        let mut peers = peers();
        let new_node = NodeId::from_name("n4");
        peers.on_caller(&caller("n4"), LOCALHOST);
        let contact = Contact {
            name: "n4".into(),
            address: "peer=127.0.0.1:8".into(),
        };
        peers.on_contact(new_node, &contact);
        for number in 0..3 * UNKNOWN_CALLERS_MAX {
            peers.on_caller(&caller(&format!("stranger-{number}")), LOCALHOST);
        }
        assert_eq!(peers.links.len(), 2 + UNKNOWN_CALLERS_MAX);
        assert_eq!(peers.name(new_node), "n4");
        assert_eq!(peers.name(NodeId::from_name("n2")), "n2");
        assert_eq!(peers.name(NodeId::from_name("n1")), "n1");
    }

    #[tokio::test]
    async fn the_configured_address_applies_to_all_generations() {
        let mut peers = peers();
        peers.on_caller(&caller("n2~2"), LOCALHOST);
        let peer = &peers.links[&NodeId::from_name("n2~2")].peer;
        let candidates = peer.addresses.candidates().await.expect("addresses");
        assert_eq!(candidates.all, [9, 3].map(|port| (LOCALHOST, port).into()));
    }

    #[tokio::test]
    async fn a_contact_under_a_wrong_name_is_ignored() {
        let mut peers = peers();
        let contact = Contact {
            name: "n2".into(),
            address: "peer=127.0.0.1:8".into(),
        };
        peers.on_contact(NodeId(7), &contact);
        assert_eq!(peers.links.len(), 1);
        assert_eq!(peers.links[&NodeId::from_name("n2")].peer.address().port(), 3);
        peers.on_contact(NodeId::from_name("n2"), &contact);
        assert_eq!(peers.links[&NodeId::from_name("n2")].peer.address().port(), 8);
    }
}
