//! Tests which context a removal carries during a partition.

use bytes::Bytes;
use cartwheel_client::Client;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::version::{Actor, Context, Dot};
use cartwheel_riak::encode_context;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::{DtFetchResp, DtType, DtUpdateReq, DtUpdateResp};
use prost::Message;

use crate::client;
use crate::scripted::{Reply, ScriptedNode};

/// Returns a context that covers one write by each of `nodes`.
fn context(nodes: &[u64]) -> Bytes {
    let dots = nodes.iter().map(|&node| Dot {
        actor: Actor {
            node: NodeId(node),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        },
        counter: 1,
    });
    encode_context(&Context(dots.collect()))
}

fn last_context(node: &ScriptedNode) -> Option<Bytes> {
    let update = node.requests(code::DT_UPDATE_REQ).pop().expect("a request");
    DtUpdateReq::decode(update).expect("an update").context
}

#[tokio::test]
async fn a_handle_removes_what_it_has_added_on_both_sides_without_a_read() {
    let node = ScriptedNode::start(|earlier, _| {
        let (side, element) = if earlier == 0 { (1, "milk") } else { (2, "tea") };
        Reply::message(&DtUpdateResp {
            context: Some(context(&[side])),
            set_value: vec![element.into()],
            ..DtUpdateResp::default()
        })
    });
    let node = node.await;
    let mut set = client(&[&node]).bucket_type("sets").bucket("carts").set("alice");
    set.add("milk").store().await.expect("stored");
    set.add("tea").store().await.expect("stored");

    set.remove("milk").remove("tea").store().await.expect("stored");
    assert_eq!(last_context(&node), Some(context(&[1, 2])));
    set.remove("tea").store().await.expect("stored");
    assert_eq!(last_context(&node), Some(context(&[2])));
    assert!(node.requests(code::DT_FETCH_REQ).is_empty());
}

#[tokio::test]
async fn a_submit_asks_for_no_value_and_the_next_removal_reads_first() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 | 2 => Reply::message(&DtFetchResp {
            data_type: DtType::Set as i32,
            context: Some(context(if earlier == 0 { &[1] } else { &[1, 2] })),
            ..DtFetchResp::default()
        }),
        _ => Reply::message(&DtUpdateResp::default()),
    });
    let node = node.await;
    let mut set = client(&[&node]).bucket_type("sets").bucket("carts").set("alice");
    set.fetch().await.expect("read");
    set.add("milk").submit().await.expect("stored");
    assert_eq!(node.requests(code::DT_FETCH_REQ).len(), 1);

    set.remove("milk").submit().await.expect("stored");
    assert_eq!(last_context(&node), Some(context(&[1, 2])));
    for update in node.requests(code::DT_UPDATE_REQ) {
        assert!(!DtUpdateReq::decode(update).expect("an update").return_body());
    }
}

#[tokio::test]
async fn a_removal_needs_no_read_quorum_unless_it_sets_one() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 | 1 => Reply::error("{r_val_unsatisfied,2,1}"),
        _ => Reply::message(&DtUpdateResp::default()),
    });
    let node = node.await;
    let client = Client::builder().attempts(1).build([node.address()]);
    let mut set = client.expect("settings").bucket("carts").set("alice");
    set.remove("milk");

    set.clone().r(2).store().await.expect_err("the quorum is unmet");
    set.store().await.expect("stored");
    assert_eq!(last_context(&node), None);
}

#[tokio::test]
async fn a_removal_takes_no_context_from_a_read_that_no_home_answered() {
    for (homes, expected) in [(0, None), (1, Some(context(&[1])))] {
        let node = ScriptedNode::start(move |earlier, _| {
            if earlier > 0 {
                return Reply::message(&DtUpdateResp::default());
            }
            Reply::message(&DtFetchResp {
                data_type: DtType::Set as i32,
                context: Some(context(&[1])),
                homes: Some(homes),
                ..DtFetchResp::default()
            })
        });
        let node = node.await;

        let mut set = client(&[&node]).bucket_type("sets").bucket("carts").set("alice");
        set.remove("milk").store().await.expect("stored");
        assert_eq!(last_context(&node), expected);
    }
}
