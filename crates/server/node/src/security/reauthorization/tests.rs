use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::id::CallId;
use cartwheel_core::listing::Entry;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::{RpbListKeysReq, RpbListKeysResp};
use prost::Message;
use tokio::sync::mpsc;

use super::super::in_process::{Node, Outcome, http, users};
use super::super::policy::{Grantee, Permission, Policy, Scope};
use crate::server::{ListingCall, ListingPart, NodeRequest};

fn part(key: &'static str, is_last: bool) -> ListingPart {
    ListingPart {
        entries: vec![Entry {
            term: Bytes::new(),
            key: key.into(),
        }],
        is_last,
        is_partial: false,
    }
}

fn listing() -> Policy {
    let mut policy = users();
    for permission in [Permission::ListKeys, Permission::ListBuckets, Permission::Index] {
        policy.grant(permission, Scope::Any, Grantee::Role("alice".to_owned()));
    }
    policy
}

/// A description, and the change itself.
type PolicyChange = (&'static str, fn(&mut Policy));

fn changes() -> [PolicyChange; 4] {
    [
        ("the user is deleted", |policy| drop(policy.users.remove("alice"))),
        ("no source lets it in", |policy| policy.sources.clear()),
        ("its grants are revoked", |policy| policy.grants.clear()),
        ("nothing", |_| {}),
    ]
}

/// Serves one listing of two parts, switching to the policy `after` before the second.
async fn list(node: &mut Node, after: &Policy) {
    let mut part_sender: Option<mpsc::Sender<_>> = None;
    loop {
        match node.node_requests.recv().await.expect("the test sends a request") {
            NodeRequest::List(ListingCall::Begin(_, id_sender, parts)) => {
                id_sender.send(CallId(1)).expect("the receiver is still waiting");
                parts
                    .send(Ok(part("first", false)))
                    .await
                    .expect("the receiver is still waiting");
                part_sender = Some(parts);
            }
            NodeRequest::List(ListingCall::Next(_)) => {
                node.set_policy(after);
                let part_sender = part_sender.take().expect("the listing has started");
                part_sender
                    .send(Ok(part("second", true)))
                    .await
                    .expect("the receiver is still waiting");
                return;
            }
            // The listing was cut off.
            NodeRequest::List(ListingCall::Cancel(_)) => {}
            _ => panic!("unexpected request to the node"),
        }
    }
}

#[tokio::test]
async fn a_listing_is_cut_off_when_its_user_loses_the_permission() {
    let mut node = Node::new();
    for (what, change) in changes() {
        let mut after = listing();
        change(&mut after);
        let is_cut_off = after != listing();
        for path in [
            "/buckets/carts/keys?keys=stream",
            "/buckets/carts/keys?keys=true",
            "/types/maps/buckets?buckets=stream",
            "/buckets/carts/index/$key/a/z?stream=true",
            "/buckets/carts/index/$key/a/z",
        ] {
            node.set_policy(&listing());
            let api = Arc::clone(&node.api);
            let response = cartwheel_runtime::tasks::spawn_for_test(async move {
                http(&api, &format!("GET {path} HTTP/1.1"), Some("alice:")).await
            });
            list(&mut node, &after).await;
            let answer = response.await.expect("no panic");
            assert_eq!(answer.contains("second"), !is_cut_off, "{path}, {what}: {answer}");
            let is_streamed = answer.contains("chunked");
            // A complete chunked body ends with an empty chunk.
            let is_complete =
                answer.starts_with("HTTP/1.1 200") && (!is_streamed || answer.ends_with("0\r\n\r\n"));
            assert_eq!(is_complete, !is_cut_off, "{path}, {what}: {answer}");
        }
    }
}

#[tokio::test]
async fn a_stream_of_messages_ends_when_its_user_loses_the_permission() {
    let mut node = Node::new();
    for (what, change) in changes() {
        let mut after = listing();
        change(&mut after);
        node.set_policy(&listing());
        let mut alice = node.pb(Some("alice:")).await;
        let response = cartwheel_runtime::tasks::spawn_for_test(async move {
            let request = RpbListKeysReq {
                bucket: "carts".into(),
                ..RpbListKeysReq::default()
            };
            let first = alice.send(code::LIST_KEYS_REQ, &request.encode_to_vec()).await;
            (
                first,
                alice.next().await.expect("the stream has not ended"),
                alice,
            )
        });
        list(&mut node, &after).await;
        let (first, second, mut alice) = response.await.expect("no panic");
        assert_eq!(RpbListKeysResp::decode(first.body).expect("keys").keys, ["first"]);
        let expected = match what {
            "nothing" => Outcome::Served,
            "its grants are revoked" => Outcome::Denied,
            _ => Outcome::Unauthenticated,
        };
        assert_eq!(Outcome::over_pb(&second), expected, "{what}");
        if expected == Outcome::Unauthenticated {
            assert_eq!(
                alice.next().await,
                None,
                "{what}: a client whose login is no longer valid is disconnected"
            );
        }
    }
}
