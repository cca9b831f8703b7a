mod costs;
mod majorities;

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::id::OpId;
use cartwheel_core::listing::{Entry, Listing, ListingError, ListingMessage, ListingOp, Query, Scan, Span};
use cartwheel_core::message::{LinkMessage, Message, ReplicaMessage};
use cartwheel_core::ring::Partition;
use cartwheel_core::version::Value;
use cartwheel_core::{AdminOp, Key, Quorum};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

fn bucket(name: &str) -> Bucket {
    Bucket {
        bucket_type: Key::DEFAULT_TYPE.to_vec(),
        name: name.into(),
    }
}

fn unlimited_listing(query: Query) -> Listing {
    Listing {
        query,
        after: None,
        limit: None,
        timeout: None,
        pr: None,
    }
}

fn keys_of(name: &str) -> Listing {
    unlimited_listing(Query::Keys {
        bucket: bucket(name),
        span: Span::default(),
    })
}

fn name(number: u32) -> String {
    format!("{number:05}")
}

/// Writes `count` numbers, each as key and value. Even numbers go to the bucket `carts`, and odd numbers to
/// `orders`.
fn fill(cluster: &mut TestCluster, count: u32) {
    for number in 0..count {
        let bucket = if number % 2 == 0 { "carts" } else { "orders" };
        let key = Key::new(bucket.as_bytes(), name(number).as_bytes());
        cluster.put_key(1 + u64::from(number % 3), key, Value::Data(name(number).into()));
    }
}

/// Sets a bucket's `n_val` on every node, so that it takes effect immediately.
fn set_n_val(cluster: &mut TestCluster, name: &str, n_val: u8) {
    for node in 1..=5 {
        let props = Props {
            n_val: Some(n_val),
            ..Props::default()
        };
        cluster.administer(
            node,
            AdminOp::SetProps {
                bucket: bucket(name),
                props,
            },
        );
    }
}

fn buckets(cluster: &mut TestCluster, node: u64) -> Vec<String> {
    let call = cluster.list(
        node,
        unlimited_listing(Query::Buckets {
            bucket_type: "default".into(),
        }),
    );
    key_texts(&cluster.collect_listing(node, call).unwrap())
}

fn key_texts(entries: &[Entry]) -> Vec<String> {
    entries
        .iter()
        .map(|entry| String::from_utf8_lossy(&entry.key).into_owned())
        .collect()
}

fn even_names(count: u32) -> Vec<String> {
    (0..count).filter(|number| number % 2 == 0).map(name).collect()
}

fn scans_sent(cluster: &TestCluster) -> usize {
    cluster
        .log
        .iter()
        .filter(|line| line.contains("what do you hold"))
        .count()
}

#[test]
fn every_node_lists_each_key_of_a_bucket_once_and_in_order() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 400);
    for node in 1..=5 {
        cluster.log.clear();
        let call = cluster.list(node, keys_of("carts"));
        assert_eq!(
            key_texts(&cluster.collect_listing(node, call).unwrap()),
            even_names(400),
            "asked n{node}"
        );
        assert!(scans_sent(&cluster) <= 4, "no node is asked twice");
        assert_eq!(cluster.listings(node), 0);
    }
}

#[test]
fn listings_omit_deleted_keys_and_empty_buckets() {
    let mut cluster = TestCluster::new(3);
    fill(&mut cluster, 20);
    cluster.put_key(1, Key::new(b"lists", b"only"), Value::Data("x".into()));
    assert_eq!(buckets(&mut cluster, 2), ["carts", "lists", "orders"]);
    // Delete with the context of a get, so that the tombstone replaces the value.
    let read = cluster.get_key(1, Key::new(b"lists", b"only"));
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.delete_key(1, Key::new(b"lists", b"only"), context);
    assert_eq!(buckets(&mut cluster, 2), ["carts", "orders"]);
    let call = cluster.list(1, keys_of("lists"));
    assert_eq!(cluster.collect_listing(1, call), Ok(vec![]));
}

#[test]
#[ignore = "second tier: slow"]
fn a_listing_waits_until_the_client_has_taken_the_last_part() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 5_000);
    cluster.log.clear();
    let call = cluster.list(1, keys_of("carts"));
    cluster.advance(SHORT);
    let before = scans_sent(&cluster);
    cluster.advance(LONG);
    assert_eq!(
        scans_sent(&cluster),
        before,
        "no scans until the caller asks for the next part"
    );
    assert_eq!(
        key_texts(&cluster.collect_listing(1, call).unwrap()),
        even_names(5_000)
    );
    assert!(scans_sent(&cluster) > before);
}

