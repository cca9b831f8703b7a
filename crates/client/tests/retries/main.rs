//! Tests how the client handles failures that are hard to provoke with real nodes, such as lost responses,
//! silence and rejected requests. A script stands in for the node.

mod connections;
mod pool;
mod removals;
mod scripted;
mod table;
mod timeouts;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel_client::{Client, Context, Error, Fate, RequestId};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::{
    DtFetchResp, DtUpdateReq, DtUpdateResp, RpbDelReq, RpbGetResp, RpbIndexReq, RpbIndexResp,
    RpbListKeysResp, RpbPutReq, RpbPutResp,
};
use prost::Message;

use self::scripted::{Reply, ScriptedNode};

fn client(nodes: &[&ScriptedNode]) -> Client {
    let builder = Client::builder()
        .backoff(Duration::from_millis(2))
        .attempt_timeout(Duration::from_secs(5));
    builder
        .build(nodes.iter().map(|node| node.address()))
        .expect("the settings are valid")
}

fn put_reply() -> Reply {
    Reply::message(&RpbPutResp::default())
}

fn put_ids(node: &ScriptedNode) -> Vec<Bytes> {
    let puts = node.requests(code::PUT_REQ);
    let id = |body| {
        RpbPutReq::decode(body)
            .expect("a put")
            .request_id
            .expect("a name")
    };
    puts.into_iter().map(id).collect()
}

fn update_ids(node: &ScriptedNode) -> Vec<Option<Bytes>> {
    let updates = node.requests(code::DT_UPDATE_REQ);
    updates
        .into_iter()
        .map(|body| DtUpdateReq::decode(body).expect("an update").request_id)
        .collect()
}

#[tokio::test]
async fn a_write_without_response_is_retried_at_the_same_node_with_its_id() {
    let lose_first = |earlier: usize| if earlier == 0 { Reply::Close } else { put_reply() };
    let nodes = [
        ScriptedNode::start(move |earlier, _| lose_first(earlier)).await,
        ScriptedNode::start(move |earlier, _| lose_first(earlier)).await,
    ];
    client(&[&nodes[0], &nodes[1]])
        .bucket("b")
        .put("k", "v")
        .await
        .expect("written");
    let ids: Vec<_> = nodes.iter().map(put_ids).collect();
    let [ids, others] = if ids[0].is_empty() {
        [&ids[1], &ids[0]]
    } else {
        [&ids[0], &ids[1]]
    };
    assert!(
        others.is_empty(),
        "the retry goes to the node that remembers the request id"
    );
    assert!(ids.len() == 2 && ids[0] == ids[1], "{ids:?}");
    assert_eq!(ids[0].len(), 16);
}

#[tokio::test]
async fn nodes_that_are_down_use_up_no_attempts() {
    let running = ScriptedNode::start(|_, _| put_reply()).await;
    // These reserve their ports, but do not listen.
    let sockets = [(); 20].map(|()| tokio::net::TcpSocket::new_v4().expect("a socket"));
    let down = sockets.each_ref().map(|socket| {
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        socket.local_addr().expect("an address").to_string()
    });

    // Any pause would exceed the call's timeout.
    let builder = Client::builder().backoff(Duration::from_hours(1));
    let client = builder.build(down.into_iter().chain([running.address()]));
    let client = client.expect("the settings are valid");
    client.bucket("b").put("k", "v").await.expect("written");
}

#[tokio::test]
async fn if_the_node_is_down_another_node_gets_the_write_with_its_id() {
    for is_counter in [false, true] {
        let stopped = ScriptedNode::start(|_, _| Reply::Stop).await;
        let running = ScriptedNode::start(move |_, _| {
            if is_counter {
                Reply::message(&DtUpdateResp {
                    counter_value: Some(1),
                    ..DtUpdateResp::default()
                })
            } else {
                put_reply()
            }
        });
        let running = running.await;
        let client = client(&[&stopped, &running]);
        // The client tries the stopped node first.
        let bucket = client.bucket_type("t").bucket("b");
        if is_counter {
            assert_eq!(
                bucket.counter("k").increment(1).store().await.expect("stored"),
                Some(&1)
            );
            assert!(update_ids(&stopped)[0].is_some());
            assert_eq!(update_ids(&stopped), update_ids(&running));
        } else {
            bucket.put("k", "v").await.expect("written");
            assert_eq!(put_ids(&stopped), put_ids(&running));
        }
    }
}

