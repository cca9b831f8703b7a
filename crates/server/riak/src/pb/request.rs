//! Chooses the type of a frame's message by its code, and decodes the message.

use bytes::Bytes;
use prost::Message;

use super::code;
use super::frame::Frame;
use super::message::{
    DtFetchReq, DtUpdateReq, RpbAuthReq, RpbCounterGetReq, RpbCounterUpdateReq, RpbCoverageReq, RpbDelReq,
    RpbGetBucketKeyPreflistReq, RpbGetBucketReq, RpbGetBucketTypeReq, RpbGetReq, RpbIndexReq,
    RpbListBucketsReq, RpbListKeysReq, RpbMapRedReq, RpbPutReq, RpbResetBucketReq, RpbSetBucketReq,
    RpbSetBucketTypeReq, RpbSetClientIdReq, TouchReq,
};
use super::refusal::Refusal;

#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    Ping,
    GetClientId,
    SetClientId(RpbSetClientIdReq),
    GetServerInfo,
    Get(RpbGetReq),
    Put(Box<RpbPutReq>),
    Del(RpbDelReq),
    Touch(TouchReq),
    ListBuckets(RpbListBucketsReq),
    ListKeys(RpbListKeysReq),
    GetBucket(RpbGetBucketReq),
    SetBucket(Box<RpbSetBucketReq>),
    ResetBucket(RpbResetBucketReq),
    GetBucketType(RpbGetBucketTypeReq),
    SetBucketType(Box<RpbSetBucketTypeReq>),
    MapRed(RpbMapRedReq),
    Index(Box<RpbIndexReq>),
    Preflist(RpbGetBucketKeyPreflistReq),
    CounterUpdate(RpbCounterUpdateReq),
    CounterGet(RpbCounterGetReq),
    Coverage(RpbCoverageReq),
    DtFetch(DtFetchReq),
    DtUpdate(Box<DtUpdateReq>),
    Auth(RpbAuthReq),
    StartTls,
}

impl Request {
    pub fn read(Frame { code, body }: Frame) -> Result<Self, Refusal> {
        Ok(match code {
            code::PING_REQ => Self::Ping,
            code::GET_CLIENT_ID_REQ => Self::GetClientId,
            code::SET_CLIENT_ID_REQ => Self::SetClientId(message(code, body)?),
            code::GET_SERVER_INFO_REQ => Self::GetServerInfo,
            code::GET_REQ => Self::Get(message(code, body)?),
            code::PUT_REQ => Self::Put(message(code, body)?),
            code::TOUCH_REQ => Self::Touch(message(code, body)?),
            code::DEL_REQ => Self::Del(message(code, body)?),
            code::LIST_BUCKETS_REQ => Self::ListBuckets(message(code, body)?),
            code::LIST_KEYS_REQ => Self::ListKeys(message(code, body)?),
            code::GET_BUCKET_REQ => Self::GetBucket(message(code, body)?),
            code::SET_BUCKET_REQ => Self::SetBucket(message(code, body)?),
            code::RESET_BUCKET_REQ => Self::ResetBucket(message(code, body)?),
            code::GET_BUCKET_TYPE_REQ => Self::GetBucketType(message(code, body)?),
            code::SET_BUCKET_TYPE_REQ => Self::SetBucketType(message(code, body)?),
            code::MAP_RED_REQ => Self::MapRed(message(code, body)?),
            code::INDEX_REQ => Self::Index(message(code, body)?),
            code::GET_BUCKET_KEY_PREFLIST_REQ => Self::Preflist(message(code, body)?),
            code::COUNTER_UPDATE_REQ => Self::CounterUpdate(message(code, body)?),
            code::COUNTER_GET_REQ => Self::CounterGet(message(code, body)?),
            code::COVERAGE_REQ => Self::Coverage(message(code, body)?),
            code::DT_FETCH_REQ => Self::DtFetch(message(code, body)?),
            code::DT_UPDATE_REQ => Self::DtUpdate(message(code, body)?),
            code::AUTH_REQ => Self::Auth(message(code, body)?),
            code::START_TLS => Self::StartTls,
            unknown => return Err(Refusal::UnknownCode(unknown)),
        })
    }
}

fn message<M: Message + Default>(code: u8, body: Bytes) -> Result<M, Refusal> {
    M::decode(body).map_err(|error| Refusal::Undecodable {
        code,
        why: error.to_string(),
    })
}
