//! The name server that the nodes ask. madsim's own always answers at once, and correctly.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use cartwheel_node::Resolver;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;

/// How often the C library repeats a question that got no answer, and after how many it gives up.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const TRIES: u32 = 8;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lookups {
    #[default]
    Quick,
    Slow(Duration),
    Failing,
    Silent,
}

/// Clones share the same state.
#[derive(Clone, Default)]
pub struct NameServer(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    lookups: Lookups,
    records: BTreeMap<String, Vec<IpAddr>>,
}

impl NameServer {
    pub fn set_lookups(&self, lookups: Lookups) {
        self.state().lookups = lookups;
    }

    pub fn set_record(&self, host: String, addresses: Vec<IpAddr>) {
        self.state().records.insert(host, addresses);
    }

    pub fn resolver(&self) -> Resolver {
        let server = self.clone();
        Resolver::new(move |host, port| server.clone().look_up(host, port))
    }

    async fn look_up(self, host: String, port: u16) -> io::Result<Vec<SocketAddr>> {
        for _ in 0..TRIES {
            let lookups = self.state().lookups;
            let addresses = self.state().records[&host].clone();
            match lookups {
                Lookups::Quick => sleep(Duration::from_millis(1)).await,
                Lookups::Slow(time) => sleep(time).await,
                Lookups::Failing => break,
                Lookups::Silent => {
                    sleep(RETRY_INTERVAL).await;
                    continue;
                }
            }
            return Ok(addresses.into_iter().map(|ip| (ip, port).into()).collect());
        }
        Err(io::Error::other("temporary failure in name resolution"))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}
