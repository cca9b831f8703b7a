use alloc::vec;
use core::time::Duration;

use super::*;
use crate::membership::MemberStatus;
use crate::replica::test_node::{ME, TestNode, state};
use crate::ring::Phase;
use crate::version::{Siblings, Value};

/// The time from finding a tombstone to the first round, and from there to the second round.
const REAP_AFTER: Duration = Duration::from_secs(10);
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
const OTHERS: [NodeId; 4] = [NodeId(2), NodeId(3), NodeId(4), NodeId(5)];

/// Returns tombstones of keys whose first home is n1.
fn tombstones(node: &TestNode, count: usize) -> Vec<(Key, Siblings)> {
    node.keys([1, 2, 3], count)
        .into_iter()
        .zip(1..)
        .map(|(key, at)| (key, state(at, Value::Tombstone)))
        .collect()
}

fn digests(tombstones: &[(Key, Siblings)]) -> Vec<(Key, Digest)> {
    tombstones.iter().map(|(key, siblings)| (key.clone(), siblings.digest())).collect()
}

fn keys(tombstones: &[(Key, Siblings)]) -> Vec<Key> {
    tombstones.iter().map(|(key, _)| key.clone()).collect()
}

fn receive_tombstones(node: &mut TestNode, reaper: &mut Reaper, tombstones: &[(Key, Siblings)]) {
    let page = Page { records: tombstones.to_vec(), next: None };
    node.run(|cx| reaper.on_page(cx, Ok(page)));
}

/// The question that n1 sends to all other members. Its own disk gets the same question.
struct Question {
    op: OpId,
    keys: Vec<(Key, Digest)>,
    fence: u64,
}

fn take_question(node: &mut TestNode) -> Option<Question> {
    let mut sent = node.take_sent();
    let looked_up = node.take_storage_ops();
    let Some((_, Message::Reap(ReapMessage::Ask { op, keys, fence }))) = sent.last().cloned() else {
        assert_eq!((sent, looked_up), (vec![], vec![]));
        return None;
    };
    sent.dedup_by(|(_, left), (_, right)| left == right);
    assert_eq!(sent.len(), 1, "all members get the same request");
    assert_eq!(looked_up, [StorageOp::Names { keys: keys.iter().map(|(key, _)| key.clone()).collect() }]);
    Some(Question { op, keys, fence })
}

/// Lets `nodes` agree on these keys, with exactly the fence of the question. It returns the result of the last reply.
fn agree(
    node: &mut TestNode,
    reaper: &mut Reaper,
    nodes: &[NodeId],
    question: &Question,
    keys: &[Key],
) -> Option<u64> {
    let mut highest = None;
    for from in nodes {
        assert_eq!(highest, None, "not all have answered");
        highest = node.run(|cx| reaper.on_agree(cx, *from, question.op, keys, question.fence));
    }
    highest
}

fn all_members() -> Vec<NodeId> {
    [&[ME][..], &OTHERS].concat()
}

