use alloc::vec;
use core::time::Duration;

use super::*;
use crate::io::config::UNLIMITED_RATE;
use crate::io::storage::Ticket;
use crate::machines::test_node::{ME, TestNode, data, state};
use crate::model::membership::MemberStatus;
use crate::model::ring::Phase;
use crate::model::version::Policy;

const INTERVAL: Duration = Duration::from_secs(1);
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
const HOMES: [NodeId; 3] = [NodeId(2), NodeId(3), NodeId(4)];

type StoredRecord = (Key, Siblings);
/// The receiver and the operation of a request that n1 has sent.
type Request = (NodeId, OpId);

/// Returns a partition whose homes are n2, n3 and n4, and records that n1 stores for its keys.
fn foreign_records(node: &TestNode, count: usize) -> (Partition, Vec<StoredRecord>) {
    let partition = node.partition(&node.key([2, 3, 4]));
    let keys = node.keys([2, 3, 4], 64 * count);
    let keys = keys
        .into_iter()
        .filter(|key| node.partition(key) == partition)
        .take(count);
    (
        partition,
        keys.zip(1..)
            .map(|(key, number)| (key, state(number, data(10))))
            .collect(),
    )
}

/// Returns the key after which the scan starts, and the maximum number of records.
fn begin_pass(
    node: &mut TestNode,
    handoff: &mut OwnershipHandoff,
    partition: Partition,
) -> (Option<Key>, u32) {
    assert_eq!(node.take_timer(), Timer::Handoff);
    node.run(|cx| handoff.on_timer(cx));
    take_scan(node, partition).expect("a scan")
}

fn take_scan(node: &mut TestNode, partition: Partition) -> Option<(Option<Key>, u32)> {
    match node.take_storage_ops().as_slice() {
        [] => None,
        [
            StorageOp::ScanPartition {
                partition: scanned,
                after,
                limit,
            },
        ] if *scanned == partition => Some((after.clone(), *limit)),
        other => panic!("no scan of {partition:?}: {other:?}"),
    }
}

/// Lets the disk return a page, and returns the requests that n1 then sends.
fn receive_page(
    node: &mut TestNode,
    handoff: &mut OwnershipHandoff,
    partition: Partition,
    records: &[StoredRecord],
    next: Option<Key>,
) -> Vec<Request> {
    let page = Page {
        records: records.to_vec(),
        next,
    };
    node.run(|cx| handoff.on_page(cx, partition, Ok(page)));
    node.take_ops()
}

fn reply(
    node: &mut TestNode,
    handoff: &mut OwnershipHandoff,
    (from, op): Request,
    result: Result<(), ReplicaError>,
) -> bool {
    let is_awaited = node.env.peer_requests.on_reply(op) == Some(Requester::Handoff);
    if is_awaited {
        node.run(|cx| handoff.on_write_reply(cx, from, op, result));
    }
    is_awaited
}

/// Lets n1 find `count` records that belong to other nodes, and ask their homes about them.
fn request_confirmations(
    node: &mut TestNode,
    count: usize,
) -> (OwnershipHandoff, Partition, Vec<StoredRecord>, Vec<Request>) {
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(node, count);
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(node, &mut handoff, partition);
    let ops = receive_page(node, &mut handoff, partition, &records, None);
    (handoff, partition, records, ops)
}

fn deletion_of((key, siblings): &StoredRecord) -> (Key, Update) {
    (
        key.clone(),
        Update::Drop {
            held: siblings.digest(),
        },
    )
}

#[test]
fn after_a_start_all_partitions_of_other_nodes_are_checked_one_after_the_other() {
    let mut node = TestNode::with(|config| config.handoff_batch_max = 1);
    let ring = node.env.cluster.ring.clone();
    let others: Vec<Partition> = (0..ring.partitions())
        .map(Partition)
        .filter(|partition| !ring.is_home_of(ME, *partition, 3))
        .collect();
    let mut handoff = OwnershipHandoff::default();
    assert!(handoff.is_idle());
    node.run(|cx| handoff.check_all(cx));
    assert_eq!((handoff.is_idle(), node.next_timer()), (false, Some(INTERVAL)));
    list_partitions(&mut node, &mut handoff, Err(StorageError::Failed));
    assert_eq!(
        (handoff.open(), node.next_timer()),
        (others.len(), Some(INTERVAL))
    );

    for (index, partition) in others.iter().copied().enumerate() {
        begin_pass(&mut node, &mut handoff, partition);
        assert!(!handoff.is_idle());
        assert_eq!(
            handoff.open(),
            others.len() - index,
            "the partition that is being scanned counts as open"
        );
        receive_page(&mut node, &mut handoff, partition, &[], None);
        let last = index + 1 == others.len();
        assert_eq!(handoff.is_idle(), last);
        assert_eq!(
            node.next_timer(),
            if last {
                Some(REPLY_TIMEOUT)
            } else {
                Some(Duration::ZERO)
            }
        );
    }
    node.take_timer();
    node.run(|cx| handoff.on_timer(cx));
    assert_eq!((node.take_storage_ops(), node.next_timer()), (vec![], None));
}