#[test]
#[ignore = "second tier: slow"]
fn other_homes_replace_a_node_that_stops_answering_during_a_listing() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 6_000);
    let call = cluster.list_with_pr(1, keys_of("carts"), Quorum::One);
    let plan: BTreeSet<u64> = (2..=5)
        .filter(|node| cluster.log.iter().any(|line| is_scan_request(line, *node)))
        .collect();
    assert!(!plan.is_empty(), "another node is asked too");
    // Cut the links of two of these nodes after they have sent their first page.
    cluster.cut.extend(plan.into_iter().take(2));
    assert_eq!(
        key_texts(&cluster.collect_listing(1, call).unwrap()),
        even_names(6_000)
    );
}

/// During the listing, one node that has sent a page to n1 fails before the next one. It comes back once
/// another node has taken over.
#[test]
#[ignore = "second tier: slow"]
fn homes_that_fail_one_after_the_other_do_not_end_a_listing() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 24_000);
    cluster.log.clear();
    let call = cluster.list(1, keys_of("carts"));
    let mut found = Vec::new();
    let mut failed = Vec::<u64>::new();
    loop {
        match cluster.parts.get_mut(&call).and_then(Vec::pop) {
            None => cluster.advance(Duration::from_millis(100)),
            Some(part) => {
                let part = part.unwrap();
                found.extend(part.entries);
                if part.is_last {
                    break;
                }
                let is_answered =
                    |line: &String, node| is_scan_request(line, node) && !line.ends_with("(lost)");
                let has_answered = |node: &u64| cluster.log.iter().any(|line| is_answered(line, *node));
                let answered: BTreeSet<u64> = (2..=5).filter(has_answered).take(1).collect();
                if !answered.is_empty() {
                    failed.extend(&answered);
                    cluster.cut = answered;
                }
                cluster.log.clear();
                cluster.continue_listing(1, call, ListingOp::Next);
            }
        }
    }
    assert_eq!(key_texts(&found), even_names(24_000));
    assert!(failed.len() > 4, "some node has failed twice: {failed:?}");
}

fn is_scan_request(line: &str, node: u64) -> bool {
    line.starts_with(&format!("n1 > n{node}: what do you hold"))
}

#[test]
fn a_message_that_gets_lost_is_sent_again() {
    let mut cluster = TestCluster::new(3);
    fill(&mut cluster, 40);
    cluster.cut.insert(3);
    cluster.advance(LONG);
    cluster.silent.insert(1);
    let call = cluster.list(1, keys_of("carts"));
    cluster.silent.clear();
    assert_eq!(
        key_texts(&cluster.collect_listing(1, call).unwrap()),
        even_names(40)
    );
}

#[test]
fn a_listing_fails_if_no_home_of_a_partition_answers() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 40);
    cluster.cut.extend([2, 3, 4]);
    let call = cluster.list(1, keys_of("carts"));
    let error = cluster.collect_listing(1, call).unwrap_err();
    assert!(matches!(error, ListingError::Uncovered { .. }), "{error:?}");
    assert_eq!(cluster.listings(1), 0);
    // The nodes are suspected by now, so the next listing does not wait for them.
    cluster.advance(LONG);
    let call = cluster.list(1, keys_of("carts"));
    assert!(cluster.parts[&call][0].is_err());
}

#[test]
fn a_listing_avoids_a_node_whose_disk_fails() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 40);
    cluster.broken.insert(1);
    let call = cluster.list(1, keys_of("carts"));
    assert_eq!(
        key_texts(&cluster.collect_listing(1, call).unwrap()),
        even_names(40)
    );
}

#[test]
fn a_listing_avoids_a_home_that_has_not_recovered_all_its_data() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 40);
    // Without n3, node n2 cannot recover all its data.
    cluster.cut.insert(3);
    cluster.lose_disk(2);
    cluster.advance(LONG);
    assert!(cluster.recovering(2) > 0);
    for node in [1, 2, 4, 5] {
        assert!(carts_at(&mut cluster, node).is_err(), "asked n{node}");
        let call = cluster.list_with_pr(node, keys_of("carts"), Quorum::One);
        assert_eq!(
            key_texts(&cluster.collect_listing(node, call).unwrap()),
            even_names(40),
            "asked n{node}"
        );
    }
}

