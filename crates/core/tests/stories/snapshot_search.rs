//! Exhaustive search of what can happen to the disks of a small cluster that has reaped a key.
//!
//! Each node starts on its current disk, a recent snapshot, an old one or an empty disk. Any set of nodes is cut off at
//! first, while clients read and write at every node with a quorum of one, and all nodes may restart. No read may
//! return the deleted key, and every acknowledged write must be there in the end. An operator may be needed only if
//! some partition has no intact home.

use std::collections::BTreeSet;

use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::CallId;
use cartwheel_core::membership::NotReadyReason;
use cartwheel_core::ring::Partition;
use cartwheel_core::time::Instant;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{ClientOp, Key, Quorum, WriteOptions};

use crate::LONG;
use crate::lab::{DiskCopy, TestCluster, key};
use crate::replaced_copies::{RETENTION, delete, restart};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disk {
    Current,
    Recent,
    Old,
    Empty,
}

#[derive(Clone, Debug)]
struct Case {
    disks: Vec<Disk>,
    cut: BTreeSet<u64>,
    restarts: bool,
}

/// The disks of all nodes at three times.
struct Past {
    nodes: u64,
    n: u8,
    flaw: Option<Flaw>,
    old: Vec<DiskCopy>,
    recent: Vec<DiskCopy>,
    current: Vec<DiskCopy>,
    now: Instant,
}

fn named(name: &str) -> Key {
    Key::new(b"pantry", name.as_bytes())
}

fn put(cluster: &mut TestCluster, node: u64, key: Key, w: Quorum) -> CallId {
    let put = ClientOp::Put {
        context: Context::EMPTY,
        value: Value::Data("jam".into()),
        options: WriteOptions {
            w,
            ..WriteOptions::default()
        },
    };
    cluster.ask_key(node, key, put)
}

fn is_found(cluster: &TestCluster, get: CallId) -> bool {
    matches!(cluster.reply(get), Some(Ok(answer)) if answer.siblings.is_found())
}

impl Past {
    fn cluster(nodes: u64, n: u8, flaw: Option<Flaw>) -> TestCluster {
        let mut cluster = TestCluster::with_n(nodes, n);
        cluster.expiry_interval = Some(LONG / 10);
        cluster.tombstone_retention = Some(RETENTION);
        cluster.flaw = flaw;
        cluster
    }

    fn new(nodes: u64, n: u8, flaw: Option<Flaw>) -> Self {
        let mut cluster = Self::cluster(nodes, n, flaw);
        let copy_all = |cluster: &TestCluster| (1..=nodes).map(|node| cluster.copy_disk(node)).collect();
        restart(&mut cluster, nodes, Vec::new());
        put(&mut cluster, 1, key(), Quorum::All);
        put(&mut cluster, 1, named("old"), Quorum::All);
        let old = copy_all(&cluster);

        delete(&mut cluster, &key());
        assert!(
            (1..=nodes).all(|node| cluster.disk(node).0.is_empty()),
            "the key is reaped"
        );
        let recent = copy_all(&cluster);
        put(&mut cluster, 1, named("recent"), Quorum::All);
        Self {
            nodes,
            n,
            flaw,
            old,
            recent,
            current: copy_all(&cluster),
            now: cluster.now,
        }
    }

    /// Leaves out the cases without a disk that knows of the reaping, which are a rollback of the whole cluster.
    fn cases(&self) -> Vec<Case> {
        const DISKS: [Disk; 4] = [Disk::Current, Disk::Recent, Disk::Old, Disk::Empty];
        let mut cases = Vec::new();
        for choice in 0..4_usize.pow(self.nodes as u32) {
            let disks = Vec::from_iter((0..self.nodes).map(|node| DISKS[(choice >> (2 * node)) % 4]));
            if !disks.contains(&Disk::Current) && !disks.contains(&Disk::Recent) {
                continue;
            }
            for set in 0..1_u64 << self.nodes {
                let cut = BTreeSet::from_iter((1..=self.nodes).filter(|node| (set >> (node - 1)) % 2 == 1));
                cases.extend([false, true].map(|restarts| Case {
                    disks: disks.clone(),
                    cut: cut.clone(),
                    restarts,
                }));
            }
        }
        cases
    }