fn delete_contexts(node: &ScriptedNode) -> Vec<Option<Bytes>> {
    let deletes = node.requests(code::DEL_REQ);
    deletes
        .into_iter()
        .map(|body| RpbDelReq::decode(body).expect("a delete").vclock)
        .collect()
}

#[tokio::test]
async fn all_attempts_of_a_delete_remove_only_what_the_client_had_read() {
    let read = Bytes::from_static(b"read");
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 => Reply::message(&RpbGetResp {
            vclock: Some(Bytes::from_static(b"read")),
            ..RpbGetResp::default()
        }),
        1 => Reply::Close,
        _ => Reply::bare(code::DEL_RESP),
    });
    let node = node.await;
    client(&[&node]).bucket("b").delete("k").await.expect("deleted");
    assert_eq!(delete_contexts(&node), [Some(read.clone()), Some(read)]);

    let empty = ScriptedNode::start(|_, _| Reply::message(&RpbGetResp::default())).await;
    client(&[&empty])
        .bucket("b")
        .delete("k")
        .await
        .expect("there is nothing to delete");
    assert!(delete_contexts(&empty).is_empty());
}

#[tokio::test]
async fn a_user_who_may_only_delete_can_delete_but_the_client_does_not_retry_it() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 | 2 => Reply::error("Permission denied: User 'u' does not have 'riak_kv.get' on default/b"),
        1 => Reply::bare(code::DEL_RESP),
        _ => Reply::Close,
    });
    let node = node.await;
    let bucket = client(&[&node]).bucket("b");
    bucket.delete("k").await.expect("deleted");
    let error = bucket.delete("k").await.expect_err("the result is unknown");
    assert_eq!(error.fate(), Fate::Unknown, "{error}");
    assert_eq!(
        delete_contexts(&node),
        [None, None],
        "it could remove a later write"
    );
}

#[tokio::test]
async fn an_unconfirmed_update_is_retried_with_its_id_before_the_next_one() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 => Reply::error("timeout"),
        sum => Reply::message(&DtUpdateResp {
            counter_value: Some(i64::try_from(sum).expect("the number fits")),
            ..DtUpdateResp::default()
        }),
    });
    let node = node.await;
    let single_attempt = Client::builder()
        .attempts(1)
        .build([node.address()])
        .expect("settings");
    let mut counter = single_attempt.bucket_type("counters").bucket("b").counter("k");
    let error = counter.increment(5).store().await.expect_err("timed out");
    assert!(
        matches!(
            error,
            Error::TimedOut {
                fate: Fate::Unknown,
                ..
            }
        ),
        "{error}"
    );
    counter.increment(2).store().await.expect("stored");
    let updates: Vec<_> = node
        .requests(code::DT_UPDATE_REQ)
        .into_iter()
        .map(|body| DtUpdateReq::decode(body).expect("update"))
        .collect();
    let by = |update: &DtUpdateReq| update.op.counter_op.as_ref().and_then(|op| op.increment);
    assert_eq!(
        updates.iter().map(by).collect::<Vec<_>>(),
        [Some(5), Some(5), Some(2)]
    );
    let ids: Vec<_> = updates.iter().map(|update| update.request_id.clone()).collect();
    assert!(ids[0] == ids[1] && ids[1] != ids[2], "{ids:?}");
    assert_eq!(counter.value(), Some(&2));
}

#[tokio::test]
async fn the_fate_of_an_update_is_unknown_until_a_node_confirms_it() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 => Reply::error("timeout"),
        // This attempt did nothing.
        1 => Reply::error("overload"),
        2 => Reply::error("no such bucket type"),
        _ => Reply::message(&DtUpdateResp {
            counter_value: Some(1),
            ..DtUpdateResp::default()
        }),
    });
    let node = node.await;
    let single_attempt = Client::builder()
        .attempts(1)
        .build([node.address()])
        .expect("settings");
    let mut counter = single_attempt.bucket_type("counters").bucket("b").counter("k");
    counter.increment(1);
    for _ in 0..3 {
        let error = counter.store().await.expect_err("the result is unknown");
        assert_eq!(error.fate(), Fate::Unknown, "{error}");
    }
    assert_eq!(counter.store().await.expect("stored"), Some(&1));
    let ids = update_ids(&node);
    assert!(
        ids.len() == 4 && ids.iter().all(|id| id.is_some() && *id == ids[0]),
        "{ids:?}"
    );
}

