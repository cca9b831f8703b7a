//! Tests that an acknowledged change of properties or metadata is in force.

use std::time::Duration;

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::bucket::{NumberProp, Numbers};
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{MetadataValue, PlanError};
use cartwheel_core::message::{MembershipMessage, Message, Receipt};
use cartwheel_core::{AdminOp, Quorum};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

const USER: &[u8] = b"alice";

fn started(nodes: u64) -> TestCluster {
    let mut cluster = TestCluster::new(nodes);
    cluster.advance(LONG);
    cluster
}

fn set(cluster: &mut TestCluster, node: u64, ttl: Option<u32>, w: Option<Quorum>) -> CallId {
    let props = Props {
        numbers: ttl.map_or_else(Numbers::default, |ttl| {
            Numbers::default().with(NumberProp::Ttl, ttl)
        }),
        w,
        ..Props::default()
    };
    let bucket = Bucket::of(&key());
    cluster.administer(node, AdminOp::SetProps { bucket, props })
}

fn set_user(cluster: &mut TestCluster, node: u64, value: Option<u8>) -> CallId {
    let base = Some(cluster.status(node).cluster().metadata_digest());
    let changes = vec![(USER.to_vec(), value.map(|value| MetadataValue(vec![value])))];
    cluster.administer(node, AdminOp::SetMetadata { changes, base })
}

/// Returns the members that the change has not reached, or `None` while it has no answer.
fn answer(cluster: &TestCluster, call: CallId) -> Option<Result<Vec<NodeId>, PlanError>> {
    let reply = cluster.admin_replies.get(&call)?.clone();
    Some(reply.result.map(|_| reply.unreached))
}

fn has_user(cluster: &TestCluster, node: u64) -> bool {
    cluster.status(node).cluster().metadata_of(USER).is_some()
}

#[test]
fn the_answer_waits_for_a_slow_member_but_not_for_one_that_is_down() {
    let mut cluster = started(3);
    cluster.is_delayed = |_, to, _| to == 3;
    let call = set(&mut cluster, 1, Some(60), None);
    cluster.advance(Duration::from_millis(400));
    assert_eq!(answer(&cluster, call), None);
    cluster.end_delays();
    assert_eq!(answer(&cluster, call), Some(Ok(vec![])));
    assert_eq!(cluster.props(3).numbers[NumberProp::Ttl], Some(60));

    cluster.cut.insert(3);
    cluster.advance(LONG);
    let call = set(&mut cluster, 1, Some(90), None);
    assert_eq!(answer(&cluster, call), Some(Ok(vec![NodeId(3)])));
}

#[test]
fn a_change_at_a_member_that_missed_the_last_one_builds_on_it() {
    let mut cluster = started(3);
    cluster.cut.insert(3);
    let first = set(&mut cluster, 1, Some(60), None);
    cluster.advance(Duration::from_secs(6));
    cluster.cut = [1].into();
    let second = set(&mut cluster, 2, None, Some(Quorum::All));
    cluster.advance(LONG);

    assert_eq!(
        [first, second].map(|call| answer(&cluster, call)),
        [3, 1].map(|node| Some(Ok(vec![NodeId(node)])))
    );
    assert_eq!(
        (cluster.props(3).numbers[NumberProp::Ttl], cluster.props(3).w),
        (Some(60), Some(Quorum::All))
    );
}

#[test]
fn simultaneous_changes_of_different_properties_both_hold() {
    let mut cluster = started(5);
    cluster.is_delayed = |_, _, _| true;
    let calls = [
        set(&mut cluster, 1, Some(60), None),
        set(&mut cluster, 5, None, Some(Quorum::All)),
    ];
    cluster.end_delays();

    assert_eq!(
        calls.map(|call| answer(&cluster, call)),
        [Some(Ok(vec![])), Some(Ok(vec![]))]
    );
    for node in 1..=5 {
        assert_eq!(
            (
                cluster.props(node).numbers[NumberProp::Ttl],
                cluster.props(node).w
            ),
            (Some(60), Some(Quorum::All))
        );
    }
}

