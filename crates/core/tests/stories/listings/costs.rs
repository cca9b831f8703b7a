//! What it costs to settle the entries on which homes disagree.

use cartwheel_core::Key;
use cartwheel_core::listing::{Query, Span};
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Value;

use super::majorities::{cluster_with_stale_n3, stop};
use super::{bucket, is_write_to, keys_of, name, unlimited_listing};
use crate::lab::TestCluster;

/// Returns a value with an index entry for each of `numbers`.
fn value_with(numbers: impl Iterator<Item = u32>) -> Value {
    Value::Data(Vec::from_iter(numbers.map(name)).join("\n").into())
}

fn delete(cluster: &mut TestCluster, key: &Key) {
    let context = cluster.siblings(1, key).context();
    cluster.delete_key(1, key.clone(), context);
}

#[test]
fn a_query_reads_a_disputed_key_once_however_many_entries_it_has() {
    let [changed, deleted, new] = [b"a", b"b", b"c"].map(|name| Key::new(b"carts", name));
    let mut cluster = TestCluster::new(3);
    for key in [&changed, &deleted] {
        cluster.put_key(1, key.clone(), value_with(0..1_200));
    }
    cluster.is_delayed = |_, to, _| to == 3;
    delete(&mut cluster, &deleted);
    delete(&mut cluster, &changed);
    for key in [changed, new] {
        cluster.put_key(1, key, value_with(600..1_800));
    }
    cluster.cut.insert(1);
    cluster.is_delayed =
        |from, to, message| is_write_to::<3>(from, to, message) || matches!(message, Message::AntiEntropy(_));

    cluster.log.clear();
    let query = Query::Index {
        bucket: bucket("carts"),
        field: "value".into(),
        span: Span::default(),
    };
    let call = cluster.list(2, unlimited_listing(query));
    let entries = cluster.collect_listing(2, call).unwrap();

    let found = entries.into_iter().map(|entry| (entry.term, entry.key));
    let expected = (600..1_800).flat_map(|term| ["a", "c"].map(|key| (name(term).into(), key.into())));
    assert!(found.eq(expected));
    let reads = cluster
        .log
        .iter()
        .filter(|line| line.starts_with("n3 > n2: holds ["));
    assert_eq!(reads.count(), 3);
}

#[test]
fn a_listing_checks_fewer_keys_at_a_time_if_their_values_are_large() {
    for (value_bytes, expected) in [(1, 32), (1 << 20, 4)] {
        let mut cluster = cluster_with_stale_n3();
        let value = Value::Data(vec![b'x'; value_bytes].into());
        for number in 0..80 {
            cluster.put_key(1, Key::new(b"carts", name(number).as_bytes()), value.clone());
        }
        stop(&mut cluster, &[1], 2);

        cluster.delayed.clear();
        cluster.is_delayed = |from, to, message| {
            matches!(message, Message::AntiEntropy(_))
                || (to == 3 && is_read(message))
                || is_write_to::<3>(from, to, message)
        };
        let call = cluster.list(2, keys_of("carts"));

        // Each round lets through the reads that wait, one for each running check.
        let mut most_checks = 0;
        while !cluster.parts.contains_key(&call) {
            let reads = Vec::from_iter(cluster.delayed.extract_if(.., |(_, _, message)| is_read(message)));
            assert!(!reads.is_empty());
            most_checks = most_checks.max(reads.len());
            for (from, to, read) in reads {
                cluster.deliver(from, to, read);
            }
        }
        assert_eq!(cluster.collect_listing(2, call).unwrap().len(), 80);
        assert_eq!(most_checks, expected);
    }
}

fn is_read(message: &Message) -> bool {
    matches!(
        message,
        Message::Replica(ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. })
    )
}
