//! The nodes' counters, summed across restarts. They are polled, because a killed node cannot report them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_node::Report as Status;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::http;

const READ_INTERVAL: Duration = Duration::from_millis(300);
const READ_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BootId {
    node: String,
    store: String,
    number: u64,
}

/// The counters by boot and name. These are lower bounds, because events between the last poll and a kill are
/// missed.
#[derive(Clone, Debug, Default)]
pub struct CounterCollector(Arc<Mutex<BTreeMap<BootId, BTreeMap<String, u64>>>>);

impl CounterCollector {
    /// Reads the counters of all `nodes` in the background, until the returned tasks are aborted.
    pub fn start(&self, nodes: impl Iterator<Item = SocketAddr>) -> JoinSet<()> {
        nodes.map(|node| self.clone().read_periodically(node)).collect()
    }

    async fn read_periodically(self, node: SocketAddr) {
        loop {
            self.read(node).await;
            sleep(READ_INTERVAL).await;
        }
    }

    pub async fn read(&self, node: SocketAddr) {
        let response = timeout(READ_TIMEOUT, http::get_json::<Status>(node, "/cartwheel/status")).await;
        let Ok(Ok(status)) = response else { return };
        let Ok(serde_json::Value::Object(counters)) = serde_json::to_value(status.counters) else {
            return;
        };

        let counts = counters
            .into_iter()
            .map(|(name, count)| (name, count.as_u64().unwrap_or(0)))
            .collect();
        let boot = BootId {
            node: status.about.node,
            store: status.about.store,
            number: status.about.boot,
        };
        self.0.lock().insert(boot, counts);
    }

    pub fn counters(&self) -> BTreeMap<String, u64> {
        let mut sum: BTreeMap<String, u64> = BTreeMap::new();
        let boots = self.0.lock();
        for (name, count) in boots.values().flatten() {
            *sum.entry(name.clone()).or_default() += count;
        }
        sum
    }
}
