use alloc::vec;
use core::time::Duration;

use super::*;
use crate::io::storage::RecordSummary;
use crate::machines::test_node::{ME, TestNode, state};
use crate::model::limits::REAP_BATCH_MAX;
use crate::model::membership::MemberStatus;
use crate::model::ring::Phase;
use crate::model::ring::RingVersion;
use crate::model::version::{Siblings, Value};

/// The time from finding a tombstone to the first round, and from there to the second round.
const REAP_AFTER: Duration = Duration::from_secs(10);
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
const OTHERS: [NodeId; 4] = [NodeId(2), NodeId(3), NodeId(4), NodeId(5)];

/// Returns tombstones of keys whose first home is n1.
fn tombstones(node: &TestNode, count: usize) -> Vec<(Key, Siblings)> {
    node.keys([1, 2, 3], count)
        .into_iter()
        .zip(1..)
        .map(|(key, counter)| (key, state(counter, Value::Tombstone)))
        .collect()
}

fn digests(tombstones: &[(Key, Siblings)]) -> Vec<(Key, Digest)> {
    tombstones
        .iter()
        .map(|(key, siblings)| (key.clone(), siblings.digest()))
        .collect()
}

fn keys(tombstones: &[(Key, Siblings)]) -> Vec<Key> {
    tombstones.iter().map(|(key, _)| key.clone()).collect()
}

fn receive_tombstones(node: &mut TestNode, reaper: &mut Reaper, tombstones: &[(Key, Siblings)]) {
    let page = Page {
        records: tombstones.to_vec(),
        next: None,
    };
    node.run(|cx| reaper.on_page(cx, Ok(page)));
}

/// The question that n1 sends to all other members.
#[derive(Debug, PartialEq)]
struct Question {
    op: OpId,
    keys: Vec<(Key, Digest)>,
    fence: u64,
}

fn take_question(node: &mut TestNode) -> Option<Question> {
    let mut sent = node.take_sent();
    let Some((_, Message::Reap(ReapMessage::Ask { op, keys, fence }))) = sent.last().cloned() else {
        assert_eq!(sent, []);
        return None;
    };
    sent.dedup_by(|(_, left), (_, right)| left == right);
    assert_eq!(sent.len(), 1, "all members get the same request");
    Some(Question { op, keys, fence })
}

/// Lets `nodes` agree on these keys, with exactly the fence of the question.
fn agree(node: &mut TestNode, reaper: &mut Reaper, nodes: &[NodeId], question: &Question, keys: &[Key]) {
    for from in nodes {
        node.run(|cx| reaper.on_agree(cx, *from, question.op, keys, question.fence));
    }
}

fn next_question(node: &mut TestNode, reaper: &mut Reaper) -> Question {
    node.advance(REAP_AFTER);
    receive_tombstones(node, reaper, &[]);
    take_question(node).expect("tombstones are due")
}

fn release_drops(node: &mut TestNode, reaper: &mut Reaper) {
    node.run(|cx| reaper.release_drops(cx));
    node.run(|cx| reaper.start_updates(cx));
}

fn all_members() -> Vec<NodeId> {
    [&[ME][..], &OTHERS].concat()
}

fn finish_first_round(node: &mut TestNode, reaper: &mut Reaper, tombstones: &[(Key, Siblings)]) {
    receive_tombstones(node, reaper, tombstones);
    let first = next_question(node, reaper);
    agree(node, reaper, &all_members(), &first, &keys(tombstones));
}

#[test]
fn each_scan_for_tombstones_goes_through_all_pages_at_once() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let last = node.key([1, 2, 3]);
    let page = |after: Option<&Key>| StorageOp::ScanTombstones {
        after: after.cloned(),
        limit: 64,
    };
    node.run(Reaper::schedule_scan);
    for _ in 0..2 {
        assert_eq!(node.next_timer(), Some(REAP_AFTER / 2));
        assert_eq!(node.take_timer(), Timer::Reap);
        node.run(|cx| reaper.on_timer(cx));
        assert_eq!(node.take_storage_ops(), [page(None)]);
        node.run(|cx| {
            reaper.on_page(
                cx,
                Ok(Page {
                    records: vec![],
                    next: Some(last.clone()),
                }),
            );
        });
        assert_eq!(node.take_storage_ops(), [page(Some(&last))]);
        node.run(|cx| {
            reaper.on_page(
                cx,
                Ok(Page {
                    records: vec![],
                    next: None,
                }),
            );
        });
        assert_eq!(node.take_storage_ops(), []);
    }
}

