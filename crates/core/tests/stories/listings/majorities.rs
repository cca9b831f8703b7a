//! Listings that lack a majority of the homes, or whose majority includes a home that is far behind.

use std::time::Duration;

use cartwheel_core::bucket::Props;
use cartwheel_core::id::CallId;
use cartwheel_core::listing::{Listing, ListingError, ListingMessage, Query};
use cartwheel_core::message::{LinkMessage, LivenessMessage, Message};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{AdminOp, Key, Quorum};

use super::{
    bucket, buckets, even_names, fill, is_write_to, key_texts, keys_of, name, set_n_val, unlimited_listing,
};
use crate::LONG;
use crate::lab::TestCluster;

/// Returns three nodes, of which n3 gets no write except by read repair.
pub fn cluster_with_stale_n3() -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.is_delayed =
        |from, to, message| is_write_to::<3>(from, to, message) || matches!(message, Message::AntiEntropy(_));
    cluster
}

/// Stops the processes of `nodes`, as far as `observer` can tell.
pub fn stop(cluster: &mut TestCluster, nodes: &[u64], observer: u64) {
    cluster.cut.extend(nodes);
    for &node in nodes {
        cluster.deliver(node, observer, Message::Link(LinkMessage::Refused));
    }
    cluster.advance(LONG);
}

/// Returns the names that a listing finds, and whether it is partial.
fn outcome(cluster: &mut TestCluster, node: u64, call: CallId) -> Result<(Vec<String>, bool), ListingError> {
    let entries = cluster.collect_listing(node, call)?;
    Ok((key_texts(&entries), cluster.is_partial(call)))
}

/// Returns what a listing with `pr=1` finds, and whether it is partial. Asserts that a listing without `pr` fails
/// if so, and otherwise finds the same.
fn asking_for_less(cluster: &mut TestCluster, node: u64, listing: &Listing) -> (Vec<String>, bool) {
    let call = cluster.list_with_pr(node, listing.clone(), Quorum::One);
    let (names, is_partial) = outcome(cluster, node, call).unwrap();

    let call = cluster.list(node, listing.clone());
    match outcome(cluster, node, call) {
        Ok(found) => assert_eq!((found, is_partial), ((names.clone(), false), false)),
        Err(error) => assert!(
            is_partial && matches!(error, ListingError::Uncovered { .. }),
            "{error}"
        ),
    }
    (names, is_partial)
}

#[test]
fn a_listing_without_a_majority_fails_unless_it_asks_for_less() {
    let all_buckets = unlimited_listing(Query::Buckets {
        bucket_type: "default".into(),
    });
    for (stopped, is_partial) in [(&[1][..], false), (&[1, 2], true)] {
        let mut cluster = TestCluster::new(3);
        fill(&mut cluster, 10);
        stop(&mut cluster, stopped, 3);

        let keys = asking_for_less(&mut cluster, 3, &keys_of("carts"));
        assert_eq!(keys, (even_names(10), is_partial));
        let names = vec!["carts".to_owned(), "orders".to_owned()];
        assert_eq!(
            asking_for_less(&mut cluster, 3, &all_buckets),
            (names, is_partial)
        );
    }
}

#[test]
fn a_majority_waits_for_running_homes_as_long_as_a_get_would() {
    // The two homes get their time one after the other.
    for (delay_ms, is_partial) in [(4_900, false), (15_000, true)] {
        let mut cluster = TestCluster::new(3);
        fill(&mut cluster, 10);
        // Soon after a connection is made, listings wait longer anyway.
        cluster.advance(Duration::from_secs(30));
        cluster.is_delayed = |_, to, message| to == 3 && matches!(message, Message::Listing(_));

        let call = cluster.list_with_pr(3, keys_of("carts"), Quorum::One);
        cluster.advance(Duration::from_millis(delay_ms));
        cluster.end_delays();
        assert_eq!(outcome(&mut cluster, 3, call), Ok((even_names(10), is_partial)));
    }
}

#[test]
fn only_the_pr_of_the_request_asks_for_less() {
    let mut cluster = TestCluster::new(3);
    fill(&mut cluster, 10);
    let props = Props {
        r: Some(Quorum::One),
        pr: Some(Quorum::One),
        ..Props::default()
    };
    cluster.administer(
        3,
        AdminOp::SetProps {
            bucket: bucket("orders"),
            props,
        },
    );
    stop(&mut cluster, &[1, 2], 3);

    let refused = [
        cluster.list_with_pr(3, keys_of("carts"), Quorum::Count(2)),
        cluster.list_with_pr(3, keys_of("carts"), Quorum::Majority),
        cluster.list_with_pr(3, keys_of("carts"), Quorum::Default),
        cluster.list(3, keys_of("orders")),
    ];
    for call in refused {
        let result = outcome(&mut cluster, 3, call);
        assert!(
            matches!(result, Err(ListingError::Uncovered { .. })),
            "{result:?}"
        );
    }

    let call = cluster.list_with_pr(3, keys_of("orders"), Quorum::One);
    assert!(matches!(outcome(&mut cluster, 3, call), Ok((_, true))));
}

