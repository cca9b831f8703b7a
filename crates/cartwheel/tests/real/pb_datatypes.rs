//! Tests data types over protocol buffers, with the requests that Riak's clients send.

use cartwheel_riak::pb::message::{
    CounterOp, DtFetchReq, DtFetchResp, DtOp, DtType, DtUpdateReq, DtUpdateResp, RpbCounterGetReq,
    RpbCounterGetResp, RpbCounterUpdateReq, RpbCounterUpdateResp, SetOp,
};

use crate::cluster::{Cluster, wait_until};
use crate::http::{delete, get, put, send};
use crate::pb::{Client, three_nodes};

fn create_type(cluster: &Cluster, name: &str, datatype: &str) {
    let body = format!("{{\"name\":\"{name}\",\"props\":{{\"datatype\":\"{datatype}\"}}}}");
    let json = [("Content-Type", "application/json")];
    for (verb, body) in [("create", body), ("activate", format!("{{\"name\":\"{name}\"}}"))] {
        let path = format!("/cartwheel/types/{verb}");
        let response = send(cluster.http(0), "POST", &path, &json, &body).expect("answered");
        assert_eq!(response.status, 200, "{response:?}");
    }
}

fn fetch(bucket_type: &'static str) -> DtFetchReq {
    DtFetchReq {
        bucket: "carts".into(),
        key: "anna".into(),
        bucket_type: bucket_type.into(),
        ..DtFetchReq::default()
    }
}

fn update(bucket_type: &'static str, op: DtOp) -> DtUpdateReq {
    DtUpdateReq {
        bucket: "carts".into(),
        key: Some("anna".into()),
        bucket_type: bucket_type.into(),
        op,
        ..DtUpdateReq::default()
    }
}

fn adds(element: &'static str) -> DtOp {
    let set_op = SetOp {
        adds: vec![element.into()],
        removes: Vec::new(),
    };
    DtOp {
        set_op: Some(set_op),
        ..DtOp::default()
    }
}

fn removes(element: &'static str) -> DtOp {
    let set_op = SetOp {
        adds: Vec::new(),
        removes: vec![element.into()],
    };
    DtOp {
        set_op: Some(set_op),
        ..DtOp::default()
    }
}

#[test]
fn concurrent_updates_of_a_set_are_merged_even_if_a_node_dies() {
    let (mut cluster, pb) = three_nodes();
    create_type(&cluster, "sets", "set");
    let mut clients = pb.map(Client::connect);
    for client in &mut clients {
        wait_until("the type is known everywhere", || {
            client.ask::<DtFetchResp>(&fetch("sets")).is_ok()
        });
    }
    let missing: DtFetchResp = clients[0].ask(&fetch("sets")).expect("answered");
    assert_eq!((missing.data_type(), missing.value), (DtType::Set, None));
    clients[0]
        .ask::<DtUpdateResp>(&update("sets", adds("milk")))
        .expect("added");
    let fetched: DtFetchResp = clients[1].ask(&fetch("sets")).expect("answered");
    assert!(fetched.context.is_some(), "a read of a set returns a context");

    // One client removes the element that it has seen. Another one adds the same element again, and a third
    // one adds a different element.
    let remove = DtUpdateReq {
        context: fetched.context,
        ..update("sets", removes("milk"))
    };
    clients[0]
        .ask::<DtUpdateResp>(&update("sets", adds("milk")))
        .expect("added");
    clients[1].ask::<DtUpdateResp>(&remove).expect("removed");
    cluster.nodes[1].kill();
    let again = DtUpdateReq {
        return_body: Some(true),
        ..update("sets", adds("eggs"))
    };
    let updated: DtUpdateResp = clients[2].ask(&again).expect("added");
    assert!(updated.set_value.contains(&"eggs".into()), "{updated:?}");
    let end: DtFetchResp = clients[0].ask(&fetch("sets")).expect("answered");
    let value = end.value.expect("the key exists").set_value;
    assert_eq!(value, ["eggs", "milk"], "the concurrent add survives the remove");
}

