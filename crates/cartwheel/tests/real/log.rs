use std::io::{PipeReader, PipeWriter, Read, Write};
use std::process::Stdio;

use crate::cluster::{Cluster, cartwheel, wait_until};
use crate::http::{connect, get, put};

fn full_pipe() -> (PipeReader, PipeWriter) {
    const PIPE_BYTES: usize = 1 << 16;
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    writer
        .write_all(&[b'\n'; PIPE_BYTES])
        .expect("the bytes fit into the pipe");
    (reader, writer)
}

#[test]
#[ignore = "second tier: slow"]
fn the_log_tells_the_story_of_an_outage() {
    let mut cluster = Cluster::of_three();
    cluster.nodes[2].wait_until_logged(&format!(
        "starting node=\"n3\" version=\"{}\"",
        env!("CARGO_PKG_VERSION")
    ));

    assert!(cluster.nodes[2].terminate().success());
    cluster.nodes[0].wait_until_logged("peer is stopping cleanly");
    put(cluster.http(0), "/buckets/b/keys/k", None, "milk").expect("answered");
    cluster.nodes[0].wait_until_logged("storing hints: this member misses writes home=\"n3\"");
    cluster.nodes[2].start();
    cluster.nodes[0].wait_until_logged("no hints are left for this member home=\"n3\" delivered=1");
    assert!(!cluster.nodes[2].log().contains("unclean"));

    cluster.nodes[2].kill();
    cluster.nodes[2].start();
    cluster.nodes[2].wait_until_logged("unclean stop");
}

#[test]
fn probes_and_repeated_refusals_do_not_flood_the_log() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let node = &cluster.nodes[0];
    for _ in 0..10 {
        for address in [node.http, node.peer] {
            drop(connect(address).expect("connected"));
        }
        let mut stream = connect(node.peer).expect("connected");
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").expect("sent");
        drop(stream.read_to_end(&mut Vec::new()));
    }

    node.wait_until_logged("speaks another protocol");
    let log = node.log();
    assert_eq!(
        log.matches("not accepted").count() + log.matches("turned away").count(),
        1,
        "{log}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_that_cannot_start_exits_while_nobody_reads_its_log() {
    let cluster = Cluster::of_size(1, |_| String::new());
    let (_reader, writer) = full_pipe();
    let mut second = cartwheel()
        .arg("serve")
        .arg(cluster.nodes[0].config())
        .stderr(writer)
        .spawn()
        .expect("the binary");

    wait_until("it has exited", || second.try_wait().expect("a child").is_some());
    assert_eq!(second.wait().expect("a status").code(), Some(2));
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_keeps_running_while_nobody_reads_its_log() {
    let mut cluster = Cluster::of_three();
    cluster.nodes[0].kill();
    let (_reader, writer) = full_pipe();
    let mut serve = cartwheel();
    serve
        .args(["serve", "--stop-with-input", "--config"])
        .arg(cluster.nodes[0].config());
    let mut node = serve
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(writer)
        .spawn()
        .expect("the binary");
    let http = cluster.http(0);
    wait_until("the node serves", || {
        get(http, "/ready").is_ok_and(|ready| ready.status == 200)
    });
    let mut stream = connect(http).expect("connected");
    stream.write_all(b"this is not HTTP\r\n\r\n").expect("sent");
    drop(stream.read_to_end(&mut Vec::new()));
    assert_eq!(get(http, "/health").expect("answered").status, 200);
    assert!(node.wait().expect("it stops when its input ends").success());
}
