use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{
    AdminOp, ClientError, Event, InvalidRequest, Key, Quorum, QuorumKind, ReadOptions, WriteOptions,
};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

fn set(cluster: &mut TestCluster, node: u64, props: Props) {
    cluster.administer(
        node,
        AdminOp::SetProps {
            bucket: Bucket::of(&key()),
            props,
        },
    );
}

fn cluster_with(props: Props) -> TestCluster {
    let mut cluster = TestCluster::new(5);
    set(&mut cluster, 4, props.clone());
    cluster.advance(LONG);
    assert_eq!(
        (1..=5).map(|node| cluster.props(node)).collect::<Vec<_>>(),
        vec![props; 5]
    );
    cluster
}

/// Writes `bread` through n1, and a little later `eggs` through n2. The two nodes cannot reach each other,
/// but both reach n3.
fn write_on_both_sides(cluster: &mut TestCluster) {
    let one = || WriteOptions {
        w: Quorum::One,
        ..WriteOptions::default()
    };
    cluster.cut.insert(2);
    cluster.put_with(1, "bread", one());
    cluster.cut = [1].into();
    cluster.advance(SHORT);
    cluster.put_with(2, "eggs", one());
    cluster.cut.clear();
}

#[test]
fn without_allow_mult_homes_keep_siblings_but_gets_return_the_latest_one() {
    let mut cluster = cluster_with(Props {
        allow_mult: Some(false),
        ..Props::default()
    });
    write_on_both_sides(&mut cluster);
    let (mut held, _) = cluster.disk(3);
    held.sort();
    assert_eq!(held, ["bread", "eggs"], "no merge drops one");
    let read = cluster.get(4, Quorum::Default);
    assert_eq!(cluster.values(read), ["eggs"]);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.put(1, "bread eggs", context);
    cluster.advance(LONG);
    for node in 1..=3 {
        assert_eq!(cluster.disk(node).0, ["bread eggs"]);
    }
}

#[test]
fn without_allow_mult_a_put_without_context_replaces_the_versions_of_its_coordinator() {
    let mut cluster = cluster_with(Props {
        allow_mult: Some(false),
        ..Props::default()
    });
    cluster.put(1, "bread", Context::EMPTY);
    cluster.put(2, "eggs", Context::EMPTY);
    assert_eq!(cluster.disk(3).0, ["eggs"], "hidden versions do not accumulate");
}

/// The homes do not answer. Node n4 notices this while the first put waits for them, so it coordinates the
/// second put before the first.
#[test]
fn without_allow_mult_a_delayed_put_keeps_the_time_of_its_request() {
    let mut cluster = cluster_with(Props {
        allow_mult: Some(false),
        ..Props::default()
    });
    cluster.cut.extend([1, 2, 3]);
    let first = cluster.put(4, "bread", Context::EMPTY);
    for other in 0..30_u8 {
        cluster.put_key(4, Key::new(b"others", &[other]), Value::Data("".into()));
    }
    cluster.advance(SHORT);
    assert_eq!(cluster.reply(first), None);
    let second = cluster.put(4, "eggs", Context::EMPTY);
    assert_eq!(cluster.disk(4).0, ["eggs"]);
    cluster.advance(LONG);
    assert!(cluster.reply(second).unwrap().is_ok());
    assert!(cluster.reply(first).unwrap().is_ok());
    let read = cluster.get(4, Quorum::One);
    assert_eq!(cluster.values(read), ["eggs"]);
}

#[test]
fn last_write_wins_drops_acknowledged_writes_and_every_node_reports_the_setting() {
    let mut cluster = cluster_with(Props {
        last_write_wins: Some(true),
        ..Props::default()
    });
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::LastWriteWins { .. })),
        5,
        "each node reports the event once"
    );
    write_on_both_sides(&mut cluster);
    assert_eq!(cluster.disk(3).0, ["eggs"]);
}

#[test]
fn a_bucket_may_have_fewer_homes_and_the_others_get_their_copies_later() {
    let mut cluster = cluster_with(Props {
        n_val: Some(1),
        ..Props::default()
    });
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
    assert_eq!(by, [1], "a majority of one");
    assert_eq!((cluster.disk(2).0, cluster.disk(3).0), (vec![], vec![]));
    let two = cluster.get(4, Quorum::Count(2));
    let beyond = ClientError::Invalid(InvalidRequest::Quorum { asked: 2, n: 1 });
    assert_eq!(cluster.reply(two), Some(&Err(beyond)));
    cluster.advance(6 * LONG);
    assert_eq!(
        (cluster.disk(2).0, cluster.disk(3).0),
        (vec!["milk".into()], vec!["milk".into()])
    );
}

#[test]
fn a_get_takes_a_value_that_lost_to_a_delete_from_former_homes_too() {
    let mut props = Props {
        allow_mult: Some(false),
        ..Props::default()
    };
    let mut cluster = cluster_with(props.clone());
    cluster.cut.insert(1);
    cluster.put(2, "bread", Context::EMPTY);
    cluster.advance(SHORT / 10);

    props.n_val = Some(1);
    set(&mut cluster, 1, props);
    cluster.delete_key(1, key(), Context::EMPTY);
    cluster.cut.clear();
    assert_eq!(cluster.disk(3).0, ["bread"]);

    let get = cluster.get(1, Quorum::Default);
    assert!(!cluster.reply(get).unwrap().as_ref().unwrap().siblings.is_found());
    for node in [2, 3] {
        assert!(!cluster.disk(node).0.contains(&"bread".to_owned()), "n{node}");
    }
}

