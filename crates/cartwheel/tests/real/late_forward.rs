//! Tests a forwarded put that arrives long after the forwarder has timed out and another node has executed
//! the put.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use crate::cluster::{Cluster, Node, wait_until, wait_until_all_are_connected};
use crate::http::{get, put, send};

/// There are enough keys that n4 is not a home for some of them. It forwards their puts to n3 first, which
/// follows it in the ring.
const KEYS: usize = 48;

/// A proxy that can delay the messages of n4.
#[derive(Default)]
struct Gate {
    is_closed: Mutex<bool>,
    opened: Condvar,
}

impl Gate {
    fn close(&self) {
        *self.is_closed.lock().expect("no panic") = true;
    }

    fn open(&self) {
        *self.is_closed.lock().expect("no panic") = false;
        self.opened.notify_all();
    }

    fn wait_until_open(&self) {
        let is_closed = self.is_closed.lock().expect("no panic");
        drop(
            self.opened
                .wait_while(is_closed, |is_closed| *is_closed)
                .expect("no panic"),
        );
    }

    /// Listens on a new address, which it returns, and forwards all connections to `to`. Data from n4 is held
    /// while the gate is closed.
    fn forward_to(self: Arc<Self>, to: SocketAddr) -> SocketAddr {
        let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a port");
        let address = listener.local_addr().expect("an address");
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(to) else {
                    continue;
                };
                let mut from = server.try_clone().expect("a socket");
                let mut back = client.try_clone().expect("a socket");
                thread::spawn(move || std::io::copy(&mut from, &mut back));
                let gate = Arc::clone(&self);
                thread::spawn(move || gate.forward_from_client(client, server));
            }
        });
        address
    }

    fn forward_from_client(&self, mut from: TcpStream, mut to: TcpStream) {
        let mut bytes = vec![0; 1 << 16];
        let mut is_n4 = None;
        while let Ok(length @ 1..) = from.read(&mut bytes) {
            // The first message contains the name of the caller in field 4.
            let is_n4 =
                *is_n4.get_or_insert_with(|| bytes[..length].windows(4).any(|word| word == b"\x22\x02n4"));
            if is_n4 {
                self.wait_until_open();
            }
            if to.write_all(&bytes[..length]).is_err() {
                break;
            }
        }
        let _ignored = to.shutdown(Shutdown::Both);
    }
}

fn cluster_behind(gate: &Arc<Gate>) -> Cluster {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes: Vec<Node> = ["n1", "n2", "n3", "n4"].map(|name| Node::new(&dir, name)).into();
    let proxy_of_n3 = Arc::clone(gate).forward_to(nodes[2].peer);
    let mut members: Vec<(&str, SocketAddr)> = ["n1", "n2", "n3", "n4"]
        .into_iter()
        .zip(nodes.iter().map(|node| node.peer))
        .collect();
    members[2].1 = proxy_of_n3;
    nodes.iter().for_each(|node| node.configure("test", &members));
    nodes[2].configure_also(&format!("advertise = \"{proxy_of_n3}\""), "");
    nodes.iter_mut().for_each(Node::spawn);
    nodes.iter_mut().for_each(Node::wait_until_ready);
    wait_until_all_are_connected(&nodes);
    Cluster { nodes, dir }
}

#[test]
#[ignore = "second tier: slow"]
fn a_put_that_arrives_late_does_not_undo_a_later_one() {
    let gate = Arc::new(Gate::default());
    let cluster = cluster_behind(&gate);
    let json = [("Content-Type", "application/json")];
    let one_value = r#"{"props":{"allow_mult":false}}"#;
    assert_eq!(
        send(cluster.http(0), "PUT", "/buckets/carts/props", &json, one_value)
            .expect("answered")
            .status,
        204
    );
    wait_until("all nodes have allow_mult = false", || {
        let props = |node| {
            get(cluster.http(node), "/buckets/carts/props")
                .expect("answered")
                .body
        };
        (0..4).all(|node| props(node).contains(r#""allow_mult":false"#))
    });
    let path = |key: usize| format!("/buckets/carts/keys/cart-{key}");
    // With `r=3`, n2 needs the responses of all three homes.
    let read = |key| get(cluster.http(1), &format!("{}?r=3", path(key))).expect("answered");

    gate.close();
    for key in 0..KEYS {
        assert_eq!(
            put(cluster.http(3), &path(key), None, "first")
                .expect("answered")
                .status,
            204
        );
    }
    for key in 0..KEYS {
        let current = read(key);
        assert_eq!(current.values(), ["first"]);
        assert_eq!(
            put(cluster.http(1), &path(key), current.vclock(), "second")
                .expect("answered")
                .status,
            204
        );
    }
    wait_until("all homes hold the second values", || {
        cluster.nodes[1].status()["requests_running"] == 0
    });
    let contexts: Vec<_> = (0..KEYS)
        .map(|key| read(key).vclock().map(str::to_owned))
        .collect();

    gate.open();
    // The messages of n4 arrive in order, so n3 has the old ones when it has acknowledged these.
    for key in 0..KEYS {
        let path = format!("/buckets/later/keys/{key}?pw=3");
        wait_until("n4 reaches all homes", || {
            put(cluster.http(3), &path, None, "v").expect("answered").status == 204
        });
    }
    wait_until("n3 has forgotten the old offers", || {
        cluster.nodes[2].status()["requests_running"] == 0
    });
    cluster.wait_until_drained();
    for (key, context) in contexts.iter().enumerate() {
        let now = read(key);
        assert_eq!(now.values(), ["second"], "{}", path(key));
        assert_eq!(
            now.vclock(),
            context.as_deref(),
            "{} has a second version of a put",
            path(key)
        );
    }
}
