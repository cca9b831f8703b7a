//! Tests that a request only ever gets its own response, whatever happened to the connections before.

use cartwheel_client::{Client, Error, Fate};
use cartwheel_riak::pb::code;
use tokio::runtime::Builder;

use crate::scripted::{Reply, ScriptedNode};
use crate::{client, put_reply};

#[tokio::test]
async fn a_response_of_the_wrong_kind_closes_its_connection_and_another_node_is_asked() {
    for bytes in [
        &b"\0\0\0\x01\x02"[..],
        b"\0\0\0\x02\x0c\xff",
        b"HTTP/1.1 302 Found\r\n\r\n",
    ] {
        let wrong = ScriptedNode::start(move |_, _| Reply::Bytes(bytes.into())).await;
        let error = client(&[&wrong])
            .bucket("b")
            .put("k", "v")
            .await
            .expect_err("no node has confirmed it");
        assert_eq!(error.fate(), Fate::Unknown);
        let right = ScriptedNode::start(|_, _| put_reply()).await;
        let both = client(&[&wrong, &right]);
        both.bucket("b").put("k", "v").await.expect("written");
        assert_eq!(both.idle_connections(), [0, 1]);
    }
}

#[tokio::test]
async fn a_response_without_the_generated_key_is_an_error() {
    let node = ScriptedNode::start(|_, _| put_reply()).await;
    let result = client(&[&node]).bucket("b").put_new("v").await;
    assert!(
        matches!(
            result,
            Err(Error::Protocol {
                fate: Fate::Unknown,
                ..
            })
        ),
        "{result:?}"
    );
}

#[tokio::test]
async fn a_connection_is_not_kept_after_an_error_that_ends_it() {
    let node =
        ScriptedNode::start(|_, _| Reply::error("Error processing incoming message: a message of")).await;
    let client = client(&[&node]);
    client.bucket("b").put("k", "v").await.expect_err("refused");
    assert_eq!(client.idle_connections(), [0]);
}

#[tokio::test]
async fn runtimes_can_share_a_client_while_some_of_them_are_idle() {
    let node = ScriptedNode::start(|_, _| Reply::bare(code::PING_RESP)).await;
    let client = Client::builder()
        .attempts(1)
        .build([node.address()])
        .expect("settings");
    let pings = tokio::task::spawn_blocking(move || {
        let runtimes = [(); 2].map(|()| {
            Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("a runtime")
        });
        runtimes
            .iter()
            .cycle()
            .take(4)
            .try_for_each(|runtime| runtime.block_on(client.ping()))
    });
    pings.await.expect("no panic").expect("each ping is answered");
    assert_eq!(node.connections(), 2);
}
