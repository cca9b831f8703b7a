//! Tests of how connections end.

use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Policy, Siblings, Version, VersionVector};
use cartwheel_core::{Answer, ClientError};
use cartwheel_riak::content::{Content, Pair};
use cartwheel_riak::serve::Reply;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::clients::pace::STEP_BYTES;
use crate::security::in_process::{Node, connection};
use crate::telemetry::Operation;
use cartwheel_runtime::connection_limiter::ConnectionLimiter;

#[tokio::test]
async fn a_client_gets_the_response_even_if_it_first_sends_all_of_a_refused_body() {
    let node = Node::new();
    let body = "x".repeat(5 * node.api.bodies.body_bytes_max);
    for (line, status) in [
        ("PUT /buckets/b/keys/k", 413),
        ("PUT /ping", 405),
        ("PUT /no/such/page", 404),
    ] {
        let response = node.http_with(&format!("{line} HTTP/1.1"), &body).await;
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}")),
            "{line}: {response}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_may_take_long_but_not_trickle() {
    // The first body is only rejected once it has been read in full, for not being JSON.
    for (bytes, status) in [(STEP_BYTES / 4, 400), (STEP_BYTES, 413), (1, 408)] {
        let node = Node::new();
        let (_stop, client) = connection(&node.api, ConnectionLimiter::new(1, 1).acquire().await);
        let (mut stream, node_stream) = tokio::io::duplex(1 << 20);
        cartwheel_runtime::tasks::spawn_for_test(serve_connection(Box::new(node_stream), client));
        let head = "PUT /buckets/b/props HTTP/1.1\r\nhost: n1\r\nconnection: close\r\ncontent-type: \
             application/json";
        let head = format!("{head}\r\ncontent-length: {}\r\n\r\n", 30 * bytes);
        stream.write_all(head.as_bytes()).await.expect("the node reads");
        for _ in 0..30 {
            stream
                .write_all(&vec![b'x'; bytes])
                .await
                .expect("the node reads");
            tokio::time::sleep(node.api.bodies.timeout / 20).await;
        }
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
    }
}

/// A client may reuse its connection after a rejected request, unless the response has `Connection: close`.
#[tokio::test]
async fn the_next_request_succeeds_after_a_refused_one_with_a_body() {
    let node = Node::new();
    for (bytes, closes) in [(5, false), (50_000, false), (500_000, true)] {
        let (_stop, client) = connection(&node.api, ConnectionLimiter::new(1, 1).acquire().await);
        let (mut stream, node_stream) = tokio::io::duplex(1 << 20);
        cartwheel_runtime::tasks::spawn_for_test(serve_connection(Box::new(node_stream), client));
        let head =
            format!("POST /cartwheel/cluster/stage HTTP/1.1\r\nhost: n1\r\ncontent-length: {bytes}\r\n\r\n");
        stream
            .write_all(head.as_bytes())
            .await
            .expect("the write succeeds");
        // The node rejects the content type before the body arrives.
        tokio::time::sleep(Duration::from_millis(20)).await;
        stream
            .write_all(&vec![b'x'; bytes])
            .await
            .expect("the write succeeds");
        stream
            .write_all(b"GET /ping HTTP/1.1\r\nhost: n1\r\nconnection: close\r\n\r\n")
            .await
            .expect("the write succeeds");
        let mut responses = String::new();
        stream.read_to_string(&mut responses).await.expect("responses");
        let (refusal, rest) = responses.split_once("\r\n\r\n").expect("a response");
        assert!(refusal.starts_with("HTTP/1.1 400"), "{refusal}");
        assert_eq!(
            refusal.contains("Connection: close"),
            closes,
            "{bytes} bytes: {refusal}"
        );
        assert_eq!(rest.contains("HTTP/1.1 200"), !closes, "{bytes} bytes: {rest}");
    }
}

