//! Defines messages about the connection itself, and messages that the node only refuses.

use bytes::Bytes;
use prost::Message;

/// The text is important, because clients interpret it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbErrorResp {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub errmsg: Bytes,
    /// The code is always 0.
    #[prost(uint32, required, tag = "2")]
    pub errcode: u32,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetServerInfoResp {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub node: Option<Bytes>,
    /// The release of Riak whose protocol the node implements. Some clients choose their requests by it.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub server_version: Option<Bytes>,
}

/// The id has no effect any more: the node only returns it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbGetClientIdResp {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub client_id: Bytes,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbSetClientIdReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub client_id: Bytes,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbAuthReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub user: Bytes,
    /// The password is empty if the user authenticates with a certificate.
    #[prost(bytes = "bytes", required, tag = "2")]
    pub password: Bytes,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct RpbMapRedReq {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub request: Bytes,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub content_type: Bytes,
}
