//! Sends recorded protocol-buffers requests to a node, and compares its responses with those of a real Riak
//! node.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::Frame;
use cartwheel_riak::pb::message::{RpbListBucketsReq, RpbListBucketsResp};
use cartwheel_testkit::riak::pb::RECORDING;
use cartwheel_testkit::riak::pb::compare::ReplacedValues;
use cartwheel_testkit::riak::pb::exchange::{self, Exchange, ResponsePart};
use prost::Message;

use crate::cluster::{Cluster, free_address, wait_until_ok};
use crate::http::put;
use crate::pb::{Client, error_of};
use crate::recorded;

/// Exchanges whose response differs from Riak's. Each entry has the name of the exchange, its table row in
/// `docs/use/riak-api.md`, and Cartwheel's response: a message code or an error.
const KNOWN_DIFFERENCES: [(&str, &str, Result<u8, &str>); 7] = [
    (
        "get missing required key",
        "a get whose key is missing (not empty)",
        Err("Key cannot be zero-length"),
    ),
    (
        "set props r=9",
        "set bucket with `r` or `w` above `n_val`",
        Err("Invalid bucket properties: [{r,\"r = 9: must be in 1..=3 (n_val), or one, quorum or all\"}]"),
    ),
    (
        "dt gset rb",
        "`return_body` of a change of a gset",
        Ok(code::DT_UPDATE_RESP),
    ),
    (
        "preflist bad type",
        "preflist of an unknown bucket type",
        Ok(code::GET_BUCKET_KEY_PREFLIST_RESP),
    ),
    (
        "index bad",
        "an index query with a name of no known type",
        Err("Invalid query: {unknown_field_type,<<\"bad\">>}"),
    ),
    (
        "get on crdt key via kv",
        "what a data type looks like to a plain get",
        Ok(code::GET_RESP),
    ),
    (
        "write_once rb",
        "`return_body` in write-once buckets",
        Ok(code::PUT_RESP),
    ),
];
/// The part of a listing that contains only a key that was deleted shortly before, with its row in the
/// documentation.
const DELETED_KEY: (&str, &[u8], &str) = ("list keys", b"\x0a\x01k", "a deleted key in listings");
/// The documented differences that are ignored in all comparisons.
const IGNORED_DIFFERENCES: [&str; 4] = [
    "vclocks",
    "listings and index queries",
    "the node's name in server info",
    "partitions in a preflist",
];
/// The body of the last message in a stream.
const END: &[u8] = b"\x10\x01";

/// Buckets that existed in the bucket type `plain` of the recorded node.
const BUCKETS: [&str; 2] = ["riak_index_tests", "p1"];

/// Starts a cluster with the data of the recorded node, as far as the responses contain it.
fn start_cluster() -> (Cluster, SocketAddr) {
    let pb = [free_address(), free_address(), free_address()];
    let cluster = recorded::cluster(|index| format!("pb = \"{}\"", pb[index]));
    for bucket in BUCKETS {
        let path = format!("/types/plain/buckets/{bucket}/keys/k");
        assert_eq!(
            put(cluster.http(0), &path, None, "v").expect("answered").status,
            204
        );
    }
    (cluster, pb[0])
}

struct Replay {
    to: SocketAddr,
    client: Client,
    names: ReplacedValues,
}

impl Replay {
    /// The parts of a streamed response are joined, so that they can be decoded as one message.
    fn send_request(&mut self, request: &Frame) -> Frame {
        self.client.send_frame(request).expect("sent");
        let is_streamed = is_streamed(request);
        let mut body = BytesMut::new();
        loop {
            let part = self
                .client
                .receive()
                .expect("an answer")
                .expect("the connection is still open");
            if !is_streamed || part.code == code::ERROR_RESP {
                return part;
            }
            body.extend_from_slice(&part.body);
            if part.body == END {
                return Frame {
                    code: part.code,
                    body: body.freeze(),
                };
            }
        }
    }

    fn compare(
        &mut self,
        Exchange {
            name,
            request,
            answers,
        }: &Exchange,
    ) -> Result<(), String> {
        let request = match name.as_str() {
            "garbage get body" => request,
            _ => &self.names.translate(request),
        };
        let ours = self.send_request(request);
        if let [ResponsePart::Crash] = answers.as_slice() {
            let why = error_of(&ours).expect("an error");
            assert!(
                why.starts_with("Error processing incoming message:"),
                "{name}: {why}"
            );
            assert!(self.client.has_hung_up(), "{name}");
            self.client = Client::connect(self.to);
            return Ok(());
        }
        let Some(theirs) = recorded_response(name, answers) else {
            return compare_truncated(answers, &ours);
        };
        if theirs.code != ours.code {
            return Err(format!(
                "code {}, not {}: {:?}",
                ours.code,
                theirs.code,
                error_of(&ours)
            ));
        }
        match self.names.comparable(ours.code, &theirs.body, &ours.body) {
            (theirs, ours) if theirs == ours => Ok(()),
            (theirs, ours) => Err(format!("theirs: {theirs}\nours:   {ours}")),
        }
    }
}

