use std::path::PathBuf;
use std::time::{Duration, Instant};

use cartwheel_node::{ClusterReport, Report};
use cartwheel_sim::internal::{Fault, NemesisSpec, Scenario};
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
    pub async fn start(
        scenario: &Scenario,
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
        let founders = scenario.cluster.nodes;
        let spares = scenario.cluster.spares;
        let mut ignored = support::ignored_keys(scenario);
        let addresses = |number| network.addresses(number);
        let mut nodes = Vec::new();
        for (number, config) in (0..).zip(settings::for_binaries(
            scenario,
            addresses,
            options,
            &mut ignored,
        )?) {
            let dir = dir.join(format!("n{}", number + 1));
            let machine = machine(scenario, seed, number + 1);
            nodes.push(Node::new(
                dir,
                &config,
                network.namespace(number),
                machine,
                process_group.id(),
            )?);
        }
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
fn machine(scenario: &Scenario, seed: u64, number: u32) -> Machine {
    let nemesis_uses = |weight: fn(&NemesisSpec) -> u32| {
        scenario
            .nemesis
            .as_ref()
            .is_some_and(|nemesis| weight(nemesis) > 0)
    };
    let fills = |fault: &Fault| matches!(fault, Fault::DiskFull { node, .. } if *node == number);
    let jumps = |fault: &Fault| matches!(fault, Fault::ClockJump { .. });
    let small_disk = nemesis_uses(|nemesis| nemesis.disk_full) || scenario.fault.iter().any(fills);
    let offset_max = scenario.clock.offset_max;
    let has_clock = Machine::can_set_clocks()
        && (!offset_max.is_zero()
            || nemesis_uses(|nemesis| nemesis.clock_jump)
            || scenario.fault.iter().any(jumps));
    let clock_ms = has_clock.then(|| {
        let mut draws = Streams::new(seed).stream(Component::Clock { node: number - 1 });
        let offset_max_us = offset_max.ns() / 1_000;
        (draws.between(0, 2 * offset_max_us).cast_signed() - offset_max_us.cast_signed()) / 1_000
    });
    Machine { small_disk, clock_ms }
}