fn finish_first_round(node: &mut TestNode, reaper: &mut Reaper, tombstones: &[(Key, Siblings)]) {
    receive_tombstones(node, reaper, tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(node, reaper, tombstones);
    let first = take_question(node).expect("the tombstones are due");
    assert_eq!(agree(node, reaper, &all_members(), &first, &keys(tombstones)), Some(0));
}

#[test]
fn each_scan_for_tombstones_goes_through_all_pages_at_once() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let last = node.key([1, 2, 3]);
    let page = |after: Option<&Key>| StorageOp::ScanTombstones { after: after.cloned(), limit: 64 };
    node.run(Reaper::schedule_scan);
    for _ in 0..2 {
        assert_eq!(node.next_timer(), Some(REAP_AFTER / 2));
        assert_eq!(node.take_timer(), Timer::Reap);
        node.run(|cx| reaper.on_timer(cx));
        assert_eq!(node.take_storage_ops(), [page(None)]);
        node.run(|cx| reaper.on_page(cx, Ok(Page { records: vec![], next: Some(last.clone()) })));
        assert_eq!(node.take_storage_ops(), [page(Some(&last))]);
        node.run(|cx| reaper.on_page(cx, Ok(Page { records: vec![], next: None })));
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
    node.run(|cx| reaper.on_page(cx, Ok(Page { records: vec![], next: Some(last.clone()) })));
    assert_eq!(node.take_storage_ops(), []);
    assert_eq!(node.take_timer(), Timer::ReapMore);
    node.run(|cx| reaper.on_budget(cx));
    assert_eq!(node.take_storage_ops(), [StorageOp::ScanTombstones { after: Some(last), limit: 64 }]);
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
    let ticket = node.env.pending_storage.issue(Waiter::Ignored, None);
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

/// Only rounds make the number of tombstones smaller. If scans came first, they would use up the budget.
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
    let keys = keys(&tombstones);
    let page = StorageOp::ScanTombstones { after: None, limit: 64 };
    assert_eq!(node.take_storage_ops(), [StorageOp::Names { keys }, page]);
}

/// Tests the whole procedure: all members agree, raise their fence, and agree again. Then every home deletes the
/// tombstone.
#[test]
fn a_tombstone_is_reaped_when_all_members_have_agreed_twice() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 2);
    let (digests, keys) = (digests(&tombstones), keys(&tombstones));
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    assert!(take_question(&mut node).is_none());
    node.advance(REAP_AFTER - Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    assert!(take_question(&mut node).is_none(), "the tombstones are younger than reap_after");
    node.advance(Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    let first = take_question(&mut node).expect("the tombstones are due");
    assert_eq!((&first.keys, first.fence), (&digests, 0));
    assert_eq!(reaper.required_fence(first.op), Some(0));

    // One member already has a higher fence.
    let ahead = node.run(|cx| reaper.on_agree(cx, OTHERS[0], first.op, &keys, 6));
    assert_eq!(ahead, None);
    let rest = [&[ME][..], &OTHERS[1..]].concat();
    assert_eq!(agree(&mut node, &mut reaper, &rest, &first, &keys), Some(6));
    assert_eq!(reaper.required_fence(first.op), None);
    assert_eq!(node.take_updates(), []);

    node.advance(REAP_AFTER - Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    assert!(take_question(&mut node).is_none());
    node.advance(Duration::from_nanos(1));
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    let second = take_question(&mut node).expect("the tombstones are due again");
    assert_eq!((&second.keys, second.fence), (&digests, 7));
    assert_eq!(agree(&mut node, &mut reaper, &all_members(), &second, &keys), None);
    assert_eq!(node.take_sent(), [], "the cluster's state must record the reaping first");
    assert_eq!(reaper.take_announcement(), Some((7, [1, 2, 3].map(NodeId).into())));
    node.run(|cx| reaper.release_drops(cx));
    let drop = |to: u64| (NodeId(to), Message::Reap(ReapMessage::Drop { keys: digests.clone() }));
    assert_eq!(node.take_sent(), [drop(2), drop(3)]);
    let held = |(key, held): (Key, Digest)| (key, Update::Drop { held });
    assert_eq!(node.take_updates(), digests.iter().cloned().map(held).collect::<Vec<_>>());

    for key in &keys {
        node.run(|cx| reaper.on_dropped(cx, key.clone()));
    }
    assert_eq!(reaper.reaped, 2);
    let reaped = keys.into_iter().map(|key| Event::Reaped { key });
    assert_eq!(node.take_events(), reaped.collect::<Vec<_>>());
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    assert!(take_question(&mut node).is_none(), "the tombstones are reaped");
}

/// The key is written and deleted again while the members are asked about its first tombstone.
#[test]
fn a_newer_tombstone_does_not_inherit_the_round_of_an_older_one() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let older = tombstones(&node, 1);
    let newer = [(older[0].0.clone(), state(99, Value::Tombstone))];
    receive_tombstones(&mut node, &mut reaper, &older);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &older);
    let first = take_question(&mut node).expect("it is due");
    receive_tombstones(&mut node, &mut reaper, &newer);
    agree(&mut node, &mut reaper, &all_members(), &first, &keys(&older));

    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &newer);
    let next = take_question(&mut node).expect("the newer one is due");
    assert_eq!((&next.keys, next.fence), (&digests(&newer), 0), "this is its first round");
    agree(&mut node, &mut reaper, &all_members(), &next, &keys(&newer));
    assert!(!reaper.has_drops());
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
fn a_key_that_is_written_and_deleted_again_starts_from_the_beginning() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER / 2);
    let again = [(tombstones[0].0.clone(), state(7, Value::Tombstone))];
    receive_tombstones(&mut node, &mut reaper, &again);
    node.advance(REAP_AFTER / 2);
    receive_tombstones(&mut node, &mut reaper, &again);
    assert!(take_question(&mut node).is_none());
    node.advance(REAP_AFTER / 2);
    receive_tombstones(&mut node, &mut reaper, &again);
    assert_eq!(take_question(&mut node).expect("it is due").keys, digests(&again));
}

