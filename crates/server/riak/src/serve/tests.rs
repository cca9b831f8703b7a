//! Tests which steps the requests of both APIs take.

use std::cell::RefCell;
use std::task::{self, Poll, Waker};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Version, VersionVector};
use cartwheel_wire::encode_context;

use super::*;
use crate::content::Content;
use crate::http::{Call, Refusal, Response};
use crate::pb::message::{RpbDelReq, RpbGetReq, RpbGetResp, RpbPutReq};

const ID: RequestId = RequestId(7);
const NAMED: (&str, &str) = ("x-cartwheel-request-id", "00000000000000000000000000000007");
const THIRD: (&str, &str) = ("x-cartwheel-attempt", "2");

/// A node that answers every step with `held`, as if from a single home.
struct FixedNode {
    held: Siblings,
    steps: RefCell<Vec<Step>>,
}

impl Node for FixedNode {
    async fn change_props(&self, _: &Owner, _: AdminOp) -> Result<(), ChangeError> {
        unreachable!("these tests change no properties")
    }

    fn defaults(&self) -> &Defaults {
        const { &Defaults::new(3) }
    }

    fn value_bytes_max(&self) -> usize {
        100
    }

    fn new_request_id(&self) -> RequestId {
        ID
    }

    async fn execute(&self, step: Step) -> Result<Reply, super::Failure> {
        self.steps.borrow_mut().push(step);
        Ok(Reply {
            answer: Answer::new(&self.held, Policy::KeepSiblings, None, vec![NodeId(1)]),
            homes: 1,
        })
    }

    async fn props(&self, _: &Owner) -> Result<Option<OwnerProps>, Unavailable> {
        Ok(None)
    }
}

fn finish<T>(steps: impl Future<Output = T>) -> T {
    let Poll::Ready(result) = std::pin::pin!(steps).poll(&mut task::Context::from_waker(Waker::noop()))
    else {
        panic!("the node answers immediately")
    };
    result
}

impl FixedNode {
    fn with_values(count: u64) -> Self {
        let version = |counter: u64| Version {
            dot: Dot {
                actor: Actor {
                    node: NodeId(1),
                    store: StoreId(1),
                    boot: 1,
                    sequence: 1,
                },
                counter,
            },
            past: VersionVector::EMPTY,
            request: RequestId(counter.into()),
            written_at: WallTime(1),
            value: Content::default().to_value(),
            expiry: Expiry::NEVER,
            removed: Default::default(),
        };
        Self {
            held: Siblings::from_versions((1..=count).map(version).collect()),
            steps: RefCell::default(),
        }
    }

    fn http(&self, method: &str, query: &str, headers: &[(&str, &str)]) -> Result<Response, Refusal> {
        let head = ::http::Request::builder()
            .method(method)
            .uri(format!("/buckets/b/keys/k{query}"));
        let head = headers
            .iter()
            .fold(head, |head, (name, value)| head.header(*name, *value));
        let (head, ()) = head
            .header("content-type", "text/plain")
            .body(())
            .expect("a request")
            .into_parts();
        Ok(match Call::parse(&head, self.defaults())? {
            Call::Get(get) => finish(http::get(self, ID, &get)),
            Call::Put(put) => finish(http::put(self, ID, &put, Bytes::new())).expect("written"),
            Call::Delete(delete) => finish(http::delete(self, ID, &delete)).expect("deleted"),
            other => panic!("{other:?}"),
        })
    }

    /// Returns the attempt number of the last write, and asserts that no get before it allowed a sloppy read.
    fn attempt(&self) -> u64 {
        let mut steps = self.steps.take();
        let Some(Step {
            op: ClientOp::Put { context, .. },
            ..
        }) = steps.pop()
        else {
            panic!("no write")
        };
        let is_for_write = |step: &Step| matches!(&step.op, ClientOp::Get(options) if options.is_for_write);
        assert!(steps.iter().all(is_for_write), "{steps:?}");
        context.0.attempt_of(ID)
    }
}

