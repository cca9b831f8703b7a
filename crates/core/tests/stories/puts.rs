//! Puts must succeed while homes, coordinators or disks fail.

use cartwheel_core::version::{Context, Value};
use cartwheel_core::{ClientError, Event, Quorum, WriteOptions};

use crate::lab::{TestCluster, key};
use crate::{GRACE, LONG, SHORT};

#[test]
fn writes_continue_with_two_of_three_homes_down() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([2, 3]);
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert_eq!(cluster.reply(put), None);
    cluster.advance(SHORT + GRACE);
    let by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    assert_eq!(by, [1, 4, 5], "a fallback's vote counts");
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::SloppyWrite { .. })),
        1
    );
    cluster.advance(2 * LONG);
    let put = cluster.put(1, "eggs", Context::EMPTY);
    assert!(
        cluster.reply(put).unwrap().is_ok(),
        "nothing waits for homes that are known to be down"
    );
}

/// The fallbacks take longer than the replica timeout. By then, the coordinator has stored the hints itself.
#[test]
fn a_fallback_that_is_late_still_counts_for_w() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([2, 3]);
    cluster.unsynced = [(4, vec![]), (5, vec![])].into();
    let put = cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(3 * SHORT);
    assert_eq!((cluster.reply(put), cluster.disk(1).1), (None, vec![2, 3]));
    cluster.sync(5);
    cluster.advance(GRACE);
    let by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    assert_eq!(by, [1, 5]);
}

#[test]
fn a_fallback_for_a_home_that_was_only_slow_can_stand_in_for_one_that_is_down() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([3, 5]);
    cluster.unsynced = [(2, vec![])].into();
    cluster.timeout = Some(LONG);
    let put = cluster.put_with(
        1,
        "milk",
        WriteOptions {
            w: Quorum::All,
            ..WriteOptions::default()
        },
    );
    cluster.advance(SHORT);
    assert_eq!(cluster.disk(4).1, [2]);
    cluster.sync(2);
    cluster.advance(LONG);
    assert_eq!(
        (cluster.values(put), cluster.disk(4).1),
        (vec!["milk".to_owned()], vec![3])
    );
}

#[test]
fn a_put_succeeds_on_the_two_nodes_that_are_left_although_neither_is_a_home() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([1, 2, 3]);
    let put = cluster.put(4, "milk", Context::EMPTY);
    cluster.advance(5 * SHORT);
    let mut by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    by.sort_unstable();
    assert_eq!(by, [4, 5]);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(
        [1, 2, 3].map(|home| cluster.disk(home).0),
        [["milk"], ["milk"], ["milk"]]
    );
}

#[test]
fn a_put_that_reaches_too_few_nodes_reports_how_many() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.extend([2, 3]);
    let put = cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(LONG);
    assert_eq!(
        cluster.reply(put),
        Some(&Err(ClientError::Timeout { needed: 2, got: 1 }))
    );
}

#[test]
fn another_home_coordinates_if_the_disk_of_the_first_one_fails() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.insert(1);
    let put = cluster.put(1, "milk", Context::EMPTY);
    let by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    assert_eq!(by, [2, 3]);
    assert_eq!(cluster.disk(1), (vec![], vec![]));
}

#[test]
fn a_put_fails_immediately_if_all_disks_fail() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.extend([1, 2, 3, 4, 5]);
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert_eq!(cluster.reply(put), Some(&Err(ClientError::StorageFailed)));
}

#[test]
fn a_fallback_replaces_a_coordinator_whose_sync_fails() {
    let mut cluster = TestCluster::new(5);
    cluster.unsynced = [(1, vec![]), (2, vec![]), (3, vec![])].into();
    let put = cluster.put(1, "milk", Context::EMPTY);
    cluster.fail_sync(1);
    assert_eq!(cluster.reply(put), None, "n4 alone holds it durably");
    assert_eq!(cluster.disk(4), (vec!["milk".into()], vec![1]));
    cluster.sync(2);
    cluster.advance(GRACE);
    let by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    assert_eq!(by[..2], [4, 2]);
}

#[test]
fn a_fallback_replaces_a_coordinator_whose_sync_hangs() {
    let mut cluster = TestCluster::new(5);
    cluster.unsynced = [(1, vec![])].into();
    let put = cluster.put_with(
        1,
        "milk",
        WriteOptions {
            w: Quorum::All,
            ..WriteOptions::default()
        },
    );
    assert_eq!(cluster.reply(put), None);

    cluster.advance(GRACE);
    let answer = cluster.reply(put).unwrap().as_ref().unwrap();
    assert_eq!(answer.by.iter().map(|node| node.0).collect::<Vec<_>>(), [2, 3, 4]);
    assert_eq!(cluster.disk(4), (vec!["milk".into()], vec![1]));
    cluster.sync(1);
}