#[test]
fn a_change_without_a_majority_of_disks_is_refused_and_has_no_effect() {
    for (node, error) in [(1, PlanError::NoMajority), (2, PlanError::CannotSave)] {
        let mut cluster = started(3);
        cluster.cannot_save.extend([2, 3]);
        let call = set(&mut cluster, node, Some(60), None);
        cluster.advance(LONG);
        assert_eq!(answer(&cluster, call), Some(Err(error)));

        cluster.cannot_save.clear();
        cluster.advance(LONG);
        assert!((1..=3).all(|node| cluster.props(node).numbers[NumberProp::Ttl].is_none()));
    }
}

#[test]
fn an_unconfirmed_change_does_not_undo_a_later_one() {
    let mut cluster = started(3);
    cluster.is_delayed = |from, _, message| match message {
        Message::Membership(MembershipMessage::State { cluster, .. }) => {
            from == 3 && !cluster.props.is_empty()
        }
        _ => false,
    };
    let unconfirmed = set(&mut cluster, 3, Some(60), None);
    cluster.cut.insert(3);
    cluster.advance(LONG);
    assert_eq!(answer(&cluster, unconfirmed), Some(Err(PlanError::Unconfirmed)));

    set(&mut cluster, 1, None, Some(Quorum::All));
    cluster.cut.clear();
    cluster.end_delays();
    cluster.advance(LONG);
    assert!((1..=3).all(|node| cluster.props(node).w == Some(Quorum::All)));
}

#[test]
fn a_change_of_metadata_on_an_outdated_base_is_refused() {
    let mut cluster = started(3);
    set_user(&mut cluster, 1, Some(1));
    cluster.is_delayed = |_, to, message| {
        to == 3
            && !matches!(
                message,
                Message::Membership(MembershipMessage::State {
                    receipt: Receipt::Given,
                    ..
                })
            )
    };
    set_user(&mut cluster, 1, None);
    assert!(has_user(&cluster, 3));

    let call = set_user(&mut cluster, 3, Some(2));
    cluster.end_delays();
    cluster.advance(SHORT);
    assert_eq!(answer(&cluster, call), Some(Err(PlanError::Outdated)));
    assert!((1..=3).all(|node| !has_user(&cluster, node)));
}

#[test]
fn a_forced_removal_beats_whatever_the_majority_does_meanwhile() {
    let mut cluster = started(3);
    set_user(&mut cluster, 1, Some(1));
    cluster.cut.insert(3);
    cluster.advance(LONG);

    let changes = vec![(USER.to_vec(), None)];
    let forced = cluster.administer(3, AdminOp::SetMetadata { changes, base: None });
    for value in [Some(2), None, Some(3)] {
        let call = set_user(&mut cluster, 1, value);
        assert_eq!(answer(&cluster, call), Some(Ok(vec![NodeId(3)])));
    }
    assert_eq!(answer(&cluster, forced), Some(Ok(vec![NodeId(1), NodeId(2)])));

    cluster.cut.clear();
    cluster.advance(LONG);
    assert!((1..=3).all(|node| !has_user(&cluster, node)));
    set_user(&mut cluster, 2, Some(4));
    assert!((1..=3).all(|node| has_user(&cluster, node)));
}

#[test]
fn a_member_that_has_lost_its_disk_does_not_vouch_for_the_changes_that_it_had() {
    let mut cluster = started(3);
    cluster.cut.insert(3);
    set(&mut cluster, 1, Some(60), None);
    cluster.advance(LONG);

    cluster.cut = [1].into();
    cluster.lose_disk(2);
    cluster.advance(Duration::from_secs(3));
    set(&mut cluster, 3, None, Some(Quorum::All));
    cluster.advance(LONG);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert!((1..=3).all(|node| cluster.props(node).numbers[NumberProp::Ttl] == Some(60)));
}
