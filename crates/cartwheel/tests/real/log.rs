use std::io::{PipeReader, PipeWriter, Read, Write};
use std::process::Stdio;

use crate::cluster::{Cluster, cartwheel, wait_until};
use crate::http::{connect, get};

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
