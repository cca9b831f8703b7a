//! Latencies between zones for real nodes and clients. During a partition, clients are cut off along with
//! their side.

use std::time::Duration;

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::index::{ClientIndex, NodeIndex};
use cartwheel_sim::scenario::{Latency, Sites};
use tokio::time::{Instant, sleep, sleep_until};

use crate::PlayError;
use crate::link_faults::{LinkFault, LinkFaults};
use crate::network::Network;

#[derive(Debug)]
pub struct Places {
    sites: Sites,
    faults: LinkFaults,
}

/// Rejects latencies that cannot be applied to real packets: those per kind of message, and those that vary.
pub fn check(scenario: &ScenarioFile) -> Result<(), PlayError> {
    let network = &scenario.network;
    let by_kind = [
        ("network.published", network.published.is_some()),
        ("network.write", network.write.is_some()),
        ("network.ack", network.ack.is_some()),
        ("network.read", network.read.is_some()),
        ("network.response", network.response.is_some()),
        ("network.client", network.client.is_some()),
    ];
    if let Some((key, _)) = by_kind.into_iter().find(|(_, is_set)| *is_set) {
        let what = "only the simulator can delay messages by their kind; leave it out".to_owned();
        return Err(PlayError::Unplayable { key, what });
    }

    let routes = scenario
        .zone
        .iter()
        .flat_map(|zone| zone.latency_to.values())
        .map(|latency| ("zone.latency_to", latency));
    let mut distances = network
        .between_zones
        .iter()
        .map(|latency| ("network.between_zones", latency))
        .chain(routes);
    match distances.find(|(_, latency)| !matches!(latency, Latency::Fixed { .. })) {
        Some((key, _)) => Err(PlayError::Unplayable {
            key,
            what: "the latency varies; allowed on real nodes: `fixed`".to_owned(),
        }),
        None => Ok(()),
    }
}

fn fixed(latency: Option<&Latency>) -> Duration {
    if let Some(Latency::Fixed { value }) = latency {
        value.duration()
    } else {
        Duration::ZERO
    }
}

impl Places {
    /// Delays the packets between zones until all faults end.
    pub fn create(scenario: &ScenarioFile, network: &mut Network) -> Result<Self, PlayError> {
        let sites = scenario.sites();
        let nodes = scenario.cluster.nodes + scenario.cluster.spares;
        for (from, to) in (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to))) {
            let distance = fixed(sites.between_nodes(NodeIndex::new(from), NodeIndex::new(to)));
            if distance.is_zero() {
                continue;
            }

            if !network.can_detour() {
                let what = "packets between zones can be delayed only as root, with `ip` and TAP \
                    devices, and without --loopback";
                return Err(PlayError::Unplayable {
                    key: "zone",
                    what: what.to_owned(),
                });
            }
            network
                .add_fault(&[(from, to)], LinkFault::Slow(distance))
                .map_err(PlayError::machine("delaying links"))?;
        }

        Ok(Self {
            sites,
            faults: network.faults.clone(),
        })
    }

    /// Runs `exchange` with the network delays between a client and a node. Returns `None` after `time_limit`
    /// if the request or the response is lost.
    pub async fn carry<T>(
        &self,
        client: ClientIndex,
        node: NodeIndex,
        time_limit: Duration,
        exchange: impl Future<Output = T>,
    ) -> Option<T> {
        if self.sites.zone_of_client(client).is_none() {
            return Some(exchange.await);
        }

        // A client has no links of its own to cut. It is cut off from `node` whenever the node next to it is.
        let neighbour = self.sites.neighbour(client);
        let [there, back] = self.sites.round_trip(client, node).map(fixed);
        let end = Instant::now() + time_limit;
        if !neighbour.is_some_and(|neighbour| self.is_cut(neighbour, node)) {
            travel(there).await;
            let response = exchange.await;
            if !neighbour.is_some_and(|neighbour| self.is_cut(node, neighbour)) {
                travel(back).await;
                return Some(response);
            }
        }

        sleep_until(end).await;
        None
    }

    fn is_cut(&self, from: NodeIndex, to: NodeIndex) -> bool {
        self.faults
            .of((from.index(), to.index()))
            .contains(&LinkFault::Cut)
    }
}

async fn travel(distance: Duration) {
    if !distance.is_zero() {
        sleep(distance).await;
    }
}
