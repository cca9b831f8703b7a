//! Several members lose their data at once, and a complete copy replaces their stale disks.

use std::time::Duration;

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::message::Message;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{AdminOp, ClientOp, Event, Key, WriteOptions};

use crate::LONG;
use crate::lab::{DiskCopy, TestCluster, key, key_in};

pub const RETENTION: Duration = Duration::from_secs(20);
/// Enough time for the rounds before and after the retention.
pub const REAPING: Duration = Duration::from_secs(130);

pub fn cluster_that_reaps(nodes: u64) -> TestCluster {
    let mut cluster = TestCluster::new(nodes);
    cluster.expiry_interval = Some(Duration::from_secs(1));
    cluster.tombstone_retention = Some(RETENTION);
    restart(&mut cluster, nodes, Vec::new());
    cluster
}

pub fn cluster_with_milk(nodes: u64) -> TestCluster {
    let mut cluster = cluster_that_reaps(nodes);
    cluster.put(1, "milk", Context::EMPTY);
    cluster
}

pub fn restart(cluster: &mut TestCluster, nodes: u64, copies: Vec<DiskCopy>) {
    cluster.restart_all(copies);
    (1..=nodes).for_each(|node| cluster.read_clocks(node));
    cluster.advance(2 * LONG);
}

/// The other stale disks follow the forced one.
fn restart_by_force(cluster: &mut TestCluster, nodes: u64, copies: Vec<DiskCopy>, forced: u64) {
    restart(cluster, nodes, copies);
    cluster.force_start(forced);
    cluster.advance(LONG);
}

pub fn delete(cluster: &mut TestCluster, key: &Key) {
    let read = cluster.get_key(1, key.clone());
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.delete_key(1, key.clone(), context);
    cluster.advance(REAPING);
}

pub fn copy_and_delete_milk(cluster: &mut TestCluster, nodes: &[u64]) -> Vec<DiskCopy> {
    let copies = nodes.iter().map(|node| cluster.copy_disk(*node)).collect();
    delete(cluster, &key());
    assert!(cluster.disk(1).0.is_empty(), "the tombstone is reaped");
    copies
}

fn read(cluster: &mut TestCluster, key: &Key) -> Vec<String> {
    let read = cluster.get_key(3, key.clone());
    cluster.advance(LONG);
    cluster.values(read)
}

pub fn bread() -> Key {
    key_in(Key::DEFAULT_TYPE, b"bread")
}

pub fn put_bread(cluster: &mut TestCluster, node: u64) {
    let put = cluster.put_key(node, bread(), Value::Data("bread".into()));
    cluster.advance(LONG);
    assert!(cluster.reply(put).unwrap().is_ok());
}

/// Another key first takes the only room for a hint.
fn put_bread_without_hint(cluster: &mut TestCluster) {
    cluster.put_key(1, key_in(Key::DEFAULT_TYPE, b"tea"), Value::Data("tea".into()));
    cluster.advance(LONG);
    put_bread(cluster, 1);
    assert_eq!(cluster.hint_count(1), 1);
}

pub fn assert_only_bread_remains(cluster: &mut TestCluster) {
    cluster.advance(3 * LONG);
    assert_eq!(
        [key(), bread()].map(|key| read(cluster, &key)),
        [vec![], vec!["bread"]]
    );
    assert_eq!(cluster.count_events(|event| *event == Event::OldDataKept), 0);
    assert!((1..=3).all(|node| cluster.disk(node).0.is_empty() && cluster.recovering(node) == 0));
}

#[test]
fn a_reaping_waits_until_every_home_has_the_writes_of_older_disks() {
    let mut cluster = cluster_with_milk(3);
    cluster.hint_bytes_max = 1;
    restart(&mut cluster, 3, Vec::new());
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    cluster.cut.insert(3);
    put_bread_without_hint(&mut cluster);
    let copies = vec![cluster.copy_disk(1), cluster.copy_disk(2)];
    cluster.cut.clear();
    cluster.advance(LONG);

    delete(&mut cluster, &key());
    assert_eq!(
        (cluster.records(3), cluster.disk(3).0),
        (2, vec!["deleted".to_owned()])
    );
    cluster.end_delays();
    cluster.advance(REAPING);

    restart(&mut cluster, 3, copies);
    assert_only_bread_remains(&mut cluster);
}

