//! Replays recorded frames against the protocol buffers mapping. A simple in-memory store stands in for the
//! node.
//!
//! Some values always differ from Riak's: contexts, tags, dates and generated keys. As in `http_golden`, the
//! tests check only that they are present where Riak sent one.

#[allow(dead_code, reason = "its HTTP side is for http_golden")]
#[path = "http_golden/in_memory_node.rs"]
mod in_memory_node;
#[path = "pb_golden/props.rs"]
mod props;

use bytes::{Bytes, BytesMut};
use cartwheel_core::id::RequestId;
use cartwheel_core::{Answer, ClientError, ClientOp, InvalidRequest, Key, Quorum};
use cartwheel_riak::http::Defaults;
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{
    CodedMessage, DtFetchReq, DtFetchResp, DtUpdateReq, DtUpdateResp, RpbCounterGetReq, RpbCounterGetResp,
    RpbCounterUpdateReq, RpbCounterUpdateResp, RpbErrorResp, RpbGetBucketKeyPreflistResp, RpbGetBucketReq,
    RpbGetBucketResp, RpbGetClientIdResp, RpbGetResp, RpbGetServerInfoResp, RpbIndexReq, RpbIndexResp,
    RpbListBucketsResp, RpbListKeysReq, RpbListKeysResp, RpbPutResp, RpbSetBucketReq,
};
use cartwheel_riak::pb::{Delete, Get, Put, Refusal, Request, code};
use cartwheel_testkit::riak::pb::RECORDING;
use cartwheel_testkit::riak::pb::compare::ReplacedValues;
use cartwheel_testkit::riak::pb::exchange::{self, Exchange, ResponsePart};
use in_memory_node::InMemoryNode;
use prost::Message;

const DEFAULTS: Defaults = Defaults::new(3);

fn recording() -> Vec<Exchange> {
    exchange::parse_all(RECORDING)
}

#[test]
fn recorded_messages_are_unchanged_after_decoding_and_encoding() {
    let mut read = 0;
    for Exchange {
        name,
        request,
        answers,
    } in recording()
    {
        let answers = answers.into_iter().filter_map(|answer| match answer {
            ResponsePart::Frame(frame) => Some(frame),
            _ => None,
        });
        for Frame { code, body } in answers.chain([request]) {
            if let Some(reencoded) = reencode(code, &body) {
                assert_eq!(reencoded, body, "{name}: code {code}");
                read += 1;
            }
        }
    }
    assert!(read > 140, "{read} messages");
}

/// Returns `None` for messages without a body and for invalid ones.
fn reencode(code: u8, body: &Bytes) -> Option<Bytes> {
    fn reencode_as<M: Message + Default>(body: &Bytes) -> Option<Bytes> {
        Some(M::decode(body.clone()).ok()?.encode_to_vec().into())
    }
    match code {
        code::ERROR_RESP => reencode_as::<RpbErrorResp>(body),
        code::GET_CLIENT_ID_RESP => reencode_as::<RpbGetClientIdResp>(body),
        code::GET_SERVER_INFO_RESP => reencode_as::<RpbGetServerInfoResp>(body),
        code::GET_RESP => reencode_as::<RpbGetResp>(body),
        code::PUT_RESP => reencode_as::<RpbPutResp>(body),
        code::LIST_BUCKETS_RESP => reencode_as::<RpbListBucketsResp>(body),
        code::LIST_KEYS_REQ => reencode_as::<RpbListKeysReq>(body),
        code::LIST_KEYS_RESP => reencode_as::<RpbListKeysResp>(body),
        code::GET_BUCKET_REQ => reencode_as::<RpbGetBucketReq>(body),
        code::GET_BUCKET_RESP => reencode_as::<RpbGetBucketResp>(body),
        code::SET_BUCKET_REQ => reencode_as::<RpbSetBucketReq>(body),
        code::INDEX_REQ => reencode_as::<RpbIndexReq>(body),
        code::INDEX_RESP => reencode_as::<RpbIndexResp>(body),
        code::GET_BUCKET_KEY_PREFLIST_RESP => reencode_as::<RpbGetBucketKeyPreflistResp>(body),
        code::COUNTER_UPDATE_REQ => reencode_as::<RpbCounterUpdateReq>(body),
        code::COUNTER_UPDATE_RESP => reencode_as::<RpbCounterUpdateResp>(body),
        code::COUNTER_GET_REQ => reencode_as::<RpbCounterGetReq>(body),
        code::COUNTER_GET_RESP => reencode_as::<RpbCounterGetResp>(body),
        code::DT_FETCH_REQ => reencode_as::<DtFetchReq>(body),
        code::DT_FETCH_RESP => reencode_as::<DtFetchResp>(body),
        code::DT_UPDATE_RESP => reencode_as::<DtUpdateResp>(body),
        // The recorded client does not write the fields of these messages in the order of their numbers.
        code::DT_UPDATE_REQ => DtUpdateReq::decode(body.clone()).map(|_| body.clone()).ok(),
        _ => None,
    }
}