#[test]
fn a_scan_waits_for_the_background_budget_and_continues_where_it_was() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let last = node.key([1, 2, 3]);
    node.run(|cx| reaper.on_timer(cx));
    assert_eq!(node.take_storage_ops().len(), 1);
    node.run(|cx| reaper.on_timer(cx));
    assert_eq!(node.take_storage_ops(), [], "one page at a time");
    node.use_up_background_budget();
    node.run(|cx| {
        reaper.on_page(
            cx,
            Ok(Page {
                records: vec![],
                next: Some(last.clone()),
            }),
        );
    });
    assert_eq!(node.take_storage_ops(), []);
    assert_eq!(node.take_timer(), Timer::ReapMore);
    node.run(|cx| reaper.on_budget(cx));
    assert_eq!(
        node.take_storage_ops(),
        [StorageOp::ScanTombstones {
            after: Some(last),
            limit: 64
        }]
    );
}

#[test]
fn without_a_reap_time_there_is_no_scan_for_tombstones() {
    let mut node = TestNode::with(|config| config.reap_after = None);
    node.run(Reaper::schedule_scan);
    assert_eq!(node.next_timer(), None);
}

#[test]
fn there_is_no_scan_while_the_disk_is_busy_or_the_background_budget_is_used_up() {
    let mut node = TestNode::with(|config| config.storage_inflight_max = 1);
    let mut reaper = Reaper::default();
    let ticket = node
        .env
        .pending_storage
        .issue(Waiter::Update(UpdateWaiter::Ignored), None);
    node.run(|cx| reaper.on_timer(cx));
    assert_eq!(node.take_storage_ops(), []);
    node.env.pending_storage.complete(ticket);
    node.use_up_background_budget();
    node.run(|cx| reaper.on_timer(cx));
    assert_eq!(node.take_storage_ops(), []);
    assert_eq!(node.take_timer(), Timer::ReapMore);
    node.run(|cx| reaper.on_budget(cx));
    assert_eq!(node.take_storage_ops().len(), 1);
}

/// Only rounds reduce the number of tombstones. If scans came first, they would use up the budget.
#[test]
fn due_tombstones_come_before_the_next_page() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    node.use_up_background_budget();
    node.run(|cx| reaper.on_timer(cx));
    assert!(take_question(&mut node).is_none());
    assert_eq!(node.take_timer(), Timer::ReapMore);
    node.run(|cx| reaper.on_budget(cx));
    assert_eq!(
        take_question(&mut node).expect("it is due").keys,
        digests(&tombstones)
    );
}

#[test]
fn a_tombstone_is_reaped_when_all_members_have_agreed_twice() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 2);
    let digests = digests(&tombstones);
    let keys = keys(&tombstones);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER - Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    assert!(
        take_question(&mut node).is_none(),
        "the tombstones are younger than reap_after"
    );
    let first = next_question(&mut node, &mut reaper);
    assert_eq!((&first.keys, first.fence), (&digests, 0));

    // One member already has a higher fence.
    node.run(|cx| reaper.on_agree(cx, OTHERS[0], first.op, &keys, 6));
    agree(&mut node, &mut reaper, &all_members(), &first, &keys);
    node.advance(REAP_AFTER - Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    assert!(take_question(&mut node).is_none() && reaper.drops.is_empty());

    let second = next_question(&mut node, &mut reaper);
    assert_eq!((&second.keys, second.fence), (&digests, 7));
    agree(&mut node, &mut reaper, &all_members(), &second, &keys);
    assert_eq!(
        node.take_sent(),
        [],
        "the cluster state must record the reaping first"
    );
    assert_eq!(reaper.fence_to_announce, Some(7));
    release_drops(&mut node, &mut reaper);
    let drop = |to: u64| {
        (
            NodeId(to),
            Message::Reap(ReapMessage::Drop {
                keys: digests.clone(),
            }),
        )
    };
    assert_eq!(node.take_sent(), [drop(2), drop(3)]);
    let held = |(key, held): (Key, Digest)| (key, Update::Drop { held });
    assert_eq!(
        node.take_updates(),
        digests.iter().cloned().map(held).collect::<Vec<_>>()
    );
    assert!(reaper.known.is_empty());
}

