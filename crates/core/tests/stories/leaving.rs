use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, MemberStatus};
use cartwheel_core::version::Context;
use cartwheel_core::{AdminOp, ClientError, Quorum};

use crate::lab::TestCluster;

/// A client request is in flight at all times, which must not keep the member from leaving.
#[test]
fn a_member_leaves_while_clients_keep_sending_requests() {
    let mut cluster = TestCluster::new(5);
    cluster.administer(
        1,
        AdminOp::Stage {
            node: NodeId(5),
            change: Change::Leave,
        },
    );
    cluster.administer(1, AdminOp::Commit { shown: None });
    while cluster.status(5).cluster().ring.members().contains(&NodeId(5)) {
        cluster.advance(Duration::from_millis(10));
    }
    // Each get waits for n1, which does not answer.
    cluster.silent.insert(1);
    let mut calls = Vec::new();
    while cluster.status(1).cluster().status(NodeId(5)) != Some(MemberStatus::Left) {
        assert!(calls.len() < 400, "n5 is still a member");
        calls.push(cluster.get(5, Quorum::All));
        calls.push(cluster.put(5, "milk", Context::EMPTY));
        cluster.advance(Duration::from_millis(100));
    }
    let last = calls.last().and_then(|call| cluster.reply(*call));
    assert_eq!(last, Some(&Err(ClientError::NotAMember)));
    for (number, call) in calls.iter().enumerate() {
        assert!(cluster.reply(*call).is_some(), "request {number} has no response");
    }
}

#[test]
fn a_member_that_is_no_longer_a_home_serves_until_its_leave_wait_is_over() {
    let mut cluster = TestCluster::new(5);
    cluster.leave_wait = Duration::from_secs(10);
    cluster.restart(5);
    let leave = AdminOp::Stage {
        node: NodeId(5),
        change: Change::Leave,
    };
    cluster.administer(1, leave);
    cluster.administer(1, AdminOp::Commit { shown: None });
    while !cluster.status(5).cluster().is_relieved(NodeId(5)) {
        cluster.advance(Duration::from_millis(10));
    }

    for second in 1..10 {
        cluster.advance(Duration::from_secs(1));
        let put = cluster.put(5, "milk", Context::EMPTY);
        assert!(matches!(cluster.reply(put), Some(Ok(_))), "after {second} s");
    }

    cluster.advance(Duration::from_secs(3));
    assert_eq!(
        cluster.status(5).cluster().status(NodeId(5)),
        Some(MemberStatus::Left)
    );
}

#[test]
fn a_starting_node_rejects_its_queued_requests_when_it_learns_that_it_has_left() {
    let mut cluster = TestCluster::new(5);
    cluster.administer(
        1,
        AdminOp::Stage {
            node: NodeId(5),
            change: Change::Leave,
        },
    );
    cluster.administer(1, AdminOp::Commit { shown: None });
    while cluster.status(1).cluster().status(NodeId(5)) != Some(MemberStatus::Left) {
        cluster.advance(Duration::from_millis(100));
    }
    cluster.is_delayed = |_, to, _| to == 5;
    cluster.lose_disk(5);
    let read = cluster.get(5, Quorum::Default);
    assert_eq!(cluster.reply(read), None);
    cluster.end_delays();
    assert_eq!(cluster.reply(read), Some(&Err(ClientError::NotAMember)));
}
