//! Tests that send every route and every message as every kind of client.
//!
//! The required permissions are deliberately duplicated here, so that an accidental change to the table fails
//! a test. The tests also fail if they miss a table row, an admin route, a kind of call, or a message.

use std::collections::BTreeSet;

use cartwheel_riak::http::Call;
use cartwheel_riak::pb::message::{
    CounterOp, DtFetchReq, DtOp, DtUpdateReq, RpbCounterGetReq, RpbCounterUpdateReq, RpbCoverageReq,
    RpbDelReq, RpbGetBucketKeyPreflistReq, RpbGetBucketReq, RpbGetBucketTypeReq, RpbGetReq, RpbIndexReq,
    RpbListBucketsReq, RpbListKeysReq, RpbMapRedReq, RpbPutReq, RpbResetBucketReq, RpbSetBucketReq,
    RpbSetBucketTypeReq, RpbSetClientIdReq, TouchReq,
};
use cartwheel_riak::pb::{Request, code};
use prost::Message;

use super::super::access::Access;
use super::super::in_process::{Node, Outcome, is_request, users};
use super::super::policy::{Grantee, Policy, Scope};
use super::*;
use crate::http::ROUTES;

/// The required permissions, and their scope: `""` (no bucket), `TYPE` or `TYPE/BUCKET`.
type RequiredAccess = (&'static [Permission], &'static str);

/// The requests for which `Backup` is enough.
const OF_BACKUPS: [&str; 5] = [
    "GET /cartwheel/cluster",
    "GET /cartwheel/status",
    "POST /cartwheel/backups/record",
    "backup-header",
    "backup-page",
];

const ANY_USER: RequiredAccess = (&[], "");

const CALLS: &[(&str, RequiredAccess)] = &[
    ("GET /ping", ANY_USER),
    ("GET /", ANY_USER),
    ("GET /stats", ANY_USER),
    ("GET /metrics", (&[Monitor], "")),
    ("GET /status", (&[Admin], "")),
    ("GET /top", (&[ListKeys], "")),
    ("GET /status.json", (&[Admin], "")),
    ("GET /replicas?bucket=carts&key=k", (&[Get], "default/carts")),
    (
        "GET /replicas?type=maps&bucket=carts&key=k",
        (&[Get], "maps/carts"),
    ),
    ("GET /cartwheel/no/such/page", (&[Admin], "")),
    ("GET /buckets/carts/keys/k", (&[Get], "default/carts")),
    ("HEAD /types/maps/buckets/carts/keys/k", (&[Get], "maps/carts")),
    ("GET /riak/carts/k", (&[Get], "default/carts")),
    ("PUT /buckets/carts/keys/k", (&[Put], "default/carts")),
    (
        "POST /buckets/carts/keys/k?returnbody=false",
        (&[Put], "default/carts"),
    ),
    ("PUT /riak/carts/k", (&[Put], "default/carts")),
    ("POST /types/maps/buckets/carts/keys", (&[Put], "maps/carts")),
    ("POST /riak/carts", (&[Put], "default/carts")),
    (
        "PUT /buckets/carts/keys/k?returnbody=true",
        (&[Put, Get], "default/carts"),
    ),
    (
        "PUT /riak/carts/k?returnbody=true",
        (&[Put, Get], "default/carts"),
    ),
    (
        "POST /types/maps/buckets/carts/keys?returnbody=true",
        (&[Put, Get], "maps/carts"),
    ),
    ("POST /buckets/carts/keys/k/touch", (&[Put], "default/carts")),
    ("DELETE /buckets/carts/keys/k", (&[Delete], "default/carts")),
    (
        "DELETE /types/maps/buckets/carts/keys/k",
        (&[Delete], "maps/carts"),
    ),
    (
        "GET /types/maps/buckets/carts/datatypes/k",
        (&[Get], "maps/carts"),
    ),
    (
        "POST /types/maps/buckets/carts/datatypes/k",
        (&[Put], "maps/carts"),
    ),
    ("POST /types/maps/buckets/carts/datatypes", (&[Put], "maps/carts")),
    (
        "POST /types/maps/buckets/carts/datatypes/k?returnbody=true",
        (&[Put, Get], "maps/carts"),
    ),
    ("GET /buckets/carts/counters/k", (&[Get], "default/carts")),
    ("POST /buckets/carts/counters/k", (&[Put], "default/carts")),
    (
        "POST /buckets/carts/counters/k?returnvalue=true",
        (&[Put, Get], "default/carts"),
    ),
    ("GET /buckets/carts/props", (&[GetBucket], "default/carts")),
    (
        "PUT /types/maps/buckets/carts/props",
        (&[SetBucket], "maps/carts"),
    ),
    ("DELETE /buckets/carts/props", (&[SetBucket], "default/carts")),
    ("GET /riak/carts", (&[GetBucket], "default/carts")),
    ("PUT /riak/carts", (&[SetBucket], "default/carts")),
    ("GET /types/maps/props", (&[GetBucketType], "maps")),
    ("PUT /types/maps/props", (&[SetBucketType], "maps")),
    ("GET /buckets?buckets=true", (&[ListBuckets], "default")),
    ("GET /types/maps/buckets?buckets=stream", (&[ListBuckets], "maps")),
    (
        "GET /buckets/carts/keys?keys=stream",
        (&[ListKeys], "default/carts"),
    ),
    (
        "GET /types/maps/buckets/carts/keys?keys=true",
        (&[ListKeys], "maps/carts"),
    ),
    ("GET /riak?buckets=true", (&[ListBuckets], "default")),
    (
        "GET /riak/carts?keys=true",
        (&[ListKeys, GetBucket], "default/carts"),
    ),
    (
        "GET /riak/carts?keys=stream&props=false",
        (&[ListKeys], "default/carts"),
    ),
    (
        "GET /buckets/carts/index/$key/a/z?stream=true",
        (&[Index], "default/carts"),
    ),
    (
        "GET /types/maps/buckets/carts/index/x_bin/a?return_terms=true",
        (&[Index], "maps/carts"),
    ),
];