/// If a slow disk returned the page without the record, and the partition counted as checked, n1 would keep
/// the record forever.
#[test]
fn a_partition_is_checked_again_if_a_write_still_waits_for_the_disk() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 1);
    let (key, siblings) = records[0].clone();
    let merge = Update::Merge {
        siblings,
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    node.run(|cx| cx.apply(key, merge, UpdateWaiter::Ignored));
    node.take_updates();
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(&mut node, &mut handoff, partition);
    receive_page(&mut node, &mut handoff, partition, &[], None);
    assert!(!handoff.is_idle());

    node.env
        .pending_storage
        .complete_update(Ticket(1))
        .expect("the update is pending");
    begin_pass(&mut node, &mut handoff, partition);
    receive_page(&mut node, &mut handoff, partition, &[], None);
    assert!(handoff.is_idle());
}

/// The store lists only partitions that have records already.
#[test]
fn a_partition_whose_first_write_still_waits_for_the_disk_is_checked_after_a_ring_change() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 1);
    let (key, siblings) = records[0].clone();
    let merge = Update::Merge {
        siblings,
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    node.run(|cx| cx.apply(key, merge, UpdateWaiter::Ignored));
    node.take_updates();
    node.run(|cx| handoff.check_all(cx));
    assert_eq!(node.take_timer(), Timer::Handoff);
    node.run(|cx| handoff.on_timer(cx));
    assert_eq!(node.take_storage_ops(), [StorageOp::Occupied]);
    node.run(|cx| handoff.on_occupied(cx, Ok(vec![])));
    begin_pass(&mut node, &mut handoff, partition);
}

fn list_partitions(
    node: &mut TestNode,
    handoff: &mut OwnershipHandoff,
    held: Result<Vec<Partition>, StorageError>,
) {
    assert_eq!(node.take_timer(), Timer::Handoff);
    node.run(|cx| handoff.on_timer(cx));
    assert_eq!(
        (node.take_storage_ops(), node.next_timer()),
        (vec![StorageOp::Occupied], None)
    );
    assert_eq!((handoff.is_idle(), handoff.open()), (false, 1));
    node.run(|cx| handoff.on_occupied(cx, held));
}

#[test]
fn only_partitions_with_records_that_belong_to_other_nodes_are_checked() {
    let mut node = TestNode::new();
    let ring = node.env.cluster.ring.clone();
    let (own, others): (Vec<Partition>, Vec<Partition>) = (0..ring.partitions())
        .map(Partition)
        .partition(|partition| ring.is_home_of(ME, *partition, 3));
    let mut handoff = OwnershipHandoff::default();
    node.run(|cx| handoff.check_all(cx));
    list_partitions(&mut node, &mut handoff, Ok(vec![own[0], others[1]]));
    assert_eq!(handoff.open(), 1);
    begin_pass(&mut node, &mut handoff, others[1]);
}

#[test]
fn the_partition_list_is_requested_again_if_the_ring_changes_before_the_reply() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    node.run(|cx| handoff.check_all(cx));
    assert_eq!(node.take_timer(), Timer::Handoff);
    node.run(|cx| handoff.on_timer(cx));
    node.take_storage_ops();
    node.run(|cx| handoff.check_all(cx));
    node.run(|cx| handoff.on_occupied(cx, Ok(vec![])));
    assert!(!handoff.is_idle());
    list_partitions(&mut node, &mut handoff, Ok(vec![]));
    assert!(handoff.is_idle());
}