#[tokio::test]
async fn another_handle_continues_to_number_the_attempts_of_an_id() {
    let node = ScriptedNode::start(|_, _| Reply::error("timeout")).await;
    let client = Client::builder().attempts(2).backoff(Duration::from_millis(1));
    let client = client.build([node.address()]).expect("settings");
    let id = RequestId::random();
    for _ in 0..2 {
        let mut set = client.bucket_type("sets").bucket("b").set("k");
        set.add("milk")
            .request_id(id)
            .store()
            .await
            .expect_err("the result is unknown");
    }

    let updates = node.requests(code::DT_UPDATE_REQ).into_iter();
    let attempts = updates.map(|body| DtUpdateReq::decode(body).expect("an update").attempt());
    assert_eq!(Vec::from_iter(attempts), [0, 1, 2, 3]);
}

#[tokio::test]
async fn refused_updates_do_not_displace_one_in_doubt() {
    let node =
        ScriptedNode::start(|earlier, _| Reply::error(if earlier == 0 { "timeout" } else { "overload" }))
            .await;
    let client = Client::builder()
        .attempts(1)
        .build([node.address()])
        .expect("settings");
    let add = async |id| {
        let mut set = client.bucket_type("sets").bucket("b").set("k");
        let result = set.add("milk").request_id(RequestId(id)).store().await.map(drop);
        result.expect_err("the node fails all updates").fate()
    };

    assert_eq!(add(1).await, Fate::Unknown);
    for id in 2..=4_097 {
        assert_eq!(add(id).await, Fate::NotDone);
    }
    add(1).await;

    let retry = node.requests(code::DT_UPDATE_REQ).pop().expect("a request");
    assert_eq!(DtUpdateReq::decode(retry).expect("an update").attempt(), 1);
}

#[tokio::test]
async fn without_ids_counter_updates_are_not_retried() {
    let node = ScriptedNode::start(|_, _| Reply::Close).await;
    let client = Client::builder()
        .named_writes(false)
        .backoff(Duration::from_millis(1));
    let client = client.build([node.address()]).expect("settings");
    let mut counter = client.bucket_type("counters").bucket("b").counter("k");
    let error = counter
        .increment(1)
        .store()
        .await
        .expect_err("the result is unknown");
    assert_eq!(error.fate(), Fate::Unknown, "{error}");
    assert_eq!(update_ids(&node), [None]);
    counter
        .increment(5)
        .store()
        .await
        .expect_err("the result is unknown");
    let by = |body| {
        DtUpdateReq::decode(body)
            .expect("an update")
            .op
            .counter_op
            .and_then(|op| op.increment)
    };
    let sent = node.requests(code::DT_UPDATE_REQ).into_iter().map(by);
    assert_eq!(
        sent.collect::<Vec<_>>(),
        [Some(1), Some(5)],
        "an increment with an unknown result is not sent again"
    );
    client
        .bucket("b")
        .put_new("v")
        .await
        .expect_err("the result is unknown");
    assert_eq!(
        node.requests(code::PUT_REQ).len(),
        1,
        "each attempt would generate a new key"
    );
}

#[tokio::test]
async fn overloaded_nodes_are_avoided_and_invalid_requests_are_not_retried() {
    let busy = ScriptedNode::start(|_, _| Reply::error("overload")).await;
    let available = ScriptedNode::start(|_, _| put_reply()).await;
    let client = client(&[&busy, &available]);
    for _ in 0..4 {
        client.bucket("b").put("k", "v").await.expect("written");
    }
    let refusing = ScriptedNode::start(|_, _| Reply::error("{n_val_violation,3}")).await;
    let error = self::client(&[&refusing])
        .bucket("b")
        .put("k", "v")
        .w(9)
        .await
        .expect_err("refused");
    assert!(matches!(error, Error::Refused(_)), "{error}");
    assert_eq!(
        refusing.requests(code::PUT_REQ).len(),
        1,
        "it would be refused again"
    );
}

#[tokio::test]
async fn the_port_for_http_is_recognized() {
    let response = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    let node = ScriptedNode::start(|_, _| Reply::Bytes(BytesMut::from(&response[..]))).await;
    let error = Client::connect([node.address()])
        .await
        .expect_err("no message")
        .to_string();
    assert!(error.contains("use its protocol buffers port"), "{error}");
}

