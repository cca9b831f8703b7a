//! Defines messages about buckets and bucket types: their content and their properties.

use bytes::Bytes;
use prost::{Enumeration, Message};

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbListBucketsReq {
    #[prost(uint32, optional, tag = "1")]
    pub timeout: Option<u32>,
    #[prost(bool, optional, tag = "2")]
    pub stream: Option<bool>,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub bucket_type: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbListBucketsResp {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub buckets: Vec<Bytes>,
    #[prost(bool, optional, tag = "2")]
    pub done: Option<bool>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbListKeysReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    #[prost(uint32, optional, tag = "2")]
    pub timeout: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub bucket_type: Option<Bytes>,
}

/// The keys are always streamed.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbListKeysResp {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub keys: Vec<Bytes>,
    #[prost(bool, optional, tag = "2")]
    pub done: Option<bool>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetBucketReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub bucket_type: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetBucketResp {
    #[prost(message, required, tag = "1")]
    pub props: RpbBucketProps,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbSetBucketReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    #[prost(message, required, tag = "2")]
    pub props: RpbBucketProps,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub bucket_type: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbResetBucketReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub bucket_type: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetBucketTypeReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket_type: Bytes,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbSetBucketTypeReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub bucket_type: Bytes,
    #[prost(message, required, tag = "2")]
    pub props: RpbBucketProps,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbModFun {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub module: Bytes,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub function: Bytes,
}

/// A function that Riak calls for each write. One of the two fields is set.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbCommitHook {
    #[prost(message, optional, tag = "1")]
    pub modfun: Option<RpbModFun>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub name: Option<Bytes>,
}

/// A missing field says nothing about its property.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbBucketProps {
    #[prost(uint32, optional, tag = "1")]
    pub n_val: Option<u32>,
    #[prost(bool, optional, tag = "2")]
    pub allow_mult: Option<bool>,
    #[prost(bool, optional, tag = "3")]
    pub last_write_wins: Option<bool>,
    #[prost(message, repeated, tag = "4")]
    pub precommit: Vec<RpbCommitHook>,
    /// This is true if `precommit` is set. Without this field, an empty list would look like a missing one.
    #[prost(bool, optional, tag = "5")]
    pub has_precommit: Option<bool>,
    #[prost(message, repeated, tag = "6")]
    pub postcommit: Vec<RpbCommitHook>,
    #[prost(bool, optional, tag = "7")]
    pub has_postcommit: Option<bool>,
    #[prost(message, optional, tag = "8")]
    pub chash_keyfun: Option<RpbModFun>,
    #[prost(message, optional, tag = "9")]
    pub linkfun: Option<RpbModFun>,
    /// Vclock entries that are older than this, in seconds, may be removed.
    #[prost(uint32, optional, tag = "10")]
    pub old_vclock: Option<u32>,
    /// Vclock entries that are younger than this, in seconds, must not be removed.
    #[prost(uint32, optional, tag = "11")]
    pub young_vclock: Option<u32>,
    /// Entries are removed from a vclock that has more entries than this.
    #[prost(uint32, optional, tag = "12")]
    pub big_vclock: Option<u32>,
    /// A vclock keeps at least this many entries.
    #[prost(uint32, optional, tag = "13")]
    pub small_vclock: Option<u32>,
    #[prost(uint32, optional, tag = "14")]
    pub pr: Option<u32>,
    #[prost(uint32, optional, tag = "15")]
    pub r: Option<u32>,
    #[prost(uint32, optional, tag = "16")]
    pub w: Option<u32>,
    #[prost(uint32, optional, tag = "17")]
    pub pw: Option<u32>,
    #[prost(uint32, optional, tag = "18")]
    pub dw: Option<u32>,
    #[prost(uint32, optional, tag = "19")]
    pub rw: Option<u32>,
    #[prost(bool, optional, tag = "20")]
    pub basic_quorum: Option<bool>,
    #[prost(bool, optional, tag = "21")]
    pub notfound_ok: Option<bool>,
    #[prost(bytes = "bytes", optional, tag = "22")]
    pub backend: Option<Bytes>,
    #[prost(bool, optional, tag = "23")]
    pub search: Option<bool>,
    #[prost(enumeration = "ReplMode", optional, tag = "24")]
    pub repl: Option<i32>,
    #[prost(bytes = "bytes", optional, tag = "25")]
    pub search_index: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "26")]
    pub datatype: Option<Bytes>,
    #[prost(bool, optional, tag = "27")]
    pub consistent: Option<bool>,
    #[prost(bool, optional, tag = "28")]
    pub write_once: Option<bool>,
    #[prost(uint32, optional, tag = "29")]
    pub hll_precision: Option<u32>,
    #[prost(uint32, optional, tag = "1001")]
    pub ttl: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum ReplMode {
    False = 0,
    /// Each write is replicated at once.
    Realtime = 1,
    /// All data is replicated from time to time.
    Fullsync = 2,
    /// Each write is replicated at once, and all data from time to time.
    True = 3,
}