#[test]
fn a_fallback_replaces_a_home_whose_disk_fails() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.extend([2, 3]);
    let put = cluster.put(1, "milk", Context::EMPTY);
    let by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    assert_eq!(by, [1, 4]);
    assert_eq!(cluster.disk(5), (vec!["milk".into()], vec![3]));
}

#[test]
fn a_forwarded_put_goes_to_another_coordinator_if_the_first_does_not_accept() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(1);
    let put = cluster.put(5, "milk", Context::EMPTY);
    assert_eq!(cluster.reply(put), None);
    cluster.advance(SHORT);
    assert!(cluster.reply(put).unwrap().is_ok());
    let forwarded: Vec<u64> = cluster
        .events
        .iter()
        .filter_map(|(_, event)| {
            if let Event::Forwarded { to, .. } = event {
                Some(to.0)
            } else {
                None
            }
        })
        .collect();
    assert_eq!(forwarded, [1, 2]);
}

#[test]
fn a_forwarded_put_goes_to_another_coordinator_if_the_disk_of_the_first_one_hangs() {
    let mut cluster = TestCluster::new(5);
    cluster.hung.insert(1);
    let put = cluster.put_as(5, 77, "milk", Context::EMPTY);
    assert_eq!(cluster.reply(put), None);
    cluster.advance(4 * SHORT);
    let by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    assert_eq!(by, [2, 3]);
    let retry = cluster.put_as(5, 77, "milk", Context::EMPTY);
    cluster.advance(4 * SHORT);
    assert!(cluster.reply(retry).unwrap().is_ok());
    let read = cluster.get(5, Quorum::Default);
    assert_eq!(cluster.values(read), ["milk"]);
}

#[test]
fn another_home_coordinates_if_the_disk_of_the_first_one_hangs() {
    let mut cluster = TestCluster::new(5);
    cluster.hung.insert(1);
    for pause in [SHORT, LONG, SHORT] {
        let put = cluster.put_as(1, 77, "milk", Context::EMPTY);
        cluster.advance(4 * SHORT);
        let by: Vec<u64> = cluster
            .reply(put)
            .unwrap()
            .as_ref()
            .unwrap()
            .by
            .iter()
            .map(|node| node.0)
            .collect();
        assert_eq!(by, [2, 3]);
        cluster.advance(pause);
    }
    // No other node is available, so the client has to wait for this disk.
    cluster.cut.extend(2..=5);
    cluster.advance(LONG);
    let put = cluster.put_as(1, 78, "bread", Context::EMPTY);
    cluster.advance(LONG);
    assert!(matches!(
        cluster.reply(put),
        Some(Err(ClientError::Timeout { .. }))
    ));
}

#[test]
fn no_other_node_gets_a_put_that_the_hung_disk_may_still_apply() {
    let mut cluster = TestCluster::new(5);
    cluster.hung.insert(1);
    cluster.can_cancel = false;
    let puts = [1, 5].map(|node| cluster.put(node, "milk", Context::EMPTY));
    cluster.advance(LONG);
    assert!(
        puts.iter()
            .all(|put| matches!(cluster.reply(*put), Some(Err(ClientError::Timeout { .. }))))
    );
    assert!((2..=5).all(|node| cluster.records(node) == 0));
    for node in [1, 5] {
        let put = cluster.put(node, "bread", Context::EMPTY);
        assert!(
            cluster.reply(put).unwrap().is_ok(),
            "the node has detected that its disk hangs"
        );
    }
}

/// Each value would wait in the first node's memory, so other nodes coordinate the puts from the start. If
/// there is no other node, the puts are rejected.
#[test]
fn a_node_takes_no_more_puts_while_too_many_values_wait_for_its_disk() {
    let mut cluster = TestCluster::new(5);
    cluster.hung.insert(1);
    let large = Value::Data(vec![0; 512 << 20].into());
    let waiting = cluster.put_key(1, key(), large);
    for node in [1, 5] {
        let put = cluster.put(node, "milk", Context::EMPTY);
        assert!(cluster.reply(put).expect("the put avoids the hung disk").is_ok());
    }
    assert_eq!(cluster.reply(waiting), None);

    // A peer that is merely silent may still accept its offer, so these have to decline.
    cluster.broken.extend(2..=5);
    let put = cluster.put(1, "bread", Context::EMPTY);
    cluster.advance(5 * SHORT);
    assert_eq!(
        cluster.reply(put).unwrap().clone().unwrap_err().to_string(),
        "overloaded: too much work is waiting for the disk; nothing was done"
    );
}

#[test]
fn a_forwarded_put_succeeds_if_the_disk_of_the_first_coordinator_fails() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.insert(1);
    let put = cluster.put(5, "milk", Context::EMPTY);
    assert!(cluster.reply(put).unwrap().is_ok());
}