#[tokio::test]
async fn an_update_is_retried_if_the_node_is_stopping() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 => Reply::error("the node is stopping"),
        _ => Reply::message(&DtUpdateResp {
            counter_value: Some(1),
            ..DtUpdateResp::default()
        }),
    });
    let node = node.await;
    let mut counter = client(&[&node]).bucket_type("counters").bucket("b").counter("k");
    assert_eq!(counter.increment(1).store().await.expect("stored"), Some(&1));
    let ids = update_ids(&node);
    assert!(ids.len() == 2 && ids[0] == ids[1], "{ids:?}");
}

#[tokio::test]
async fn silent_nodes_are_avoided_and_requests_time_out() {
    let silent = ScriptedNode::start(|_, _| Reply::NoResponse).await;
    let responsive = ScriptedNode::start(|_, _| put_reply()).await;
    let builder = || Client::builder().attempt_timeout(Duration::from_millis(50));
    let both = builder()
        .build([silent.address(), responsive.address()])
        .expect("settings");
    for _ in 0..3 {
        both.bucket("b").put("k", "v").await.expect("written");
    }
    let patient = builder()
        .timeout(Duration::from_millis(120))
        .build([silent.address()])
        .expect("settings");
    let error = patient
        .bucket("b")
        .put("k", "v")
        .await
        .expect_err("the node does not respond");
    assert!(
        matches!(
            error,
            Error::TimedOut {
                fate: Fate::Unknown,
                ..
            }
        ),
        "{error}"
    );
    let error = patient
        .bucket("b")
        .get("k")
        .await
        .expect_err("the node does not respond");
    assert_eq!(error.fate(), Fate::NotDone, "reads change nothing");
}