#[test]
fn a_newer_tombstone_does_not_inherit_the_agreement_on_an_older_one() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let older = tombstones(&node, 1);
    let newer = [(older[0].0.clone(), state(99, Value::Tombstone))];
    finish_first_round(&mut node, &mut reaper, &older);
    receive_tombstones(&mut node, &mut reaper, &newer);
    let second = next_question(&mut node, &mut reaper);
    assert_eq!(second.keys, digests(&older));
    agree(&mut node, &mut reaper, &all_members(), &second, &[]);
    receive_tombstones(&mut node, &mut reaper, &newer);
    let first = next_question(&mut node, &mut reaper);
    assert_eq!(first.keys, digests(&newer));
    agree(&mut node, &mut reaper, &all_members(), &first, &keys(&newer));
    assert!(reaper.drops.is_empty());
}

#[test]
fn a_round_does_not_count_if_the_ring_has_changed() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    finish_first_round(&mut node, &mut reaper, &tombstones);
    let second = next_question(&mut node, &mut reaper);
    node.rotate_ring();
    agree(
        &mut node,
        &mut reaper,
        &all_members(),
        &second,
        &keys(&tombstones),
    );
    assert!(reaper.drops.is_empty());
}

#[test]
fn a_silent_member_is_asked_again_and_its_late_reply_counts() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    finish_first_round(&mut node, &mut reaper, &tombstones);
    let second = next_question(&mut node, &mut reaper);
    agree(
        &mut node,
        &mut reaper,
        &all_members()[..4],
        &second,
        &keys(&tombstones),
    );
    for _ in 0..10 {
        node.advance(REPLY_TIMEOUT - Duration::from_nanos(1));
        node.run(|cx| reaper.on_timer(cx));
        assert_eq!(node.take_sent(), []);
        node.advance(Duration::from_nanos(1));
        node.run(|cx| reaper.on_timer(cx));
        assert_eq!(
            node.sent.iter().map(|(to, _)| *to).collect::<Vec<_>>(),
            [OTHERS[3]]
        );
        assert_eq!(take_question(&mut node).as_ref(), Some(&second));
    }
    agree(&mut node, &mut reaper, &[OTHERS[3]], &second, &keys(&tombstones));
    assert_eq!(reaper.drops.len(), 3);
}

#[test]
fn an_overdue_round_ends_when_a_member_is_suspected_or_has_left() {
    let obstacles: [fn(&mut TestNode); 2] = [
        |node| node.suspect(OTHERS[3]),
        |node| node.set_status(OTHERS[3], MemberStatus::Left),
    ];
    for add_obstacle in obstacles {
        let mut node = TestNode::new();
        let mut reaper = Reaper::default();
        let tombstones = tombstones(&node, 1);
        finish_first_round(&mut node, &mut reaper, &tombstones);
        let second = next_question(&mut node, &mut reaper);
        add_obstacle(&mut node);
        node.advance(REPLY_TIMEOUT);
        node.run(|cx| reaper.on_timer(cx));
        agree(
            &mut node,
            &mut reaper,
            &all_members(),
            &second,
            &keys(&tombstones),
        );
        assert!(reaper.drops.is_empty());
        assert_eq!(reaper.known.len(), 1);
    }
}

#[test]
fn rounds_follow_each_other_immediately_and_share_one_fence() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, REAP_BATCH_MAX + 1);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    for fence in [0, 1] {
        let full = next_question(&mut node, &mut reaper);
        assert_eq!(
            (&full.keys, full.fence),
            (&digests(&tombstones[..REAP_BATCH_MAX]), fence)
        );
        agree(&mut node, &mut reaper, &all_members(), &full, &keys(&tombstones));
        let rest = take_question(&mut node).expect("one is left");
        assert_eq!(
            (&rest.keys, rest.fence),
            (&digests(&tombstones[REAP_BATCH_MAX..]), fence)
        );
        agree(&mut node, &mut reaper, &all_members(), &rest, &keys(&tombstones));
    }
}

