use bytes::Bytes;
use prost::{Enumeration, Message};

use super::object::{RpbGetResp, RpbPair};

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbIndexReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    /// The name ends in `_bin` or `_int`, or is `$key` or `$bucket`.
    #[prost(bytes = "bytes", required, tag = "2")]
    pub index: Bytes,
    #[prost(enumeration = "IndexQueryType", required, tag = "3")]
    pub qtype: i32,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub key: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    pub range_min: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "6")]
    pub range_max: Option<Bytes>,
    #[prost(bool, optional, tag = "7")]
    pub return_terms: Option<bool>,
    #[prost(bool, optional, tag = "8")]
    pub stream: Option<bool>,
    #[prost(uint32, optional, tag = "9")]
    pub max_results: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "10")]
    pub continuation: Option<Bytes>,
    #[prost(uint32, optional, tag = "11")]
    pub timeout: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "12")]
    pub bucket_type: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "13")]
    pub term_regex: Option<Bytes>,
    /// This is true if the results are sorted even without a maximum number.
    #[prost(bool, optional, tag = "14")]
    pub pagination_sort: Option<bool>,
    #[prost(bytes = "bytes", optional, tag = "15")]
    pub cover_context: Option<Bytes>,
    #[prost(bool, optional, tag = "16")]
    pub return_body: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum IndexQueryType {
    Eq = 0,
    Range = 1,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbIndexResp {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub keys: Vec<Bytes>,
    /// Pairs of index value and key, if the client asked for the values.
    #[prost(message, repeated, tag = "2")]
    pub results: Vec<RpbPair>,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub continuation: Option<Bytes>,
    #[prost(bool, optional, tag = "4")]
    pub done: Option<bool>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbIndexObject {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub key: Bytes,
    #[prost(message, required, tag = "2")]
    pub object: RpbGetResp,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbIndexBodyResp {
    #[prost(message, repeated, tag = "1")]
    pub objects: Vec<RpbIndexObject>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub continuation: Option<Bytes>,
    #[prost(bool, optional, tag = "3")]
    pub done: Option<bool>,
}
