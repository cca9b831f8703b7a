//! Assigns nodes and clients to zones, and computes the latency between any two of them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::key_error::{KeyError, invalid};
use super::{Latency, PublishedLatencies};
use crate::scenario::file::ScenarioFile;
use crate::util::index::{ClientIndex, NodeIndex};

/// A `[[zone]]` section. Nodes and clients that no zone lists are assigned round-robin.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ZoneSpec {
    /// The name used in output rows and reports.
    pub name: String,
    /// The nodes in this zone, numbered from 1. May include spare nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<u32>,
    /// The clients in this zone, numbered from 1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<u32>,
    /// Overrides `network.between_zones` for messages to the named zones. Also applies in the reverse
    /// direction, unless the other zone has its own entry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub latency_to: BTreeMap<String, Latency>,
}

/// The zones of all nodes and clients in a scenario. Zones are numbered from 0 here.
#[derive(Clone, Debug, Default)]
pub struct Sites {
    names: Vec<String>,
    of_node: Vec<usize>,
    of_client: Vec<usize>,
    /// The node next to each client, if its zone has a founding member.
    neighbours: Vec<Option<NodeIndex>>,
    between_zones: Option<Latency>,
    /// The entries of `latency_to`, by the zones at both ends.
    routes: BTreeMap<(usize, usize), Latency>,
}

impl Sites {
    /// Returns the name of the node's zone, or `None` in a scenario without zones.
    pub fn zone_of_node(&self, node: NodeIndex) -> Option<&str> {
        self.names
            .get(*self.of_node.get(node.position())?)
            .map(String::as_str)
    }

    /// Returns the name of the client's zone, or `None` in a scenario without zones.
    pub fn zone_of_client(&self, client: ClientIndex) -> Option<&str> {
        self.names
            .get(*self.of_client.get(client.position())?)
            .map(String::as_str)
    }

    /// Returns the node whose links a client shares. If a fault cuts that node off from another one, it cuts
    /// the client off too.
    pub fn neighbour(&self, client: ClientIndex) -> Option<NodeIndex> {
        *self.neighbours.get(client.position())?
    }

    /// Returns the latency that distance adds to a message from one node to another.
    pub fn between_nodes(&self, from: NodeIndex, to: NodeIndex) -> Option<&Latency> {
        self.between(*self.of_node.get(from.position())?, self.of_node[to.position()])
    }

    /// Returns the latencies that distance adds to a request and to its response.
    pub fn round_trip(&self, client: ClientIndex, node: NodeIndex) -> [Option<&Latency>; 2] {
        let Some(&zone) = self.of_client.get(client.position()) else {
            return [None; 2];
        };
        [
            self.between(zone, self.of_node[node.position()]),
            self.between(self.of_node[node.position()], zone),
        ]
    }

    /// Returns whether `node` is in the zone of `client`.
    pub(crate) fn is_near(&self, client: ClientIndex, node: NodeIndex) -> bool {
        self.of_client
            .get(client.position())
            .is_some_and(|zone| self.of_node[node.position()] == *zone)
    }

    fn between(&self, from: usize, to: usize) -> Option<&Latency> {
        if from == to {
            return None;
        }

        let route = self
            .routes
            .get(&(from, to))
            .or_else(|| self.routes.get(&(to, from)));
        route.or(self.between_zones.as_ref())
    }
}

impl ScenarioFile {
    /// Returns the zones of all nodes and clients. The scenario must be valid.
    pub fn sites(&self) -> Sites {
        let network = &self.network;
        let nodes = self.cluster.nodes + self.cluster.spares;
        let between_zones = network
            .between_zones
            .clone()
            .or_else(|| network.published?.between_sites());

        if self.zone.is_empty() {
            // In the PBS wide-area model, each replica has its own site.
            let own_sites = if network.published == Some(PublishedLatencies::Wan) {
                nodes as usize
            } else {
                0
            };
            return Sites {
                of_node: (0..own_sites).collect(),
                between_zones,
                ..Sites::default()
            };
        }

        let of_node = self.assign(nodes, |zone| &zone.nodes);
        let of_client = self.zones_of_clients();
        let mut founders = vec![Vec::new(); self.zone.len()];
        for node in NodeIndex::all(self.cluster.nodes as usize) {
            founders[of_node[node.position()]].push(node);
        }

        // The clients of a zone are spread round-robin over its founding members.
        let mut turns: Vec<_> = founders
            .iter()
            .map(|nodes| nodes.iter().copied().cycle())
            .collect();
        let neighbours = of_client.iter().map(|zone| turns[*zone].next()).collect();

        Sites {
            names: self.zone.iter().map(|zone| zone.name.clone()).collect(),
            of_node,
            of_client,
            neighbours,
            between_zones,
            routes: self.routes(),
        }
    }

    /// Returns the zone of each client that a run may have.
    pub(crate) fn zones_of_clients(&self) -> Vec<usize> {
        self.assign(self.clients_max(), |zone| &zone.clients)
    }

    fn routes(&self) -> BTreeMap<(usize, usize), Latency> {
        let mut routes = BTreeMap::new();
        for (from, zone) in self.zone.iter().enumerate() {
            for (name, latency) in &zone.latency_to {
                if let Some(to) = self.zone.iter().position(|other| other.name == *name) {
                    routes.insert((from, to), latency.clone());
                }
            }
        }
        routes
    }