#[test]
fn a_record_is_deleted_when_every_home_has_confirmed_its_state() {
    let mut node = TestNode::new();
    let (mut handoff, _, records, ops) = request_confirmations(&mut node, 2);
    assert_eq!(
        ops.iter().map(|(to, _)| *to).collect::<Vec<_>>(),
        [HOMES, HOMES].concat()
    );
    assert!(records.iter().all(|(key, _)| handoff.state_of(key).is_some()));
    for (index, op) in ops.into_iter().enumerate() {
        assert_eq!(node.take_updates(), []);
        assert!(reply(&mut node, &mut handoff, op, Ok(())));
        if index % 3 == 2 {
            assert_eq!(node.take_updates(), [deletion_of(&records[index / 3])]);
            assert!(handoff.state_of(&records[index / 3].0).is_none());
        }
    }
    for (key, _) in &records {
        assert!(!handoff.is_idle(), "{key:?} is not gone");
        node.run(|cx| handoff.on_dropped(cx, key.clone()));
    }
    assert!(handoff.is_idle());
    assert_eq!(handoff.records_given, 2);
    let handed_over = records.into_iter().map(|(key, _)| Event::HandedOver { key });
    assert_eq!(node.take_events(), handed_over.collect::<Vec<_>>());
}

#[test]
fn a_home_with_a_different_state_gets_the_record_and_must_acknowledge_it() {
    let mut node = TestNode::new();
    let (mut handoff, _, records, ops) = request_confirmations(&mut node, 1);
    reply(&mut node, &mut handoff, ops[0], Ok(()));
    reply(&mut node, &mut handoff, ops[1], Ok(()));
    assert!(reply(&mut node, &mut handoff, ops[2], Err(ReplicaError::Differs)));
    assert!(
        !reply(&mut node, &mut handoff, ops[2], Ok(())),
        "an answer counts once"
    );
    let sent = node.take_sent();
    let [
        (
            to,
            Message::Replica(ReplicaMessage::Write {
                op,
                siblings,
                hint_home: None,
                ..
            }),
        ),
    ] = sent.as_slice()
    else {
        panic!("no write: {sent:?}");
    };
    assert_eq!((*to, siblings), (HOMES[2], &records[0].1));
    assert_eq!(node.take_updates(), []);
    assert!(reply(&mut node, &mut handoff, (*to, *op), Ok(())));
    assert_eq!(node.take_updates(), [deletion_of(&records[0])]);
}

#[test]
fn a_reply_from_the_wrong_node_does_not_count() {
    let mut node = TestNode::new();
    let (mut handoff, _, _, ops) = request_confirmations(&mut node, 1);
    reply(&mut node, &mut handoff, ops[0], Ok(()));
    reply(&mut node, &mut handoff, ops[1], Ok(()));
    assert!(reply(&mut node, &mut handoff, (ops[1].0, ops[2].1), Ok(())));
    assert_eq!(node.take_updates(), []);
}

#[test]
fn a_record_that_could_not_be_moved_is_tried_again() {
    for obstacle in ["away", "refused", "kept", "failed"] {
        let mut node = TestNode::new();
        if obstacle == "away" {
            node.suspect(HOMES[2]);
        }
        let (mut handoff, partition, records, ops) = request_confirmations(&mut node, 1);
        assert_eq!(ops.len(), if obstacle == "away" { 2 } else { 3 });
        for (index, op) in ops.into_iter().enumerate() {
            let refused = obstacle == "refused" && index == 1;
            reply(
                &mut node,
                &mut handoff,
                op,
                if refused {
                    Err(ReplicaError::Overloaded)
                } else {
                    Ok(())
                },
            );
        }
        match (obstacle, node.take_updates().len()) {
            ("away" | "refused", 0) => {}
            ("kept", 1) => node.run(|cx| handoff.on_kept(cx, &records[0].0)),
            ("failed", 1) => node.run(|cx| handoff.finish_deletion(cx, false)),
            (obstacle, drops) => panic!("{obstacle}: {drops} drops"),
        }
        assert_eq!((handoff.open(), handoff.records_given), (1, 0), "{obstacle}");
        assert_eq!(node.next_timer(), Some(INTERVAL), "{obstacle}");
        assert_eq!(
            begin_pass(&mut node, &mut handoff, partition),
            (None, 64),
            "{obstacle}"
        );
    }
}

#[test]
fn a_pass_goes_page_by_page() {
    let mut node = TestNode::with(|config| config.handoff_batch_max = 1);
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 2);
    node.run(|cx| handoff.schedule_check(cx, partition));
    assert_eq!(begin_pass(&mut node, &mut handoff, partition), (None, 1));
    let first = records[0].0.clone();
    for op in receive_page(
        &mut node,
        &mut handoff,
        partition,
        &records[..1],
        Some(first.clone()),
    ) {
        reply(&mut node, &mut handoff, op, Ok(()));
    }
    assert_eq!(node.take_updates().len(), 1);
    node.run(|cx| handoff.on_dropped(cx, first.clone()));
    assert_eq!(take_scan(&mut node, partition), Some((Some(first), 1)));
    assert!(!handoff.is_idle());
}

