use std::path::PathBuf;
use std::time::{Duration, Instant};

use cartwheel_core::membership::Share;
use cartwheel_node::{ClusterReport, ConfigFile, Member, QuorumSetting, ReadPolicySetting, Report};
use cartwheel_sim::scenario::{Fault, KindSpec, NemesisSpec, ReadPolicySpec, Span};
use cartwheel_sim::streams::{Component, Streams};
use cartwheel_sim::{Scenario, ScenarioFile};
use tokio::time::sleep;

use crate::network::Network;
use crate::node::{Machine, Node};
use crate::{Options, PlayError, ProcessGroup, http};

/// The maximum time for a node to accept requests after its start. The machine may be busy.
pub const READY_TIMEOUT: Duration = Duration::from_secs(60);
const NODES_MAX: u32 = 32;

pub struct TestCluster {
    pub nodes: Vec<Node>,
    pub network: Network,
    pub binary: PathBuf,
    /// A flag for each node, which is set if the node should be running. A spare node is in use after its first start.
    /// A node that was killed and must not return is no longer in use.
    pub is_in_use: Vec<bool>,
    /// This field is declared last, so that the nodes can end before it kills them.
    _process_group: ProcessGroup,
}

pub fn check(scenario: &Scenario) -> Result<(), PlayError> {
    let unplayable = |key, what: String| Err(PlayError::Unplayable { key, what });
    let nodes = scenario.cluster.nodes + scenario.cluster.spares;
    if nodes > NODES_MAX {
        return unplayable(
            "cluster.nodes",
            format!("{nodes} with spares; allowed on real nodes: at most {NODES_MAX}"),
        );
    }
    if scenario.expiry.is_some() {
        return unplayable("expiry", "real runs do not support expiry; leave it out".to_owned());
    }
    if scenario.listing.is_some() {
        return unplayable("listing", "real runs do not support listings; leave it out".to_owned());
    }
    if let KindSpec::DataTypes { .. } = scenario.workload.kind {
        let what = "real runs do not support data types; choose another workload";
        return unplayable("workload.data_types", what.to_owned());
    }
    if scenario.cluster.last_write_wins {
        return unplayable(
            "cluster.last_write_wins",
            "true; only the simulator can set it for all buckets; leave it out".to_owned(),
        );
    }
    if !scenario.cluster.homes.is_empty() {
        return unplayable(
            "cluster.homes",
            "real nodes choose the homes themselves; leave it out".to_owned(),
        );
    }
    if scenario.custom_read_policy.is_some() {
        return unplayable(
            "custom_read_policy",
            "only the simulator can run a policy of your own".to_owned(),
        );
    }
    crate::places::check(scenario)
}

