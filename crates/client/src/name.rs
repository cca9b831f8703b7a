//! A name that the program has given. It stands for one node for each machine among its addresses.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::time::Instant;

use crate::builder::Limits;
use crate::connection::Credentials;
use crate::node::Node;
use crate::simulation;

/// A client whose connections stay open would otherwise never learn of a new address.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct Name {
    /// `host:port`.
    pub address: String,
    credentials: Option<Credentials>,
    limits: Limits,
    state: Mutex<State>,
}

struct State {
    /// Never empty. Until the first lookup, the only node has no addresses.
    nodes: Vec<Arc<Node>>,
    /// `None` until the first lookup, and for an IP address.
    lookup_at: Option<Instant>,
}

impl Name {
    pub fn new(address: String, credentials: Option<Credentials>, limits: &Limits) -> Arc<Self> {
        Arc::new_cyclic(|name| {
            let node = Node::new(address.clone(), name.clone(), credentials.clone(), limits);
            Self {
                address,
                credentials,
                limits: limits.clone(),
                state: Mutex::new(State {
                    nodes: vec![Arc::new(node)],
                    lookup_at: None,
                }),
            }
        })
    }

    pub fn add_nodes_to(&self, nodes: &mut Vec<Arc<Node>>) {
        nodes.extend_from_slice(&self.state.lock().nodes);
    }

    /// Looks the name up in a separate task, so that no request has to wait for it.
    pub fn look_up_if_due(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if state.lookup_at.is_some_and(|at| at <= Instant::now()) {
            state.lookup_at = Some(Instant::now() + LOOKUP_INTERVAL);
            let name = Arc::clone(self);
            tokio::spawn(async move { name.look_up().await });
        }
    }

    /// Updates the nodes. They stay as they are if the lookup fails.
    pub async fn look_up(self: &Arc<Self>) -> io::Result<()> {
        let addresses: Vec<SocketAddr> = match simulation::lookup(&self.address) {
            Some(addresses) => addresses,
            None => lookup_host(&self.address).await?.collect(),
        };
        if !addresses.is_empty() {
            self.update(cartwheel_dial::by_machine(&addresses));
        }
        Ok(())
    }

    fn update(self: &Arc<Self>, mut machines: Vec<Vec<SocketAddr>>) {
        let mut state = self.state.lock();
        let is_literal = self.address.parse::<SocketAddr>().is_ok();
        state.lookup_at = (!is_literal).then(|| Instant::now() + LOOKUP_INTERVAL);

        let any_machine = machines[0].clone();
        let is_gone = |node: &mut Arc<Node>| {
            let own = machines.iter().position(|machine| node.has_addresses(machine));
            own.map(|index| machines.remove(index)).is_none()
        };
        let mut gone = Vec::from_iter(state.nodes.extract_if(.., is_gone)).into_iter();

        // A call may be about to connect to a node that is gone, so each of those gets current addresses.
        for machine in machines {
            let node = gone.next().unwrap_or_else(|| {
                let credentials = self.credentials.clone();
                Arc::new(Node::new(
                    self.address.clone(),
                    Arc::downgrade(self),
                    credentials,
                    &self.limits,
                ))
            });
            node.move_to(machine);
            state.nodes.push(node);
        }
        for node in gone {
            node.move_to(any_machine.clone());
        }
    }
}

/// Returns the current nodes of all `names`.
pub(crate) fn nodes_of(names: &[Arc<Name>]) -> Vec<Arc<Node>> {
    let mut nodes = Vec::with_capacity(names.len());
    for name in names {
        name.add_nodes_to(&mut nodes);
    }
    nodes
}
