//! The size limits for a key's siblings and for data types.

use cartwheel_core::datatype::{Op, Refusal, SetOp};
use cartwheel_core::version::Context;
use cartwheel_core::{ClientError, ClientOp, Event, Quorum, WriteOptions};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

/// The limit is 12 bytes: three values of 4 bytes each.
fn cluster_with_sibling_limit(nodes: u64) -> TestCluster {
    let mut cluster = TestCluster::new(nodes);
    cluster.siblings_bytes_max = Some(12);
    (1..=nodes).for_each(|node| cluster.restart(node));
    cluster.advance(LONG);
    cluster.events.clear();
    cluster
}

fn count(cluster: &TestCluster, is_counted: impl Fn(&Event) -> bool) -> usize {
    cluster
        .events
        .iter()
        .filter(|(_, event)| is_counted(event))
        .count()
}

#[test]
fn a_put_without_context_is_refused_beyond_the_limit_and_one_with_context_is_accepted() {
    let mut cluster = cluster_with_sibling_limit(5);
    for value in ["milk", "eggs", "rice"] {
        let put = cluster.put(1, value, Context::EMPTY);
        assert!(cluster.reply(put).unwrap().is_ok(), "{value}");
    }
    assert_eq!(
        count(&cluster, |event| matches!(
            event,
            Event::SiblingsLarge { bytes: 8 | 12, .. }
        )),
        2
    );
    // Node n5 is not a home of the key. It returns the error of the coordinator.
    for node in [1, 5] {
        let put = cluster.put(node, "salt", Context::EMPTY);
        let refused = ClientError::SiblingsTooLarge {
            key: key(),
            bytes: 12,
            limit: 12,
        };
        assert_eq!(cluster.reply(put), Some(&Err(refused)), "n{node}");
    }
    assert_eq!(
        count(&cluster, |event| matches!(event, Event::SiblingRefused { .. })),
        2
    );
    cluster.advance(LONG);
    assert_eq!(cluster.disk(2).0.len(), 3, "no node stores a refused write");

    let read = cluster.get(2, Quorum::All);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    let merged = cluster.put(5, "milk eggs rice salt, and more than there may be", context);
    assert!(
        cluster.reply(merged).unwrap().is_ok(),
        "a single version is accepted, however large"
    );
    cluster.advance(LONG);
    (1..=3).for_each(|home| assert_eq!(cluster.disk(home).0.len(), 1, "n{home}"));
}

/// Each side of a partition accepts writes up to the limit. All of them were acknowledged, so the homes must
/// keep all of them after the partition.
#[test]
fn homes_accept_siblings_beyond_the_limit_from_each_other() {
    let mut cluster = cluster_with_sibling_limit(5);
    let write = |cluster: &mut TestCluster, node, values: [&'static str; 3]| {
        cluster.advance(LONG);
        for value in values {
            let put = cluster.put(node, value, Context::EMPTY);
            cluster.advance(SHORT);
            assert!(cluster.reply(put).unwrap().is_ok(), "{value}");
        }
    };
    cluster.cut.extend([1, 5]);
    write(&mut cluster, 2, ["milk", "eggs", "rice"]);
    cluster.cut = [2, 3, 4].into();
    write(&mut cluster, 1, ["salt", "corn", "figs"]);
    cluster.cut.clear();
    cluster.advance(LONG);
    (1..=3).for_each(|home| assert_eq!(cluster.disk(home).0.len(), 6, "n{home}"));
}

/// The limit has room for two elements. Both sides of a partition fill it.
#[test]
fn a_set_stops_growing_at_its_limit_but_merges_beyond_it_and_can_shrink() {
    let mut cluster = TestCluster::new(5);
    cluster.data_type_bytes_max = Some(60);
    (1..=5).for_each(|node| cluster.restart(node));
    cluster.advance(LONG);
    let change = |cluster: &mut TestCluster, node, add: &'static str, remove: &[&'static str]| {
        let op = Op::Set(SetOp {
            adds: vec![add.into()],
            removes: remove.iter().map(|&name| name.into()).collect(),
        });
        let call = cluster.ask_key(
            node,
            key(),
            ClientOp::Update {
                op,
                context: None,
                options: WriteOptions::default(),
            },
        );
        cluster.advance(6 * SHORT);
        cluster.reply(call).unwrap().clone().map(drop)
    };
    for (node, cut, elements) in [
        (2, vec![1, 5], ["milk", "eggs"]),
        (1, vec![2, 3, 4], ["salt", "corn"]),
    ] {
        cluster.cut = cut.into_iter().collect();
        cluster.advance(LONG);
        assert_eq!(
            elements.map(|element| change(&mut cluster, node, element, &[])),
            [Ok(()), Ok(())]
        );
    }
    cluster.cut.clear();
    cluster.advance(LONG);
    let refused = Err(ClientError::Refused(Refusal::TooLarge { bytes: 140, max: 60 }));
    assert_eq!(change(&mut cluster, 5, "rice", &[]), refused);
    assert_eq!(
        change(&mut cluster, 5, "milk", &[]),
        Ok(()),
        "the set does not grow"
    );
    assert_eq!(change(&mut cluster, 3, "rice", &["milk", "salt"]), Ok(()));
}