fn is_streamed(Frame { code, body }: &Frame) -> bool {
    match *code {
        code::LIST_KEYS_REQ => true,
        code::LIST_BUCKETS_REQ => {
            RpbListBucketsReq::decode(body.clone()).expect("a message").stream == Some(true)
        }
        _ => false,
    }
}

/// Joins the parts into one message. Returns `None` if the recording does not contain all of them.
fn recorded_response(name: &str, answers: &[ResponsePart]) -> Option<Frame> {
    let parts: Option<Vec<&Frame>> = answers
        .iter()
        .map(|answer| match answer {
            ResponsePart::Frame(part) => Some(part),
            ResponsePart::Cut(_) => None,
            ResponsePart::Crash | ResponsePart::Closed => panic!("{name} has no answer to compare with"),
        })
        .collect();
    let parts = parts?;
    let is_compared = |part: &&&Frame| (name, &*part.body) != (DELETED_KEY.0, DELETED_KEY.1);
    let body: Bytes = parts
        .iter()
        .filter(is_compared)
        .flat_map(|part| part.body.clone())
        .collect();
    Some(Frame {
        code: parts.last()?.code,
        body,
    })
}

/// Compares a listing of buckets. The recording contains only the codes and the ends of these listings,
/// because the recorded node had many buckets. One of them was created during the recording, and must be
/// listed.
fn compare_truncated(answers: &[ResponsePart], ours: &Frame) -> Result<(), String> {
    assert!(
        matches!(answers, [ResponsePart::Cut(code::LIST_BUCKETS_RESP), ..]),
        "{answers:?}"
    );
    let ends = matches!(answers.last(), Some(ResponsePart::Frame(last)) if last.body == END);
    if ours.code != code::LIST_BUCKETS_RESP {
        return Err(format!("code {}: {:?}", ours.code, error_of(ours)));
    }
    let ours = RpbListBucketsResp::decode(ours.body.clone()).expect("a message");
    let is_same = ours.buckets.contains(&Bytes::from("pb1")) && ours.done == ends.then_some(true);
    is_same.then_some(()).ok_or_else(|| format!("{ours:?}"))
}

#[test]
fn recorded_requests_get_the_same_responses_as_in_riak() {
    let (_cluster, pb) = start_cluster();
    let mut replay = Replay {
        to: pb,
        client: Client::connect(pb),
        names: ReplacedValues::default(),
    };
    let recording = exchange::parse_all(RECORDING);
    let mut compared = 0;
    let mut different = 0;
    for exchange in recording {
        let Exchange {
            name,
            request,
            answers,
        } = &exchange;
        if let Some((.., ours)) = KNOWN_DIFFERENCES.iter().find(|(known, ..)| known == name) {
            let answer = replay.send_request(request);
            let actual = error_of(&answer).map_or(Ok(answer.code), Err);
            assert_eq!(actual.as_ref().map_err(String::as_str).copied(), *ours, "{name}");
            different += 1;
            continue;
        }
        if let [ResponsePart::Closed] = answers.as_slice() {
            // The previous request had caused Riak to close the connection.
            continue;
        }
        match request.code {
            // These requests read from only one home. This home may receive the last write a moment after the
            // client got its response.
            code::LIST_BUCKETS_REQ | code::LIST_KEYS_REQ | code::INDEX_REQ => {
                wait_until_ok(name, || replay.compare(&exchange));
            }
            _ => replay
                .compare(&exchange)
                .unwrap_or_else(|why| panic!("{name}: {why}")),
        }
        compared += 1;
    }
    assert!(compared > 105, "{compared} exchanges");
    assert_eq!(different, KNOWN_DIFFERENCES.len());
}

#[test]
fn differences_from_the_recording_are_documented() {
    let documented = include_str!("../../../../docs/use/riak-api.md");
    let (_, documented) = documented
        .split_once("## What differs in protocol buffers")
        .expect("a heading");
    let (documented, _) = documented.split_once("## HTTP").expect("a heading");
    for row in KNOWN_DIFFERENCES
        .iter()
        .map(|(_, row, _)| *row)
        .chain(IGNORED_DIFFERENCES)
        .chain([DELETED_KEY.2])
    {
        assert!(documented.contains(&format!("\n| {row} |")), "{row}");
    }
}
