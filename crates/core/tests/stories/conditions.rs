//! Tests that racing conditional writes have one winner.

use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{ClientError, ClientOp, Condition, Quorum, WriteOptions};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

fn create(cluster: &mut TestCluster, node: u64, name: &'static str, attempt: u32) -> CallId {
    let request = u128::from(name.as_bytes()[0]);
    let op = ClientOp::Put {
        context: Context::EMPTY.with_attempt(RequestId(request), attempt),
        value: Value::Data(name.into()),
        options: WriteOptions {
            condition: Some(Condition::NoneMatch),
            ..WriteOptions::default()
        },
    };
    cluster.ask(node, request, op)
}

fn has_won(cluster: &TestCluster, call: CallId) -> bool {
    cluster.reply(call).unwrap().is_ok()
}

/// Lets bob win while ann's write is only on the first home, which is cut off. Returns ann's call, and the homes.
fn race_across_a_cut(cluster: &mut TestCluster) -> (CallId, [u64; 3]) {
    let ring = cluster.status(1).cluster().ring.clone();
    let homes = [0, 1, 2].map(|place| ring.read_homes(ring.partition(key().token()), 3)[place].0);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
    let ann = create(cluster, homes[0], "ann", 0);
    cluster.is_delayed = |_, _, _| false;
    cluster.cut.insert(homes[0]);

    let bob = create(cluster, homes[1], "bob", 0);
    cluster.advance(4 * SHORT);
    assert_eq!(cluster.values(bob), ["bob"]);
    (ann, homes)
}

#[test]
fn of_simultaneous_callers_one_wins_and_the_others_store_nothing() {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |_, _, _| true;
    let calls = [(1, "ann"), (2, "bob"), (5, "cat")].map(|(node, name)| create(&mut cluster, node, name, 0));
    cluster.end_delays();

    assert_eq!(calls.map(|call| has_won(&cluster, call)), [true, false, false]);
    assert!(matches!(
        cluster.reply(calls[2]),
        Some(Err(ClientError::Unfit(_)))
    ));
    assert!((1..=3).all(|home| cluster.disk(home).0 == ["ann"]));
}

#[test]
fn a_write_that_has_a_rival_does_not_win_by_a_retry() {
    let mut cluster = TestCluster::new(3);
    let (ann, _) = race_across_a_cut(&mut cluster);
    cluster.cut.clear();
    cluster.end_delays();
    cluster.advance(LONG);
    let again = [1, 3].map(|node| create(&mut cluster, node, "ann", 1));
    cluster.advance(LONG);

    for call in again.into_iter().chain([ann]) {
        let error = cluster.reply(call).unwrap().as_ref().unwrap_err();
        assert!(
            matches!(
                error,
                ClientError::QuorumUnmet { .. } | ClientError::Timeout { .. }
            ),
            "{error}"
        );
    }
}

#[test]
fn a_home_that_has_lost_its_disk_does_not_vote_for_a_second_winner() {
    let mut cluster = TestCluster::new(3);
    cluster.advance(LONG);
    cluster.timeout = Some(6 * LONG);
    let (ann, [_, second, third]) = race_across_a_cut(&mut cluster);

    cluster.lose_disk(third);
    cluster.cut = [second].into();
    cluster.advance(LONG);
    cluster.end_delays();
    cluster.advance(6 * LONG);
    assert_eq!(cluster.disk(third).0, ["ann"]);
    assert!(!has_won(&cluster, ann));
}

#[test]
fn a_minority_wins_only_if_its_caller_asks_for_less() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([2, 3]);
    let refused = create(&mut cluster, 1, "ann", 0);
    cluster.advance(LONG);
    assert!(!has_won(&cluster, refused) && cluster.disk(1).0.is_empty());

    let options = WriteOptions {
        condition: Some(Condition::NoneMatch),
        w: Quorum::One,
        ..WriteOptions::default()
    };
    let accepted = cluster.put_with(1, "bob", options);
    cluster.advance(LONG);
    assert!(has_won(&cluster, accepted));
}

#[test]
fn a_restarted_node_asks_the_other_homes_about_a_retry() {
    let mut cluster = TestCluster::new(3);
    cluster.put_as(1, 77, "first", Context::EMPTY);
    for _ in 0..12 {
        let read = cluster.get(2, Quorum::All);
        cluster.put(
            2,
            "later",
            cluster.reply(read).unwrap().as_ref().unwrap().context(),
        );
    }
    cluster.advance(SHORT);
    cluster.restart(1);
    cluster.advance(LONG);

    let retry = cluster.put_as(1, 77, "first", Context::EMPTY.with_attempt(RequestId(77), 1));
    cluster.advance(SHORT);
    assert!(has_won(&cluster, retry));
    assert!((1..=3).all(|home| cluster.disk(home).0 == ["later"]));
}
