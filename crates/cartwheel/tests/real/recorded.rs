//! A cluster set up like the Riak node whose responses were recorded (`crates/lab/testkit/src/riak/golden`).

use crate::cluster::Cluster;
use crate::http::send;

/// The bucket types of the Riak node, with their properties.
const TYPES: [(&str, &str); 7] = [
    ("plain", ""),
    ("counters", "\"datatype\":\"counter\""),
    ("sets", "\"datatype\":\"set\""),
    ("maps", "\"datatype\":\"map\""),
    ("hlls", "\"datatype\":\"hll\""),
    ("gsets", "\"datatype\":\"gset\""),
    ("write_once", "\"write_once\":true"),
];

/// Starts three nodes with these bucket types. `lines` returns the additional settings of each node.
pub fn cluster(lines: impl Fn(usize) -> String) -> Cluster {
    let cluster = Cluster::of_three_each(|index| format!("riak_defaults = true\n{}", lines(index)));
    let json = [("Content-Type", "application/json")];
    let post = |path: &str, body: &str| {
        let response = send(cluster.http(0), "POST", path, &json, body).expect("answered");
        assert!(matches!(response.status, 200 | 204), "{path}: {response:?}");
    };
    for (name, props) in TYPES {
        post(
            "/cartwheel/types/create",
            &format!("{{\"name\":\"{name}\",\"props\":{{{props}}}}}"),
        );
        post("/cartwheel/types/activate", &format!("{{\"name\":\"{name}\"}}"));
    }
    cluster
}