#[test]
fn after_a_bucket_gets_more_homes_listings_find_the_keys_that_only_the_first_homes_have() {
    let mut cluster = TestCluster::new(5);
    set_n_val(&mut cluster, "carts", 1);
    fill(&mut cluster, 400);
    set_n_val(&mut cluster, "carts", 3);
    let index = Query::Index {
        bucket: bucket("carts"),
        field: "value".into(),
        span: Span::default(),
    };
    for node in 1..=5 {
        for listing in [keys_of("carts"), unlimited_listing(index.clone())] {
            let call = cluster.list(node, listing);
            let found = cluster.collect_listing(node, call).unwrap();
            assert_eq!(key_texts(&found), even_names(400), "asked n{node}");
        }
    }
    // When all homes have their copies, a listing needs only one of them.
    cluster.advance(6 * LONG);
    cluster.cut.insert(3);
    for is_suspected in [false, true] {
        let call = cluster.list(1, keys_of("carts"));
        let found = cluster.collect_listing(1, call).unwrap();
        assert_eq!(
            key_texts(&found),
            even_names(400),
            "n3 is down, suspected: {is_suspected}"
        );
        cluster.advance(LONG);
    }
}

#[test]
fn after_a_bucket_gets_more_homes_a_stale_majority_does_not_outvote_the_first_home() {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    let key = Key::new(b"carts", b"deleted");
    let put = cluster.put_key(1, key.clone(), Value::Data("x".into()));
    let delete = cartwheel_core::ClientOp::Put {
        context: cluster.reply(put).unwrap().as_ref().unwrap().context(),
        value: Value::Tombstone,
        options: cartwheel_core::WriteOptions::default(),
    };
    set_n_val(&mut cluster, "carts", 1);
    cluster.ask_key(1, key, delete);
    set_n_val(&mut cluster, "carts", 3);

    assert_eq!(carts_at(&mut cluster, 1), Ok(Vec::new()));
}

#[test]
fn a_key_is_listed_although_its_only_holder_fails_after_sending_its_page() {
    let mut cluster = TestCluster::new(5);
    set_n_val(&mut cluster, "carts", 1);
    cluster.is_delayed = |_, to, message| match message {
        Message::AntiEntropy(_) => true,
        Message::Replica(ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. }) => to == 2,
        _ => false,
    };
    fill(&mut cluster, 40);
    set_n_val(&mut cluster, "carts", 3);

    assert_eq!(carts_at(&mut cluster, 1), Ok(even_names(40)));
}

#[test]
fn a_key_is_not_listed_if_its_holder_drops_it_after_its_page_and_is_the_last_to_reply() {
    for (holder, other) in [(2, 3), (3, 2)] {
        let mut cluster = TestCluster::new(3);
        cluster.put_key(1, key(), Value::Data("milk".into()));
        cluster.wipe(1);
        cluster.wipe(other);

        cluster.is_delayed = |_, _, message| matches!(message, Message::Replica(_));
        let call = cluster.list(1, keys_of("carts"));
        cluster.wipe(holder);
        cluster.delayed.sort_by_key(|(_, to, _)| *to == holder);
        cluster.end_delays();

        assert_eq!(cluster.collect_listing(1, call), Ok(Vec::new()));
    }
}

#[test]
fn a_bucket_with_one_home_does_not_make_a_partial_list_of_buckets_depend_on_every_node() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 40);
    set_n_val(&mut cluster, "scratch", 1);
    let all_buckets = unlimited_listing(Query::Buckets {
        bucket_type: "default".into(),
    });
    for down in 1..=5 {
        cluster.cut = [down].into();
        let node = 1 + down % 5;
        for state in ["silent", "suspected"] {
            let call = cluster.list_with_pr(node, all_buckets.clone(), Quorum::One);
            let names = key_texts(&cluster.collect_listing(node, call).unwrap());
            assert_eq!(names, ["carts", "orders"], "n{down} is {state}");
            cluster.advance(LONG);
        }
    }
}