#[test]
fn a_list_of_buckets_fails_while_the_only_home_of_some_keys_is_down() {
    let all_buckets = unlimited_listing(Query::Buckets {
        bucket_type: "default".into(),
    });
    let mut cluster = TestCluster::new(5);
    set_n_val(&mut cluster, "carts", 1);
    fill(&mut cluster, 1);
    let call = cluster.list_with_pr(1, all_buckets.clone(), Quorum::Majority);
    assert_eq!(
        outcome(&mut cluster, 1, call),
        Ok((vec!["carts".to_owned()], false))
    );

    stop(&mut cluster, &[2], 1);
    assert!(asking_for_less(&mut cluster, 1, &all_buckets).1);
}

/// Returns five nodes on which the keys of `carts` have one copy, although they now have three homes.
fn cluster_after_a_raise(keys: u32) -> TestCluster {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    set_n_val(&mut cluster, "carts", 1);
    fill(&mut cluster, keys);
    set_n_val(&mut cluster, "carts", 3);
    cluster
}

#[test]
fn after_a_bucket_gets_more_homes_a_listing_needs_the_first_homes_while_nothing_is_copied() {
    let mut cluster = cluster_after_a_raise(40);
    cluster.advance(6 * LONG);

    stop(&mut cluster, &[2], 1);
    let (keys, is_partial) = asking_for_less(&mut cluster, 1, &keys_of("carts"));
    assert!(is_partial && keys.len() < even_names(40).len(), "{keys:?}");
    assert!(!asking_for_less(&mut cluster, 1, &keys_of("orders")).1);
}

/// Like [`cluster_after_a_raise`], once anti-entropy has had time for a round.
fn cluster_after_the_copying() -> TestCluster {
    let mut cluster = cluster_after_a_raise(40);
    cluster.end_delays();
    cluster.advance(2 * LONG);
    cluster
}

#[test]
fn once_the_old_keys_are_copied_a_listing_needs_only_a_majority_even_after_restarts() {
    let mut cluster = cluster_after_the_copying();
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    for node in 1..=5 {
        cluster.restart(node);
        cluster.advance(LONG);
    }

    stop(&mut cluster, &[2], 1);
    assert_eq!(
        asking_for_less(&mut cluster, 1, &keys_of("carts")),
        (even_names(40), false)
    );
    assert_eq!(buckets(&mut cluster, 1), ["carts", "orders"]);
}

#[test]
fn an_earlier_round_of_copying_does_not_count_for_a_second_raise() {
    let mut cluster = cluster_after_the_copying();
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    set_n_val(&mut cluster, "carts", 1);
    set_n_val(&mut cluster, "carts", 3);
    cluster.advance(2 * LONG);

    stop(&mut cluster, &[2], 1);
    assert!(asking_for_less(&mut cluster, 1, &keys_of("carts")).1);
}

#[test]
fn the_copying_does_not_end_while_a_member_can_still_write_with_the_old_n_val() {
    let mut cluster = TestCluster::new(5);
    set_n_val(&mut cluster, "carts", 1);
    cluster.advance(LONG);

    // n5 takes part in all exchanges, but does not hear of the raise.
    cluster.is_delayed = |_, to, message| to == 5 && matches!(message, Message::Membership(_));
    let props = Props {
        n_val: Some(3),
        ..Props::default()
    };
    let bucket = bucket("carts");
    cluster.administer(1, AdminOp::SetProps { bucket, props });
    cluster.advance(20 * LONG);

    stop(&mut cluster, &[2], 1);
    assert!(asking_for_less(&mut cluster, 1, &keys_of("carts")).1);
}

#[test]
fn a_list_of_buckets_is_partial_if_the_first_home_of_an_old_key_falls_silent_before_the_probe() {
    let mut cluster = cluster_after_a_raise(1);
    let home = (1..=5).find(|node| cluster.records(*node) == 1).unwrap();
    let coordinator = home % 5 + 1;
    let all_buckets = unlimited_listing(Query::Buckets {
        bucket_type: "default".into(),
    });

    // Only the probe asks for keys, so the home has named the bucket by then.
    cluster.is_delayed = |_, _, message| match message {
        Message::Listing(ListingMessage::Ask { scan, .. }) => matches!(scan.query, Query::Keys { .. }),
        _ => matches!(message, Message::AntiEntropy(_)),
    };
    let call = cluster.list_with_pr(coordinator, all_buckets, Quorum::One);
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    cluster.cut.insert(home);

    assert_eq!(outcome(&mut cluster, coordinator, call), Ok((vec![], true)));
}

