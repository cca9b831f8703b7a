//! Changing the properties of a bucket that already has data.

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::listing::{Listing, Query, Span};
use cartwheel_core::version::Context;
use cartwheel_core::{AdminOp, Quorum};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

/// Sets the properties on each of these nodes, so that they take effect immediately.
fn set(cluster: &mut TestCluster, nodes: &[u64], props: &Props) {
    for node in nodes {
        cluster.administer(
            *node,
            AdminOp::SetProps {
                bucket: Bucket::of(&key()),
                props: props.clone(),
            },
        );
    }
}

#[test]
fn the_cluster_remembers_that_a_bucket_has_had_fewer_homes() {
    let mut cluster = TestCluster::new(3);
    let defaults = cluster.status(1).effective_props(&Bucket::of(&key()));
    assert!(!cluster.status(1).cluster().has_had_fewer_homes(&defaults));

    for n_val in [1, 3] {
        let props = Props {
            n_val: Some(n_val),
            ..Props::default()
        };
        set(&mut cluster, &[1], &props);
        assert_eq!(cluster.status(1).effective_props(&Bucket::of(&key())).n, n_val);
        assert!(cluster.status(1).cluster().has_had_fewer_homes(&defaults));
    }
}

fn policy(allow_mult: bool, last_write_wins: bool) -> Props {
    Props {
        allow_mult: Some(allow_mult),
        last_write_wins: Some(last_write_wins),
        ..Props::default()
    }
}

fn read(cluster: &mut TestCluster, node: u64) -> (bool, Context) {
    let call = cluster.get(node, Quorum::Default);
    let answer = cluster.reply(call).unwrap().as_ref().unwrap();
    (answer.siblings.is_found(), answer.context())
}

fn is_listed(cluster: &mut TestCluster, node: u64) -> bool {
    let bucket = Bucket::of(&key());
    let buckets = Query::Buckets {
        bucket_type: bucket.bucket_type.clone().into(),
    };
    let [has_bucket, has_key] = [
        buckets,
        Query::Keys {
            bucket,
            span: Span::default(),
        },
    ]
    .map(|query| {
        let call = cluster.list(
            node,
            Listing {
                query,
                after: None,
                limit: None,
                timeout: None,
                pr: None,
            },
        );
        !cluster.collect_listing(node, call).unwrap().is_empty()
    });
    assert_eq!(has_bucket, has_key);
    has_key
}

/// Issues a put and then a delete, both with the context of the same version.
fn race_put_and_delete(cluster: &mut TestCluster) {
    cluster.put(1, "milk", Context::EMPTY);
    let (_, context) = read(cluster, 1);
    cluster.cut.insert(2);
    cluster.put(1, "bread", context.clone());
    cluster.advance(SHORT);
    cluster.cut.clear();
    cluster.delete_key(2, key(), context);
}

#[test]
fn values_that_last_write_wins_has_replaced_do_not_return_as_siblings() {
    let mut cluster = TestCluster::new(3);
    set(&mut cluster, &[1, 2, 3], &policy(false, true));
    cluster.put(1, "milk", Context::EMPTY);
    cluster.cut.insert(3);
    cluster.advance(SHORT);
    cluster.put(2, "bread", Context::EMPTY);
    set(&mut cluster, &[1, 2, 3], &policy(true, false));
    cluster.cut.clear();
    cluster.advance(LONG);
    let read = cluster.get(3, Quorum::All);
    assert_eq!(cluster.values(read), ["bread"]);
}

#[test]
fn a_delete_that_wins_a_race_leaves_no_value_behind() {
    let mut cluster = TestCluster::new(3);
    set(&mut cluster, &[1, 2, 3], &policy(false, false));
    race_put_and_delete(&mut cluster);
    assert!(!is_listed(&mut cluster, 1));
    set(&mut cluster, &[1, 2, 3], &policy(true, false));
    cluster.advance(LONG);
    assert!(!read(&mut cluster, 3).0 && !is_listed(&mut cluster, 1));
}

#[test]
fn a_sibling_behind_a_tombstone_is_not_listed_and_goes_with_the_next_get() {
    let mut cluster = TestCluster::new(3);
    race_put_and_delete(&mut cluster);
    assert!(read(&mut cluster, 3).0 && is_listed(&mut cluster, 3));
    set(&mut cluster, &[1, 2, 3], &policy(false, false));
    assert!(!is_listed(&mut cluster, 3));
    assert!(!read(&mut cluster, 3).0);
    set(&mut cluster, &[1, 2, 3], &policy(true, false));
    assert!(!read(&mut cluster, 3).0 && !is_listed(&mut cluster, 3));
}

/// The first home misses the last write, and then becomes the only home.
#[test]
fn a_get_finds_what_was_written_before_the_bucket_got_fewer_homes() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    let (_, context) = read(&mut cluster, 1);
    cluster.cut.insert(1);
    cluster.put(2, "bread", context);
    set(
        &mut cluster,
        &[1, 2, 3],
        &Props {
            n_val: Some(1),
            ..Props::default()
        },
    );
    cluster.cut.clear();
    let read = cluster.get(1, Quorum::Default);
    assert_eq!(cluster.values(read), ["bread"]);
}

#[test]
fn a_slow_get_shows_the_siblings_that_its_bucket_has_begun_to_keep() {
    let mut cluster = TestCluster::new(5);
    set(&mut cluster, &[1, 2, 3, 4, 5], &policy(false, false));
    cluster.is_delayed = |from, _, _| from == 4;
    let get = cluster.get(4, Quorum::Default);
    set(&mut cluster, &[1, 2, 3, 4, 5], &policy(true, false));
    cluster.put(1, "milk", Context::EMPTY);
    cluster.put(2, "bread", Context::EMPTY);
    cluster.end_delays();
    assert_eq!(cluster.values(get).len(), 2);
}
