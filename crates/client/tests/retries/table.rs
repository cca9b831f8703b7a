//! Runs the cases of `conformance/retries.toml`.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cartwheel_client::{Client, Context, Error, Fate, RequestId};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::{DtUpdateReq, RpbDelReq, RpbErrorResp, RpbPutReq};
use prost::Message;
use serde::Deserialize;

use crate::client;
use crate::scripted::{Reply, ScriptedNode};

#[derive(Deserialize)]
struct Table {
    case: Vec<Case>,
}

#[derive(Deserialize)]
struct Case {
    name: String,
    requests: Vec<String>,
    failures: Vec<String>,
    attempts: Vec<String>,
    outcome: String,
}

async fn send(client: &Client, request: &str) -> Result<(), Error> {
    let bucket = client.bucket_type("t").bucket("b");
    match request {
        "get" => bucket.get("k").await.map(drop),
        "put" => bucket.put("k", "v").await.map(drop),
        "named put" => bucket
            .put("k", "v")
            .request_id(RequestId::random())
            .await
            .map(drop),
        "delete" => bucket.delete("k").context(Context("read".into())).await,
        "increment" => bucket.counter("k").increment(1).store().await.map(drop),
        "add" => bucket.set("k").add("milk").store().await.map(drop),
        other => panic!("unknown request {other}"),
    }
}

/// Returns the attempt number in `body`, and the code of a successful response.
fn decode(request: &str, body: Bytes) -> (u32, u8) {
    match request {
        "get" => (0, code::GET_RESP),
        "put" | "named put" => (RpbPutReq::decode(body).unwrap().attempt(), code::PUT_RESP),
        "delete" => (RpbDelReq::decode(body).unwrap().attempt(), code::DEL_RESP),
        _ => (DtUpdateReq::decode(body).unwrap().attempt(), code::DT_UPDATE_RESP),
    }
}

fn fail(failure: &str) -> Reply {
    match failure {
        "broken" => Reply::Close,
        "silent" => Reply::NoResponse,
        code => Reply::message(&RpbErrorResp {
            code: Some(code.trim_end_matches('!').to_owned().into()),
            not_applied: Some(code.ends_with('!')),
            ..RpbErrorResp::default()
        }),
    }
}

#[tokio::test]
async fn the_client_follows_the_table() {
    let table: Table = toml::from_str(include_str!("../../../../conformance/retries.toml")).unwrap();
    for case in table.case {
        for request in &case.requests {
            let attempts = Arc::new(Mutex::new(Vec::new()));
            let node = |name: char| {
                let attempts = Arc::clone(&attempts);
                let request = request.clone();
                let failures = case.failures.clone();
                ScriptedNode::start(move |_, body| {
                    if body.is_empty() {
                        return Reply::bare(code::PING_RESP);
                    }
                    let (number, success) = decode(&request, body);
                    let mut attempts = attempts.lock().unwrap();
                    attempts.push(format!("{name}{number}"));
                    failures
                        .get(attempts.len() - 1)
                        .map_or(Reply::bare(success), |failure| fail(failure))
                })
            };
            let nodes = [node('a').await, node('b').await];
            let outcome = match send(&client(&nodes.each_ref()), request)
                .await
                .map_err(|error| error.fate())
            {
                Ok(()) => "ok",
                Err(Fate::NotDone) => "not applied",
                Err(Fate::Unknown) => "unknown",
            };
            assert_eq!(
                *attempts.lock().unwrap(),
                case.attempts,
                "{}: {request}",
                case.name
            );
            assert_eq!(outcome, case.outcome, "{}: {request}", case.name);
        }
    }
}
