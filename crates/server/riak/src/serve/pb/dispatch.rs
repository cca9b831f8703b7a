//! Routing of each protocol buffers request to its handler.

use bytes::{Bytes, BytesMut};
use cartwheel_core::Key;

use super::{
    ListingCall, delete, fetch, get, get_counter, get_props, put, reset_props, set_props, update,
    update_counter,
};
use crate::RIAK_VERSION;
use crate::pb::message::{RpbGetClientIdResp, RpbGetServerInfoResp};
use crate::pb::{Refusal, Request, bucket_of, code, frame, key_of};
use crate::props::Owner;
use crate::serve::Node;

/// A generous limit, since Riak's own client IDs are four bytes long.
const CLIENT_ID_BYTES_MAX: usize = 1_024;

/// The state that answers the requests of one connection that do not involve the cluster.
pub struct Connection {
    node: Bytes,
    /// Chosen by the client.
    client_id: Bytes,
}

impl Connection {
    pub fn new(node: &str) -> Self {
        Self {
            node: Bytes::copy_from_slice(node.as_bytes()),
            client_id: Bytes::from_static(&[0; 4]),
        }
    }

    /// Appends the response to `out`. Returns `false` if the request is one for [`dispatch`].
    pub fn answer(&mut self, request: &Request, out: &mut BytesMut) -> Result<bool, Refusal> {
        match request {
            Request::Ping => frame::put_bare(out, code::PING_RESP),
            Request::GetServerInfo => {
                let info = RpbGetServerInfoResp {
                    node: Some(self.node.clone()),
                    server_version: Some(RIAK_VERSION.into()),
                };
                frame::put(out, &info);
            }
            Request::GetClientId => {
                let client_id = self.client_id.clone();
                frame::put(out, &RpbGetClientIdResp { client_id });
            }
            // Copy the ID, because a slice would keep the entire message in memory.
            Request::SetClientId(id) if id.client_id.len() <= CLIENT_ID_BYTES_MAX => {
                self.client_id = Bytes::copy_from_slice(&id.client_id);
                frame::put_bare(out, code::SET_CLIENT_ID_RESP);
            }
            Request::SetClientId(_) => {
                let why = format!("client id: the limit is {CLIENT_ID_BYTES_MAX} bytes");
                return Err(Refusal::Invalid(why));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// What remains for the caller of [`dispatch`] to do.
pub enum Dispatched {
    Done,
    Listing(Box<ListingCall>),
    PreferenceList(Key),
}

/// Runs a request that its [`Connection`] has not answered, and appends the response to `out`.
pub async fn dispatch(node: &impl Node, request: Request, out: &mut BytesMut) -> Result<Dispatched, Refusal> {
    match request {
        Request::Get(request) => frame::put(out, &get(node, &request).await?),
        Request::Put(request) => frame::put(out, &put(node, *request).await?),
        Request::Del(request) => {
            delete(node, &request).await?;
            frame::put_bare(out, code::DEL_RESP);
        }
        Request::Touch(request) => {
            super::touch(node, &request).await?;
            frame::put_bare(out, code::TOUCH_RESP);
        }
        Request::DtFetch(request) => frame::put(out, &fetch(node, &request).await?),
        Request::DtUpdate(request) => frame::put(out, &update(node, *request).await?),
        Request::CounterGet(request) => frame::put(out, &get_counter(node, &request).await?),
        Request::CounterUpdate(request) => frame::put(out, &update_counter(node, &request).await?),

        Request::ListBuckets(request) => {
            return ListingCall::of_buckets(node, &request).map(Dispatched::Listing);
        }
        Request::ListKeys(request) => return ListingCall::of_keys(node, &request).map(Dispatched::Listing),
        Request::Index(request) => return ListingCall::of_index(node, &request).map(Dispatched::Listing),
        Request::Preflist(request) => {
            let key = key_of(request.bucket_type.as_deref(), &request.bucket, &request.key)?;
            return Ok(Dispatched::PreferenceList(key));
        }

        Request::GetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            frame::put(out, &get_props(node, &Owner::Bucket(bucket)).await?);
        }
        Request::SetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            set_props(node, &Owner::Bucket(bucket), &request.props).await?;
            frame::put_bare(out, code::SET_BUCKET_RESP);
        }
        Request::ResetBucket(request) => {
            reset_props(node, bucket_of(request.bucket_type.as_deref(), &request.bucket)).await?;
            frame::put_bare(out, code::RESET_BUCKET_RESP);
        }
        Request::GetBucketType(request) => {
            let owner = Owner::Type(request.bucket_type.to_vec());
            frame::put(out, &get_props(node, &owner).await?);
        }
        Request::SetBucketType(request) => {
            set_props(node, &Owner::Type(request.bucket_type.to_vec()), &request.props).await?;
            frame::put_bare(out, code::SET_BUCKET_RESP);
        }

        Request::Coverage(_) => return Err(Refusal::Unsupported("a coverage plan")),
        Request::MapRed(_) => return Err(Refusal::Unsupported("MapReduce")),
        Request::StartTls => return Err(Refusal::NoSecurity),
        Request::Auth(_) => return Err(Refusal::UnknownCode(code::AUTH_REQ)),
        Request::Ping | Request::GetServerInfo | Request::GetClientId | Request::SetClientId(_) => {
            return Err(Refusal::Unsupported("this message at this point"));
        }
    }
    Ok(Dispatched::Done)
}