#[test]
fn two_stale_disks_rescue_what_they_have_accepted_after_a_forced_start() {
    for restarts in 0..2 {
        let mut cluster = cluster_with_milk(3);
        let copies = copy_and_delete_milk(&mut cluster, &[1, 2]);
        cluster.hint_bytes_max = 1;
        cluster.cut.insert(3);
        restart_by_force(&mut cluster, 3, copies, 1);
        put_bread_without_hint(&mut cluster);
        for _ in 0..restarts {
            restart(&mut cluster, 3, Vec::new());
        }

        cluster.cut.clear();
        assert_only_bread_remains(&mut cluster);
    }
}

#[test]
fn two_stale_disks_with_wrong_clocks_rescue_what_they_have_accepted() {
    for restarts in 0..2 {
        let mut cluster = cluster_with_milk(3);
        cluster.clock_leads = [1, 2, 3].map(|node| (node, REAPING)).into();
        restart(&mut cluster, 3, Vec::new());
        let copies = copy_and_delete_milk(&mut cluster, &[1, 2]);
        cluster.clock_leads.retain(|node, _| *node == 3);
        cluster.cut.insert(3);
        restart(&mut cluster, 3, copies);
        put_bread(&mut cluster, 2);
        for _ in 0..restarts {
            restart(&mut cluster, 3, Vec::new());
        }

        cluster.cut.clear();
        assert_only_bread_remains(&mut cluster);
    }
}

#[test]
fn a_write_that_stale_fallbacks_have_handed_off_is_rescued() {
    let mut cluster = cluster_with_milk(5);
    let copies = copy_and_delete_milk(&mut cluster, &[1, 2, 4, 5]);
    cluster.cut = [1, 2, 3].into();
    restart_by_force(&mut cluster, 5, copies, 4);
    put_bread(&mut cluster, 4);
    cluster.cut.insert(4);
    cluster.lose_disk(4);

    for _ in 0..2 {
        restart_by_force(&mut cluster, 5, Vec::new(), 5);
        cluster.cut = [3, 4].into();
        cluster.advance(LONG);
    }
    cluster.cut.insert(5);
    cluster.lose_disk(5);
    cluster.cut.clear();
    cluster.advance(LONG);
    for node in [1, 2] {
        cluster.force_start(node);
    }
    assert_only_bread_remains(&mut cluster);
}

#[test]
fn a_write_on_resumed_machines_outlives_the_disk_of_its_coordinator() {
    let mut cluster = cluster_with_milk(3);
    let snapshots = [1, 2].map(|node| cluster.suspend(node));
    restart(&mut cluster, 3, Vec::new());
    copy_and_delete_milk(&mut cluster, &[]);
    cluster.cut.insert(3);
    for snapshot in snapshots {
        cluster.resume(snapshot);
    }
    cluster.advance(LONG);
    assert!(!cluster.status(1).serves() && !cluster.status(2).serves());
    cluster.force_start(1);
    cluster.advance(LONG);
    put_bread(&mut cluster, 2);

    cluster.cut = [1].into();
    cluster.lose_disk(2);
    cluster.cut.clear();
    cluster.advance(5 * LONG);
    assert_eq!(read(&mut cluster, &bread()), ["bread"]);
}

#[test]
fn a_new_disk_spreads_nothing_that_it_has_fetched_from_a_stale_one() {
    let mut cluster = cluster_with_milk(3);
    let copies = copy_and_delete_milk(&mut cluster, &[1]);
    cluster.cut.extend([2, 3]);
    restart_by_force(&mut cluster, 3, copies, 1);
    cluster.cut.remove(&2);
    cluster.lose_disk(2);
    cluster.read_clocks(2);
    cluster.advance(3 * LONG);
    assert_eq!(cluster.disk(2).0, ["milk"]);
    put_bread(&mut cluster, 2);

    cluster.cut.clear();
    assert_only_bread_remains(&mut cluster);
}

#[test]
#[ignore = "second tier: slow"]
fn only_partitions_without_a_complete_home_are_rescued_whole() {
    // The homes of both keys are n1, n2 and n3. All other partitions have a home on n4 or n5.
    for (stale, expected) in [(&[1, 2, 4][..], vec![]), (&[1, 2, 3], vec!["milk"])] {
        let mut cluster = cluster_with_milk(5);
        put_bread(&mut cluster, 1);
        let copies = copy_and_delete_milk(&mut cluster, stale);
        restart(&mut cluster, 5, copies);
        for node in stale.iter().filter(|_| !expected.is_empty()) {
            cluster.force_start(*node);
            cluster.advance(LONG);
        }
        cluster.advance(3 * LONG);

        assert_eq!(
            [key(), bread()].map(|key| read(&mut cluster, &key)),
            [expected, vec!["bread"]]
        );
        assert_eq!(cluster.count_events(|event| *event == Event::OldDataKept), 0);
    }
}