#[test]
fn a_listing_is_partial_if_a_first_home_falls_silent_before_it_can_refute_an_old_tombstone() {
    let outcome_without = |silent: u64| {
        let key = Key::new(b"carts", b"only");
        let mut cluster = TestCluster::new(5);
        cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
        cluster.delete_key(1, key.clone(), Context::EMPTY);
        set_n_val(&mut cluster, "carts", 1);
        cluster.put_key(1, key, Value::Data("x".into()));
        set_n_val(&mut cluster, "carts", 3);

        // All pages arrive, and only the get that checks the key has to do without a node.
        let coordinator = silent % 5 + 1;
        cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_) | Message::Replica(_));
        let call = cluster.list_with_pr(coordinator, keys_of("carts"), Quorum::One);
        cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
        cluster.cut.insert(silent);
        outcome(&mut cluster, coordinator, call).unwrap()
    };

    let mut outcomes: Vec<_> = (1..=5).map(outcome_without).collect();
    outcomes.sort();
    outcomes.dedup();
    assert_eq!(outcomes, [(vec![], true), (vec!["only".to_owned()], false)]);
}

#[test]
fn a_partial_list_has_a_bucket_with_one_home_while_a_node_without_its_key_is_down() {
    let all_buckets = unlimited_listing(Query::Buckets {
        bucket_type: "default".into(),
    });
    let mut cluster = TestCluster::new(5);
    set_n_val(&mut cluster, "carts", 1);
    cluster.put_key(1, Key::new(b"carts", b"only"), Value::Data("x".into()));
    cluster.advance(LONG);
    let home = (1..=5).find(|node| cluster.records(*node) == 1).unwrap();

    for down in (1..=5).filter(|node| *node != home) {
        stop(&mut cluster, &[down], home);
        let (names, _) = asking_for_less(&mut cluster, home, &all_buckets);
        assert_eq!(names, ["carts"], "n{down} is down");
        cluster.cut.clear();
        cluster.deliver(down, home, Message::Link(LinkMessage::Connected(true)));
        cluster.advance(LONG);
    }
}

#[test]
fn spare_copies_of_deleted_keys_do_not_keep_a_bucket_with_few_homes_in_the_list() {
    for n_val in [1, 2] {
        let mut cluster = TestCluster::new(5);
        cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
        fill(&mut cluster, 40);
        set_n_val(&mut cluster, "carts", n_val);

        for name in even_names(40) {
            let key = Key::new(b"carts", name.as_bytes());
            let read = cluster.get_key(1, key.clone());
            let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
            cluster.delete_key(1, key, context);
        }
        assert_eq!(buckets(&mut cluster, 1), ["orders"], "n_val = {n_val}");
    }
}

#[test]
fn a_bucket_with_two_homes_does_not_make_the_list_of_buckets_partial_while_one_node_is_down() {
    let all_buckets = unlimited_listing(Query::Buckets {
        bucket_type: "default".into(),
    });
    let mut cluster = TestCluster::new(5);
    set_n_val(&mut cluster, "carts", 2);
    fill(&mut cluster, 40);
    stop(&mut cluster, &[2], 1);

    let call = cluster.list(1, all_buckets);
    let expected = vec!["carts".to_owned(), "orders".to_owned()];
    assert_eq!(outcome(&mut cluster, 1, call), Ok((expected, false)));
}

#[test]
fn after_a_cut_a_listing_waits_for_the_connections_that_return_last() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(3);
    for number in (0..40).step_by(2) {
        let key = Key::new(b"carts", name(number).as_bytes());
        cluster.put_key(1, key, Value::Data("x".into()));
    }
    cluster.advance(2 * LONG);

    cluster.cut = [1, 2].into();
    for peer in [4, 5] {
        cluster.deliver(peer, 3, Message::Liveness(LivenessMessage::Ping));
    }
    let call = cluster.list(3, keys_of("carts"));
    cluster.advance(LONG / 2);
    cluster.cut.clear();
    assert_eq!(outcome(&mut cluster, 3, call), Ok((even_names(40), false)));
}

/// Counts the gets with which n3 settles disputes.
fn checks_by_n3(cluster: &TestCluster) -> usize {
    cluster.log.iter().filter(|line| *line == "n3 > n1: read").count()
}

#[test]
fn a_home_that_is_far_behind_is_replaced_instead_of_checked() {
    let mut cluster = cluster_with_stale_n3();
    for number in (0..600).step_by(2) {
        let key = Key::new(b"carts", name(number).as_bytes());
        cluster.put_key(1, key, Value::Data("x".into()));
    }

    let call = cluster.list(3, keys_of("carts"));
    assert_eq!(outcome(&mut cluster, 3, call), Ok((even_names(600), false)));
    let checks = checks_by_n3(&cluster);
    assert!((1..=64).contains(&checks), "{checks} of 300 keys were read");
}

#[test]
fn a_list_of_buckets_replaces_a_home_that_is_far_behind() {
    let mut cluster = cluster_with_stale_n3();
    let names: Vec<String> = (0..100).map(name).collect();
    for bucket in &names {
        cluster.put_key(1, Key::new(bucket.as_bytes(), b"key"), Value::Data("x".into()));
    }

    assert_eq!(buckets(&mut cluster, 3), names);
    let checks = checks_by_n3(&cluster);
    assert!((1..=3).contains(&checks), "{checks} of 100 buckets were probed");
}