#[test]
fn counters_are_updated_and_invalid_operations_are_refused() {
    let (cluster, pb) = three_nodes();
    create_type(&cluster, "counters", "counter");
    let mut client = Client::connect(pb[0]);
    let count = |increment| {
        let op = DtOp {
            counter_op: Some(CounterOp { increment }),
            ..DtOp::default()
        };
        DtUpdateReq {
            return_body: Some(true),
            ..update("counters", op)
        }
    };
    for (increment, value) in [(None, 1), (Some(5), 6), (Some(-8), -2)] {
        let updated: DtUpdateResp = client.ask(&count(increment)).expect("counted");
        assert_eq!((updated.counter_value, updated.context), (Some(value), None));
    }
    let other = client.ask::<DtUpdateResp>(&update("counters", adds("milk")));
    assert_eq!(
        other,
        Err("Operation type is `set` but  bucket type is `counter`.".to_owned())
    );
    let unknown = client.ask::<DtFetchResp>(&fetch("nosuch"));
    assert_eq!(unknown, Err("Error no bucket type `<<\"nosuch\">>`".to_owned()));

    let old = RpbCounterUpdateReq {
        bucket: "old".into(),
        key: "c".into(),
        amount: 4,
        returnvalue: Some(true),
        ..RpbCounterUpdateReq::default()
    };
    assert_eq!(client.ask(&old), Ok(RpbCounterUpdateResp { value: Some(4) }));
    let get = RpbCounterGetReq {
        bucket: "old".into(),
        key: "c".into(),
        ..RpbCounterGetReq::default()
    };
    assert_eq!(
        client.ask(&get),
        Ok(RpbCounterGetResp {
            value: Some(4),
            homes: None
        })
    );
    let one_value = [("Content-Type", "application/json")];
    let props = "{\"props\":{\"allow_mult\":false}}";
    let set = send(cluster.http(0), "PUT", "/buckets/old/props", &one_value, props).expect("answered");
    assert_eq!(set.status, 204);
    let refused = client.ask::<RpbCounterUpdateResp>(&old);
    assert_eq!(
        refused,
        Err("\"Counters require bucket property 'allow_mult=true'\"".to_owned())
    );
}

/// A format 2 context with 33 actors.
const LONG_CONTEXT: &str = "AgIBL2AAQB4YJAoGAAEAAAAAAAAAvAoAAAAAAAAEAVAcAAAAAIAwHAAAAAAAURwAAAAAgHEcAAAAAACSHAAAAACAshwAAAAAANMcAAAAAIDzHAAAAAAAFB0AAAAAgDQdAAAAAABVHQAAAACAdR0AAAAAAJYdAAAAAIC2HQAAAAAA1x0AAAAAgPcdAAAAAAAYHgAAAACAOB4AAAAAAFkeAAAAAIB5HgAAAAAAmh4AAAAAgLoeAAAAAADbHgAAAACA+x4AAAAAABwfAAAAAIA8HwAAAAAAXR8AAAAAgH0fAAAAAACeHwAAAACAvh8AAAAAAN8fAAAAAID/LwAAAAAAQCAAAAAAAAAAwKsAAAAAAAAwBCD5AAAAAABAlg==";

#[test]
fn both_apis_pack_the_long_contexts_of_values_and_data_types_and_accept_them_back() {
    let (cluster, pb) = three_nodes();
    let http = cluster.http(0);
    let mut client = Client::connect(pb[0]);
    let is_packed = |text: Option<&str>| text.is_some_and(|text| text.len() < LONG_CONTEXT.len() + 100);
    let path = "/buckets/b/keys/k";
    put(http, path, Some(LONG_CONTEXT), "first").expect("answered");
    wait_until("the context is packed", || {
        is_packed(get(http, path).expect("answered").vclock())
    });
    assert_eq!(client.get("b", "k").vclock.expect("a context")[0], 2);
    let siblings = put(http, &format!("{path}?returnbody=true"), None, "second").expect("answered");
    assert!(
        siblings.status == 300 && is_packed(siblings.vclock()),
        "{siblings:?}"
    );
    delete(cluster.http(1), path, siblings.vclock()).expect("answered");
    let deleted = get(http, path).expect("answered");
    assert!(
        deleted.status == 404 && is_packed(deleted.vclock()),
        "{deleted:?}"
    );

    create_type(&cluster, "sets", "set");
    delete(http, "/types/sets/buckets/carts/keys/anna", Some(LONG_CONTEXT)).expect("answered");
    let add = DtUpdateReq {
        return_body: Some(true),
        ..update("sets", adds("milk"))
    };
    let context = client.ask::<DtUpdateResp>(&add).expect("added").context;
    assert_eq!(context.as_ref().expect("a context")[0], 2);
    assert_eq!(
        client
            .ask::<DtFetchResp>(&fetch("sets"))
            .expect("answered")
            .context,
        context
    );
    let body = get(http, "/types/sets/buckets/carts/datatypes/anna")
        .expect("answered")
        .body;
    let json: serde_json::Value = serde_json::from_str(&body).expect("JSON");
    assert!(is_packed(json["context"].as_str()), "{body}");
    let remove = DtUpdateReq {
        context,
        return_body: Some(true),
        ..update("sets", removes("milk"))
    };
    assert!(
        client
            .ask::<DtUpdateResp>(&remove)
            .expect("removed")
            .set_value
            .is_empty()
    );
}
