//! The cluster reports a partition as lost exactly if its keys are gone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Departure, Share};
use cartwheel_core::message::Message;
use cartwheel_core::ring::Partition;
use cartwheel_core::version::Value;
use cartwheel_core::{AdminOp, Key};

use crate::LONG;
use crate::lab::TestCluster;

/// The member that no test removes or wipes.
const WITNESS: u64 = 5;

fn key_of_each_partition(cluster: &TestCluster) -> BTreeMap<Partition, Key> {
    let ring = &cluster.status(WITNESS).cluster().ring;
    let keys = (0..1_000_u32).map(|number| Key::new(b"carts", &number.to_be_bytes()));
    keys.map(|key| (ring.partition(key.token()), key)).collect()
}

fn filled(mut cluster: TestCluster) -> TestCluster {
    for key in key_of_each_partition(&cluster).into_values() {
        cluster.put_key(WITNESS, key, Value::Data("milk".into()));
    }
    cluster
}

/// Lets the cluster settle, and returns the lost partitions, on which all members must agree.
fn reported(cluster: &mut TestCluster) -> Vec<Partition> {
    cluster.advance(3 * LONG);
    let state = cluster.status(WITNESS).cluster();
    for node in state.active() {
        assert_eq!(
            cluster.status(node.0).cluster().lost_partitions(),
            state.lost_partitions(),
            "{node}"
        );
        assert_eq!(cluster.status(node.0).fetches(), 0, "{node}");
    }
    state.lost_partitions()
}

/// Asserts that exactly the partitions without their keys are reported, and returns their number.
fn count_lost(cluster: &mut TestCluster) -> usize {
    let reported = reported(cluster);
    let mut empty = Vec::new();
    for (partition, key) in key_of_each_partition(cluster) {
        let get = cluster.get_key(WITNESS, key);
        if cluster.values(get).is_empty() {
            empty.push(partition);
        }
    }
    assert_eq!(reported, empty);
    empty.len()
}

fn lose_disks(cluster: &mut TestCluster, nodes: &[u64]) {
    cluster.cut.extend(nodes);
    for node in nodes {
        cluster.lose_disk(*node);
    }
    cluster.cut.retain(|node| !nodes.contains(node));
}

fn commit(cluster: &mut TestCluster, changes: impl IntoIterator<Item = (u64, Change)>) {
    for (node, change) in changes {
        cluster.administer(
            WITNESS,
            AdminOp::Stage {
                node: NodeId(node),
                change,
            },
        );
    }
    cluster.administer(WITNESS, AdminOp::Commit { shown: None });
    assert!(cluster.status(WITNESS).cluster().ring.phase().is_some());
}

fn join(cluster: &mut TestCluster, node: u64) {
    cluster.start_new_node(node);
    cluster.advance(LONG / 5);
    commit(cluster, [(node, Change::Join(Share::default()))]);
}

fn accept(cluster: &mut TestCluster) {
    let changes = cluster.status(WITNESS).cluster().acceptance_of_loss().unwrap();
    cluster.administer(WITNESS, AdminOp::SetMetadata { changes, base: None });
    assert_eq!(cluster.status(WITNESS).cluster().lost_partitions(), []);
}

#[test]
fn a_loss_shows_until_it_is_accepted_and_the_next_one_shows_again() {
    let mut cluster = TestCluster::new(5);
    for _ in 0..2 {
        cluster = filled(cluster);
        lose_disks(&mut cluster, &[1, 2, 3]);
        assert_eq!(count_lost(&mut cluster), 13);
        cluster.restart_all(Vec::new());
        assert_eq!(count_lost(&mut cluster), 13);

        accept(&mut cluster);
        cluster.restart_all(Vec::new());
        assert_eq!(reported(&mut cluster), []);
    }
}

#[test]
fn disks_that_are_replaced_one_after_another_lose_nothing() {
    let mut cluster = filled(TestCluster::with_n(5, 2));
    for node in 1..=4 {
        cluster.lose_disk(node);
        while cluster.recovering(node) > 0 {
            cluster.advance(Duration::from_millis(1));
        }
    }
    assert_eq!(count_lost(&mut cluster), 0);
}

#[test]
fn only_what_was_not_fetched_in_time_is_lost_with_the_last_disk() {
    let mut cluster = filled(TestCluster::new(5));
    cluster.lose_disk(1);
    cluster.lose_disk(2);
    while cluster.recovering(1) > 20 {
        cluster.advance(Duration::from_millis(1));
    }
    cluster.lose_disk(3);
    assert!((1..13).contains(&count_lost(&mut cluster)));
}

#[test]
fn an_empty_home_is_not_taken_for_its_former_disk_while_gossip_is_slow() {
    let mut cluster = filled(TestCluster::new(5));
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    lose_disks(&mut cluster, &[1, 2]);
    cluster.advance(LONG);

    cluster.is_delayed = |_, to, message| to == 1 && matches!(message, Message::Membership(_));
    cluster.lose_disk(3);
    cluster.advance(2 * LONG);
    cluster.end_delays();
    assert_eq!(count_lost(&mut cluster), 13);
}

