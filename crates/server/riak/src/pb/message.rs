//! The Rust types for the messages in `proto/riak.proto`, with their message codes. `just protos` generates
//! the included file.

use prost::Message;

use super::code;

include!("generated/riak.rs");

pub trait CodedMessage: Message {
    const CODE: u8;
}

macro_rules! coded {
    ($($message:ty = $code:expr),+ $(,)?) => {
        $(impl CodedMessage for $message {
            const CODE: u8 = $code;
        })+
    };
}

coded! {
    RpbErrorResp = code::ERROR_RESP,
    RpbGetClientIdResp = code::GET_CLIENT_ID_RESP,
    RpbSetClientIdReq = code::SET_CLIENT_ID_REQ,
    RpbGetServerInfoResp = code::GET_SERVER_INFO_RESP,
    RpbGetReq = code::GET_REQ,
    RpbGetResp = code::GET_RESP,
    RpbPutReq = code::PUT_REQ,
    RpbPutResp = code::PUT_RESP,
    RpbDelReq = code::DEL_REQ,
    RpbListBucketsReq = code::LIST_BUCKETS_REQ,
    RpbListBucketsResp = code::LIST_BUCKETS_RESP,
    RpbListKeysReq = code::LIST_KEYS_REQ,
    RpbListKeysResp = code::LIST_KEYS_RESP,
    RpbGetBucketReq = code::GET_BUCKET_REQ,
    RpbGetBucketResp = code::GET_BUCKET_RESP,
    RpbSetBucketReq = code::SET_BUCKET_REQ,
    RpbResetBucketReq = code::RESET_BUCKET_REQ,
    RpbGetBucketTypeReq = code::GET_BUCKET_TYPE_REQ,
    RpbSetBucketTypeReq = code::SET_BUCKET_TYPE_REQ,
    RpbMapRedReq = code::MAP_RED_REQ,
    RpbIndexReq = code::INDEX_REQ,
    RpbIndexResp = code::INDEX_RESP,
    RpbIndexBodyResp = code::INDEX_BODY_RESP,
    RpbGetBucketKeyPreflistReq = code::GET_BUCKET_KEY_PREFLIST_REQ,
    RpbGetBucketKeyPreflistResp = code::GET_BUCKET_KEY_PREFLIST_RESP,
    RpbCounterUpdateReq = code::COUNTER_UPDATE_REQ,
    RpbCounterUpdateResp = code::COUNTER_UPDATE_RESP,
    RpbCounterGetReq = code::COUNTER_GET_REQ,
    RpbCounterGetResp = code::COUNTER_GET_RESP,
    RpbCoverageReq = code::COVERAGE_REQ,
    DtFetchReq = code::DT_FETCH_REQ,
    DtFetchResp = code::DT_FETCH_RESP,
    DtUpdateReq = code::DT_UPDATE_REQ,
    DtUpdateResp = code::DT_UPDATE_RESP,
    TouchReq = code::TOUCH_REQ,
    RpbAuthReq = code::AUTH_REQ,
}