#[tokio::test]
async fn a_failed_node_gets_only_pings_until_it_answers_one() {
    let is_back = Arc::new(AtomicBool::new(false));
    let responds = Arc::clone(&is_back);
    let failing = ScriptedNode::start(move |_, body| {
        if !responds.load(Ordering::Relaxed) {
            Reply::NoResponse
        } else if body.is_empty() {
            Reply::bare(code::PING_RESP)
        } else {
            put_reply()
        }
    });
    let failing = failing.await;
    let other = ScriptedNode::start(|_, _| put_reply()).await;
    let client = Client::builder()
        .attempt_timeout(Duration::from_millis(500))
        .build([failing.address(), other.address()]);
    let bucket = client.expect("settings").bucket("b");
    let write_until_second = async |code| {
        for _ in 0..1_000 {
            if failing.requests(code).len() >= 2 {
                return;
            }
            bucket.put("k", "v").await.expect("written");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the node gets no second message {code}");
    };
    write_until_second(code::PING_REQ).await;
    assert_eq!(failing.requests(code::PUT_REQ).len(), 1);
    is_back.store(true, Ordering::Relaxed);
    write_until_second(code::PUT_REQ).await;
}

#[tokio::test]
async fn attempts_in_doubt_are_counted_if_the_client_generated_the_id() {
    let node = ScriptedNode::start(|earlier, _| match earlier % 4 {
        0 => Reply::error("overload"),
        1 => Reply::Close,
        _ => Reply::error("timeout"),
    });
    let node = node.await;
    let bucket = client(&[&node]).bucket("b");
    let delete = bucket.delete("k").context(Context("read".into()));
    bucket.put("k", "v").await.expect_err("timed out");
    bucket
        .put("k", "v")
        .request_id(RequestId(1))
        .await
        .expect_err("timed out");
    delete.clone().await.expect_err("timed out");
    delete.request_id(RequestId(2)).await.expect_err("timed out");
    let puts = node
        .requests(code::PUT_REQ)
        .into_iter()
        .map(|body| RpbPutReq::decode(body).expect("a put").attempt());
    let deletes = node
        .requests(code::DEL_REQ)
        .into_iter()
        .map(|body| RpbDelReq::decode(body).expect("a delete").attempt());
    assert_eq!(
        [Vec::from_iter(puts), Vec::from_iter(deletes)],
        [[0, 0, 1, 2, 0, 0, 0, 0]; 2]
    );
}

#[tokio::test]
async fn timeouts_can_be_infinite() {
    let node = ScriptedNode::start(|earlier, _| {
        if earlier == 0 {
            Reply::error("overload")
        } else {
            put_reply()
        }
    })
    .await;
    let builder = Client::builder()
        .timeout(Duration::MAX)
        .attempt_timeout(Duration::MAX);
    let builder = builder.connect_timeout(Duration::MAX).idle_timeout(Duration::MAX);
    let client = builder.build([node.address()]).expect("settings");
    client.bucket("b").put("k", "v").await.expect("written");
    client
        .bucket("b")
        .put("k", "v")
        .timeout(Duration::MAX)
        .await
        .expect("written");
    let busy = ScriptedNode::start(|_, _| Reply::error("overload")).await;
    let builder = Client::builder().backoff(Duration::MAX).attempts(2);
    let error = builder
        .build([busy.address()])
        .expect("settings")
        .bucket("b")
        .put("k", "v")
        .await;
    assert!(
        matches!(error, Err(Error::Overloaded(_))),
        "the backoff would exceed the timeout: {error:?}"
    );
}

#[tokio::test]
async fn connections_are_limited_and_reused() {
    let node = ScriptedNode::start(|_, _| put_reply()).await;
    let client = Client::builder()
        .connections_max(3)
        .build([node.address()])
        .expect("settings");
    let puts: Vec<_> = (0..20)
        .map(|_| {
            let bucket = client.bucket("b");
            tokio::spawn(async move { bucket.put("k", "v").await.expect("written") })
        })
        .collect();
    for put in puts {
        put.await.expect("no panic");
    }
    assert_eq!(node.requests(code::PUT_REQ).len(), 20);
    assert!(
        (1..=3).contains(&node.connections()),
        "{} connections",
        node.connections()
    );
    assert_eq!(client.idle_connections(), [node.connections()]);
}

#[tokio::test]
async fn a_connection_that_the_node_closed_while_idle_is_not_reused() {
    let node = ScriptedNode::start(|_, _| Reply::ThenClose(Box::new(put_reply()))).await;
    let client = Client::builder()
        .attempts(1)
        .build([node.address()])
        .expect("settings");
    for _ in 0..5 {
        client
            .bucket("b")
            .put("k", "v")
            .await
            .expect("written at the first attempt");
        node.wait_until_closed().await;
    }
}

#[tokio::test]
async fn a_listing_reads_all_messages_and_ends_with_an_error() {
    let part = |key: &'static [u8], done: Option<bool>| {
        Reply::message(&RpbListKeysResp {
            keys: vec![Bytes::from_static(key)],
            done,
            partial: None,
        })
    };
    let node = ScriptedNode::start(move |earlier, _| match earlier {
        0 => Reply::Several(vec![part(b"a", None), part(b"b", Some(true))]),
        _ => Reply::Several(vec![part(b"a", None), Reply::error("timeout")]),
    });
    let node = node.await;
    let bucket = client(&[&node]).bucket("b");
    assert_eq!(
        bucket.keys().all().await.expect("the listing succeeds"),
        ["a", "b"]
    );
    let mut keys = bucket.keys();
    assert_eq!(keys.next().await.expect("one").expect("a key"), "a");
    assert!(matches!(
        keys.next().await,
        Some(Err(Error::TimedOut { after: None, .. }))
    ));
}

#[tokio::test]
async fn an_index_query_reads_page_by_page() {
    let node = ScriptedNode::start(|_, body| {
        let request = RpbIndexReq::decode(body).expect("a query");
        assert_eq!(
            (request.max_results, request.index.as_ref()),
            (Some(2), &b"age_int"[..])
        );
        let (keys, continuation): (&[&str], _) = match request.continuation.as_deref() {
            None => (&["a", "b"], Some(Bytes::from_static(b"further"))),
            Some(_) => (&["c"], None),
        };
        let keys = keys
            .iter()
            .map(|key| Bytes::from_static(key.as_bytes()))
            .collect();
        Reply::message(&RpbIndexResp {
            keys,
            continuation,
            ..RpbIndexResp::default()
        })
    });
    let node = node.await;
    let query = client(&[&node])
        .bucket("people")
        .query_int_range("age", 20..=30)
        .page_size(2);
    let page = query.page(None).await.expect("a page");
    assert_eq!(page.entries.len(), 2);
    let last = query.page(page.continuation).await.expect("a page");
    assert_eq!((last.entries.len(), last.continuation), (1, None));
    let all = query.entries().all().await.expect("the listing succeeds");
    assert_eq!(
        all.iter().map(|entry| entry.key.as_ref()).collect::<Vec<_>>(),
        [b"a", b"b", b"c"]
    );
}