impl TestCluster {
    pub async fn start(
        scenario: &ScenarioFile,
        options: &Options,
        network: Network,
    ) -> Result<Self, PlayError> {
        let dir = &options.dir;
        if dir.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
            let source = std::io::Error::other("not empty; name another with --dir, or remove it");
            return Err(PlayError::Machine { what: dir.display().to_string(), source });
        }
        let process_group = ProcessGroup::new().map_err(PlayError::machine("starting sh"))?;
        let (founders, spares) = (scenario.cluster.nodes, scenario.cluster.spares);
        let mut nodes = Vec::new();
        for number in 0..founders + spares {
            let config = config(scenario, &network, number);
            let machine = machine(scenario, number + 1);
            nodes.push(Node::new(dir, &config, network.namespace(number), machine, process_group.id())?);
        }
        let is_in_use = (0..founders + spares).map(|node| node < founders).collect();
        let binary = options.binary.clone();
        let mut test_cluster = Self { nodes, network, binary, is_in_use, _process_group: process_group };
        let first_binary = options.before.as_ref().unwrap_or(&options.binary);
        for node in test_cluster.nodes.iter_mut().take(founders as usize) {
            node.start(first_binary)?;
        }
        for number in 0..founders as usize {
            test_cluster.wait_until_serves(number).await?;
        }
        Ok(test_cluster)
    }

    async fn wait_until_serves(&mut self, number: usize) -> Result<(), PlayError> {
        let end = Instant::now() + READY_TIMEOUT;
        let node = &mut self.nodes[number];
        loop {
            if let Ok(report) = http::get_json::<Report>(node.http, "/cartwheel/status").await
                && report.serves
            {
                return Ok(());
            }
            if let Some(status) = node.take_exit_status() {
                return Err(node.failure(format!("ended with {status}")));
            }
            if Instant::now() >= end {
                return Err(node.failure("takes no requests"));
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub fn start_node(&mut self, number: usize) -> Result<(), PlayError> {
        let node = &mut self.nodes[number];
        if node.is_running() { Ok(()) } else { node.start(&self.binary) }
    }

    /// Paused nodes do not count. The numbers start at 1.
    pub fn active_nodes(&self) -> Vec<u32> {
        let numbered = self.nodes.iter().zip(1..);
        numbered.filter(|(node, _)| node.is_running() && !node.is_paused).map(|(_, number)| number).collect()
    }

    /// Returns the number of nodes that should be running, but are down or paused.
    pub fn inactive_count(&self) -> usize {
        self.is_in_use.iter().filter(|is_in_use| **is_in_use).count() - self.active_nodes().len()
    }

    /// Returns the cluster's state as reported by the first node that answers, and the index of that node.
    pub async fn report(&self) -> Option<(usize, ClusterReport)> {
        for (number, node) in self.nodes.iter().enumerate() {
            if node.is_running()
                && !node.is_paused
                && let Ok(report) = http::get_json::<ClusterReport>(node.http, "/cartwheel/cluster").await
                && report.serves
            {
                return Some((number, report));
            }
        }
        None
    }
}

/// `number` counts from 0.
fn config(scenario: &ScenarioFile, network: &Network, number: u32) -> ConfigFile {
    let name = |number: u32| format!("n{}", number + 1);
    let member = |(number, Share { weight, zone })| Member {
        weight: Some(weight),
        zone: Some(zone).filter(|zone: &String| !zone.is_empty()),
        ..Member::new(name(number), network.addresses(number).1)
    };
    let founders = (0..scenario.cluster.nodes).zip(scenario.shares()).map(member).collect();
    let is_hedged = scenario.cluster.read_policy == ReadPolicySpec::Hedged;
    let (http, peer) = network.addresses(number);
    let file = ConfigFile::new("real".to_owned(), name(number), http, peer, founders);
    let cluster = &scenario.cluster;
    let ms = |span: Span| Some(span.ns() / 1_000_000);
    ConfigFile {
        data: Node::DATA.into(),
        partitions: cluster.partitions,
        n: cluster.n,
        r: QuorumSetting(cluster.r.0),
        w: QuorumSetting(cluster.w.0),
        // Earlier releases do not know these two.
        read_policy: is_hedged.then_some(ReadPolicySetting::Hedged),
        hedge_after_ms: is_hedged.then_some(cluster.hedge_after.ns().div_ceil(1_000_000)),
        request_timeout_ms: ms(cluster.request_timeout),
        replica_timeout_ms: ms(cluster.replica_timeout),
        forward_timeout_ms: ms(cluster.replica_timeout),
        probe_interval_ms: ms(cluster.hint_interval),
        hint_interval_ms: ms(cluster.hint_interval),
        anti_entropy_interval_ms: ms(cluster.anti_entropy_interval),
        gossip_interval_ms: ms(cluster.gossip_interval),
        start_wait_ms: ms(cluster.gossip_interval),
        founding_wait_ms: scenario.further.cluster.founding_wait.and_then(ms),
        swim_interval_ms: ms(cluster.swim_interval),
        handoff_interval_ms: ms(cluster.hint_interval),
        reap_after_ms: ms(cluster.reap_after),
        hint_bytes_max: Some(cluster.hint_bytes_max),
        siblings_bytes_max: cluster.siblings_bytes_max,
        past_entries_max: Some(cluster.past_entries_max),
        suspect_after: Some(cluster.suspect_after),
        fallbacks_fill_reads: scenario.further.cluster.fallbacks_fill_reads,
        storage_wait_max_ms: scenario.further.cluster.storage_wait_max.map(|it| it.ns().div_ceil(1_000_000)),
        tombstone_retention_ms: scenario
            .further
            .cluster
            .tombstone_retention
            .map(|it| it.ns().div_ceil(1_000_000)),
        ..file
    }
}

/// Returns the features that the machine of node `number` needs for the faults of the scenario. The numbers start at 1.
fn machine(scenario: &Scenario, number: u32) -> Machine {
    let nemesis_uses =
        |weight: fn(&NemesisSpec) -> u32| scenario.nemesis.as_ref().is_some_and(|it| weight(it) > 0);
    let fills = |fault: &Fault| matches!(fault, Fault::DiskFull { node, .. } if *node == number);
    let jumps = |fault: &Fault| matches!(fault, Fault::ClockJump { .. });
    let small_disk = nemesis_uses(|it| it.disk_full) || scenario.fault.iter().any(fills);
    let offset_max = scenario.clock.offset_max;
    let has_clock = Machine::can_set_clocks()
        && (!offset_max.is_zero() || nemesis_uses(|it| it.clock_jump) || scenario.fault.iter().any(jumps));
    let clock_ms = has_clock.then(|| {
        let mut draws = Streams::new(scenario.seed.unwrap_or(1)).stream(Component::Clock { node: number });
        let offset_max_ms = offset_max.ns() / 1_000_000;
        draws.between(0, 2 * offset_max_ms).cast_signed() - offset_max_ms.cast_signed()
    });
    Machine { small_disk, clock_ms }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_with_data_types_is_rejected() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sim-scenarios/datatypes/set.toml");
        let result = check(&Scenario::load(path.as_ref()).expect("a scenario"));
        assert!(
            matches!(result, Err(PlayError::Unplayable { key: "workload.data_types", .. })),
            "{result:?}"
        );
    }
}
