//! The end of a run: waiting for the cluster to settle, and checking the result.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_check::{Observations, judge_guarantees};
use cartwheel_node::{ClusterReport, MemberState, PartitionReport, Report as Status};
use cartwheel_sim::index::NodeIndex;
use tokio::time::{Instant, sleep};

use crate::clients::ClientTasks;
use crate::operator::Operator;
use crate::report::{Ending, Report};
use crate::runner::Runner;
use crate::test_cluster::TestCluster;
use crate::{PlayError, http, outages};

/// The minimum timeout for the cluster to settle, whatever the scenario says. Settling can be slow on a busy
/// machine.
const SETTLE_MIN: Duration = Duration::from_secs(120);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The cluster has settled after this many consecutive checks without a change.
const UNCHANGED_CHECKS: u32 = 4;

impl Runner<'_> {
    pub async fn finish(mut self) -> Result<Report, PlayError> {
        let duration = self.client_tasks.elapsed();
        let started_at = Instant::now();
        let unsettled = self.wait_until_settled(started_at).await?;
        let end = if unsettled.is_none() {
            "settled"
        } else {
            "did not settle"
        };
        (self.progress)(&format!("{end} in {:.1} s", started_at.elapsed().as_secs_f64()));

        // Read the counters first, so that they exclude siblings found by the final reads.
        for node in self.test_cluster.nodes.iter().filter(|node| node.is_running()) {
            self.counters.read(node.http).await;
        }
        if unsettled.is_none() {
            read_written_keys(&self.test_cluster, &self.client_tasks).await?;
        }

        // A node survives some panics, but each is a bug.
        for node in &self.test_cluster.nodes {
            if let Some(line) = node.first_panic() {
                self.fault_log
                    .unexpected_exits
                    .push(format!("a task of {} panicked: {line}", node.name));
            }
        }

        let mut state = self.client_tasks.state();
        let mut observations = Observations::default();
        observations.keys = state.clients.take_key_histories();
        outages::drop_unproven_overloads(&mut observations.keys);
        observations.outages = self.outages.outages(self.scenario, &state.successes);
        observations.delays = outages::delays(self.scenario);
        let judgement = judge_guarantees(&observations);

        let ending = Ending {
            duration,
            settle_time: started_at.elapsed(),
            unsettled,
            judgement,
        };
        Ok(Report::new(&self, &state, ending))
    }

    /// Waits for the cluster to settle. If it does not in time, returns the reason.
    async fn wait_until_settled(&mut self, started_at: Instant) -> Result<Option<String>, PlayError> {
        let timeout = self.scenario.settle.duration().max(SETTLE_MIN);
        let mut unchanged_checks = 0;
        let mut last_repairs = Repairs::new();
        loop {
            self.operator.run_next(&self.test_cluster).await;
            let why = match check_settled(&self.test_cluster, &self.operator).await {
                Ok(repairs) if repairs == last_repairs => {
                    unchanged_checks += 1;
                    format!("nothing has changed in {unchanged_checks} checks")
                }
                Ok(repairs) => {
                    unchanged_checks = 0;
                    last_repairs = repairs;
                    "nodes still find keys that differ".to_owned()
                }
                Err(why) => {
                    unchanged_checks = 0;
                    why
                }
            };

            if unchanged_checks >= UNCHANGED_CHECKS {
                return Ok(None);
            }
            if started_at.elapsed() > timeout {
                return Ok(Some(why));
            }

            for node in &mut self.test_cluster.nodes {
                if let Some(status) = node.take_exit_status() {
                    return Err(node.failure(format!("exited with {status} after all faults were healed")));
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}

/// The number of keys that each node has repaired.
type Repairs = BTreeMap<String, u64>;

/// The Merkle root of one partition on each node that stores it, or `None` while the node builds its tree.
type RootsByNode = BTreeMap<String, Option<String>>;

/// Returns each node's count of repaired keys if the nodes report no remaining work and all homes store the
/// same data. Otherwise the error describes the remaining work.
async fn check_settled(test_cluster: &TestCluster, operator: &Operator) -> Result<Repairs, String> {
    if let Some(change) = operator.pending.first() {
        return Err(format!("{change:?} is still pending: {}", operator.last_error));
    }
    let Some((_, cluster)) = test_cluster.report().await else {
        return Err("no node is serving".to_owned());
    };

    let mut repairs = Repairs::new();
    let mut roots_by_partition: BTreeMap<u32, RootsByNode> = BTreeMap::new();
    for node in test_cluster.nodes.iter().filter(|node| node.is_running()) {
        let failed = |error: std::io::Error| format!("{}: {error}", node.name);
        let status: Status = http::get_json(node.http, "/cartwheel/status")
            .await
            .map_err(failed)?;
        if let Some(what) = remaining_work(&status, &node.name, &cluster) {
            return Err(format!("{}: {what}", node.name));
        }
        repairs.insert(node.name.clone(), status.keys_repaired);

        let partitions: Vec<PartitionReport> = http::get_json(node.http, "/cartwheel/partitions")
            .await
            .map_err(failed)?;
        for partition in partitions {
            let roots = roots_by_partition.entry(partition.partition).or_default();
            roots.insert(node.name.clone(), partition.root);
        }
    }

    check_homes(&cluster, &roots_by_partition)?;
    Ok(repairs)
}

/// Describes what the node `name` has yet to do, or returns `None` if it is idle.
fn remaining_work(status: &Status, name: &str, cluster: &ClusterReport) -> Option<&'static str> {
    let member = cluster.members.iter().find(|member| member.name == name);
    let is_member = member.is_some_and(|member| member.status == MemberState::Member);
    let hinted_keys: u64 = status.hints.iter().map(|hint| hint.keys).sum();

    let work = [
        ("is not serving", is_member && !status.serves),
        ("membership or ring is still changing", !status.membership_idle),
        ("has hints to deliver", !status.hints_idle || hinted_keys != 0),
        ("is still running anti-entropy", !status.anti_entropy_idle),
        ("has data to fetch", status.fetches != 0 || status.recovering != 0),
        ("is handing off records", status.handoff_open != 0),
        ("suspects others", !status.suspected.is_empty()),
        ("considers others down", !status.down.is_empty()),
    ];
    let (what, _) = work.into_iter().find(|(_, applies)| *applies)?;
    Some(what)
}

/// Checks that all homes of each partition store the same data, and that no other node stores any of it.
fn check_homes(
    cluster: &ClusterReport,
    roots_by_partition: &BTreeMap<u32, RootsByNode>,
) -> Result<(), String> {
    for (partition, roots_by_node) in roots_by_partition {
        let homes = cluster.ring.homes.get(*partition as usize);
        let homes =
            homes.ok_or_else(|| format!("{} does not report the homes of partitions", cluster.node))?;
        if let Some(node) = roots_by_node.keys().find(|node| !homes.contains(node)) {
            return Err(format!(
                "{node} holds data of partition {partition}, whose homes are {homes:?}"
            ));
        }

        let roots: Vec<_> = homes.iter().map(|home| roots_by_node.get(home)).collect();
        if roots.contains(&Some(&None)) {
            return Err(format!(
                "a home of partition {partition} is building its Merkle tree"
            ));
        }
        if roots.iter().any(|root| *root != roots[0]) {
            return Err(format!(
                "partition {partition} differs between its homes {homes:?}"
            ));
        }
    }
    Ok(())
}

/// Reads every written key. All homes agree by now, so one node is enough.
async fn read_written_keys(test_cluster: &TestCluster, client_tasks: &ClientTasks) -> Result<(), PlayError> {
    let Some((number, _)) = test_cluster.report().await else {
        let error = std::io::Error::other("no node responds");
        return Err(PlayError::machine("reading the final state")(error));
    };
    let node = &test_cluster.nodes[number];

    let keys = client_tasks.state().written_keys();
    for (index, key) in keys {
        let answer = http::read_all(node.http, &key)
            .await
            .map_err(PlayError::machine("reading the final state"))?;
        client_tasks.state().clients.add_final_read(
            index,
            NodeIndex::from_position(number),
            client_tasks.now_ns(),
            &answer,
        );
    }
    Ok(())
}
