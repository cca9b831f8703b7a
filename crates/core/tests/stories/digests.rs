//! Gets of large values, for which one home sends its state and the others send digests. The key's homes are
//! n1, n2 and n3.

use std::time::Duration;

use cartwheel_core::id::CallId;
use cartwheel_core::version::Context;
use cartwheel_core::{ClientError, Event, Quorum, QuorumKind};

use crate::LONG;
use crate::lab::TestCluster;

/// Longer than a get waits for a state, but much shorter than the replica timeout.
const SOON: Duration = Duration::from_millis(10);

fn large(letter: &str) -> &'static str {
    letter.repeat(10_000).leak()
}

fn cluster_with_large_value(nodes: u64) -> (TestCluster, Context) {
    let mut cluster = TestCluster::new(nodes);
    let put = cluster.put(1, large("a"), Context::EMPTY);
    let context = cluster.reply(put).unwrap().as_ref().unwrap().context();
    cluster.log.clear();
    (cluster, context)
}

/// Returns how many digests and how many states the nodes have sent in reply to gets.
fn replies(cluster: &TestCluster) -> (usize, usize) {
    let count = |what| cluster.log.iter().filter(|line| line.contains(what)).count();
    (count(": holds the digest"), count(": holds ["))
}

fn first_letters(cluster: &TestCluster, get: CallId) -> String {
    let values = cluster.values(get);
    let mut letters: Vec<char> = values.iter().filter_map(|value| value.chars().next()).collect();
    letters.sort_unstable();
    letters.into_iter().collect()
}

/// Gets the key from all homes, with `node` as coordinator. Returns the first letters of the values, and the
/// [`replies`].
fn get_from_all(cluster: &mut TestCluster, node: u64) -> (String, (usize, usize)) {
    cluster.log.clear();
    let get = cluster.get(node, Quorum::All);
    assert_eq!(cluster.reply(get).unwrap().as_ref().unwrap().by.len(), 3);
    (first_letters(cluster, get), replies(cluster))
}

fn repairs(cluster: &TestCluster) -> usize {
    cluster.count_events(|event| matches!(event, Event::ReadRepair { .. }))
}

#[test]
fn a_large_value_is_sent_at_most_once() {
    let (mut cluster, _) = cluster_with_large_value(5);
    assert_eq!(
        get_from_all(&mut cluster, 1),
        ("a".into(), (2, 0)),
        "n1 has a copy"
    );
    assert_eq!(get_from_all(&mut cluster, 4), ("a".into(), (2, 1)), "n4 has none");
    assert_eq!(repairs(&cluster), 0);
    cluster.wipe(2);
    cluster.wipe(3);
    assert_eq!(
        get_from_all(&mut cluster, 2),
        ("a".into(), (1, 2)),
        "n3 has no state, so it sends no digest"
    );
    assert_eq!(repairs(&cluster), 2);
}

#[test]
fn homes_that_differ_send_their_states_and_are_repaired() {
    let (mut cluster, context) = cluster_with_large_value(3);
    cluster.cut = [2].into();
    cluster.put(1, large("b"), context);
    cluster.cut.clear();
    assert_eq!(
        get_from_all(&mut cluster, 2),
        ("b".into(), (2, 1)),
        "n1 and n3 hold the same"
    );

    cluster.cut = [1].into();
    cluster.put(2, large("c"), Context::EMPTY);
    cluster.cut = [3].into();
    cluster.put(1, large("d"), Context::EMPTY);
    cluster.cut.clear();
    assert_eq!(
        get_from_all(&mut cluster, 1),
        ("bcd".into(), (2, 2)),
        "all homes differ"
    );
    assert_eq!(repairs(&cluster), 1 + 2, "n2 held all values already");
    assert_eq!(get_from_all(&mut cluster, 1), ("bcd".into(), (2, 0)));
}

/// The home that was asked for its state does not reply, and no node suspects it yet.
#[test]
fn a_get_does_not_wait_for_a_slow_home() {
    let (mut cluster, _) = cluster_with_large_value(5);
    cluster.cut.insert(1);
    for r in [Quorum::One, Quorum::Default] {
        let get = cluster.get(4, r);
        cluster.advance(SOON);
        assert_eq!(first_letters(&cluster, get), "a");
    }
    assert_eq!(
        replies(&cluster),
        (4, 2),
        "only one of the others is asked for its state"
    );
    // n2 fails too, after sending its digest.
    let get = cluster.get(4, Quorum::Default);
    cluster.cut.insert(2);
    cluster.advance(SOON);
    assert_eq!(first_letters(&cluster, get), "a");
    cluster.cut.remove(&2);
    let get = cluster.get_with(
        4,
        cartwheel_core::ReadOptions {
            r: Quorum::All,
            sloppy: false,
            ..Default::default()
        },
    );
    cluster.advance(LONG);
    let unmet = ClientError::QuorumUnmet {
        quorum: QuorumKind::R,
        needed: 3,
        got: 2,
    };
    assert_eq!(cluster.reply(get), Some(&Err(unmet)));
}

#[test]
fn a_home_that_cannot_read_its_record_is_replaced_immediately() {
    let (mut cluster, _) = cluster_with_large_value(5);
    cluster.broken.insert(1);
    for node in [4, 1] {
        let get = cluster.get(node, Quorum::Default);
        assert_eq!(first_letters(&cluster, get), "a", "no time has passed");
    }
}

/// The home is asked for its state after sending a digest, and has stored another write in the meantime.
#[test]
fn a_state_may_be_newer_than_its_digest() {
    let (mut cluster, context) = cluster_with_large_value(5);
    cluster.cut.insert(1);
    let get = cluster.get(4, Quorum::Default);
    assert_eq!((cluster.reply(get), replies(&cluster)), (None, (2, 0)));
    cluster.put(2, large("b"), context);
    cluster.advance(SOON);
    assert_eq!(first_letters(&cluster, get), "b");
    assert_eq!(
        replies(&cluster),
        (2, 2),
        "no node has sent the state with the other digest"
    );
}

/// n2 and n3 have lost the key, and their replies meet the quorum before n1 sends its state.
#[test]
fn a_key_with_a_digest_is_not_reported_as_not_found() {
    let (mut cluster, _) = cluster_with_large_value(5);
    cluster.wipe(2);
    cluster.wipe(3);
    let get = cluster.get(3, Quorum::Default);
    assert_eq!(first_letters(&cluster, get), "a");
}

#[test]
fn nodes_of_an_earlier_release_send_and_get_states() {
    let (mut cluster, _) = cluster_with_large_value(3);
    cluster.digest_reply_bytes_min = None;
    cluster.restart(2);
    cluster.advance(LONG);
    assert_eq!(
        get_from_all(&mut cluster, 1),
        ("a".into(), (1, 1)),
        "n3 sends a digest, and n2 its state"
    );
    assert_eq!(get_from_all(&mut cluster, 2), ("a".into(), (0, 2)));
}