#[tokio::test]
async fn removals_carry_the_context_of_a_read() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 => Reply::message(&DtFetchResp {
            context: Some(Bytes::from_static(b"seen")),
            data_type: 2,
            ..DtFetchResp::default()
        }),
        _ => Reply::message(&DtUpdateResp::default()),
    });
    let node = node.await;
    let mut set = client(&[&node]).bucket_type("sets").bucket("carts").set("alice");
    set.remove("milk").add("bread").store().await.expect("stored");
    let update = node.requests(code::DT_UPDATE_REQ).remove(0);
    let update = DtUpdateReq::decode(update).expect("an update");
    assert_eq!(
        update.context.as_deref(),
        Some(&b"seen"[..]),
        "the update has the context of the earlier read"
    );
    let op = update.op.set_op.expect("the operation is for a set");
    assert_eq!((op.adds, op.removes), (vec!["bread".into()], vec!["milk".into()]));
}

#[tokio::test]
async fn a_numbered_write_leaves_a_node_that_is_cut_off_from_its_peers() {
    let cut_off = ScriptedNode::start(|_, _| Reply::error("timeout")).await;
    let healthy = ScriptedNode::start(|_, _| put_reply()).await;
    client(&[&cut_off, &healthy])
        .bucket("b")
        .put("k", "v")
        .await
        .expect("written");
    assert_eq!([&cut_off, &healthy].map(|node| put_ids(node).len()), [2, 1]);
}

#[tokio::test]
async fn one_copy_is_enough_for_a_delete_unless_it_sets_r() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 | 1 => Reply::error("{r_val_unsatisfied,2,1}"),
        2 => Reply::message(&RpbGetResp {
            vclock: Some("read".into()),
            ..RpbGetResp::default()
        }),
        _ => Reply::bare(code::DEL_RESP),
    });
    let node = node.await;
    let bucket = Client::builder()
        .attempts(1)
        .build([node.address()])
        .expect("settings")
        .bucket("b");
    bucket.delete("k").r(2).await.expect_err("the quorum is unmet");
    bucket.delete("k").await.expect("deleted");
    assert_eq!(delete_contexts(&node), [Some("read".into())]);
}

#[tokio::test]
async fn the_attempts_of_an_update_are_numbered_across_calls() {
    let node = ScriptedNode::start(|_, _| Reply::error("timeout")).await;
    let client = Client::builder().attempts(2).backoff(Duration::from_millis(1));
    let client = client.build([node.address()]).expect("settings");
    let mut counter = client.bucket_type("counters").bucket("b").counter("k");
    counter.increment(1);
    for _ in 0..3 {
        counter.store().await.expect_err("the result is unknown");
    }

    let updates = node.requests(code::DT_UPDATE_REQ).into_iter();
    let attempts = updates.map(|body| DtUpdateReq::decode(body).expect("an update").attempt());
    assert_eq!(attempts.collect::<Vec<_>>(), [0, 1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn a_call_tries_a_busy_node_before_it_returns_to_those_that_refuse() {
    let busy = ScriptedNode::start(|earlier, _| {
        if earlier == 0 {
            Reply::NoResponse
        } else {
            put_reply()
        }
    })
    .await;
    let first = ScriptedNode::start(|_, _| Reply::error("overload")).await;
    let second = ScriptedNode::start(|_, _| Reply::error("overload")).await;
    let bucket = client(&[&busy, &first, &second]).bucket("b");

    let other_bucket = bucket.clone();
    let unanswered = tokio::spawn(async move { other_bucket.put("other", "v").await });
    while busy.requests(code::PUT_REQ).is_empty() {
        tokio::task::yield_now().await;
    }

    bucket.put("k", "v").await.expect("written");
    unanswered.abort();
    let puts = [busy, first, second].map(|node| node.requests(code::PUT_REQ).len());
    assert_eq!(puts, [2, 1, 1]);
}

#[tokio::test]
async fn an_update_in_doubt_does_not_start_over() {
    let node = ScriptedNode::start(|earlier, _| match earlier {
        0 => Reply::message(&RpbGetResp::default()),
        _ => Reply::error("timeout"),
    });
    let node = node.await;
    let bucket = client(&[&node]).bucket("b");
    let error = bucket.update("k", |_| "v").await.expect_err("unconfirmed");

    assert_eq!(error.fate(), Fate::Unknown);
    assert_eq!(node.requests(code::GET_REQ).len(), 1);
    let ids = put_ids(&node);
    assert!(ids.len() > 1 && ids.iter().all(|id| *id == ids[0]), "{ids:?}");
}
