//! Tests unauthenticated clients on the protocol buffers port, and clients that exceed the limits.

use std::io::Write;
use std::net::TcpStream;

use bytes::BytesMut;
use cartwheel_riak::pb::frame;
use cartwheel_riak::pb::message::{RpbLink, RpbPutResp};

use crate::cluster::wait_until;
use crate::http;
use crate::pb::{Client, error_of, get, put, single_node};

const CONFIG: &str = "connections_max = 200\nheader_bytes_max = 8192\nbody_timeout_ms = 1000\n\
                      body_bytes_max = 1000000\nbodies_bytes_max = 1500000";

#[test]
fn oversized_slow_and_invalid_messages_end_the_connection_and_others_are_served() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = single_node(&dir, CONFIG);
    let before = node.memory();
    let mut oversized = Client::connect(pb);
    oversized
        .stream
        .write_all(&(1_u32 << 30).to_be_bytes())
        .expect("sent");
    let why = error_of(&oversized.receive().expect("an answer").expect("a reason")).expect("an error");
    assert_eq!(
        why,
        "Error processing incoming message: a message of 1073741824 bytes; at most 1008192 are allowed"
    );
    assert!(oversized.has_hung_up());
    assert!(
        node.memory() < before + (64 << 20),
        "no memory is allocated for the announced length"
    );

    let mut nothing = Client::connect(pb);
    nothing.stream.write_all(&[0; 4]).expect("sent");
    assert!(nothing.has_hung_up(), "a frame without a code");

    // This message begins, but never ends.
    let mut slow = Client::connect(pb);
    slow.stream.write_all(&[0, 0, 0, 10, 9]).expect("sent");
    assert!(slow.has_hung_up());

    let mut client = Client::connect(pb);
    let value = "v".repeat(1_000_001);
    let refused = client.ask::<RpbPutResp>(&put("b", "k", &value));
    assert_eq!(
        refused,
        Err("value too large: body_bytes_max is 1000000 bytes".to_owned())
    );
    client.put("b", "k", &value[1..]);
    assert_eq!(
        client.get("b", "k").content[0].value.len(),
        1_000_000,
        "a value as large as allowed"
    );
}

#[test]
fn an_incomplete_message_holds_its_memory_until_its_connection_ends() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_node, pb) = single_node(&dir, "body_bytes_max = 1000000\nbodies_bytes_max = 1500000");
    let value = "v".repeat(1_000_000);
    let mut many = Client::connect(pb);
    let mut bytes = BytesMut::new();
    frame::put(&mut bytes, &put("b", "k", &value));
    let mut held = Client::connect(pb);
    held.stream.write_all(&bytes[..900_000]).expect("sent");
    wait_until("there is no room for another", || {
        drop(many.stream.write_all(&bytes));
        let frame = many.receive().ok().flatten();
        let full = frame
            .as_ref()
            .and_then(error_of)
            .is_some_and(|why| why.contains("bodies_bytes_max is 1500000"));
        if !full {
            many = Client::connect(pb);
            held = Client::connect(pb);
            drop(held.stream.write_all(&bytes[..900_000]));
        }
        full
    });
    drop(held);
    wait_until("there is room again", || {
        Client::connect(pb)
            .ask::<RpbPutResp>(&put("b", "k", &value))
            .is_ok()
    });
}

/// A link takes two bytes in a message, but about a hundred bytes in memory when it is decoded.
#[test]
fn the_memory_for_lists_in_a_message_is_reserved_before_they_are_decoded() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = single_node(&dir, CONFIG);
    let with_links = |links| {
        let mut put = put("b", "k", "milk");
        put.content.links = vec![RpbLink::default(); links];
        put
    };
    let mut client = Client::connect(pb);
    client.ask::<RpbPutResp>(&with_links(1_000)).expect("written");
    let before = node.memory();
    let refused = client
        .ask::<RpbPutResp>(&with_links(400_000))
        .expect_err("the message has too many links");
    assert!(
        refused.contains("bodies_bytes_max is 1500000") && !refused.contains("try again"),
        "{refused}"
    );
    assert!(
        node.memory() < before + (16 << 20),
        "{} bytes, {before} before",
        node.memory()
    );
    Client::connect(pb)
        .ask::<RpbPutResp>(&with_links(1_000))
        .expect("others are served");
}

#[test]
fn thousands_of_half_open_connections_do_not_stop_clients() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = single_node(&dir, "connections_max = 200");
    Client::connect(pb).put("b", "k", "milk");
    let before = node.memory();
    let mut connections = Vec::new();
    for number in 0..2_000 {
        let mut stream = TcpStream::connect(pb).expect("connected");
        // Half of the connections start a message that never ends. The node closes some of them along the
        // way.
        if number % 2 == 0 {
            drop(stream.write_all(&[0, 0, 1, 0, 9]));
        }
        connections.push(stream);
        if number % 100 == 0 {
            wait_until("a client is served", || {
                let mut client = Client::connect(pb);
                client.send(&get("b", "k")).is_ok()
                    && matches!(client.receive(), Ok(Some(frame)) if error_of(&frame).is_none())
            });
        }
    }
    wait_until("HTTP, which shares the connection limit, is served too", || {
        http::get(node.http, "/ping").is_ok()
    });
    assert!(
        node.memory() < before + (100 << 20),
        "{} bytes, {before} before",
        node.memory()
    );
    let refused = node.status()["strangers"]["clients_refused"]
        .as_u64()
        .expect("a number");
    assert!(refused >= 1_700, "{refused} connections were evicted");
}

#[test]
fn a_client_that_does_not_read_is_disconnected() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = single_node(&dir, "body_timeout_ms = 1000");
    let mut unread = Client::connect(pb);
    unread.put("b", "k", &"v".repeat(1_000_000));
    let connections = || {
        let stats = http::get(node.http, "/stats").expect("answered").body;
        serde_json::from_str::<serde_json::Value>(&stats).expect("JSON")["pbc_active"].clone()
    };
    assert_eq!(connections(), 1);
    // This is far more data than the sockets on both sides can buffer.
    for _ in 0..100 {
        drop(unread.send(&get("b", "k")));
    }
    wait_until("the client is disconnected", || connections() == 0);
    assert_eq!(
        Client::connect(pb).get("b", "k").content[0].value.len(),
        1_000_000
    );
}