#[test]
fn pages_are_larger_while_no_client_sends_a_request() {
    let mut node = TestNode::with(|config| config.background_rate_max = UNLIMITED_RATE);
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 1);
    let next = Some(records[0].0.clone());
    node.run(|cx| handoff.schedule_check(cx, partition));
    assert_eq!(begin_pass(&mut node, &mut handoff, partition).1, 64);

    receive_page(&mut node, &mut handoff, partition, &[], next.clone());
    assert_eq!(take_scan(&mut node, partition), Some((next.clone(), 512)));

    node.run(|cx| cx.foreground_request());
    receive_page(&mut node, &mut handoff, partition, &[], next.clone());
    assert_eq!(take_scan(&mut node, partition), Some((next, 64)));
}

/// After the wait, the pass continues at the same key.
#[test]
fn a_page_waits_until_the_background_budget_is_refilled() {
    let mut node = TestNode::with(|config| config.handoff_batch_max = 1);
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 1);
    let first = records[0].0.clone();
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(&mut node, &mut handoff, partition);
    let retry_after = node.use_up_background_budget();
    receive_page(&mut node, &mut handoff, partition, &[], Some(first.clone()));
    assert_eq!(
        (take_scan(&mut node, partition), node.next_timer()),
        (None, Some(retry_after))
    );
    assert_eq!(begin_pass(&mut node, &mut handoff, partition), (Some(first), 1));
    receive_page(&mut node, &mut handoff, partition, &[], None);
    assert!(handoff.is_idle());
}

#[test]
fn a_pass_pauses_three_times_as_long_as_its_last_page_took_while_clients_send_requests() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 1);
    let first = records[0].0.clone();
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(&mut node, &mut handoff, partition);
    node.advance(Duration::from_millis(2));
    node.run(|cx| (0..100).for_each(|_| cx.foreground_request()));
    receive_page(&mut node, &mut handoff, partition, &[], Some(first.clone()));
    assert_eq!(
        (take_scan(&mut node, partition), node.next_timer()),
        (None, Some(Duration::from_millis(6)))
    );
    assert_eq!(begin_pass(&mut node, &mut handoff, partition).0, Some(first));
}

#[test]
fn a_removed_node_stops_handing_off_and_keeps_its_count() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff {
        records_given: 7,
        ..OwnershipHandoff::default()
    };
    let (partition, _) = foreign_records(&node, 1);
    node.run(|cx| handoff.schedule_check(cx, partition));
    node.set_status(ME, MemberStatus::Removed);
    assert_eq!(node.take_timer(), Timer::Handoff);
    node.run(|cx| handoff.on_timer(cx));
    assert_eq!((node.take_storage_ops(), node.next_timer()), (Vec::new(), None));
    assert_eq!((handoff.is_idle(), handoff.records_given), (true, 7));
}

#[test]
fn a_late_deletion_does_not_end_a_pass_that_waits_for_its_page() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    let (partition, _) = foreign_records(&node, 1);
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(&mut node, &mut handoff, partition);
    node.run(|cx| handoff.finish_deletion(cx, true));
    assert!(!handoff.is_idle());
    receive_page(&mut node, &mut handoff, partition, &[], None);
    assert!(handoff.is_idle());
}

#[test]
fn large_records_use_up_the_background_budget() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 1);
    let records = [(records[0].0.clone(), state(1, data(8 << 20)))];
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(&mut node, &mut handoff, partition);
    let ops = receive_page(&mut node, &mut handoff, partition, &records, None);
    assert!(
        node.run(|cx| cx.background(1) <= cx.time()),
        "a confirmation request carries no value"
    );
    reply(&mut node, &mut handoff, ops[0], Err(ReplicaError::Differs));
    assert!(node.run(|cx| cx.background(1) > cx.time()));
}

#[test]
fn a_pass_without_replies_is_repeated() {
    let mut node = TestNode::new();
    let (mut handoff, partition, records, ops) = request_confirmations(&mut node, 1);
    assert_eq!(node.next_timer(), Some(REPLY_TIMEOUT));
    node.take_timer();
    node.run(|cx| handoff.on_timer(cx));
    assert_eq!(
        (node.take_storage_ops(), node.next_timer()),
        (vec![], Some(INTERVAL))
    );
    assert!(handoff.state_of(&records[0].0).is_none());
    assert!(
        !reply(&mut node, &mut handoff, ops[0], Ok(())),
        "that pass is over"
    );
    assert_eq!(begin_pass(&mut node, &mut handoff, partition), (None, 64));
}