    fn start(&self, case: &Case) -> TestCluster {
        let mut cluster = Self::cluster(self.nodes, self.n, self.flaw);
        cluster.now = self.now;
        cluster.restart_all(self.current.clone());
        cluster.advance(LONG / 10);

        cluster.cut.extend(1..=self.nodes);
        for (index, disk) in case.disks.iter().enumerate() {
            match disk {
                Disk::Current => {}
                Disk::Recent => cluster.roll_back(self.recent[index].clone()),
                Disk::Old => cluster.roll_back(self.old[index].clone()),
                Disk::Empty => cluster.lose_disk(index as u64 + 1),
            }
        }
        cluster.cut.clone_from(&case.cut);
        cluster
    }

    fn play(&self, case: &Case) -> Result<(), String> {
        let nodes = || 1..=self.nodes;
        let mut cluster = self.start(case);
        cluster.advance(LONG / 4);
        let new_key = |node: u64| named(&node.to_string());
        let puts = Vec::from_iter(nodes().map(|node| put(&mut cluster, node, new_key(node), Quorum::One)));
        let mut reads = Vec::from_iter(nodes().map(|node| cluster.get(node, Quorum::One)));
        cluster.advance(LONG / 2);
        if case.restarts {
            cluster.restart_all(Vec::new());
            cluster.advance(LONG / 4);
        }

        cluster.cut.clear();
        cluster.advance(2 * LONG);
        reads.extend(nodes().map(|node| cluster.get(node, Quorum::One)));
        cluster.advance(LONG / 2);
        if reads.iter().any(|read| is_found(&cluster, *read)) {
            return Err("the deleted key has returned".into());
        }

        for node in nodes() {
            if cluster.held_back(node) == Some(NotReadyReason::LastCopy)
                && !self.has_intact_homes(&cluster, case)
            {
                cluster.force_start(node);
                cluster.advance(LONG);
            }
        }
        if let Some(node) = nodes().find(|node| !cluster.status(*node).serves()) {
            return Err(format!("n{node} does not serve: {:?}", cluster.held_back(node)));
        }

        let is_acknowledged = |node: &u64| matches!(cluster.reply(puts[*node as usize - 1]), Some(Ok(_)));
        let mut expected = Vec::from_iter(nodes().filter(is_acknowledged).map(new_key));
        let ring = &cluster.status(1).cluster().ring;
        let homes = ring.preference_list(named("old").token(), self.n);
        if homes
            .homes()
            .iter()
            .any(|home| case.disks[home.0 as usize - 1] != Disk::Empty)
        {
            expected.push(named("old"));
        }
        match expected
            .iter()
            .find(|key| !nodes().any(|node| cluster.has_value(node, key)))
        {
            Some(key) => Err(format!("{key} is lost")),
            None => Ok(()),
        }
    }

    fn has_intact_homes(&self, cluster: &TestCluster, case: &Case) -> bool {
        let ring = &cluster.status(1).cluster().ring;
        (0..ring.partitions()).all(|partition| {
            let homes = ring.read_homes(Partition(partition), self.n).iter();
            let mut disks = homes.map(|home| case.disks[home.0 as usize - 1]);
            disks.any(|disk| disk == Disk::Current)
        })
    }

    /// Plays every `step`th case.
    fn first_failure(&self, step: usize) -> Option<String> {
        let mut cases = self.cases().into_iter().step_by(step);
        cases.find_map(|case| self.play(&case).err().map(|why| format!("{why} in {case:?}")))
    }
}

#[test]
fn a_sample_of_the_cases_brings_nothing_back_and_strands_nothing() {
    assert_eq!(Past::new(3, 3, None).first_failure(37), None);
}

#[test]
#[ignore = "second tier: slow"]
fn no_case_brings_anything_back_or_strands_a_write() {
    for (nodes, n) in [(2, 1), (2, 2), (3, 1), (3, 2), (3, 3)] {
        assert_eq!(
            Past::new(nodes, n, None).first_failure(1),
            None,
            "{nodes} nodes, N = {n}"
        );
    }
}

#[test]
fn the_search_finds_a_node_that_does_not_wait() {
    let failure = Past::new(2, 2, Some(Flaw::OldCopyServesFirst)).first_failure(1);
    assert!(failure.unwrap().starts_with("the deleted key has returned"));
}
