//! Defines messages about a single key.

use bytes::Bytes;
use prost::Message;

pub type RpbContent = crate::content::Content;
pub type RpbPair = crate::content::Pair;
pub type RpbLink = crate::content::Link;

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub key: Bytes,
    #[prost(uint32, optional, tag = "3")]
    pub r: Option<u32>,
    #[prost(uint32, optional, tag = "4")]
    pub pr: Option<u32>,
    #[prost(bool, optional, tag = "5")]
    pub basic_quorum: Option<bool>,
    #[prost(bool, optional, tag = "6")]
    pub notfound_ok: Option<bool>,
    /// The vclock of the client's copy. If the object has not changed, the response does not contain it.
    #[prost(bytes = "bytes", optional, tag = "7")]
    pub if_modified: Option<Bytes>,
    /// This is true if the response omits the values.
    #[prost(bool, optional, tag = "8")]
    pub head: Option<bool>,
    /// This is true if the response contains the vclock even if the key was deleted.
    #[prost(bool, optional, tag = "9")]
    pub deletedvclock: Option<bool>,
    #[prost(uint32, optional, tag = "10")]
    pub timeout: Option<u32>,
    #[prost(bool, optional, tag = "11")]
    pub sloppy_quorum: Option<bool>,
    #[prost(uint32, optional, tag = "12")]
    pub n_val: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "13")]
    pub bucket_type: Option<Bytes>,
    #[prost(uint32, optional, tag = "14")]
    pub node_confirms: Option<u32>,
    /// If this is true, the response has `homes`. Some of Riak's clients take only an empty response for "not found".
    #[prost(bool, optional, tag = "1000")]
    pub return_homes: Option<bool>,
    #[prost(enumeration = "crate::Fill", optional, tag = "1001")]
    pub fill: Option<i32>,
}

/// The response is empty if the key does not exist.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetResp {
    #[prost(message, repeated, tag = "1")]
    pub content: Vec<RpbContent>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub vclock: Option<Bytes>,
    #[prost(bool, optional, tag = "3")]
    pub unchanged: Option<bool>,
    /// The number of the key's homes among the nodes whose replies met the quorum.
    #[prost(uint32, optional, tag = "1000")]
    pub homes: Option<u32>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbPutReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    /// `None`: the node generates the key.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub key: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub vclock: Option<Bytes>,
    #[prost(message, required, tag = "4")]
    pub content: RpbContent,
    #[prost(uint32, optional, tag = "5")]
    pub w: Option<u32>,
    #[prost(uint32, optional, tag = "6")]
    pub dw: Option<u32>,
    #[prost(bool, optional, tag = "7")]
    pub return_body: Option<bool>,
    #[prost(uint32, optional, tag = "8")]
    pub pw: Option<u32>,
    /// If this is true, the node writes only if the object has not changed since the client's last read.
    #[prost(bool, optional, tag = "9")]
    pub if_not_modified: Option<bool>,
    /// If this is true, the node writes only if the key does not exist.
    #[prost(bool, optional, tag = "10")]
    pub if_none_match: Option<bool>,
    /// If this is true, the response contains the object as with `return_body`, but without the values.
    #[prost(bool, optional, tag = "11")]
    pub return_head: Option<bool>,
    #[prost(uint32, optional, tag = "12")]
    pub timeout: Option<u32>,
    /// If this is true, the node stores the content exactly as sent, including the fields that it usually sets itself.
    #[prost(bool, optional, tag = "13")]
    pub asis: Option<bool>,
    #[prost(bool, optional, tag = "14")]
    pub sloppy_quorum: Option<bool>,
    #[prost(uint32, optional, tag = "15")]
    pub n_val: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "16")]
    pub bucket_type: Option<Bytes>,
    #[prost(uint32, optional, tag = "17")]
    pub node_confirms: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "1000")]
    pub request_id: Option<Bytes>,
    #[prost(uint32, optional, tag = "1001")]
    pub ttl: Option<u32>,
    /// The number of earlier attempts with this `request_id` that a node may have executed.
    #[prost(uint32, optional, tag = "1002")]
    pub attempt: Option<u32>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbPutResp {
    #[prost(message, repeated, tag = "1")]
    pub content: Vec<RpbContent>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub vclock: Option<Bytes>,
    /// The key is set if the node has generated it.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub key: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbDelReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub key: Bytes,
    /// The value of R and W, if they are not set.
    #[prost(uint32, optional, tag = "3")]
    pub rw: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub vclock: Option<Bytes>,
    /// The node reads the key before it deletes it.
    #[prost(uint32, optional, tag = "5")]
    pub r: Option<u32>,
    #[prost(uint32, optional, tag = "6")]
    pub w: Option<u32>,
    #[prost(uint32, optional, tag = "7")]
    pub pr: Option<u32>,
    #[prost(uint32, optional, tag = "8")]
    pub pw: Option<u32>,
    #[prost(uint32, optional, tag = "9")]
    pub dw: Option<u32>,
    #[prost(uint32, optional, tag = "10")]
    pub timeout: Option<u32>,
    #[prost(bool, optional, tag = "11")]
    pub sloppy_quorum: Option<bool>,
    #[prost(uint32, optional, tag = "12")]
    pub n_val: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "13")]
    pub bucket_type: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1000")]
    pub request_id: Option<Bytes>,
    /// The number of earlier attempts with this `request_id` that a node may have executed.
    #[prost(uint32, optional, tag = "1002")]
    pub attempt: Option<u32>,
}