    /// Returns the zone of each of `count` nodes or clients. Those that no zone has `listed` are assigned
    /// round-robin.
    pub(super) fn assign(&self, count: u32, listed: fn(&ZoneSpec) -> &Vec<u32>) -> Vec<usize> {
        let mut zones = vec![None; count as usize];
        for (zone, spec) in self.zone.iter().enumerate() {
            for &number in listed(spec) {
                zones[number as usize - 1] = Some(zone);
            }
        }

        let mut turns = (0..self.zone.len()).cycle();
        zones
            .into_iter()
            .filter_map(|zone| zone.or_else(|| turns.next()))
            .collect()
    }

    pub(crate) fn check_zones(&self) -> Result<(), KeyError> {
        if self.zone.is_empty() && self.network.between_zones.is_some() {
            return invalid(
                "network.between_zones",
                "there are no zones; add `[[zone]]` sections",
            );
        }
        if !self.zone.is_empty() && self.cluster.zones > 0 {
            return invalid(
                "cluster.zones",
                "there are `[[zone]]` sections too; allowed: one of them",
            );
        }

        let node_count = self.cluster.nodes + self.cluster.spares;
        let mut names = BTreeSet::new();
        let mut nodes = BTreeSet::new();
        let mut clients = BTreeSet::new();
        for (index, zone) in self.zone.iter().enumerate() {
            let key = |name| format!("zone[{index}].{name}");
            let is_unique = names.insert(&zone.name);
            if zone.name.is_empty() || !is_unique {
                let message = format!("{:?}; allowed: a name that no other zone has", zone.name);
                return invalid(key("name"), message);
            }

            check_listed(&key("nodes"), &zone.nodes, node_count, &mut nodes)?;
            check_listed(
                &key("clients"),
                &zone.clients,
                self.workload.clients,
                &mut clients,
            )?;

            for (name, latency) in &zone.latency_to {
                if *name == zone.name || self.zone.iter().all(|other| other.name != *name) {
                    let message = format!("{name:?}; allowed: the name of another zone");
                    return invalid(key("latency_to"), message);
                }
                latency.check(&format!("zone[{index}].latency_to.{name}"))?;
            }
        }
        Ok(())
    }
}

/// Checks that a zone's nodes or clients exist and are not `taken` yet, and adds them to `taken`.
fn check_listed(key: &str, listed: &[u32], count: u32, taken: &mut BTreeSet<u32>) -> Result<(), KeyError> {
    for &number in listed {
        let is_unique = taken.insert(number);
        if !(1..=count).contains(&number) || !is_unique {
            return invalid(key, format!("{number}; allowed: 1 to {count}, each in one zone"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Span;

    fn parse(zones: &str) -> Result<ScenarioFile, String> {
        let text = format!(
            "name = 'a'\nabout = ''\nduration = '1s'\nsettle = '1s'\ncluster = {{ nodes = 5, spares = 1 }}\n\
             workload.cart = {{ clients = 4, carts = 1, rate = 1 }}\n\
             network.between_zones = {{ fixed = {{ value = '40ms' }} }}\n{zones}"
        );
        ScenarioFile::parse("a.toml", &text).map_err(|error| error.to_string())
    }

    #[test]
    fn nodes_and_clients_that_no_zone_lists_are_assigned_round_robin() {
        let zones = "[[zone]]\nname = 'east'\nnodes = [2]\n[[zone]]\nname = 'west'\nclients = [1, 2]\n\
                     [[zone]]\nname = 'north'\nlatency_to.east = { fixed = { value = '7ms' } }";
        let sites = parse(zones).unwrap().sites();
        assert_eq!(
            (&sites.of_node, &sites.of_client),
            (&vec![0, 0, 1, 2, 0, 1], &vec![1, 1, 0, 1])
        );
        let is_near = |client, node| sites.is_near(ClientIndex::new(client), NodeIndex::new(node));
        assert!(is_near(2, 4) && is_near(0, 2) && !is_near(0, 4));
        let fixed = |ms| {
            Some(Latency::Fixed {
                value: Span::from_ms(ms),
            })
        };
        let between = |from, to| {
            sites
                .between_nodes(NodeIndex::new(from), NodeIndex::new(to))
                .cloned()
        };
        assert_eq!(
            [between(0, 1), between(0, 2), between(0, 3), between(3, 0)],
            [None, fixed(40), fixed(7), fixed(7)]
        );
    }

    #[test]
    fn wrong_zones_are_refused_with_their_line() {
        for (zones, end) in [
            (
                "",
                "a.toml:7: network.between_zones: there are no zones; add `[[zone]]` sections",
            ),
            (
                "[[zone]]\nname = 'a'\nnodes = [7]",
                "a.toml:10: zone[0].nodes: 7; allowed: 1 to 6, each in one zone",
            ),
            (
                "[[zone]]\nname = 'a'\nclients = [1, 1]",
                "zone[0].clients: 1; allowed: 1 to 4, each in one zone",
            ),
            (
                "[[zone]]\nname = 'a'\n[[zone]]\nname = 'a'",
                "\"a\"; allowed: a name that no other zone has",
            ),
            (
                "[[zone]]\nname = 'a'\nlatency_to.b.fixed.value = '1s'",
                "\"b\"; allowed: the name of another zone",
            ),
        ] {
            let error = parse(zones).unwrap_err();
            assert!(error.ends_with(end), "{error}");
        }
    }
}
