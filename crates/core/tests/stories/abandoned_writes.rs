//! Writes that reach the disk or the other homes after their client has timed out.

use cartwheel_core::id::RequestId;
use cartwheel_core::version::Context;
use cartwheel_core::{Event, Key, Quorum};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

#[test]
fn a_first_attempt_does_not_return_after_its_retry_is_deleted() {
    for number in [0, 1] {
        let mut cluster = TestCluster::new(3);
        cluster.cut.insert(1);
        cluster.put_as(1, 77, "milk", Context::EMPTY);
        cluster.start(1);
        let repeated = cluster.put_as(2, 77, "milk", Context::EMPTY.with_attempt(RequestId(77), number));
        cluster.advance(SHORT);
        let context = cluster.reply(repeated).unwrap().as_ref().unwrap().context();
        cluster.delete_key(2, key(), context);
        cluster.advance(SHORT);
        cluster.cut.clear();
        cluster.advance(LONG);
        let get = cluster.get(3, Quorum::All);
        assert!(!cluster.values(get).contains(&"milk".into()), "{number}");
    }
}

#[test]
fn a_busy_node_still_recognizes_a_retry() {
    let mut cluster = TestCluster::new(3);
    let first = cluster.put_as(1, 1 << 64, "milk", Context::EMPTY);
    cluster.delete_key(
        1,
        key(),
        cluster.reply(first).unwrap().as_ref().unwrap().context(),
    );
    for other in 0..4_200_u32 {
        cluster.delete_key(1, Key::new(b"other", &other.to_le_bytes()), Context::EMPTY);
    }
    for node in [1, 2] {
        cluster.put_as(node, 1 << 64, "milk", Context::EMPTY);
        assert_eq!(cluster.disk(node).0, ["deleted"]);
    }
}

#[test]
fn a_write_that_still_waits_for_the_disk_at_its_deadline_is_cancelled() {
    let mut cluster = TestCluster::new(3);
    cluster.hung = [1].into();
    cluster.can_cancel = false;
    cluster.timeout = Some(SHORT);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(2 * SHORT);
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::StoreStalled { .. })),
        1
    );
}