#[test]
fn the_scan_pauses_at_the_limit_of_candidates_or_of_waiting_drops() {
    for (candidates_max, waiting_drops_max, pages) in [(3, 3, 1), (2, 3, 0), (3, 2, 0)] {
        let mut node = TestNode::new();
        node.env.config.reap_limits = ReapLimits {
            batch_max: 2,
            candidates_max,
            waiting_drops_max,
        };
        let mut reaper = Reaper::default();
        let tombstones = tombstones(&node, 2);
        receive_tombstones(&mut node, &mut reaper, &tombstones);
        node.run(|cx| reaper.on_drop(cx, digests(&tombstones)));
        node.run(|cx| reaper.on_timer(cx));
        assert_eq!(node.take_storage_ops().len(), pages);
    }
}

#[test]
fn a_question_leads_to_one_disk_read_once_its_fence_is_saved() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let too_many = digests(&tombstones(&node, REAP_BATCH_MAX + 1));
    let mut reads = |asked: &[(Key, Digest)], saved_fence: u64| {
        node.run(|cx| reaper.on_ask(cx, OTHERS[0], OpId(1), asked.to_vec(), 5));
        node.run(|cx| reaper.read_for_questions(cx, |fence| fence <= saved_fence));
        node.take_storage_ops().len()
    };
    assert_eq!(reads(&too_many, 5), 0);
    assert_eq!(reads(&too_many[1..], 4), 0);
    assert_eq!(reads(&too_many[1..], 5), 1);
    assert_eq!(reads(&too_many[1..], 5), 0, "the first read is running");
}

#[test]
fn tombstones_are_deleted_only_while_the_disk_accepts_requests() {
    let mut node = TestNode::with(|config| config.storage_inflight_max = 2);
    let mut reaper = Reaper::default();
    let digests = digests(&tombstones(&node, 3));
    node.run(|cx| reaper.on_drop(cx, digests));
    release_drops(&mut node, &mut reaper);
    assert_eq!(node.take_updates().len(), 2);
    node.env.config.storage_inflight_max = 3;
    node.run(|cx| reaper.start_updates(cx));
    assert_eq!(node.take_updates().len(), 1);
}

#[test]
fn only_the_first_home_asks_about_a_tombstone() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    for homes in [[5, 1, 2], [2, 3, 4]] {
        let tombstones = [(node.key(homes), state(1, Value::Tombstone))];
        receive_tombstones(&mut node, &mut reaper, &tombstones);
        node.advance(REAP_AFTER);
        receive_tombstones(&mut node, &mut reaper, &tombstones);
        assert!(take_question(&mut node).is_none());
    }
}

#[test]
fn no_round_starts_while_a_member_cannot_reply_or_the_ring_changes() {
    type Obstacle = (&'static str, fn(&mut TestNode), fn(&mut TestNode));
    let obstacles: [Obstacle; 4] = [
        (
            "a member is down",
            |node| node.suspect(OTHERS[3]),
            |node| node.run(|cx| cx.end_suspicion(OTHERS[3])),
        ),
        (
            "a member has not seen the ring",
            |node| {
                node.change_cluster(|cluster| {
                    cluster
                        .members
                        .update(OTHERS[0], |member| member.progress.seen = RingVersion::default());
                });
            },
            TestNode::confirm_ring_on_all_members,
        ),
        (
            "partitions move",
            |node| {
                node.change_cluster(|cluster| {
                    let mut owners = cluster.ring.owners().to_vec();
                    owners.rotate_left(1);
                    cluster.ring = cluster.ring.moving_to(owners);
                    assert_eq!(cluster.ring.phase(), Some(Phase::Copying));
                });
                node.confirm_ring_on_all_members();
            },
            |node| {
                node.change_cluster(|cluster| cluster.ring = crate::machines::test_node::ring(5));
                node.confirm_ring_on_all_members();
            },
        ),
        (
            "the disk is busy",
            |node| node.env.config.storage_inflight_max = 0,
            |node| node.env.config.storage_inflight_max = 10,
        ),
    ];
    for (name, add_obstacle, remove_obstacle) in obstacles {
        let mut node = TestNode::new();
        let mut reaper = Reaper::default();
        let tombstones = tombstones(&node, 1);
        receive_tombstones(&mut node, &mut reaper, &tombstones);
        node.advance(REAP_AFTER);
        add_obstacle(&mut node);
        receive_tombstones(&mut node, &mut reaper, &[]);
        assert!(take_question(&mut node).is_none(), "{name}");
        remove_obstacle(&mut node);
        node.take_events();
        receive_tombstones(&mut node, &mut reaper, &[]);
        assert!(take_question(&mut node).is_some(), "{name}, and then no more");
        receive_tombstones(&mut node, &mut reaper, &[]);
        assert!(take_question(&mut node).is_none(), "one round at a time");
    }
}

#[test]
fn members_that_have_left_are_not_asked() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    node.set_status(OTHERS[3], MemberStatus::Left);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    let asked: Vec<NodeId> = node.sent.iter().map(|(to, _)| *to).collect();
    assert_eq!(asked, OTHERS[..3]);
}