#[test]
fn after_a_bucket_gets_more_homes_every_node_lists_it() {
    let mut cluster = TestCluster::new(5);
    set_n_val(&mut cluster, "lists", 1);
    cluster.put_key(1, Key::new(b"lists", b"only"), Value::Data("x".into()));
    set_n_val(&mut cluster, "lists", 3);
    for node in 1..=5 {
        assert_eq!(buckets(&mut cluster, node), ["lists"], "asked n{node}");
    }
}

#[test]
fn pages_of_an_index_have_no_gaps_and_no_duplicates() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 100);
    for number in 0..10 {
        let key = Key::new(b"carts", format!("same-{number}").as_bytes());
        cluster.put_key(1, key, Value::Data(name(20).into()));
    }
    let span = Span {
        from: name(10).into(),
        to: Some(name(30).into()),
    };
    let query = Query::Index {
        bucket: bucket("carts"),
        field: "value".into(),
        span,
    };
    let call = cluster.list(3, unlimited_listing(query.clone()));
    let whole = cluster.collect_listing(3, call).unwrap();
    assert_eq!(whole.len(), 11 + 10);
    assert!(whole.is_sorted());
    let mut pages = Vec::new();
    let mut after = None;
    loop {
        let listing = Listing {
            query: query.clone(),
            after,
            limit: Some(4),
            timeout: None,
            pr: None,
        };
        let call = cluster.list(3, listing);
        let page = cluster.collect_listing(3, call).unwrap();
        assert!(page.len() <= 4);
        pages.extend(page.clone());
        after = page.last().cloned();
        if page.len() < 4 {
            break;
        }
    }
    assert_eq!(pages, whole);
}

#[test]
#[ignore = "second tier: slow"]
fn a_listing_times_out_even_if_the_client_takes_no_more_parts() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 5_000);
    let listing = Listing {
        timeout: Some(Duration::from_millis(500)),
        ..keys_of("carts")
    };
    let call = cluster.list(1, listing.clone());
    cluster.advance(LONG);
    assert_eq!(cluster.parts[&call].last(), Some(&Err(ListingError::Timeout)));
    cluster.is_delayed = |_, _, message| matches!(message, Message::Listing(_));
    let call = cluster.list(1, listing);
    assert_eq!(cluster.collect_listing(1, call), Err(ListingError::Timeout));
    assert_eq!(cluster.listings(1), 0);
}

#[test]
fn a_listing_ends_at_its_timeout_even_if_no_other_timer_comes_first() {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Listing(_));
    let timeout = Duration::from_micros(1);
    let listing = Listing {
        timeout: Some(timeout),
        ..keys_of("carts")
    };
    let call = cluster.list(1, listing);
    cluster.advance(timeout);
    assert_eq!(cluster.parts[&call], [Err(ListingError::Timeout)]);
}

#[test]
fn a_cancelled_listing_leaves_no_state() {
    let mut cluster = TestCluster::new(5);
    fill(&mut cluster, 40);
    cluster.cut.extend([2, 3, 4, 5]);
    let call = cluster.list(1, keys_of("carts"));
    assert_eq!(cluster.listings(1), 1);
    cluster.continue_listing(1, call, ListingOp::Cancel);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!((cluster.listings(1), cluster.parts.get(&call)), (0, None));
}

#[test]
fn a_node_refuses_to_scan_partitions_that_it_does_not_hold() {
    let mut cluster = TestCluster::new(5);
    let partitions: Vec<Partition> = (0..65).map(Partition).collect();
    let query = Query::Buckets {
        bucket_type: "default".into(),
    };
    let scan = Box::new(Scan::new(query, partitions.into(), None, 10));
    cluster.deliver(
        2,
        1,
        Message::Listing(ListingMessage::Ask {
            op: OpId(1),
            n: 3,
            scan,
        }),
    );
    let line = cluster
        .log
        .iter()
        .find(|line| line.starts_with("n1 > n2: NotHere"))
        .expect("n1 refuses the scan");
    assert!(
        line.contains("Partition(64)"),
        "the ring has only 64 partitions: {line}"
    );
}

fn carts_at(cluster: &mut TestCluster, node: u64) -> Result<Vec<String>, ListingError> {
    let call = cluster.list(node, keys_of("carts"));
    cluster
        .collect_listing(node, call)
        .map(|entries| key_texts(&entries))
}