#[test]
fn an_attempt_counts_only_with_the_id_and_the_context_of_its_client() {
    let node = FixedNode::with_values(1);
    let context = encode_context(&node.held.context());
    let vclock = ("x-riak-vclock", &*BASE64_STANDARD.encode(&context));
    for (method, headers, attempt) in [
        ("PUT", &[NAMED, THIRD][..], 2),
        ("PUT", &[THIRD], 0),
        ("PUT", &[NAMED, THIRD, vclock, ("if-match", "*")], 2),
        ("DELETE", &[NAMED, THIRD, vclock], 2),
        ("DELETE", &[NAMED, THIRD], 0),
        ("DELETE", &[NAMED, THIRD, ("if-match", "*")], 0),
    ] {
        node.http(method, "", headers).expect("valid");
        assert_eq!(node.attempt(), attempt, "{method} {headers:?}");
    }
    let id = Bytes::copy_from_slice(&ID.0.to_be_bytes());
    for (request_id, vclock, attempts) in [
        (Some(&id), Some(&context), [2, 2]),
        (Some(&id), None, [2, 0]),
        (None, Some(&context), [0, 0]),
    ] {
        let put = RpbPutReq {
            bucket: "b".into(),
            request_id: request_id.cloned(),
            vclock: vclock.cloned(),
            attempt: Some(2),
            ..RpbPutReq::default()
        };
        finish(pb::put(&node, put.clone())).expect("written");
        assert_eq!(node.attempt(), attempts[0]);
        let RpbPutReq {
            bucket,
            request_id,
            vclock,
            attempt,
            ..
        } = put;
        let delete = RpbDelReq {
            bucket,
            key: "k".into(),
            request_id,
            vclock,
            attempt,
            ..RpbDelReq::default()
        };
        finish(pb::delete(&node, &delete)).expect("deleted");
        assert_eq!(node.attempt(), attempts[1]);
    }
}

#[test]
fn a_bad_attempt_or_fill_is_refused() {
    let node = FixedNode::with_values(1);
    assert!(matches!(
        node.http("PUT", "", &[NAMED, (THIRD.0, "-1")]),
        Err(Refusal::Parameter { .. })
    ));
    assert!(matches!(
        node.http("GET", "?fill=no", &[]),
        Err(Refusal::Parameter { .. })
    ));
}

#[test]
fn each_result_of_a_get_reports_how_many_homes_answered() {
    for (values, headers, status) in [
        (0, &[][..], 404),
        (1, &[], 200),
        (2, &[], 300),
        (1, &[("if-none-match", "*")], 304),
    ] {
        let response = FixedNode::with_values(values)
            .http("GET", "", headers)
            .expect("valid");
        assert_eq!(response.status(), status);
        assert_eq!(response.headers()["x-cartwheel-homes"], "1");
    }
}

#[test]
fn not_found_is_an_empty_message_unless_the_client_asks_for_the_homes() {
    let get = |return_homes| {
        let request = RpbGetReq {
            bucket: "b".into(),
            key: "k".into(),
            return_homes,
            ..RpbGetReq::default()
        };
        finish(pb::get(&FixedNode::with_values(0), &request)).expect("read")
    };
    assert_eq!(get(None), RpbGetResp::default());
    assert_eq!(get(Some(true)).homes, Some(1));
}

#[test]
fn a_timeout_is_marked_only_if_nothing_was_applied() {
    for is_not_applied in [false, true] {
        let failure = super::Failure {
            error: ClientError::Timeout { needed: 2, got: 1 },
            is_not_applied,
        };
        let message = crate::pb::Refusal::from(failure).message_with_code(false);
        assert_eq!(message.not_applied, is_not_applied.then_some(true));
    }
}

#[test]
fn a_part_of_a_value_is_not_written() {
    let node = FixedNode::with_values(1);
    let result = node.http("PUT", "", &[("content-range", "bytes 0-1/9")]);
    assert!(matches!(result, Err(Refusal::PartialWrite)));
    assert_eq!(crate::http::refused(&Refusal::PartialWrite).status(), 400);
}
