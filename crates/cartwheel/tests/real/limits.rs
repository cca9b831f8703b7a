//! Tests unauthenticated clients on the HTTP port, and clients that exceed the limits.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::cluster::{Node, WAIT_MAX, wait_until};
use crate::http::{connect, get, put, send};

const CONFIG: &str = "connections_max = 200\nheader_bytes_max = 8192\nheader_timeout_ms = 2000\n\
                      body_timeout_ms = 1000\nbody_bytes_max = 1000000\nbodies_bytes_max = 1000000";

fn single_node(dir: &tempfile::TempDir, config: &str) -> Node {
    let mut node = Node::new(dir, "n1");
    node.configure("test", &[("n1", node.peer)]);
    node.configure_also(config, "");
    node.start();
    node
}

/// Returns everything that the node sends until it closes the connection.
fn send_bytes(node: &Node, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(node.http).expect("connected");
    stream.set_read_timeout(Some(WAIT_MAX)).expect("set");
    // The node may close the connection before it has received everything, and may or may not send a reason.
    drop(stream.write_all(bytes));
    let mut response = Vec::new();
    drop(stream.read_to_end(&mut response));
    String::from_utf8_lossy(&response).into_owned()
}

#[test]
#[ignore = "second tier: slow"]
fn thousands_of_half_open_connections_do_not_stop_clients_and_need_little_memory() {
    let dir = tempfile::tempdir().expect("a directory");
    // The timeout is so long that the node must close these connections for another reason.
    let node = single_node(&dir, "connections_max = 200\nheader_timeout_ms = 3600000");
    // These writes let the store allocate its memory before the measurement.
    for number in 0..50 {
        put(node.http, &format!("/buckets/a/keys/{number}"), None, "milk").expect("answered");
    }
    let before = node.memory();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let flood = scope.spawn(|| {
            let mut connections = Vec::new();
            for number in 0..4_000 {
                // Half of the connections start a request that never ends. The node closes some of them along
                // the way.
                if let Ok(mut stream) = TcpStream::connect(node.http) {
                    if number % 2 == 0 {
                        drop(stream.write_all(b"GET /ping HTTP/1.1\r\nX-Slow: "));
                    }
                    connections.push(stream);
                }
            }
            done.store(true, Ordering::Relaxed);
            connections
        });
        let mut served = 0;
        while !done.load(Ordering::Relaxed) {
            // Under this load, a connection may be closed before its request is read, so the client retries.
            let path = format!("/buckets/b/keys/{served}");
            wait_until("a write goes through", || {
                put(node.http, &path, None, "milk").is_ok_and(|response| response.status == 204)
            });
            served += 1;
        }
        let connections = flood.join().expect("no panic");
        assert_eq!(connections.len(), 4_000);
        assert!(served > 0);
        wait_until("a client is served while all are held", || {
            get(node.http, "/ping").is_ok_and(|response| response.status == 200)
        });
    });
    assert!(
        node.memory() < before + (100 << 20),
        "{} bytes, {before} before",
        node.memory()
    );
    let refused = node.status()["strangers"]["clients_refused"]
        .as_u64()
        .expect("a number");
    assert!(refused >= 3_700, "only {refused} were evicted");
    node.wait_until_logged("closed to make room for others");
    let lines = node
        .log()
        .lines()
        .filter(|line| line.contains("closed to make room for others"))
        .count();
    assert!(
        (1..=500).contains(&lines),
        "{lines} log lines for {refused} evicted connections"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn slow_oversized_and_invalid_requests_are_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = single_node(&dir, CONFIG);
    let put = "PUT /buckets/b/keys/k HTTP/1.1\r\nHost: n1\r\nContent-Type: text/plain\r\n";

    assert_eq!(
        send_bytes(&node, b"GET /ping HTTP/1.1\r\nX-Slow: "),
        "",
        "a head that never ends"
    );
    node.wait_until_logged("no complete request arrived in time");
    let slow = send_bytes(&node, format!("{put}Content-Length: 10\r\n\r\nmilk").as_bytes());
    assert!(slow.starts_with("HTTP/1.1 408"), "a body that never ends: {slow}");
    let long = send_bytes(
        &node,
        format!("{put}X-Riak-Meta-A: {}\r\n\r\n", "a".repeat(20_000)).as_bytes(),
    );
    assert!(
        long.starts_with("HTTP/1.1 431"),
        "a head that is too long: {long}"
    );
    let large = send_bytes(
        &node,
        format!("{put}Content-Length: 1073741824\r\n\r\n").as_bytes(),
    );
    assert!(
        large.starts_with("HTTP/1.1 413"),
        "a body that is too long: {large}"
    );
    let chunk = format!(
        "{put}Transfer-Encoding: chunked\r\n\r\n200000\r\n{}",
        "a".repeat(0x20_0000)
    );
    let chunked = send_bytes(&node, chunk.as_bytes());
    assert!(
        chunked.is_empty() || chunked.starts_with("HTTP/1.1 413"),
        "a body that is too long, without its length in the head: {chunked}"
    );
    let random: Vec<u8> = (0..200_u32)
        .map(|i| (i.wrapping_mul(2_654_435_761) >> 13) as u8 | 0x80)
        .collect();
    send_bytes(&node, &random);
    node.wait_until_logged("the request is not valid HTTP");
    assert_eq!(get(node.http, "/ping").expect("answered").status, 200);
}

