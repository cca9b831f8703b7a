//! Defines the messages of the protocol in proto2, with the names and numbers of Riak's own definitions. The structs
//! were written from the facts of the protocol.
//!
//! A missing optional field (`None`) means that the bucket's property applies. This differs from `false` and 0. If a `required`
//! field is missing, it is read as its empty value, like in Riak.
//!
//! Many messages have these fields:
//!
//! | field | meaning |
//! |---|---|
//! | `r`, `w`, `dw` | the number of replicas that must respond, store a write, or store it durably |
//! | `pr`, `pw` | the number of homes that must be among them |
//! | `node_confirms` | the number of distinct nodes that must be among them |
//! | `n_val` | N, the number of the key's homes |
//! | `basic_quorum` | a majority of homes without the key is enough for the result "not found" |
//! | `notfound_ok` | a home without the key counts as a response |
//! | `sloppy_quorum` | fallbacks may take the place of homes that are down |
//! | `timeout` | the time limit in milliseconds |
//! | `done` | true in the last message of a stream |
//! | `vclock`, `context` | the versions that the client has read |
//! | `request_id` | see [`request_id`](crate::pb::request_id()); Riak ignores this field |
//! | `ttl` | the seconds after which a write expires, or 0 for never; Riak ignores this field |

mod bucket;
mod coverage;
mod datatype;
mod index;
mod object;
mod session;

use prost::Message;

pub use bucket::{
    ReplMode, RpbBucketProps, RpbCommitHook, RpbGetBucketReq, RpbGetBucketResp, RpbGetBucketTypeReq,
    RpbListBucketsReq, RpbListBucketsResp, RpbListKeysReq, RpbListKeysResp, RpbModFun, RpbResetBucketReq,
    RpbSetBucketReq, RpbSetBucketTypeReq,
};
pub use coverage::{
    RpbBucketKeyPreflistItem, RpbCoverageReq, RpbGetBucketKeyPreflistReq, RpbGetBucketKeyPreflistResp,
};
pub use datatype::{
    CounterOp, DtFetchReq, DtFetchResp, DtOp, DtType, DtUpdateReq, DtUpdateResp, DtValue, FlagOp, GSetOp,
    HllOp, MapEntry, MapField, MapFieldType, MapOp, MapUpdate, RpbCounterGetReq, RpbCounterGetResp,
    RpbCounterUpdateReq, RpbCounterUpdateResp, SetOp,
};
pub use index::{IndexQueryType, RpbIndexBodyResp, RpbIndexObject, RpbIndexReq, RpbIndexResp};
pub use object::{RpbContent, RpbDelReq, RpbGetReq, RpbGetResp, RpbLink, RpbPair, RpbPutReq, RpbPutResp};
pub use session::{
    RpbAuthReq, RpbErrorResp, RpbGetClientIdResp, RpbGetServerInfoResp, RpbMapRedReq, RpbSetClientIdReq,
};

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

use super::code;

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
    RpbAuthReq = code::AUTH_REQ,
}
