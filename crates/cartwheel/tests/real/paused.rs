//! Tests how a node handles the requests that are queued in its sockets after a pause.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::{RpbDelReq, RpbPutResp};
use rustix::process::Signal;

use crate::cluster::{Node, free_address, wait_until};
use crate::http::{self, connect};
use crate::https::{self, Authority, client_tls_config};
use crate::pb;

fn send(stream: &mut impl Write, method: &str, key: &str) {
    let headers = "host: 127.0.0.1\r\ncontent-type: text/plain\r\ncontent-length: 0";
    let request = format!("{method} /buckets/b/keys/{key} HTTP/1.1\r\n{headers}\r\n\r\n");
    stream
        .write_all(request.as_bytes())
        .and_then(|()| stream.flush())
        .expect("sent");
}

fn head_of_response(stream: impl Read) -> String {
    BufReader::new(stream)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect()
}

/// Half-closes the stream. The node sees a close, but the test can still read the response.
fn hang_up(stream: &TcpStream) {
    stream.shutdown(Shutdown::Write).expect("connected");
}

#[test]
#[ignore = "second tier: slow"]
fn after_a_pause_only_writes_whose_clients_still_wait_are_applied() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    let authority = Authority::new(&dir.path().join("ca"));
    authority.certify("n1", node.dir());
    let [pb, https] = [free_address(), free_address()];
    node.configure("test", &[("n1", node.peer)]);
    node.configure_also(
        &format!("pb = \"{pb}\"\nhttps = \"{https}\""),
        &client_tls_config(&authority, &node),
    );
    node.start();
    let open = |to| connect(to).expect("connected");
    let mut old_http = open(node.http);
    send(&mut old_http, "PUT", "kept");
    assert!(head_of_response(&old_http).contains(" 204 "));
    let mut tls = https::Client::new(&authority, None).connect_over(open(https), https.ip());
    send(&mut tls, "PUT", "other");
    assert!(head_of_response(&mut tls).contains(" 204 "));
    let over = |stream: &TcpStream| pb::Client::over(stream.try_clone().expect("a socket"));
    let old_pb = open(pb);
    assert_eq!(over(&old_pb).ask_bare(code::PING_REQ), Ok(code::PING_RESP));

    node.signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(1));
    let mut new_http = open(node.http);
    let new_pb = open(pb);
    let mut patient = open(node.http);
    for stream in [&mut old_http, &mut new_http] {
        send(stream, "DELETE", "kept");
        send(stream, "PUT", "abandoned");
        hang_up(stream);
    }
    send(&mut tls, "PUT", "abandoned");
    tls.conn.send_close_notify();
    tls.flush().expect("sent");
    hang_up(&tls.sock);
    for stream in [&old_pb, &new_pb] {
        over(stream).send(&pb::put("b", "abandoned", "")).expect("sent");
        over(stream)
            .send(&RpbDelReq {
                bucket: "b".into(),
                key: "kept".into(),
                ..RpbDelReq::default()
            })
            .expect("sent");
        hang_up(stream);
    }
    send(&mut patient, "PUT", "awaited");
    node.signal(Signal::CONT);

    for head in [
        head_of_response(&old_http),
        head_of_response(&new_http),
        head_of_response(tls),
    ] {
        assert!(
            head.contains(" 503 ") && head.contains("nothing was done"),
            "{head}"
        );
    }
    for mut client in [over(&old_pb), over(&new_pb)] {
        for _ in 0..2 {
            assert_eq!(client.expect::<RpbPutResp>(), Err("overload".to_owned()));
        }
    }
    assert!(head_of_response(patient).contains(" 204 "));
    wait_until_half_closed_writes_succeed(&node);
    let status = |key| {
        http::get(node.http, &format!("/buckets/b/keys/{key}"))
            .expect("answered")
            .status
    };
    assert_eq!(["kept", "abandoned", "awaited"].map(status), [200, 404, 200]);
}

fn wait_until_half_closed_writes_succeed(node: &Node) {
    wait_until("a client that closes its sending side can write again", || {
        let mut stream = connect(node.http).expect("connected");
        send(&mut stream, "PUT", "half-closed");
        hang_up(&stream);
        head_of_response(stream).contains(" 204 ")
    });
}