#[derive(Default)]
struct Replay {
    node: InMemoryNode,
    requests: u128,
}

impl Replay {
    fn answer(&mut self, request: Request) -> Result<Frame, Refusal> {
        self.requests += 1;
        match request {
            Request::Get(request) => {
                let get = Get::new(&request, &DEFAULTS)?;
                Ok(framed(&get.answer(&self.run(&get.key, get.op())?)?))
            }
            Request::Put(request) => {
                let put = Put::new(*request, &DEFAULTS)?;
                let key = put.key(RequestId(self.requests))?;
                Ok(framed(&put.answer(&key, &self.run(&key, put.op())?)?))
            }
            Request::Del(request) => {
                if let Some(delete) = Delete::new(&request, &DEFAULTS)?
                    && let Some(write) = delete.write_op_after(&self.run(&delete.key, delete.read_op())?)
                {
                    self.run(&delete.key, write)?;
                }
                Ok(Frame {
                    code: code::DEL_RESP,
                    body: Bytes::new(),
                })
            }
            other => panic!("{other:?} is not a key request"),
        }
    }

    /// Rejects quorums above N, as the core does. The in-memory store has no quorums.
    fn run(&mut self, key: &Key, op: ClientOp) -> Result<Answer, ClientError> {
        let quorum = match &op {
            ClientOp::Get(options) => options.r,
            ClientOp::Put { options, .. }
            | ClientOp::Update { options, .. }
            | ClientOp::Touch(options)
            | ClientOp::Merge { options, .. } => options.w,
        };
        match quorum {
            Quorum::Count(asked) if asked > DEFAULTS.n => Err(ClientError::Invalid(InvalidRequest::Quorum {
                asked,
                n: DEFAULTS.n,
            })),
            _ => self.node.run(key, op),
        }
    }
}

fn framed<M: CodedMessage>(message: &M) -> Frame {
    Frame {
        code: M::CODE,
        body: message.encode_to_vec().into(),
    }
}

/// The exchanges that this test skips: a get without a key (Riak reads the key `undefined`, Cartwheel refuses
/// the request), and exchanges that depend on the data types of the recorded node.
const SKIPPED: [&str; 4] = [
    "get missing required key",
    "get on crdt key via kv",
    "kv put in crdt bucket",
    "write_once rb",
];

#[test]
fn object_requests_match_the_recording() {
    let mut replay = Replay::default();
    let mut replaced = ReplacedValues::default();
    let mut compared = 0;
    for Exchange {
        name,
        request,
        answers,
    } in recording()
    {
        let about_keys = [code::GET_REQ, code::PUT_REQ, code::DEL_REQ].contains(&request.code);
        if !about_keys || SKIPPED.contains(&name.as_str()) {
            continue;
        }
        let [answer] = answers.as_slice() else {
            panic!("{name}: {} answers", answers.len())
        };
        let mut result =
            || Request::read(replaced.translate(&request)).and_then(|request| replay.answer(request));
        match answer {
            // Riak closed the connection after the previous request, so it never read this one.
            ResponsePart::Closed => continue,
            ResponsePart::Cut(_) => panic!("{name} is cut"),
            ResponsePart::Crash if name == "garbage get body" => {
                assert!(Request::read(request).expect_err("no message").closes(), "{name}");
            }
            ResponsePart::Crash => {
                let refusal = result().expect_err("Riak crashed");
                assert!(
                    refusal
                        .to_string()
                        .starts_with("Error processing incoming message:"),
                    "{name}"
                );
                assert!(refusal.closes(), "{name}");
            }
            ResponsePart::Frame(theirs) => {
                let ours = result().unwrap_or_else(|refusal| {
                    assert!(!refusal.closes(), "{name}");
                    framed(&refusal.message())
                });
                assert_eq!(ours.code, theirs.code, "{name}: {ours:?}");
                let (theirs, ours) = replaced.comparable(ours.code, &theirs.body, &ours.body);
                assert_eq!(theirs, ours, "{name}");
            }
        }
        compared += 1;
    }
    assert!(compared > 30, "{compared} exchanges");
}

cartwheel_laws::laws! {
    fn decoded_requests_are_unchanged_after_encoding(code: u8, body: Vec<u8>) -> bool {
        let Ok(request) = Request::read(Frame { code, body: body.into() }) else { return true };
        let mut bytes = BytesMut::new();
        match &request {
            Request::Get(message) => frame::put(&mut bytes, message),
            Request::Put(message) => frame::put(&mut bytes, message.as_ref()),
            Request::Del(message) => frame::put(&mut bytes, message),
            Request::DtUpdate(message) => frame::put(&mut bytes, message.as_ref()),
            Request::SetBucket(message) => frame::put(&mut bytes, message.as_ref()),
            Request::Index(message) => frame::put(&mut bytes, message.as_ref()),
            _ => return true,
        }
        let frame = frame::take(&mut bytes, 1 << 20).expect("a frame").expect("the frame is complete");
        bytes.is_empty() && Request::read(frame) == Ok(request)
    }
}