#[test]
fn a_partial_restore_shows_even_if_the_empty_founders_start_first() {
    let mut cluster = filled(TestCluster::new(5));
    let backups = [4, 5].map(|node| cluster.copy_disk(node).restored());
    let late = cluster.copy_disk(1).restored();
    cluster.cut.extend([4, 5]);
    lose_disks(&mut cluster, &[1, 2, 3]);
    cluster.advance(LONG);
    cluster.cut.clear();
    cluster.restart_all(backups.into());
    assert_eq!(count_lost(&mut cluster), 13);

    cluster.restart_all(vec![late]);
    assert_eq!(count_lost(&mut cluster), 0, "one home is restored after all");
    cluster.lose_disk(1);
    assert_eq!(count_lost(&mut cluster), 0, "the others have fetched from it");
}

#[test]
fn a_loss_moves_with_its_partitions() {
    let mut cluster = filled(TestCluster::with_n(5, 1));
    join(&mut cluster, 6);
    assert_eq!(count_lost(&mut cluster), 0);

    cluster.lose_disk(1);
    let lost = count_lost(&mut cluster);
    assert!(lost > 0);
    commit(&mut cluster, [(1, Change::Leave), (2, Change::Leave)]);
    assert_eq!(count_lost(&mut cluster), lost);
    cluster.administer(WITNESS, AdminOp::StageN { n: 3 });
    commit(&mut cluster, []);
    assert_eq!(count_lost(&mut cluster), lost);
}

#[test]
fn declaring_all_homes_dead_is_a_loss_that_can_be_accepted_at_once() {
    for is_accepted in [false, true] {
        let mut cluster = filled(TestCluster::new(5));
        cluster.start_new_node(6);
        cluster.advance(LONG);
        cluster.cut.extend([1, 2, 3]);
        let replace = Change::Replace {
            with: NodeId(6),
            departure: Departure::Dead,
        };
        commit(
            &mut cluster,
            [(1, replace), (2, Change::Remove), (3, Change::Remove)],
        );

        if is_accepted {
            accept(&mut cluster);
            assert_eq!(reported(&mut cluster), []);
        } else {
            assert_eq!(count_lost(&mut cluster), 13);
        }
    }
}

#[test]
fn damage_is_a_loss_only_without_another_copy() {
    for (n, lost) in [(1, vec![Partition(7)]), (2, vec![])] {
        let mut cluster = TestCluster::with_n(5, n);
        let owner = cluster.status(WITNESS).cluster().ring.owner(Partition(7));
        cluster.damage_partition(owner.0, Partition(7));
        assert_eq!(reported(&mut cluster), lost);
    }
}

#[test]
fn members_of_an_earlier_release_cause_no_false_alarm() {
    let mut cluster = filled(TestCluster::with_n(5, 1));
    cluster.keeps_inventory = false;
    cluster.restart(2);
    join(&mut cluster, 6);
    assert_eq!(count_lost(&mut cluster), 0);
    commit(&mut cluster, [(1, Change::Leave)]);
    assert_eq!(count_lost(&mut cluster), 0);

    cluster.keeps_inventory = true;
    cluster.restart_all(Vec::new());
    assert_eq!(count_lost(&mut cluster), 0);
}

/// Disks are lost at seeded moments of each other's recoveries, and of a join.
#[test]
#[ignore = "second tier: slow"]
fn no_loss_goes_unreported() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..12_u64 {
        let draws = xxhash_rust::xxh3::xxh3_64(&seed.to_be_bytes()).to_be_bytes();
        let mut cluster = filled(TestCluster::with_n(5, 1 + draws[0] % 3));
        if draws[1] < 128 {
            join(&mut cluster, 6);
        }
        for draw in draws[2..].iter().copied().map(u64::from) {
            cluster.advance(Duration::from_millis(1 << (draw / 4 % 11)));
            cluster.lose_disk(1 + draw % 4);
        }

        let reported = reported(&mut cluster);
        for (partition, key) in key_of_each_partition(&cluster) {
            let get = cluster.get_key(WITNESS, key);
            assert!(
                !cluster.values(get).is_empty() || reported.contains(&partition),
                "seed {seed}"
            );
        }
        outcomes.insert(reported.is_empty());
    }
    assert_eq!(outcomes.len(), 2, "some runs lose data, and some do not");
}

#[test]
fn a_new_home_that_restarts_before_saving_its_inventory_raises_no_alarm() {
    let mut cluster = TestCluster::with_n(5, 1);
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    join(&mut cluster, 6);
    cluster.advance(LONG);

    // The partitions are empty, so n6 fetches them without storing anything.
    cluster.cannot_save.insert(6);
    cluster.end_delays();
    cluster.advance(LONG);

    cluster.cannot_save.clear();
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    cluster.restart(6);
    cluster.advance(LONG);
    cluster.end_delays();
    assert_eq!(reported(&mut cluster), []);
}
