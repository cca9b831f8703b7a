//! Defines messages about the location of data.

use bytes::Bytes;
use prost::Message;

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetBucketKeyPreflistReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub bucket_type: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetBucketKeyPreflistResp {
    #[prost(message, repeated, tag = "1")]
    pub preflist: Vec<RpbBucketKeyPreflistItem>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbBucketKeyPreflistItem {
    #[prost(int64, required, tag = "1")]
    pub partition: i64,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub node: Bytes,
    /// This is true if the node is a home of the key. Otherwise it is a fallback.
    #[prost(bool, required, tag = "3")]
    pub primary: bool,
}

/// A coverage plan splits a query of all data into parts.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbCoverageReq {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub bucket_type: Option<Bytes>,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub bucket: Bytes,
    #[prost(uint32, optional, tag = "3")]
    pub min_partitions: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub replace_cover: Option<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "5")]
    pub unavailable_cover: Vec<Bytes>,
}
