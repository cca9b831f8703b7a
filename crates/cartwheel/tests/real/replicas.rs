//! Tests buckets with fewer replicas than the cluster's N. A key's new primary replica must have its data
//! before it serves the key.

use crate::cluster::{Cluster, wait_until};
use crate::http::{get, put, send};

/// There are enough keys that the order of homes changes for many of them.
const KEYS: usize = 200;

impl Cluster {
    /// Sets the bucket's `n_val`, and waits until every node has the new value.
    fn set_replicas(&self, bucket: &str, n_val: u8) {
        let path = format!("/buckets/{bucket}/props");
        let props = format!(r#"{{"props":{{"n_val":{n_val}}}}}"#);
        let set = send(
            self.http(0),
            "PUT",
            &path,
            &[("Content-Type", "application/json")],
            &props,
        );
        assert_eq!(set.expect("answered").status, 204);
        let expected = format!(r#""n_val":{n_val}"#);
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            wait_until("every node knows of it", || {
                get(node.http, &path).is_ok_and(|response| response.body.replace(' ', "").contains(&expected))
            });
        }
    }

    /// Reads each key of `bucket` once from node 1, and returns the keys that it does not find.
    fn missing(&self, bucket: &str) -> Vec<usize> {
        let is_missing = |key: &usize| {
            let response = get(self.http(0), &format!("/buckets/{bucket}/keys/{key}")).expect("answered");
            (response.status, response.body.as_str()) != (200, "milk")
        };
        (0..KEYS).filter(is_missing).collect()
    }
}

#[test]
#[ignore = "second tier: slow"]
fn keys_with_few_replicas_are_found_after_a_member_has_left_and_after_n_val_was_raised() {
    let mut cluster = Cluster::of_three();
    cluster.start_new_node("n4");
    cluster.commit_changes(0, &[&["join", "n4"]]);
    let buckets = [("one", 1), ("two", 2)];
    for (bucket, n_val) in buckets {
        cluster.set_replicas(bucket, n_val);
        for key in 0..KEYS {
            let written = put(
                cluster.http(key % 4),
                &format!("/buckets/{bucket}/keys/{key}"),
                None,
                "milk",
            );
            assert_eq!(written.expect("answered").status, 204);
        }
    }
    cluster.commit_changes(0, &[&["leave", "n4"]]);
    for (bucket, n_val) in buckets {
        assert_eq!(cluster.missing(bucket), [] as [usize; 0], "n_val = {n_val}");
    }

    cluster.set_replicas("new", 1);
    for key in 0..KEYS {
        let written = put(cluster.http(0), &format!("/buckets/new/keys/{key}"), None, "milk");
        assert_eq!(written.expect("answered").status, 204);
    }
    cluster.set_replicas("new", 3);
    assert_eq!(cluster.missing("new"), [] as [usize; 0], "n_val was 1 and is 3");
}

#[test]
fn the_words_of_node_confirms_count_the_replicas_of_the_bucket() {
    let mut cluster = Cluster::of_three_with(&["request_timeout_ms = 1000"]);
    cluster.set_replicas("one", 1);
    cluster.set_replicas("three", 3);
    let node = cluster.http(0);
    let statuses = |bucket: &str, word: &str| {
        let path = format!("/buckets/{bucket}/keys/{word}?node_confirms={word}");
        let written = put(node, &path, None, "v").expect("answered");
        [written.status, get(node, &path).expect("answered").status]
    };

    assert_eq!(statuses("one", "all"), [204, 200]);
    assert_eq!(statuses("one", "quorum"), [204, 200]);
    cluster.nodes[2].kill();
    assert_eq!(statuses("three", "quorum"), [204, 200]);
    assert_eq!(statuses("three", "all"), [503, 503]);
}