#[test]
fn no_pass_begins_while_the_disk_is_busy() {
    let mut node = TestNode::with(|config| config.storage_inflight_max = 1);
    let mut handoff = OwnershipHandoff::default();
    let (partition, _) = foreign_records(&node, 1);
    node.run(|cx| handoff.schedule_check(cx, partition));
    let ticket = node
        .env
        .pending_storage
        .issue(Waiter::Update(UpdateWaiter::Ignored), None);
    node.take_timer();
    node.run(|cx| handoff.on_timer(cx));
    assert_eq!(
        (node.take_storage_ops(), node.next_timer()),
        (vec![], Some(INTERVAL))
    );
    node.env.pending_storage.complete(ticket);
    assert_eq!(begin_pass(&mut node, &mut handoff, partition), (None, 64));
}

#[test]
fn a_page_that_failed_or_is_for_another_partition_or_an_older_ring_sends_no_requests() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    let (partition, records) = foreign_records(&node, 1);
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(&mut node, &mut handoff, partition);

    let elsewhere = Partition((partition.0 + 1) % 64);
    assert_eq!(
        receive_page(&mut node, &mut handoff, elsewhere, &records, None),
        []
    );
    assert_eq!(
        node.next_timer(),
        Some(REPLY_TIMEOUT),
        "the page is still awaited"
    );

    node.run(|cx| handoff.on_page(cx, partition, Err(StorageError::Failed)));
    assert_eq!((node.take_ops(), handoff.open()), (vec![], 1));
    begin_pass(&mut node, &mut handoff, partition);

    node.rotate_ring();
    assert_eq!(
        receive_page(&mut node, &mut handoff, partition, &records, None),
        []
    );
    assert_eq!(
        handoff.open(),
        1,
        "the partition is scanned again under the new ring"
    );
}

/// The page belongs to an earlier pass over the same partition, which has timed out.
#[test]
fn a_late_page_that_ends_a_pass_also_ends_its_requests() {
    let mut node = TestNode::new();
    let (mut handoff, partition, ..) = request_confirmations(&mut node, 1);
    assert!(node.env.peer_requests.oldest().is_some());
    node.run(|cx| handoff.on_page(cx, partition, Err(StorageError::Failed)));
    assert_eq!(node.env.peer_requests.oldest(), None);
}

/// The nodes that have confirmed the state may no longer be the homes.
#[test]
fn no_record_is_deleted_if_the_ring_changed_before_the_replies() {
    let mut node = TestNode::new();
    let (mut handoff, _, _, ops) = request_confirmations(&mut node, 1);
    node.rotate_ring();
    for op in ops {
        reply(&mut node, &mut handoff, op, Ok(()));
    }
    assert_eq!(node.take_updates(), []);
    assert_eq!(handoff.open(), 1);
}

/// While the ring changes, both the old and the new homes store a key. n1 is a new home, so it must keep its
/// records.
#[test]
fn a_new_home_keeps_its_records_during_a_ring_change() {
    let mut node = TestNode::new();
    let (partition, records) = foreign_records(&node, 1);
    node.change_cluster(|cluster| {
        let owners = cluster.ring.owners().iter().enumerate();
        let owners = owners
            .map(|(index, node)| if index == partition.index() { ME } else { *node })
            .collect();
        cluster.ring = cluster.ring.moving_to(owners);
        assert_eq!(cluster.ring.phase(), Some(Phase::Copying));
    });
    let mut handoff = OwnershipHandoff::default();
    node.run(|cx| handoff.schedule_check(cx, partition));
    begin_pass(&mut node, &mut handoff, partition);
    assert_eq!(
        receive_page(&mut node, &mut handoff, partition, &records, None),
        []
    );
    assert!(handoff.is_idle());
}

#[test]
fn two_partitions_that_need_a_check_share_one_timer() {
    let mut node = TestNode::new();
    let mut handoff = OwnershipHandoff::default();
    node.run(|cx| handoff.schedule_check(cx, Partition(1)));
    node.advance(INTERVAL / 2);
    node.run(|cx| handoff.schedule_check(cx, Partition(2)));
    assert_eq!(node.next_timer(), Some(INTERVAL / 2));
    assert_eq!(handoff.open(), 2);
}
