//! One wrong clock must not determine expiry. n1 is a home of the key, and n4 forwards its writes.

use std::time::Duration;

use cartwheel_core::bucket::Bucket;
use cartwheel_core::datatype::{MergedValue, Op, State};
use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Listing, Query, Span};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{ClientError, ClientOp, Condition, Quorum, WriteOptions};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

const BEHIND: Duration = Duration::ZERO;
const RIGHT: Duration = Duration::from_hours(24);
const AHEAD: Duration = Duration::from_hours(48);

fn cluster() -> TestCluster {
    let mut cluster = TestCluster::new(5);
    cluster.expiry_interval = Some(Duration::from_secs(1));
    (1..=5).for_each(|node| restart(&mut cluster, node, RIGHT));
    (1..=5).for_each(|node| cluster.read_clocks(node));
    cluster
}

/// Restarts a node with its clock ahead by `lead`, and waits until it is serving.
fn restart(cluster: &mut TestCluster, node: u64, lead: Duration) {
    // The current time serves as the boot count, so it must differ from the previous one.
    cluster.advance(SHORT);
    cluster.clock_leads.insert(node, lead);
    cluster.restart(node);
    let deadline = cluster.now + LONG;
    while !cluster.status(node).serves() {
        assert!(cluster.now < deadline, "n{node} does not serve");
        cluster.advance(Duration::from_millis(10));
    }
}

/// The value outlives one `LONG`, but not two.
fn with_ttl() -> WriteOptions {
    WriteOptions {
        ttl: Some(15),
        ..WriteOptions::default()
    }
}

fn is_found(cluster: &mut TestCluster, node: u64) -> bool {
    let get = cluster.get(node, Quorum::All);
    cluster.reply(get).unwrap().as_ref().unwrap().siblings.is_found()
}

/// Returns the new value of the counter.
fn increment(cluster: &mut TestCluster, node: u64) -> String {
    let call = cluster.ask_key(
        node,
        key(),
        ClientOp::Update {
            op: Op::Counter(1),
            context: None,
            options: with_ttl(),
        },
    );
    cluster.advance(SHORT);
    let value = MergedValue::of_any(&cluster.reply(call).unwrap().as_ref().unwrap().siblings).unwrap();
    let State::Counter(counter) = value.state() else {
        panic!("{value:?} is not a counter")
    };
    counter.value().to_string()
}

#[test]
fn the_first_write_after_a_start_with_a_wrong_clock_lives_for_its_time() {
    for (node, lead) in [(1, AHEAD), (1, BEHIND), (4, AHEAD), (4, BEHIND)] {
        let mut cluster = cluster();
        restart(&mut cluster, node, lead);
        let put = cluster.put_with(node, "milk", with_ttl());
        assert!(cluster.reply(put).is_none(), "the put waits for readings");
        cluster.read_clocks(node);
        assert!(cluster.reply(put).unwrap().is_ok());
        for is_alive in [true, false] {
            cluster.advance(LONG);
            assert_eq!(
                [node, 2].map(|node| is_found(&mut cluster, node)),
                [is_alive; 2],
                "n{node}, {lead:?}"
            );
        }
    }
}

#[test]
fn old_readings_outvote_a_jump_in_sweeps_gets_and_conditions() {
    let mut cluster = cluster();
    cluster.put_with(2, "milk", with_ttl());
    cluster.clock_leads.insert(1, AHEAD);
    cluster.advance(LONG);
    assert_eq!(cluster.status(1).clock_jumps(), 1);
    assert!(is_found(&mut cluster, 1));
    let put = cluster.put_with(
        1,
        "eggs",
        WriteOptions {
            condition: Some(Condition::NoneMatch),
            ..with_ttl()
        },
    );
    assert!(matches!(cluster.reply(put), Some(Err(ClientError::Unfit(_)))));
}

#[test]
fn a_node_without_readings_serves_after_a_wait_and_deletes_nothing() {
    let mut cluster = cluster();
    cluster.put_with(2, "milk", with_ttl());
    restart(&mut cluster, 1, AHEAD);
    let get = cluster.get(1, Quorum::All);
    cluster.advance(SHORT);
    assert!(cluster.reply(get).unwrap().is_ok());
    cluster.advance(LONG);
    assert_eq!(cluster.disk(1).0, ["milk"]);
}

#[test]
fn a_change_through_a_clock_that_is_ahead_keeps_the_data_type_even_without_readings() {
    for node in [1, 4] {
        let mut cluster = cluster();
        increment(&mut cluster, 2);
        restart(&mut cluster, node, AHEAD);
        assert_eq!(increment(&mut cluster, node), "2", "n{node}");
    }
}

#[test]
fn a_change_through_a_clock_that_is_behind_revives_no_data_type() {
    let mut cluster = cluster();
    // Keep the sweeper from expiring the value before the operation does.
    cluster.expiry_interval = Some(RIGHT);
    for (node, lead) in [(1, BEHIND), (2, RIGHT), (3, RIGHT)] {
        restart(&mut cluster, node, lead);
        cluster.read_clocks(node);
    }
    increment(&mut cluster, 2);
    cluster.advance(2 * LONG);
    assert_eq!(increment(&mut cluster, 1), "1");
}

#[test]
fn a_listing_right_after_a_start_with_a_clock_that_is_ahead_finds_the_value() {
    for coordinator in [1, 4] {
        let mut cluster = cluster();
        cluster.put_with(2, "milk", with_ttl());
        restart(&mut cluster, 1, AHEAD);
        let query = Query::Keys {
            bucket: Bucket::of(&key()),
            span: Span::default(),
        };
        let call = cluster.list(
            coordinator,
            Listing {
                query,
                after: None,
                limit: None,
                timeout: None,
                pr: None,
            },
        );
        cluster.read_clocks(1);
        cluster.advance(SHORT);
        assert_eq!(
            cluster
                .collect_listing(coordinator, call)
                .map(|entries| entries.len()),
            Ok(1)
        );
    }
}

#[test]
fn a_retry_of_a_conditional_put_is_not_refused_because_its_value_has_expired() {
    let mut cluster = cluster();
    cluster.advance(LONG);
    let first = cluster.put(1, "milk", Context::EMPTY);
    let context = cluster.reply(first).unwrap().as_ref().unwrap().context();
    let put = |request, attempt| ClientOp::Put {
        context: context.clone().with_attempt(RequestId(request), attempt),
        value: Value::Data("eggs".into()),
        options: WriteOptions {
            condition: Some(Condition::NotModified(context.clone())),
            ..with_ttl()
        },
    };
    cluster.ask(1, 77, put(77, 0));
    // A partition keeps the tombstone from being reaped.
    cluster.cut.insert(1);
    cluster.advance(2 * LONG);

    let other = cluster.ask(2, 78, put(78, 1));
    let retry = cluster.ask(2, 77, put(77, 1));
    cluster.advance(SHORT);
    assert!(matches!(cluster.reply(other), Some(Err(ClientError::Unfit(_)))));
    assert!(
        matches!(cluster.reply(retry), Some(Err(ClientError::QuorumUnmet { .. }))),
        "{:?}",
        cluster.reply(retry)
    );
}