#[test]
fn a_key_with_one_home_stays_deleted_if_another_has_the_partition() {
    let mut cluster = cluster_with_milk(3);
    for key in [key(), bread()] {
        let props = Props {
            n_val: Some(1),
            ..Props::default()
        };
        let bucket = Bucket::of(&key);
        cluster.administer(1, AdminOp::SetProps { bucket, props });
    }
    cluster.advance(LONG);
    put_bread(&mut cluster, 1);

    let copies = copy_and_delete_milk(&mut cluster, &[1, 2, 3]);
    for copy in copies {
        restart(&mut cluster, 3, vec![copy]);
        assert_only_bread_remains(&mut cluster);
    }
}

#[test]
fn a_damaged_store_waits_for_an_absent_member_if_the_cluster_has_reaped() {
    let mut cluster = cluster_with_milk(3);
    put_bread(&mut cluster, 1);
    let copies = copy_and_delete_milk(&mut cluster, &[1]);
    cluster.cut.extend([1, 2]);
    restart(&mut cluster, 3, copies);
    cluster.cut.remove(&1);
    cluster.damage(1);
    cluster.advance(10 * LONG);
    assert!(!cluster.status(1).serves());

    cluster.cut.clear();
    assert_only_bread_remains(&mut cluster);
}

/// Destroys the disk of n2 and damages that of n1, while they are cut off.
fn damage_beside_a_lost_disk(cluster: &mut TestCluster, older: DiskCopy) {
    cluster.cut = [1, 2, 3].into();
    cluster.lose_disk(2);
    cluster.uncover(older);
    cluster.cut.clear();
    (1..=2).for_each(|node| cluster.read_clocks(node));
    cluster.advance(3 * LONG);
}

#[test]
fn a_damaged_store_rescues_only_the_records_that_no_copy_round_has_covered() {
    let mut cluster = cluster_with_milk(3);
    let older = copy_and_delete_milk(&mut cluster, &[1]).remove(0);
    cluster.cut.insert(3);
    put_bread(&mut cluster, 2);

    damage_beside_a_lost_disk(&mut cluster, older);
    assert_only_bread_remains(&mut cluster);
}

#[test]
fn a_damaged_store_rescues_what_it_has_accepted_under_an_outdated_fence() {
    let mut cluster = cluster_with_milk(3);
    let copies = vec![cluster.copy_disk(1), cluster.copy_disk(2)];
    // The fence is replicated during the retention, but nothing is reaped, so the copies are kept.
    cluster.tombstone_retention = Some(10 * REAPING);
    restart(&mut cluster, 3, Vec::new());
    delete(&mut cluster, &key());
    cluster.advance(5 * REAPING);

    cluster.hint_bytes_max = 1;
    cluster.cut.insert(3);
    restart_by_force(&mut cluster, 3, copies, 1);
    put_bread(&mut cluster, 2);
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_) | Message::Replica(_));
    cluster.cut.clear();
    cluster.advance(3 * LONG);
    assert!(cluster.status(1).serves());
    assert_eq!(cluster.records(3), 1, "n3 has only the tombstone");

    cluster.is_delayed = |_, _, _| false;
    let same = cluster.copy_disk(1);
    damage_beside_a_lost_disk(&mut cluster, same);
    assert_eq!(read(&mut cluster, &bread()), ["bread"]);
}

#[test]
fn an_import_on_a_stale_disk_brings_back_no_other_key_of_its_bucket_after_a_restart() {
    let mut cluster = cluster_with_milk(3);
    let imported = Key::new(key().bucket(), b"imported");
    cluster.put_key(1, imported.clone(), Value::Data("tea".into()));
    cluster.advance(LONG);
    let siblings = cluster.siblings(1, &imported);
    let copies = copy_and_delete_milk(&mut cluster, &[1, 2]);
    delete(&mut cluster, &imported);

    cluster.cut.insert(3);
    restart_by_force(&mut cluster, 3, copies, 1);
    let options = WriteOptions::default();
    let import = cluster.ask_key(1, imported.clone(), ClientOp::Merge { siblings, options });
    cluster.advance(LONG);
    assert!(cluster.reply(import).unwrap().is_ok());
    let put = cluster.put(1, "bread", Context::EMPTY);
    cluster.advance(LONG);
    assert!(cluster.reply(put).unwrap().is_ok());
    restart(&mut cluster, 3, Vec::new());

    cluster.cut.clear();
    cluster.advance(5 * LONG);
    assert_eq!(
        [key(), imported].map(|key| read(&mut cluster, &key)),
        [["bread"], ["tea"]]
    );
}
