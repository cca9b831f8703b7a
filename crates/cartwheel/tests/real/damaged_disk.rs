//! Changes a byte on a disk. The node must detect and report the damage, repair the data from the other nodes, and never return it to a
//! client.

use std::fs;
use std::path::PathBuf;

use crate::cluster::{Cluster, Node, wait_until};
use crate::http::{get, put};

const KEYS: usize = 320;
/// With values of this size, the data does not fit into the engine's memory, so there are tables on the disk.
const VALUE_BYTES: usize = 256 << 10;

fn path(key: usize) -> String {
    format!("/buckets/carts/keys/cart-{key}")
}

fn value(key: usize) -> String {
    format!("{key:06}").repeat(VALUE_BYTES / 6)
}

fn largest_table(node: &Node) -> PathBuf {
    let mut directories = vec![node.data().join("engine")];
    let mut files = Vec::new();
    while let Some(dir) = directories.pop() {
        for entry in fs::read_dir(&dir).expect("a directory").flatten() {
            let path = entry.path();
            if path.is_dir() { directories.push(path) } else { files.push(path) }
        }
    }
    files.retain(|path| path.parent().and_then(|dir| dir.file_name()).is_some_and(|name| name == "tables"));
    files.into_iter().max_by_key(|path| path.metadata().expect("a file").len()).expect("a table")
}

#[test]
fn a_flipped_byte_is_detected_and_repaired_from_the_other_nodes_and_never_returned() {
    let mut cluster = Cluster::of_three();
    for key in 0..KEYS {
        let written = put(cluster.http(key % 3), &format!("{}?w=all", path(key)), None, &value(key));
        assert_eq!(written.expect("answered").status, 204);
    }
    cluster.nodes[1].terminate();
    let table = largest_table(&cluster.nodes[1]);
    let mut bytes = fs::read(&table).expect("a table");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x01;
    fs::write(&table, bytes).expect("written");

    cluster.nodes[1].start();
    wait_until("n2 finds the damage", || {
        let log = cluster.nodes[1].log();
        log.contains("its data is damaged: ") && log.contains("gaps; the damaged engine is kept as")
    });
    // The remaining data could be older than some deletes, and the other nodes have everything. So the node sets it aside.
    let aside = cluster.nodes[1].data().with_extension("old-1");
    wait_until("n2 has put aside what was left", || aside.join("engine.damaged-1").is_dir());
    wait_until("n2 is back", || get(cluster.http(1), "/ready").is_ok_and(|ready| ready.status == 200));
    wait_until("n2 holds everything again", || {
        let status = cluster.nodes[1].status();
        status["serves"] == true && status["recovering"] == 0 && status["fetches"] == 0
    });
    cluster.wait_until_drained();
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    for key in 0..KEYS {
        let own = get(cluster.http(1), &format!("{}?r=1", path(key))).expect("answered");
        assert_eq!(own.values(), [value(key)], "{}", path(key));
    }
}