/// Returns all messages that clients can send, except those for starting TLS and logging in.
#[expect(clippy::too_many_lines, reason = "a table")]
fn messages() -> Vec<(u8, Vec<u8>, RequiredAccess)> {
    let maps = Some("maps".into());
    let carts = "carts".into();
    let key = "k".into();
    let message = |code, message: &dyn EncodableMessage, required| (code, message.bytes(), required);
    let put = RpbPutReq {
        bucket: carts,
        key: Some(key),
        ..RpbPutReq::default()
    };
    let typed_put = RpbPutReq {
        bucket_type: maps,
        ..put.clone()
    };
    let bucket = put.bucket.clone();
    let key = "k".into();
    let index = RpbIndexReq {
        bucket: bucket.clone(),
        index: "$key".into(),
        ..RpbIndexReq::default()
    };
    let update = DtUpdateReq {
        bucket_type: "maps".into(),
        bucket: bucket.clone(),
        op: DtOp {
            counter_op: Some(CounterOp { increment: Some(1) }),
            ..DtOp::default()
        },
        ..DtUpdateReq::default()
    };
    let count = RpbCounterUpdateReq {
        bucket: bucket.clone(),
        key,
        ..RpbCounterUpdateReq::default()
    };
    let in_default = "default/carts";
    let in_maps = "maps/carts";
    vec![
        (code::PING_REQ, Vec::new(), ANY_USER),
        (code::GET_CLIENT_ID_REQ, Vec::new(), ANY_USER),
        message(code::SET_CLIENT_ID_REQ, &RpbSetClientIdReq::default(), ANY_USER),
        (code::GET_SERVER_INFO_REQ, Vec::new(), ANY_USER),
        message(
            code::GET_REQ,
            &RpbGetReq {
                bucket: bucket.clone(),
                key: "k".into(),
                ..RpbGetReq::default()
            },
            (&[Get], in_default),
        ),
        message(code::PUT_REQ, &put, (&[Put], in_default)),
        message(code::PUT_REQ, &typed_put, (&[Put], in_maps)),
        message(
            code::PUT_REQ,
            &RpbPutReq {
                return_body: Some(true),
                ..put.clone()
            },
            (&[Put, Get], in_default),
        ),
        message(
            code::PUT_REQ,
            &RpbPutReq {
                return_head: Some(true),
                ..typed_put
            },
            (&[Put, Get], in_maps),
        ),
        message(
            code::TOUCH_REQ,
            &TouchReq {
                bucket: bucket.clone(),
                key: "k".into(),
                ..TouchReq::default()
            },
            (&[Put], in_default),
        ),
        message(
            code::DEL_REQ,
            &RpbDelReq {
                bucket: bucket.clone(),
                key: "k".into(),
                ..RpbDelReq::default()
            },
            (&[Delete], in_default),
        ),
        message(
            code::LIST_BUCKETS_REQ,
            &RpbListBucketsReq::default(),
            (&[ListBuckets], "default"),
        ),
        message(
            code::LIST_BUCKETS_REQ,
            &RpbListBucketsReq {
                bucket_type: Some("maps".into()),
                ..RpbListBucketsReq::default()
            },
            (&[ListBuckets], "maps"),
        ),
        message(
            code::LIST_KEYS_REQ,
            &RpbListKeysReq {
                bucket: bucket.clone(),
                ..RpbListKeysReq::default()
            },
            (&[ListKeys], in_default),
        ),
        message(
            code::GET_BUCKET_REQ,
            &RpbGetBucketReq {
                bucket: bucket.clone(),
                ..RpbGetBucketReq::default()
            },
            (&[GetBucket], in_default),
        ),
        message(
            code::SET_BUCKET_REQ,
            &RpbSetBucketReq {
                bucket: bucket.clone(),
                ..RpbSetBucketReq::default()
            },
            (&[SetBucket], in_default),
        ),
        message(
            code::RESET_BUCKET_REQ,
            &RpbResetBucketReq {
                bucket: bucket.clone(),
                bucket_type: Some("maps".into()),
            },
            (&[SetBucket], in_maps),
        ),
        message(
            code::GET_BUCKET_TYPE_REQ,
            &RpbGetBucketTypeReq {
                bucket_type: "maps".into(),
            },
            (&[GetBucketType], "maps"),
        ),
        message(
            code::SET_BUCKET_TYPE_REQ,
            &RpbSetBucketTypeReq {
                bucket_type: "maps".into(),
                ..RpbSetBucketTypeReq::default()
            },
            (&[SetBucketType], "maps"),
        ),
        message(code::MAP_RED_REQ, &RpbMapRedReq::default(), (&[MapReduce], "")),
        message(code::INDEX_REQ, &index, (&[Index], in_default)),
        message(
            code::INDEX_REQ,
            &RpbIndexReq {
                return_body: Some(true),
                ..index
            },
            (&[Index, Get], in_default),
        ),
        message(
            code::COVERAGE_REQ,
            &RpbCoverageReq {
                bucket: bucket.clone(),
                ..RpbCoverageReq::default()
            },
            (&[Index], in_default),
        ),
        message(
            code::GET_BUCKET_KEY_PREFLIST_REQ,
            &RpbGetBucketKeyPreflistReq {
                bucket: bucket.clone(),
                key: "k".into(),
                ..Default::default()
            },
            (&[GetPreflist], in_default),
        ),
        message(
            code::DT_FETCH_REQ,
            &DtFetchReq {
                bucket_type: "maps".into(),
                bucket: bucket.clone(),
                key: "k".into(),
                ..DtFetchReq::default()
            },
            (&[Get], in_maps),
        ),
        message(code::DT_UPDATE_REQ, &update, (&[Put], in_maps)),
        message(
            code::DT_UPDATE_REQ,
            &DtUpdateReq {
                return_body: Some(true),
                ..update
            },
            (&[Put, Get], in_maps),
        ),
        message(
            code::COUNTER_GET_REQ,
            &RpbCounterGetReq {
                bucket,
                key: "k".into(),
                ..RpbCounterGetReq::default()
            },
            (&[Get], in_default),
        ),
        message(code::COUNTER_UPDATE_REQ, &count, (&[Put], in_default)),
        message(
            code::COUNTER_UPDATE_REQ,
            &RpbCounterUpdateReq {
                returnvalue: Some(true),
                ..count
            },
            (&[Put, Get], in_default),
        ),
    ]
}

