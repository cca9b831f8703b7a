//! Hooks that let `cartwheel-app` replace the sockets and random numbers of all clients on one thread.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use cartwheel_riak::props::from_message;
use serde_json::{Map, Value};

use crate::client::ClientInner;
pub use crate::connection::Transport;
use crate::datatype::OpenUpdates;
use crate::error::Error;
pub use crate::escapes::{Campaign, RUN_THREAD};
use crate::name::Name;
use crate::props::Props;

/// A simulated connection that is being opened.
pub type Connecting = Pin<Box<dyn Future<Output = io::Result<Box<dyn Transport>>> + Send>>;

/// The network, randomness and clock of a simulation.
pub trait World {
    fn connect(&self, address: &str) -> Connecting;

    fn random_bits(&self) -> u64;

    /// Returns the addresses of a name. With none, [`connect`](Self::connect) gets the name itself.
    fn lookup(&self, _address: &str) -> Vec<SocketAddr> {
        Vec::new()
    }

    /// Returns the nodes that a client configured with `address` should use instead, or `None` if that
    /// address is already simulated.
    fn nodes_instead_of(&self, _address: &str) -> Option<&[String]> {
        None
    }

    /// Called when a request fails after all retries.
    fn on_error(&self, _error: &Error) {}
}

/// A simulated client, and the application's client for which it sends requests.
struct StandIn {
    original: Weak<ClientInner>,
    simulated: Arc<ClientInner>,
}

thread_local! {
    static WORLD: RefCell<Option<Rc<dyn World>>> = const { RefCell::new(None) };
    static STAND_INS: RefCell<Vec<StandIn>> = const { RefCell::new(Vec::new()) };
}

/// Sets this thread's world. With `None`, clients use the real world again.
pub fn set_world(world: Option<Rc<dyn World>>) {
    // The stand-ins are connected to the previous world.
    drop(STAND_INS.take());
    WORLD.set(world);
}

pub fn props_as_json(props: &Props) -> Map<String, Value> {
    from_message(&props.message())
}

pub(crate) fn is_running() -> bool {
    WORLD.with_borrow(Option::is_some)
}

/// Returns the simulated client that sends requests on behalf of one that the application created. It has the
/// same settings, but only lasts for one run, so that runs cannot affect each other.
pub(crate) fn stand_in(client: &Arc<ClientInner>) -> Option<Arc<ClientInner>> {
    let world = WORLD.with_borrow(Clone::clone)?;
    let addresses = world.nodes_instead_of(&client.names[0].address)?;

    STAND_INS.with_borrow_mut(|stand_ins| {
        stand_ins.retain(|stand_in| stand_in.original.strong_count() > 0);
        for StandIn { original, simulated } in stand_ins.iter() {
            if original.as_ptr() == Arc::as_ptr(client) && simulated.names[0].address == addresses[0] {
                return Some(Arc::clone(simulated));
            }
        }

        let limits = client.limits.clone();
        let names = addresses
            .iter()
            .map(|address| Name::new(address.clone(), None, &limits))
            .collect();
        let simulated = Arc::new(ClientInner {
            names,
            limits,
            named_writes: client.named_writes,
            selections: 0.into(),
            open_updates: OpenUpdates::default(),
        });
        stand_ins.push(StandIn {
            original: Arc::downgrade(client),
            simulated: Arc::clone(&simulated),
        });
        Some(simulated)
    })
}

pub(crate) fn note_error(error: &Error) {
    WORLD.with_borrow(|world| {
        if let Some(world) = world {
            world.on_error(error);
        }
    });
}

pub(crate) fn lookup(address: &str) -> Option<Vec<SocketAddr>> {
    WORLD.with_borrow(|world| Some(world.as_ref()?.lookup(address)))
}

pub(crate) fn connect(address: &str) -> Connecting {
    WORLD.with_borrow(|world| match world {
        Some(world) => world.connect(address),
        None => Box::pin(async { Err(io::Error::other("the simulation has ended")) }),
    })
}

pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    WORLD.with_borrow(|world| {
        if let Some(world) = world {
            return std::array::from_fn(|_| world.random_bits() as u8);
        }

        let mut bytes = [0; N];
        // Without randomness from the system, TLS and hash maps do not work either.
        getrandom::fill(&mut bytes)
            .unwrap_or_else(|error| panic!("cannot get random bytes from the system: {error}"));
        bytes
    })
}