#[test]
fn a_reply_counts_once_and_only_in_its_round_and_with_the_required_fence() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    finish_first_round(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    let question = take_question(&mut node).expect("the tombstones are due again");
    assert_eq!(question.fence, 1);
    let keys = keys(&tombstones);
    agree(&mut node, &mut reaper, &all_members()[..4], &question, &keys);
    let last = OTHERS[3];
    for (from, op, fence) in [
        (OTHERS[0], question.op, 1),
        (last, OpId(question.op.0 + 1), 1),
        (last, question.op, 0),
    ] {
        node.run(|cx| reaper.on_agree(cx, from, op, &keys, fence));
        assert_eq!((node.take_storage_ops().len(), node.take_sent().len()), (0, 0));
    }
    assert!(reaper.drops.is_empty());
    agree(&mut node, &mut reaper, &[last], &question, &keys);
    release_drops(&mut node, &mut reaper);
    assert_eq!((node.take_storage_ops().len(), node.take_sent().len()), (1, 2));
}

/// One member has a different state for one of two keys. That key starts over, and the other is reaped.
#[test]
fn a_disputed_tombstone_starts_from_the_beginning() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 2);
    finish_first_round(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    let second_question = take_question(&mut node).expect("the tombstones are due again");
    let both = keys(&tombstones);
    let one = keys(&tombstones[..1]);
    agree(&mut node, &mut reaper, &[OTHERS[0]], &second_question, &one);
    agree(
        &mut node,
        &mut reaper,
        &[ME, OTHERS[1], OTHERS[2], OTHERS[3]],
        &second_question,
        &both,
    );
    release_drops(&mut node, &mut reaper);
    let drops: Vec<Key> = node.take_updates().into_iter().map(|(key, _)| key).collect();
    assert_eq!(drops, one);
    node.take_sent();
    receive_tombstones(&mut node, &mut reaper, &tombstones[1..]);
    node.advance(REAP_AFTER - Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &[]);
    assert!(take_question(&mut node).is_none());
    node.advance(Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &[]);
    let question = take_question(&mut node).expect("it is due");
    assert_eq!((question.keys, question.fence), (digests(&tombstones[1..]), 0));
}

/// A home agrees if it stores exactly the tombstone, without hints. Any other node agrees if it stores
/// nothing.
#[test]
fn a_node_agrees_only_if_it_has_no_older_version() {
    let mut node = TestNode::new();
    let here = node.key([1, 2, 3]);
    let elsewhere = node.key([2, 3, 4]);
    let tombstone = state(1, Value::Tombstone).digest();
    let other = state(2, Value::Tombstone).digest();
    let mut agrees = |key: &Key, digest, is_owed| {
        let asked = [(key.clone(), tombstone)];
        node.run(|cx| Reaper::agreed(cx, &asked, &[RecordSummary { digest, is_owed }])) == [key.clone()]
    };
    assert!(agrees(&here, Some(tombstone), false));
    assert!(!agrees(&here, Some(tombstone), true));
    assert!(!agrees(&here, Some(other), false));
    assert!(
        !agrees(&here, None, false),
        "a home without the tombstone could accept an older version"
    );
    assert!(agrees(&elsewhere, None, false));
    assert!(!agrees(&elsewhere, Some(tombstone), false));
}

/// This planted bug treats a majority of a key's homes as if all members had replied.
#[test]
fn a_planted_bug_reaps_on_a_quorum() {
    let mut node = TestNode::with(|config| {
        config.flaw = Some(Flaw::ReapOnQuorum);
        config.n = 5;
    });
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    let question = take_question(&mut node).expect("it is due");
    agree(
        &mut node,
        &mut reaper,
        &all_members()[..3],
        &question,
        &keys(&tombstones),
    );
    assert_eq!(
        next_question(&mut node, &mut reaper).fence,
        1,
        "this is the second round"
    );
}