#[tokio::test]
async fn the_connection_stays_open_after_a_body_that_the_client_announced() {
    let node = Node::new();
    let (_stop, client) = connection(&node.api, ConnectionLimiter::new(1, 1).acquire().await);
    let (mut stream, node_stream) = tokio::io::duplex(1 << 20);
    cartwheel_runtime::tasks::spawn_for_test(serve_connection(Box::new(node_stream), client));
    let request = "POST /cartwheel/cluster/stage HTTP/1.1\r\nhost: n1\r\nexpect: 100-continue\r\n\
                   content-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n\
                   GET /ping HTTP/1.1\r\nhost: n1\r\nconnection: close\r\n\r\n";
    stream
        .write_all(request.as_bytes())
        .await
        .expect("the write succeeds");
    let mut responses = String::new();
    stream.read_to_string(&mut responses).await.expect("responses");
    assert!(
        responses.contains("HTTP/1.1 400") && responses.contains("HTTP/1.1 200"),
        "{responses}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_slowly_does_not_keep_an_evicted_connection() {
    let mut node = Node::new();
    let limiter = ConnectionLimiter::new(1, 1);
    let (_stop, client) = connection(&node.api, limiter.acquire().await);
    let (mut stream, node_stream) = tokio::io::duplex(100);
    cartwheel_runtime::tasks::spawn_for_test(serve_connection(Box::new(node_stream), client));
    stream
        .write_all(b"GET /buckets/b/keys/k HTTP/1.1\r\nhost: n1\r\n\r\n")
        .await
        .expect("the write succeeds");
    let call = node.client_calls.recv().await.expect("a request");
    call.answer
        .send(Err(ClientError::Timeout { needed: 2, got: 1 }.into()))
        .expect("the node waits");
    let reader = cartwheel_runtime::tasks::spawn_for_test(async move {
        while stream.read_u8().await.is_ok() {
            tokio::time::sleep(node.api.bodies.timeout / 2).await;
        }
    });
    timeout(2 * LAST_RESPONSE_TIMEOUT, limiter.acquire())
        .await
        .expect("another client gets the connection");
    reader.abort();
}

/// Riak's PHP and Erlang clients match header names case-sensitively.
#[tokio::test]
async fn header_names_are_capitalized_as_in_riak() {
    let mut node = Node::new();
    let (_stop, client) = connection(&node.api, ConnectionLimiter::new(1, 1).acquire().await);
    let (mut stream, node_stream) = tokio::io::duplex(1 << 20);
    cartwheel_runtime::tasks::spawn_for_test(serve_connection(Box::new(node_stream), client));
    let request = b"GET /buckets/b/keys/k HTTP/1.1\r\nhost: n1\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await.expect("the write succeeds");
    let call = node.client_calls.recv().await.expect("a request");
    let content = Content {
        usermeta: vec![Pair::new(b"color", b"blue"), Pair::new(b"color", b"red")],
        indexes: vec![Pair::new(b"age_int", b"5")],
        ..Content::default()
    };
    let actor = Actor {
        node: NodeId(1),
        store: StoreId(1),
        boot: 1,
        sequence: 1,
    };
    let version = Version {
        dot: Dot { actor, counter: 1 },
        past: VersionVector::EMPTY,
        request: RequestId(1),
        written_at: WallTime(1),
        value: content.to_value(),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    let siblings = Siblings::from_versions(vec![version]);
    let answer = Answer::new(&siblings, Policy::KeepSiblings, None, Vec::new());
    call.answer
        .send(Ok(Reply { answer, homes: 2 }))
        .expect("the node waits");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("a response");
    let mut names: Vec<&str> = response
        .lines()
        .filter_map(|line| Some(line.split_once(": ")?.0))
        .collect();
    names.sort_unstable();
    assert_eq!(
        names,
        [
            "Connection",
            "Content-Length",
            "Content-Type",
            "Date",
            "ETag",
            "Last-Modified",
            "Link",
            "Vary",
            "X-Cartwheel-Homes",
            "X-Riak-Meta-color",
            "X-Riak-Meta-color",
            "X-Riak-Vclock",
            "x-cartwheel-altered",
            "x-riak-index-age_int",
        ]
    );
}

/// `body_bytes_max` does not apply to admin requests.
#[tokio::test]
async fn the_error_for_an_oversized_admin_request_mentions_no_setting() {
    let response = Node::new()
        .http_with("POST /cartwheel/types/create HTTP/1.1", &" ".repeat(100_000))
        .await;
    assert!(
        response.contains("\"body too large: the limit is 65536 bytes\""),
        "{response}"
    );
}

/// In an outage, clients often time out before the node does.
#[tokio::test]
async fn a_request_whose_client_disconnects_is_counted_as_failed() {
    let mut node = Node::new();
    let (_stop, client) = connection(&node.api, ConnectionLimiter::new(1, 1).acquire().await);
    let (mut stream, node_stream) = tokio::io::duplex(1 << 20);
    let server = cartwheel_runtime::tasks::spawn_for_test(serve_connection(Box::new(node_stream), client));
    stream
        .write_all(b"GET /buckets/b/keys/k HTTP/1.1\r\nhost: n1\r\n\r\n")
        .await
        .expect("the write succeeds");
    let _call = node.client_calls.recv().await.expect("a request");
    drop(stream);
    server.await.expect("no panic");
    assert_eq!(node.api.metrics.requests_with(Operation::Get, "client_gone"), 1);
}