fn is_write_to<const NODE: u64>(_: u64, to: u64, message: &Message) -> bool {
    to == NODE && matches!(message, Message::Replica(ReplicaMessage::Write { .. }))
}

#[test]
fn no_listing_relies_on_a_home_that_is_owed_hints() {
    for has_changed_props in [false, true] {
        let mut cluster = TestCluster::new(5);
        if has_changed_props {
            set_n_val(&mut cluster, "carts", 3);
        }
        cluster.advance(LONG);
        cluster.is_delayed = |from, to, message| {
            is_write_to::<5>(from, to, message) || matches!(message, Message::AntiEntropy(_))
        };
        fill(&mut cluster, 100);
        cluster.advance(LONG);
        for node in 1..=5 {
            assert_eq!(carts_at(&mut cluster, node), Ok(even_names(100)), "n{node}");
        }
    }
}

#[test]
fn a_node_that_was_cut_off_lists_nothing_after_one_link_has_merely_connected() {
    let mut cluster = TestCluster::new(4);
    fill(&mut cluster, 4);
    cluster.cut.insert(3);
    assert!(carts_at(&mut cluster, 3).is_err());
    cluster.advance(LONG);

    cluster.cut.clear();
    cluster.deliver(4, 3, Message::Link(LinkMessage::Connected(true)));
    assert!(matches!(
        carts_at(&mut cluster, 3),
        Err(ListingError::Uncovered { .. })
    ));
}

#[test]
fn a_node_that_is_cut_off_lists_only_for_a_request_that_asks_for_less() {
    let mut cluster = TestCluster::new(3);
    fill(&mut cluster, 4);
    cluster.cut.insert(3);
    cluster.advance(LONG);
    assert!(matches!(
        carts_at(&mut cluster, 3),
        Err(ListingError::Uncovered { .. })
    ));
    assert_eq!(carts_at(&mut cluster, 1), Ok(even_names(4)));

    let call = cluster.list_with_pr(3, keys_of("carts"), Quorum::One);
    assert_eq!(
        key_texts(&cluster.collect_listing(3, call).unwrap()),
        even_names(4)
    );
    assert!(cluster.is_partial(call));
}

#[test]
fn the_last_home_gets_a_write_whose_coordinator_stops_before_it_stores_a_hint() {
    let mut cluster = TestCluster::new(3);
    cluster.advance(LONG);
    cluster.is_delayed = |from, to, message| {
        (from == 1 && is_write_to::<3>(from, to, message)) || matches!(message, Message::AntiEntropy(_))
    };
    fill(&mut cluster, 1);
    cluster.restart(1);
    cluster.advance(10 * SHORT);
    assert_eq!(carts_at(&mut cluster, 3), Ok(even_names(1)));
}

#[test]
fn a_home_that_missed_writes_misleads_no_listing_while_their_hints_are_out_of_reach() {
    let mut cluster = TestCluster::new(3);
    fill(&mut cluster, 100);
    cluster.is_delayed =
        |from, to, message| is_write_to::<3>(from, to, message) || matches!(message, Message::AntiEntropy(_));
    for number in 0..100 {
        let bucket = if number % 2 == 0 { "carts" } else { "orders" };
        let key = Key::new(bucket.as_bytes(), name(number).as_bytes());
        let read = cluster.get_key(1, key.clone());
        let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
        cluster.delete_key(1, key, context);
    }
    for number in [98, 100] {
        cluster.put_key(
            1,
            Key::new(b"carts", name(number).as_bytes()),
            Value::Data("new".into()),
        );
    }
    cluster.cut.insert(1);

    let index = unlimited_listing(Query::Index {
        bucket: bucket("carts"),
        field: "value".into(),
        span: Span::default(),
    });
    for node in [2, 3] {
        let call = cluster.list(
            node,
            Listing {
                limit: Some(2),
                ..index.clone()
            },
        );
        let entries = cluster.collect_listing(node, call).unwrap();
        assert_eq!(key_texts(&entries), [name(98), name(100)]);
        assert!(entries.iter().all(|entry| entry.term == "new"), "{entries:?}");

        assert_eq!(carts_at(&mut cluster, node), Ok(vec![name(98), name(100)]));
        assert_eq!(buckets(&mut cluster, node), ["carts"]);
    }
}
