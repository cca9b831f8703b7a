//! Lets `cartwheel-app` replace the sockets and the random numbers of all clients on one thread.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;

use cartwheel_riak::props::from_message;
use serde_json::{Map, Value};

pub use crate::connection::Transport;
use crate::props::Props;

pub type Connecting = Pin<Box<dyn Future<Output = io::Result<Box<dyn Transport>>> + Send>>;

pub trait World {
    fn connect(&self, address: &str) -> Connecting;

    fn random_bits(&self) -> u64;
}

thread_local! {
    static WORLD: RefCell<Option<Rc<dyn World>>> = const { RefCell::new(None) };
}

/// With `None`, clients use the real world again.
pub fn set_world(world: Option<Rc<dyn World>>) {
    WORLD.set(world);
}

pub fn props_as_json(props: &Props) -> Map<String, Value> {
    from_message(&props.message())
}

pub(crate) fn is_running() -> bool {
    WORLD.with_borrow(Option::is_some)
}

pub(crate) fn connect(address: &str) -> Option<Connecting> {
    WORLD.with_borrow(|world| Some(world.as_ref()?.connect(address)))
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
