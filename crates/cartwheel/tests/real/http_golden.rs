//! Sends recorded HTTP requests to a node, and compares its responses with those of a real Riak node.

use std::net::SocketAddr;

use ::http::request::Parts;
use cartwheel_riak::http::Response;
use cartwheel_testkit::riak::http::exchange::{self, Exchange, ReplacedValues};
use cartwheel_testkit::riak::http::recordings::{self, Recording};

use crate::cluster::wait_until_ok;
use crate::http::send;
use crate::recorded;

/// Header fields that depend on the connection or the cluster, or that only Cartwheel sends.
const IGNORED_HEADERS: [&str; 4] = ["connection", "date", "x-cartwheel-homes", "x-cartwheel-warning"];
/// Request line fragments that identify listings.
const LISTINGS: [&str; 3] = ["/index/", "keys=", "buckets="];

/// Sends a request, and strips the ignored header fields from the response.
fn send_request(to: SocketAddr, request: &Parts, body: &str) -> Response {
    let headers = request.headers.iter();
    let headers: Vec<(&str, &str)> = headers
        .map(|(name, value)| (name.as_str(), value.to_str().expect("text")))
        .collect();
    let path = request.uri.to_string();
    let received = send(to, request.method.as_str(), &path, &headers, body).expect("answered");
    let mut response = received.to_http();
    IGNORED_HEADERS
        .iter()
        .for_each(|name| _ = response.headers_mut().remove(*name));
    response
}

fn replay(recording: &Recording) {
    let exchanges = Exchange::parse_all(recording.text);
    assert!(exchanges.len() > 5, "the file was read");
    let cluster = recorded::cluster(|_| String::new());
    let to = cluster.http(0);
    let mut names = ReplacedValues::default();
    for (path, headers, body) in recording.before {
        assert_eq!(
            send_request(to, &exchange::request("PUT", path, headers), body).status(),
            204,
            "{path}"
        );
    }
    for exchange in &exchanges {
        let request = exchange.request(&names);
        let body = exchange.body(&names);
        let mut compare = || exchange.compare(&send_request(to, &request, &body), &mut names);
        if LISTINGS.iter().any(|part| exchange.line().contains(part)) {
            // A listing reads from only one home. This home may receive the last write a moment after the
            // client got its response.
            wait_until_ok(exchange.line(), compare);
        } else {
            compare().unwrap_or_else(|why| panic!("{}\n{why}", exchange.line()));
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn keys_are_read_written_and_deleted_as_in_riak() {
    replay(&recordings::OBJECTS);
}

#[test]
fn siblings_have_the_same_format_as_in_riak() {
    replay(&recordings::SIBLINGS);
}

#[test]
#[ignore = "second tier: slow"]
fn keys_are_listed_and_indexes_are_queried_as_in_riak() {
    replay(&recordings::LISTINGS);
}

#[test]
fn data_types_are_updated_and_returned_as_in_riak() {
    replay(&recordings::DATA_TYPES);
}

#[test]
#[ignore = "second tier: slow"]
fn properties_are_set_returned_and_reset_as_in_riak() {
    replay(&recordings::PROPS);
}

#[test]
fn ignored_differences_are_documented() {
    let documented = include_str!("../../../../docs/use/riak-api.md");
    let (_, documented) = documented
        .split_once("## What differs over HTTP")
        .expect("a heading");
    for row in [
        "`dw` of a bucket",
        "`claimant` of a bucket type",
        "a failed listing",
    ] {
        assert!(documented.contains(&format!("\n| {row} |")), "{row}");
    }
}
