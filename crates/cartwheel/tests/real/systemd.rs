//! Tests what a node tells systemd. `ci/real/installation.py` runs it under the real one.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use rustix::process::Signal;

use crate::cluster::{Node, cartwheel, free_address};

/// Returns the next message that contains `wanted`.
fn receive(socket: &UnixDatagram, wanted: &str) -> String {
    let mut buffer = [0; 4_096];
    // The node sends one each second.
    for _ in 0..120 {
        let length = socket.recv(&mut buffer).expect("a message");
        let message = String::from_utf8_lossy(&buffer[..length]);
        if message.contains(wanted) {
            return message.into_owned();
        }
    }
    panic!("the node has not sent {wanted}");
}

#[test]
fn a_node_reports_to_an_abstract_socket_and_logs_that_it_cannot() {
    let dir = tempfile::tempdir().expect("a directory");
    let name = dir.path().to_str().unwrap();
    let mut node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    let mut serve = cartwheel();
    serve.env("NOTIFY_SOCKET", format!("@{name}"));
    node.spawn_with(serve);
    node.wait_until_logged("cannot report to NOTIFY_SOCKET");

    let address = SocketAddr::from_abstract_name(name).expect("a short name");
    let socket = UnixDatagram::bind_addr(&address).expect("bound");
    socket
        .set_read_timeout(Some(Duration::from_mins(2)))
        .expect("a timeout");
    receive(&socket, "READY=1");
    assert_eq!(node.log().matches("NOTIFY_SOCKET, so").count(), 1);
}

#[test]
fn a_node_is_ready_without_its_peers_and_feeds_the_watchdog() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("bound");
    socket
        .set_read_timeout(Some(Duration::from_mins(2)))
        .expect("a timeout");

    let mut node = Node::new(&dir, "n1");
    node.configure(
        "shop",
        &[("n1", node.peer), ("n2", free_address()), ("n3", free_address())],
    );
    let mut serve = cartwheel();
    serve.env("NOTIFY_SOCKET", &path);
    node.spawn_with(serve);

    receive(&socket, "READY=1");
    assert_eq!(node.get("/ready").expect("answered").status, 503);
    // Other checks may fail too, such as that of this machine's free space.
    let message = receive(&socket, "not_serving");
    assert!(
        message.contains("STATUS=failing checks: ") && message.contains("WATCHDOG=1"),
        "{message}"
    );

    node.configure_also("r = 'one'", "");
    node.signal(Signal::HUP);
    receive(&socket, "; needs a restart for r\n");
}