#[test]
fn with_one_home_a_get_finds_the_write_on_a_fallback_before_hint_delivery() {
    let mut cluster = cluster_with(Props {
        n_val: Some(1),
        ..Props::default()
    });
    cluster.cut.insert(1);
    let put = cluster.put(2, "milk", Context::EMPTY);
    cluster.advance(2 * SHORT + crate::GRACE);
    assert!(
        cluster.reply(put).is_some_and(Result::is_ok),
        "{:?}",
        cluster.reply(put)
    );
    cluster.cut.clear();
    assert_eq!(cluster.disk(1).0, [] as [&str; 0], "the only home");
    let read = cluster.get(1, Quorum::Default);
    assert_eq!(cluster.values(read), ["milk"]);
    let absent = cluster.get_key(1, Key::new(key().bucket(), b"absent"));
    assert_eq!(
        cluster.values(absent),
        [] as [&str; 0],
        "all homes of the partition have answered"
    );
}

#[test]
fn the_quorums_of_a_bucket_apply_to_requests_that_specify_none() {
    let all = Some(Quorum::All);
    let mut cluster = cluster_with(Props {
        pw: all,
        pr: all,
        ..Props::default()
    });
    cluster.cut.insert(3);
    let strict = cluster.put(1, "milk", Context::EMPTY);
    let relaxed = cluster.put_with(
        1,
        "bread",
        WriteOptions {
            pw: Some(Quorum::Count(0)),
            ..WriteOptions::default()
        },
    );
    cluster.advance(LONG);
    let misses_quorum = |result: Option<&Result<_, ClientError>>, kind| match result {
        Some(Err(ClientError::QuorumUnmet {
            quorum,
            needed: 3,
            got: 2,
        })) => *quorum == kind,
        Some(Err(ClientError::Timeout { needed: 3, got: 2 })) => true,
        _ => false,
    };
    assert!(
        misses_quorum(cluster.reply(strict), QuorumKind::Pw),
        "{:?}",
        cluster.reply(strict)
    );
    assert!(cluster.reply(relaxed).unwrap().is_ok());
    let strict = cluster.get(4, Quorum::Default);
    let relaxed = cluster.get_with(
        4,
        ReadOptions {
            pr: Some(Quorum::Count(0)),
            ..ReadOptions::default()
        },
    );
    cluster.advance(LONG);
    assert!(
        misses_quorum(cluster.reply(strict), QuorumKind::Pr),
        "{:?}",
        cluster.reply(strict)
    );
    assert!(cluster.reply(relaxed).unwrap().is_ok());
}

#[test]
fn after_a_partition_all_nodes_have_the_properties_of_one_side() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(1);
    set(
        &mut cluster,
        1,
        Props {
            n_val: Some(2),
            ..Props::default()
        },
    );
    set(
        &mut cluster,
        5,
        Props {
            r: Some(Quorum::One),
            ..Props::default()
        },
    );
    cluster.advance(LONG);
    assert_ne!(cluster.props(1), cluster.props(5));
    cluster.cut.clear();
    cluster.advance(LONG);
    for node in 1..=5 {
        let of_higher_node = Props {
            r: Some(Quorum::One),
            ..Props::default()
        };
        assert_eq!(
            cluster.props(node),
            of_higher_node,
            "n{node}: the higher node's properties win in full"
        );
    }
    cluster.administer(
        2,
        AdminOp::ResetProps {
            bucket: Bucket::of(&key()),
        },
    );
    cluster.advance(LONG);
    assert!((1..=5).all(|node| cluster.props(node) == Props::default()));
}

#[test]
fn setting_properties_succeeds_once_they_are_on_the_disk() {
    let mut cluster = TestCluster::new(3);
    let props = Props {
        n_val: Some(2),
        ..Props::default()
    };
    cluster.broken.insert(1);
    set(&mut cluster, 1, props.clone());
    assert!(
        cluster.log.iter().any(|line| line.starts_with("n1 refuses: ")),
        "{:?}",
        cluster.log
    );
    cluster.log.clear();
    set(&mut cluster, 2, props.clone());
    set(&mut cluster, 2, props.clone());
    cluster.advance(SHORT);
    let accepted = cluster
        .log
        .iter()
        .filter(|line| *line == "n2 has nothing staged")
        .count();
    assert_eq!(
        accepted, 2,
        "unchanged properties are already on disk: {:?}",
        cluster.log
    );
    cluster.restart_with_silent_peers(2);
    assert_eq!(cluster.props(2), props);
    set(
        &mut cluster,
        2,
        Props {
            n_val: Some(4),
            ..Props::default()
        },
    );
    cluster.advance(crate::LONG);
    let refused = "n2 refuses: n_val = 4: must be in 1..=3 (the cluster's n, or its type's n_val)";
    assert_eq!(cluster.log.last().map(String::as_str), Some(refused));
}