trait EncodableMessage {
    fn bytes(&self) -> Vec<u8>;
}

impl<M: Message> EncodableMessage for M {
    fn bytes(&self) -> Vec<u8> {
        self.encode_to_vec()
    }
}

struct TestClient {
    /// The user's name and password.
    user: Option<&'static str>,
    grants: Vec<(Permission, &'static str)>,
}

/// All scopes of the requests in these tests, and some others.
const SCOPES: [&str; 7] = [
    "",
    "default",
    "maps",
    "default/carts",
    "maps/carts",
    "default/cards",
    "sets/carts",
];

/// Returns a client without credentials, one with a wrong password, and `alice` with each single grant, all
/// permissions but one, none, and all.
fn clients() -> Vec<TestClient> {
    let alice = |grants| TestClient {
        user: Some("alice:"),
        grants,
    };
    let all_permissions = || Permission::ALL.into_iter().map(|permission| (permission, ""));
    let unauthenticated = [None, Some("bob:guess")].map(|user| TestClient {
        user,
        grants: all_permissions().collect(),
    });
    let single = SCOPES
        .iter()
        .flat_map(|place| Permission::ALL.map(|permission| vec![(permission, *place)]));
    let all_but = Permission::ALL.map(|left_out| {
        all_permissions()
            .filter(|(permission, _)| *permission != left_out)
            .collect()
    });
    let others = [Vec::new(), all_permissions().collect()];
    unauthenticated
        .into_iter()
        .chain(single.chain(all_but).chain(others).map(alice))
        .collect()
}

impl TestClient {
    fn policy(&self) -> Policy {
        let mut policy = users();
        for (permission, place) in &self.grants {
            policy.grant(*permission, scope(place), Grantee::All);
        }
        policy
    }

