//! Tests stateful read policies and `read_repair_chance`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::read_policy::{
    PlannedRead, ReadChoice, ReadOutcome, RepairChoice, ReplicaReply, StatefulReadPolicy,
};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Counter, register_read_policy};

fn all_homes(get: &ReadChoice<'_>) -> Vec<PlannedRead> {
    get.homes
        .iter()
        .map(|home| PlannedRead {
            home: home.node,
            after: Duration::ZERO,
        })
        .collect()
}

fn scenario(cluster: &str, rest: &str) -> ScenarioFile {
    format!(
        "name = 'a'\nabout = ''\nduration = '1500ms'\nsettle = '60s'\ncluster = \
         {{ nodes = 3, r = 1, {cluster} }}\n{rest}"
    )
    .parse()
    .unwrap()
}

static LONGEST_QUEUE: AtomicU32 = AtomicU32::new(0);
static UNANSWERED: AtomicU32 = AtomicU32::new(0);
static LEFT_OUTSTANDING: AtomicU32 = AtomicU32::new(0);

#[derive(Default)]
struct Bookkeeper {
    outstanding: BTreeMap<NodeId, u32>,
}

impl StatefulReadPolicy for Bookkeeper {
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead> {
        all_homes(get)
    }

    fn on_request(&mut self, replica: NodeId, _: Duration) {
        *self.outstanding.entry(replica).or_default() += 1;
    }

    fn on_reply(&mut self, reply: &ReplicaReply) {
        let count = self.outstanding.get_mut(&reply.replica).unwrap();
        *count = count.checked_sub(1).unwrap();
        if reply.outcome == ReadOutcome::Unanswered {
            UNANSWERED.fetch_add(1, Ordering::Relaxed);
        } else {
            let load = reply.load.unwrap();
            assert!(load.service_time >= Duration::from_millis(2));
            LONGEST_QUEUE.fetch_max(load.queue, Ordering::Relaxed);
        }
    }
}

impl Drop for Bookkeeper {
    fn drop(&mut self) {
        LEFT_OUTSTANDING.fetch_add(self.outstanding.values().sum(), Ordering::Relaxed);
    }
}

#[test]
fn a_policy_gets_the_outcome_of_each_read_with_the_replica_queue() {
    register_read_policy::<Bookkeeper>("bookkeeper");
    let scenario = scenario(
        "read_policy = 'bookkeeper', digest_reply_bytes_min = 1",
        "rest = '3s'
        disk = { read.fixed.value = '2ms', device = { scanned = '1us', kib = '1us' } }
        workload.registers = { clients = 20, keys = 3, read = 0.8, rate = 200 }
        fault = [{ partition = { at = '200ms', lasts = '300ms', side = [1] } }]",
    );
    let report = scenario.run(1);
    assert!(report.expectations_hold, "{report}");
    assert!(LONGEST_QUEUE.load(Ordering::Relaxed) > 1 && UNANSWERED.load(Ordering::Relaxed) > 0);
    // The simulator reads one key again just before the run ends.
    assert!(LEFT_OUTSTANDING.load(Ordering::Relaxed) <= 3);
    assert_eq!(scenario.check_copy(&scenario.to_file(), &report), Ok(()));
}

#[derive(Default)]
struct NeverRepairs;

impl StatefulReadPolicy for NeverRepairs {
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead> {
        all_homes(get)
    }

    fn repairs(&mut self, get: &RepairChoice<'_>) -> bool {
        assert!(!get.outdated.is_empty());
        false
    }
}

#[test]
fn without_repairs_more_reads_are_stale_and_the_homes_still_agree_in_the_end() {
    register_read_policy::<NeverRepairs>("never_repairs");
    let stale_reads = |setting| {
        let report = scenario(
            &format!("hints = false, anti_entropy = false, {setting}"),
            "workload.ycsb = { mix = 'b', clients = 10, keys = 20, rate = 400, popularity = 'uniform' }
            fault = [{ crash = { at = '200ms', lasts = '500ms', node = 3 } }]",
        )
        .run(1);
        assert!(report.expectations_hold, "{report}");
        report.count(Counter::StaleReads)
    };
    let always = stale_reads("read_repair_chance = 1");
    assert!(stale_reads("read_repair_chance = 0") > 2 * always);
    assert!(stale_reads("read_policy = 'never_repairs'") > 2 * always);
}

#[test]
fn an_unknown_policy_is_refused_with_the_known_ones() {
    let text =
        "name = 'a'\nabout = ''\nduration = '1s'\nsettle = '1s'\ncluster = { nodes = 3, read_policy = 'c4' }";
    let error = text.parse::<ScenarioFile>().unwrap_err().to_string();
    assert!(
        error.contains("cluster.read_policy: unknown variant `c4`, expected one of `all_at_once`, `hedged`"),
        "{error}"
    );
}
