//! The nodes of a run, and the network between them.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use cartwheel_node::{ClusterReport, Report};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Fault, FaultKind};
use cartwheel_sim::streams::{Component, Streams};
use tokio::time::sleep;

use crate::network::Network;
use crate::node::{Machine, Node};
use crate::support::{self, Ignored};
use crate::{Options, PlayError, ProcessGroup, http, settings};

/// How long a node may take to start serving. Generous, because the machine may be busy.
pub const READY_TIMEOUT: Duration = Duration::from_secs(60);

pub struct TestCluster {
    pub nodes: Vec<Node>,
    pub network: Network,
    pub binary: PathBuf,
    /// For each node, whether it should be running. Set when a spare first starts, and cleared when a node is
    /// killed permanently.
    pub is_in_use: Vec<bool>,
    pub ignored: Ignored,
    /// Declared last, so that the nodes are dropped before it kills their processes.
    _process_group: ProcessGroup,
}

impl TestCluster {
    /// Sets up all nodes, starts those that are not spares, and waits until they serve requests.
    pub async fn start(
        scenario: &ScenarioFile,
        seed: u64,
        options: &Options,
        network: Network,
    ) -> Result<Self, PlayError> {
        let dir = &options.dir;
        if dir.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
            let source = std::io::Error::other("not empty; choose another with --dir, or remove it");
            return Err(PlayError::Machine {
                what: dir.display().to_string(),
                source,
            });
        }

        let process_group = ProcessGroup::new().map_err(PlayError::machine("starting sh"))?;
        let ignored = support::ignored_keys(scenario);
        let addresses = |number| network.addresses(number);
        let configs = settings::of(scenario, addresses);
        let mut nodes = Vec::new();
        for (number, config) in (0..).zip(configs) {
            let dir = dir.join(format!("n{}", number + 1));
            let machine = machine(scenario, seed, number + 1);
            let namespace = network.namespace(number);
            nodes.push(Node::new(dir, &config, namespace, machine, process_group.id())?);
        }

        let founders = scenario.cluster.nodes;
        let spares = scenario.cluster.spares;
        let is_in_use = (0..founders + spares).map(|node| node < founders).collect();
        let binary = options.binary.clone();
        let mut test_cluster = Self {
            nodes,
            network,
            binary,
            is_in_use,
            ignored,
            _process_group: process_group,
        };

        test_cluster.start_founders(founders as usize, options).await?;
        Ok(test_cluster)
    }

    async fn start_founders(&mut self, founders: usize, options: &Options) -> Result<(), PlayError> {
        let first_binary = options.before.as_ref().unwrap_or(&options.binary);
        for node in self.nodes.iter_mut().take(founders) {
            node.start(first_binary)?;
        }
        for number in 0..founders {
            self.wait_until_serves(number).await?;
        }
        Ok(())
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
                return Err(node.failure(format!("exited with {status}")));
            }
            if Instant::now() >= end {
                return Err(node.failure("did not start serving"));
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub fn start_node(&mut self, number: usize) -> Result<(), PlayError> {
        let node = &mut self.nodes[number];
        if node.is_running() {
            Ok(())
        } else {
            node.start(&self.binary)
        }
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

/// Returns the machine features that the 1-based node `number` needs for the scenario's faults.
fn machine(scenario: &ScenarioFile, seed: u64, number: u32) -> Machine {
    let has_clock = Machine::can_set_clocks() && has_wrong_clocks(scenario);
    Machine {
        small_disk: may_fill_disk(scenario, number),
        clock_ms: has_clock.then(|| clock_offset_ms(scenario, seed, number)),
    }
}

fn may_fill_disk(scenario: &ScenarioFile, number: u32) -> bool {
    let fills = |fault: &Fault| fault.kind == FaultKind::DiskFull && fault.node == Some(number);
    scenario.nemesis.is_some_and(|nemesis| nemesis.disk_full > 0) || scenario.fault.iter().any(fills)
}

fn has_wrong_clocks(scenario: &ScenarioFile) -> bool {
    let jumps = |fault: &Fault| matches!(fault.kind, FaultKind::ClockJump { .. });
    !scenario.clock.offset_max.is_zero()
        || scenario.nemesis.is_some_and(|nemesis| nemesis.clock_jump > 0)
        || scenario.fault.iter().any(jumps)
}

fn clock_offset_ms(scenario: &ScenarioFile, seed: u64, number: u32) -> i64 {
    let mut draws = Streams::new(seed).stream(Component::Clock { node: number - 1 });
    let offset_max_us = scenario.clock.offset_max.ns() / 1_000;
    (draws.between(0, 2 * offset_max_us).cast_signed() - offset_max_us.cast_signed()) / 1_000
}