#[test]
fn clients_that_close_their_sending_side_get_their_responses() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = single_node(&dir, "");
    let put = "PUT /buckets/b/keys/k HTTP/1.1\r\nHost: n1\r\nContent-Type: text/plain\r\nContent-Length: \
         4\r\n\r\nmilk";
    for (request, status) in [
        (put, 204),
        ("GET /buckets/b/keys/k HTTP/1.1\r\nHost: n1\r\n\r\n", 200),
    ] {
        let mut stream = connect(node.http).expect("connected");
        stream.write_all(request.as_bytes()).expect("sent");
        stream.shutdown(Shutdown::Write).expect("closed");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("read");
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}")),
            "{response:?}"
        );
    }
}

#[test]
fn all_bodies_share_a_limit() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = single_node(
        &dir,
        &CONFIG.replace("body_timeout_ms = 1000", "body_timeout_ms = 60000"),
    );
    // An incomplete body uses nearly the whole limit. The node rejects that body if another request is using
    // the limit at the same time, so the loop retries.
    let head = "PUT /buckets/b/keys/k HTTP/1.1\r\nHost: n1\r\nContent-Type: text/plain\r\nContent-Length: \
         1000000\r\n\r\n";
    let mut slow = Vec::new();
    let body = "b".repeat(200_000);
    wait_until("there is no room for another", || {
        let mut one = TcpStream::connect(node.http).expect("connected");
        drop(
            one.write_all(head.as_bytes())
                .and_then(|()| one.write_all(&[b'a'; 999_990])),
        );
        slow.push(one);
        put(node.http, "/buckets/b/keys/l", None, &body).is_ok_and(|response| {
            response.status == 503 && response.body.contains("bodies_bytes_max is 1000000 bytes")
        })
    });
    let small = put(node.http, "/buckets/b/keys/m", None, "milk");
    assert_eq!(small.expect("answered").status, 204);
    drop(slow);
    wait_until("there is room again", || {
        put(node.http, "/buckets/b/keys/l", None, &body).is_ok_and(|response| response.status == 204)
    });
}

/// A value takes two bytes in JSON, but tens of bytes in memory when it is decoded.
#[test]
fn the_memory_for_values_in_a_json_body_is_reserved_before_they_are_decoded() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = single_node(&dir, CONFIG);
    let set = |values: usize| {
        let body = format!("{{\"props\":{{\"mine\":[0{}]}}}}", ",0".repeat(values));
        let json = [("Content-Type", "application/json")];
        send(node.http, "PUT", "/buckets/b/props", &json, &body).expect("answered")
    };
    assert_eq!(set(100).status, 204);
    let refused = set(100_000);
    assert_eq!(refused.status, 413, "no retry can help: {refused:?}");
    assert!(
        refused.body.contains("bodies_bytes_max is 1000000 bytes"),
        "{refused:?}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_client_that_does_not_read_its_response_is_disconnected() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = single_node(&dir, "body_timeout_ms = 1000");
    // Both kinds of responses are far larger than the buffers of the sockets: many responses with one value
    // each, and one response with many long keys.
    let written = put(node.http, "/buckets/b/keys/k", None, &"v".repeat(900_000)).expect("answered");
    assert_eq!(written.status, 204);
    for number in 0..600 {
        let key = format!("{number:05}{}", "k".repeat(29_995));
        let written = put(node.http, &format!("/buckets/many/keys/{key}"), None, "milk").expect("answered");
        assert_eq!(written.status, 204);
    }
    let refused = || {
        node.status()["strangers"]["clients_refused"]
            .as_u64()
            .expect("a number")
    };
    let before = refused();
    let mut unread = TcpStream::connect(node.http).expect("connected");
    // The node handles the next pipelined request only after it has sent the previous response.
    let requests = "GET /buckets/b/keys/k HTTP/1.1\r\nHost: n1\r\n\r\n".repeat(40);
    unread.write_all(requests.as_bytes()).expect("sent");
    wait_until(
        "the client that reads none of its responses is disconnected",
        || refused() == before + 1,
    );
    let mut unread = TcpStream::connect(node.http).expect("connected");
    let list = "GET /buckets/many/keys?keys=stream HTTP/1.1\r\nHost: n1\r\n\r\n";
    unread.write_all(list.as_bytes()).expect("sent");
    wait_until(
        "the client that reads nothing of its stream is disconnected",
        || refused() == before + 2,
    );
    let reason = "has not read its response for 1000 ms";
    node.wait_until_logged(reason);
}