    fn expected_outcome_of(&self, request: &str, required: RequiredAccess) -> Outcome {
        match self.expected_outcome(required) {
            Outcome::Denied if OF_BACKUPS.contains(&request) => self.expected_outcome((&[Backup], "")),
            outcome => outcome,
        }
    }

    fn expected_outcome(&self, (permissions, place): RequiredAccess) -> Outcome {
        let holds = |granted: &str| {
            granted.is_empty() || granted == place || place.starts_with(&format!("{granted}/"))
        };
        let includes = |held, permission| held == permission || (held, permission) == (Admin, Monitor);
        let has = |permission: &Permission| {
            self.grants
                .iter()
                .any(|(held, granted)| includes(*held, *permission) && holds(granted))
        };
        match self.user {
            Some("alice:") if permissions.iter().all(has) => Outcome::Served,
            Some("alice:") => Outcome::Denied,
            _ => Outcome::Unauthenticated,
        }
    }
}

fn scope(place: &str) -> Scope {
    match place.split_once('/') {
        None if place.is_empty() => Scope::Any,
        None => Scope::Type(place.into()),
        Some((bucket_type, name)) => Scope::Bucket(cartwheel_core::bucket::Bucket {
            bucket_type: bucket_type.into(),
            name: name.into(),
        }),
    }
}

fn calls() -> Vec<(String, RequiredAccess)> {
    let needed = |path| {
        if matches!(path, "cluster" | "cluster/health" | "cluster/backups") {
            &[Monitor]
        } else {
            &[Admin]
        }
    };
    let of_operators = ROUTES
        .iter()
        .map(|(method, path)| (format!("{method} /cartwheel/{path}"), (&needed(*path)[..], "")));
    CALLS
        .iter()
        .map(|(line, required)| ((*line).to_owned(), *required))
        .chain(of_operators)
        .collect()
}

#[tokio::test]
async fn every_route_needs_the_right_permissions() {
    let mut node = Node::new();
    node.client_calls.close();
    node.node_requests.close();
    let calls = calls();
    for client in clients() {
        node.set_policy(&client.policy());
        for (line, required) in &calls {
            let answer = node.http(&format!("{line} HTTP/1.1"), client.user).await;
            let outcome = Outcome::over_http(&answer);
            // The response to HEAD has no body with an error message.
            let outcome = if line.starts_with("HEAD") && answer.contains(" 403 ") {
                Outcome::Denied
            } else {
                outcome
            };
            let user = client.user;
            let grants = &client.grants;
            assert_eq!(
                outcome,
                client.expected_outcome_of(line, *required),
                "{line} of {user:?} with {grants:?}: {answer}"
            );
        }
    }
}

#[tokio::test]
async fn every_request_for_pages_of_data_needs_the_right_permissions() {
    let mut node = Node::new();
    node.client_calls.close();
    node.node_requests.close();
    let bucket = r#"{"type": "maps", "bucket": "carts"}"#;
    let lines =
        r#"{"lines": [{"type": "maps", "bucket": "carts", "key": "k", "versions": "", "crc32c": 0}]}"#;
    let requests: [(&str, &str, &[RequiredAccess]); 9] = [
        ("backup-header", "{}", &[(&[Admin, ListKeys, Get], "")]),
        ("backup-page", "{}", &[(&[Admin, ListKeys, Get], "")]),
        ("replace", lines, &[(&[Admin], ""), (&[Put, Get], "maps/carts")]),
        ("buckets", r#"{"type": "maps"}"#, &[(&[ListBuckets], "maps")]),
        ("keys", bucket, &[(&[ListKeys], "maps/carts")]),
        ("size", bucket, &[(&[ListKeys, Get], "maps/carts")]),
        ("export", bucket, &[(&[ListKeys, Get], "maps/carts")]),
        ("delete", bucket, &[(&[ListKeys, Delete], "maps/carts")]),
        ("import", lines, &[(&[Admin], ""), (&[Put], "maps/carts")]),
    ];
    for client in clients() {
        node.set_policy(&client.policy());
        for (what, body, required) in requests {
            let answer = node
                .post(&format!("/cartwheel/data/{what}"), client.user, body)
                .await;
            let mut outcomes = required
                .iter()
                .map(|required| client.expected_outcome_of(what, *required));
            let expected = outcomes
                .find(|outcome| *outcome != Outcome::Served)
                .unwrap_or(Outcome::Served);
            assert_eq!(
                Outcome::over_http(&answer),
                expected,
                "{what} with {:?}: {answer}",
                client.grants
            );
        }
    }
}

#[tokio::test]
async fn every_message_needs_the_right_permissions() {
    let mut node = Node::new();
    node.client_calls.close();
    node.node_requests.close();
    let messages = messages();
    for client in clients() {
        node.set_policy(&client.policy());
        let mut connection = node.pb(client.user).await;
        for (code, body, required) in &messages {
            let outcome = Outcome::over_pb(&connection.send(*code, body).await);
            let user = client.user;
            let grants = &client.grants;
            assert_eq!(
                outcome,
                client.expected_outcome(*required),
                "{code} {required:?} of {user:?} with {grants:?}"
            );
        }
    }
}

/// Probes and logins need no user, so the other tests leave them out.
#[tokio::test]
async fn probes_need_no_credentials() {
    let mut node = Node::new();
    node.node_requests.close();
    node.set_policy(&users());
    for (probe, status) in [
        ("GET /health", " 200 "),
        ("GET /health/checks", "no_quorum"),
        ("GET /ready", " 503 "),
    ] {
        let answer = node.http(&format!("{probe} HTTP/1.1"), None).await;
        assert!(answer.contains(status), "{answer}");
    }
    assert_eq!(
        [Action::Probe, Action::LogIn].map(Action::requirement),
        [Everybody, Everybody]
    );
}

#[test]
fn the_tests_cover_every_request() {
    let mut actions = BTreeSet::from([Action::Probe, Action::LogIn, Action::Monitor, Action::Administer]);
    actions.extend([Action::ReadBucket, Action::DeleteKeys, Action::DownloadBackup]);
    actions.extend([Action::ShowCluster, Action::OrganizeBackup]);
    let mut kinds = BTreeSet::new();
    for (line, _) in CALLS {
        let (method, uri) = line.split_once(' ').expect("a method");
        let request = http::Request::builder().method(method).uri(uri);
        let request = request
            .header("content-type", "application/json")
            .body(())
            .expect("a request");
        if let Ok(call) = Call::parse(&request.into_parts().0, &cartwheel_riak::http::Defaults::new(3)) {
            actions.insert(Access::of_http(&call).action);
            kinds.insert(kind(&call));
        }
    }
    assert!(
        kinds.into_iter().eq(0..KINDS),
        "each kind of call has a line in CALLS"
    );
    let messages = messages();
    for (code, body, _) in &messages {
        let frame = cartwheel_riak::pb::frame::Frame {
            code: *code,
            body: body.clone().into(),
        };
        let request = Request::read(frame).expect("a message");
        actions.insert(Access::of_pb(&request).action);
    }
    assert!(
        actions.iter().eq(Action::ALL),
        "each row of the table is tried: {actions:?}"
    );
    let sent = |code| messages.iter().any(|(sent_code, ..)| *sent_code == code);
    let left_out = (0..=u8::MAX).filter(|code| is_request(*code) && !sent(*code));
    let left_out: Vec<u8> = left_out.collect();
    assert_eq!(
        left_out,
        [code::AUTH_REQ, code::START_TLS],
        "each message is in `messages`"
    );
}

const KINDS: usize = 10;

/// Returns the index of a kind of call. If you add a kind here, also add a line to [`CALLS`].
fn kind(call: &Call) -> usize {
    match call {
        Call::Ping => 0,
        Call::Resources(_) => 1,
        Call::Get(_) => 2,
        Call::Put(_) => 3,
        Call::Delete(_) => 4,
        Call::DataType(_) => 5,
        Call::Props(_) => 6,
        Call::List(_) => 7,
        Call::Index(_) => 8,
        Call::Touch(_) => 9,
    }
}

/// With security disabled, a web page sends every mutating request.
#[tokio::test]
async fn web_pages_of_other_origins_cannot_change_anything() {
    let mut node = Node::new();
    node.client_calls.close();
    node.node_requests.close();
    for (line, _) in calls() {
        let is_read = line.starts_with("GET") || line.starts_with("HEAD");
        for page in [
            "origin: http://elsewhere.example",
            "origin: null",
            "referer: http://elsewhere.example/a",
        ] {
            let answer = node.http(&format!("{line} HTTP/1.1\r\n{page}"), None).await;
            assert_eq!(
                answer.contains("Web pages from other origins"),
                !is_read,
                "{line}, {page}: {answer}"
            );
        }
        let own = format!("{line} HTTP/1.1\r\norigin: https://127.0.0.1:8098");
        assert!(
            !node
                .http(&own, None)
                .await
                .contains("Web pages from other origins"),
            "{line}"
        );
    }
}

#[tokio::test]
async fn a_bucket_type_cannot_be_called_any() {
    let mut node = Node::new();
    node.node_requests.close();
    for name in ["any", "ANY", "Any"] {
        let create = "POST /cartwheel/types/create HTTP/1.1";
        let answer = node
            .http_with(create, &format!("{{\"name\": \"{name}\", \"props\": {{}}}}"))
            .await;
        let why = format!("The name '{name}' may not be used for bucket types");
        assert!(
            answer.starts_with("HTTP/1.1 400") && answer.contains(&why),
            "{answer}"
        );
    }
    let create = "POST /cartwheel/types/create HTTP/1.1";
    let other = node
        .http_with(create, "{\"name\": \"anything\", \"props\": {}}")
        .await;
    assert!(
        other.contains("the node is stopping"),
        "any other name reaches the server task: {other}"
    );
}