#[test]
fn no_round_starts_while_a_member_cannot_reply_or_the_ring_changes() {
    type Obstacle = (&'static str, fn(&mut TestNode), fn(&mut TestNode));
    let obstacles: [Obstacle; 4] = [
        (
            "a member is away",
            |node| node.suspect(OTHERS[3]),
            |node| node.run(|cx| cx.end_suspicion(OTHERS[3])),
        ),
        (
            "a member has not seen the ring",
            |node| {
                node.change_cluster(|cluster| {
                    cluster.members.update(OTHERS[0], |member| member.progress.seen = RingVersion::default());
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
                node.change_cluster(|cluster| cluster.ring = crate::replica::test_node::ring(5));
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
    assert_eq!(agree(&mut node, &mut reaper, &all_members()[..4], &question, &keys), None);
    let last = OTHERS[3];
    for (from, op, fence) in
        [(OTHERS[0], question.op, 1), (last, OpId(question.op.0 + 1), 1), (last, question.op, 0)]
    {
        node.run(|cx| reaper.on_agree(cx, from, op, &keys, fence));
        assert_eq!((node.take_storage_ops().len(), node.take_sent().len()), (0, 0));
    }
    assert!(!reaper.has_drops());
    agree(&mut node, &mut reaper, &[last], &question, &keys);
    node.run(|cx| reaper.release_drops(cx));
    assert_eq!((node.take_storage_ops().len(), node.take_sent().len()), (1, 2));
}

/// One member has another state for one of two keys. That key starts from the beginning, and the other one is reaped.
#[test]
fn a_disputed_tombstone_starts_from_the_beginning() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 2);
    finish_first_round(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    let second_question = take_question(&mut node).expect("the tombstones are due again");
    let (both, one) = (keys(&tombstones), keys(&tombstones[..1]));
    agree(&mut node, &mut reaper, &[OTHERS[0]], &second_question, &one);
    agree(&mut node, &mut reaper, &[ME, OTHERS[1], OTHERS[2], OTHERS[3]], &second_question, &both);
    node.run(|cx| reaper.release_drops(cx));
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

/// After a ring change, other members must agree, and other homes must delete the tombstone.
#[test]
fn a_ring_change_during_a_round_makes_its_tombstones_start_from_the_beginning() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 1);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    let old_question = take_question(&mut node).expect("it is due");
    node.rotate_ring();
    let keys = keys(&tombstones);
    assert_eq!(agree(&mut node, &mut reaper, &all_members(), &old_question, &keys), None);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    assert!(take_question(&mut node).is_none(), "the tombstone is forgotten until a scan finds it again");
}

/// If the first round gets no reply from a member, the tombstone starts from the beginning. The second round is tried
/// four times.
#[test]
fn a_round_without_all_replies_times_out_and_only_a_second_round_is_repeated() {
    for (has_agreed_once, rounds) in [(false, 1), (true, 4)] {
        let mut node = TestNode::new();
        let mut reaper = Reaper::default();
        let tombstones = tombstones(&node, 1);
        if has_agreed_once {
            finish_first_round(&mut node, &mut reaper, &tombstones);
        } else {
            receive_tombstones(&mut node, &mut reaper, &tombstones);
        }
        node.advance(REAP_AFTER);
        receive_tombstones(&mut node, &mut reaper, &[]);
        for number in 1..=rounds {
            let round = reaper.round.as_ref().unwrap_or_else(|| panic!("round {number} of {rounds}")).op;
            node.advance(REPLY_TIMEOUT - Duration::from_nanos(1));
            node.run(|cx| reaper.on_timer(cx));
            assert!(reaper.required_fence(round).is_some(), "answers may still come");
            node.advance(Duration::from_nanos(1));
            node.run(|cx| reaper.on_timer(cx));
            assert_eq!(reaper.required_fence(round), None);
        }
        assert!(reaper.round.is_none(), "{rounds} rounds were enough");
    }
}

/// The remaining keys are in the next round, which follows at once. The members
/// raise their fence only once for both rounds.
#[test]
fn a_round_has_a_maximum_number_of_keys() {
    let mut node = TestNode::new();
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, REAP_BATCH_MAX + 1);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    node.advance(REAP_AFTER);
    receive_tombstones(&mut node, &mut reaper, &[]);
    let first = take_question(&mut node).expect("the tombstones are due");
    assert_eq!(first.keys, digests(&tombstones[..REAP_BATCH_MAX]));
    assert_eq!(agree(&mut node, &mut reaper, &all_members(), &first, &keys(&tombstones)), None);
    let second = take_question(&mut node).expect("one is left");
    assert_eq!(second.keys, digests(&tombstones[REAP_BATCH_MAX..]));
    assert_eq!(agree(&mut node, &mut reaper, &all_members(), &second, &keys(&tombstones)), Some(0));
}

#[test]
fn the_number_of_candidates_is_limited() {
    let mut node = TestNode::new();
    node.env.config.reap_limits.candidates_max = 3;
    let mut reaper = Reaper::default();
    let tombstones = tombstones(&node, 4);
    receive_tombstones(&mut node, &mut reaper, &tombstones);
    assert_eq!(reaper.candidates.len(), 3);
}

#[test]
fn a_question_leads_to_a_disk_read_unless_it_is_too_large_or_the_disk_is_busy() {
    let mut node = TestNode::with(|config| config.storage_inflight_max = 1);
    let asked = digests(&tombstones(&node, REAP_BATCH_MAX + 1));
    node.run(|cx| Reaper::on_ask(cx, OTHERS[0], OpId(1), asked.clone()));
    assert_eq!(node.take_storage_ops(), [], "a request above REAP_BATCH_MAX is ignored");
    let asked = asked[..REAP_BATCH_MAX].to_vec();
    let keys: Vec<Key> = asked.iter().map(|(key, _)| key.clone()).collect();
    node.run(|cx| Reaper::on_ask(cx, OTHERS[0], OpId(1), asked.clone()));
    assert_eq!(node.take_storage_ops(), [StorageOp::Names { keys }]);
    node.run(|cx| Reaper::on_ask(cx, OTHERS[0], OpId(2), asked));
    assert_eq!(node.take_storage_ops(), [], "the first scan is running");
}

/// A home agrees if it stores exactly the tombstone, without hints. Any other node agrees if it stores nothing.
#[test]
fn a_node_agrees_only_if_it_has_no_older_version() {
    let mut node = TestNode::new();
    let (here, elsewhere) = (node.key([1, 2, 3]), node.key([2, 3, 4]));
    let (tombstone, other) = (state(1, Value::Tombstone).digest(), state(2, Value::Tombstone).digest());
    let mut agrees = |key: &Key, digest, is_owed| {
        let asked = [(key.clone(), tombstone)];
        node.run(|cx| Reaper::agreed(cx, &asked, &[RecordSummary { digest, is_owed }])) == [key.clone()]
    };
    assert!(agrees(&here, Some(tombstone), false));
    assert!(!agrees(&here, Some(tombstone), true));
    assert!(!agrees(&here, Some(other), false));
    assert!(!agrees(&here, None, false), "a home without the tombstone could accept an older version");
    assert!(agrees(&elsewhere, None, false));
    assert!(!agrees(&elsewhere, Some(tombstone), false));
}

/// The number of storage requests in flight is limited. A tombstone that is not deleted is found again by a later scan.
#[test]
fn tombstones_are_deleted_only_while_the_disk_accepts_requests() {
    let mut node = TestNode::with(|config| config.storage_inflight_max = 2);
    let digests = digests(&tombstones(&node, 3));
    node.run(|cx| Reaper::drop_tombstones(cx, digests));
    assert_eq!(node.take_updates().len(), 2);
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
    assert_eq!(agree(&mut node, &mut reaper, &all_members()[..3], &question, &keys(&tombstones)), Some(0));
}
