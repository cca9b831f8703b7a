//! Configures real nodes with the same settings and ring as simulated ones.
//!
//! The founding members get the scenario's first ring as `first_homes`. Later rings come from the claim,
//! which breaks ties by node ID. A simulated ID is the node's number, but a real one is the hash of its name.
//! So if the membership can change, nodes get names whose hashes sort in the order of their numbers.

use std::net::SocketAddr;
use std::path::Path;
use std::{fs, io};

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Share;
use cartwheel_node::{ConfigFile, FlightValues, Member, QuorumSetting, ReadPolicySetting};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Fault, FaultKind, ReadPolicySpec, Span};

use crate::node::Node;
use crate::support::NODES_MAX;

/// A node's client and peer addresses.
type Addresses = (SocketAddr, SocketAddr);

/// Writes only the settings that differ from the defaults of this release, because the release before it
/// may not know the others.
pub fn write(config: &ConfigFile, path: &Path) -> io::Result<()> {
    const ALWAYS: [&str; 6] = ["cluster", "node", "data", "http", "peer", "member"];
    let ConfigFile {
        cluster,
        node,
        http,
        peer,
        members,
        ..
    } = config.clone();
    let table = |config: &ConfigFile| toml::Table::try_from(config).map_err(io::Error::other);
    let defaults = table(&ConfigFile::new(cluster, node, http, peer, members))?;

    let mut settings = table(config)?;
    settings.retain(|name, value| ALWAYS.contains(&name) || defaults.get(name) != Some(value));
    fs::write(path, settings.to_string())
}

pub fn can_members_change(scenario: &ScenarioFile) -> bool {
    let departs = |fault: &Fault| matches!(fault.kind, FaultKind::Leave | FaultKind::Remove);
    scenario.cluster.spares > 0
        || scenario.fault.iter().any(departs)
        || scenario
            .nemesis
            .is_some_and(|nemesis| nemesis.leave > 0 || nemesis.replace > 0)
}

fn names(scenario: &ScenarioFile) -> Vec<String> {
    let can_change = can_members_change(scenario);
    let numbers = 1..=scenario.cluster.nodes + scenario.cluster.spares;
    if can_change {
        numbers.map(ordered_name).collect()
    } else {
        numbers.map(|number| format!("n{number}")).collect()
    }
}

/// Returns a name whose ID sorts in the position of `number`. The IDs are divided into [`NODES_MAX`] equal
/// ranges. For node 2, this tries `n2-0`, `n2-1` and so on, until the hash falls in the second range.
fn ordered_name(number: u32) -> String {
    let width = u64::MAX / u64::from(NODES_MAX) + 1;
    let fits = |name: &String| NodeId::from_name(name).0 / width + 1 == u64::from(number);
    (0..u32::MAX)
        .map(|suffix| format!("n{number}-{suffix}"))
        .find(fits)
        .expect("hashes are in all ranges")
}

fn ms(span: Span) -> u64 {
    span.ns().div_ceil(1_000_000)
}

/// Returns the configuration of each node. `addresses` takes a 0-based node number.
pub fn of(scenario: &ScenarioFile, addresses: impl Fn(u32) -> Addresses) -> Vec<ConfigFile> {
    let names = names(scenario);
    let mut founders = Vec::new();
    for (index, Share { weight, zone }) in (0..scenario.cluster.nodes).zip(scenario.shares()) {
        let (_, peer) = addresses(index);
        founders.push(Member {
            weight: Some(weight),
            zone: Some(zone).filter(|zone| !zone.is_empty()),
            ..Member::new(names[index as usize].clone(), peer)
        });
    }

    let mut files = Vec::new();
    for (index, name) in (0..).zip(names) {
        let (http, peer) = addresses(index);
        let mut file = ConfigFile::new("real".to_owned(), name, http, peer, founders.clone());
        add_ring_and_core_settings(scenario, &mut file);
        files.push(with_cluster(scenario, file));
    }
    files
}

fn with_cluster(scenario: &ScenarioFile, file: ConfigFile) -> ConfigFile {
    let cluster = &scenario.cluster;
    let is_hedged = cluster.read_policy == ReadPolicySpec::Hedged;

    ConfigFile {
        data: Node::DATA.into(),
        partitions: cluster.partitions,
        n: cluster.n,
        r: QuorumSetting(cluster.r.0),
        w: QuorumSetting(cluster.w.0),
        read_policy: is_hedged.then_some(ReadPolicySetting::Hedged),
        hedge_after_ms: is_hedged.then_some(ms(cluster.hedge_after)),
        founding_wait_ms: cluster.founding_wait.map(ms).or((cluster.nodes > 1).then_some(0)),
        leave_wait_ms: None,
        flight_values: FlightValues::Whole,
        // TOML's integers are signed.
        hint_bytes_max: Some(cluster.hint_bytes_max.min(u64::MAX >> 1)),
        ..file
    }
}

fn add_ring_and_core_settings(scenario: &ScenarioFile, file: &mut ConfigFile) {
    let ring = scenario
        .first_ring()
        .expect("a checked scenario has a first ring");
    let name = |node: &NodeId| file.members[node.0 as usize - 1].name.clone();
    let lists = ring.homes().chunks(ring.homes().len() / ring.owners().len());
    file.first_homes = lists.map(|homes| homes.iter().map(name).collect()).collect();
    file.copy_from(&scenario.node_config(ring.clone()));
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ring::{Partition, Ring, claim_homes};
    use cartwheel_node::Settings;

    use super::*;
    use crate::support::any_addresses;
    use crate::support::tests::scenario;

    /// Returns the number of each node in `nodes`.
    fn numbers(nodes: &[NodeId], ids: &[NodeId]) -> Vec<Option<usize>> {
        nodes
            .iter()
            .map(|node| ids.iter().position(|id| id == node))
            .collect()
    }

    #[test]
    fn each_partition_has_the_homes_and_fallbacks_of_the_simulator_also_after_a_join() {
        for cluster in [
            "nodes = 5",
            "nodes = 7\nn = 2\npartitions = 16\nold_ring = true",
            "nodes = 6\nzones = 3",
            "nodes = 5\nweights = [1, 3]\nzones = 2",
            "nodes = 4\nhomes = [[4, 1, 2], [3, 2, 1], [1, 3, 4]]",
            "nodes = 30\npartitions = 8",
        ] {
            let scenario = scenario(&format!("[cluster]\nspares = 1\n{cluster}"));
            let files = of(&scenario, any_addresses);
            let view = |ring: &Ring, ids: Vec<NodeId>| {
                let partitions = ring.partitions();
                let n = scenario.cluster.n;
                let list = |partition| {
                    numbers(
                        ring.partition_preference_list(Partition(partition), n).nodes(),
                        &ids,
                    )
                };
                let claimants = ids
                    .iter()
                    .zip(scenario.shares())
                    .map(|(id, share)| share.claimant(*id));
                let joined = claim_homes(ring.homes(), &Vec::from_iter(claimants), partitions, n);
                (Vec::from_iter((0..partitions).map(list)), numbers(&joined, &ids))
            };
            let real = Settings::new(files[0].clone()).expect("valid").core.ring;
            assert_eq!(
                view(
                    &real,
                    files.iter().map(|file| NodeId::from_name(&file.node)).collect()
                ),
                view(
                    &scenario.first_ring().expect("a ring"),
                    (1..=files.len() as u64).map(NodeId).collect()
                ),
                "{cluster}"
            );
        }
    }
}
